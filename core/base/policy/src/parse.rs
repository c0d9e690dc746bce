//! Parses the text of a policy.

use std::{str::FromStr, sync::Arc, time::Duration};

use hcl::{Block, Body, Item, Pos, Value, units};
use jiff::Timestamp;
use serde_json::{Number, Value as Json};

use crate::{
    Capability, CapabilitySet, Error, ListFilter, Parameters, Policy, Restrictions, Result, Rule,
    error::{Cause, UnknownKey},
    template,
};

/// Valid top-level keys of a policy. `name` is ignored, because the request path contains the name.
const POLICY_KEYS: &[&str] = &["name", "path"];

/// Keys of a policy rule. `comment` has no effect, and `subscribe_event_types` restricts only
/// subscriptions, which this server does not offer. `mfa_methods` is a [`crate::Flaw`].
const RULE_KEYS: &[&str] = &[
    "allowed_parameters",
    "capabilities",
    "comment",
    "denied_parameters",
    "expiration",
    "list_scan_response_keys_filter_path",
    "max_wrapping_ttl",
    "mfa_methods",
    "min_wrapping_ttl",
    "pagination_limit",
    "policy",
    "required_parameters",
    "subscribe_event_types",
];

impl Policy {
    /// Parses a policy in HCL or JSON. Clients receive the message of an error.
    pub fn parse(name: &str, text: &str) -> Result<Self> {
        let body = hcl::parse(text)?;
        check_keys(None, &body, POLICY_KEYS)?;

        let rules: Vec<_> = body.blocks("path", 1)?.iter().map(rule).collect::<Result<_>>()?;
        let templated = rules.iter().any(Rule::is_templated);
        Ok(Self { name: name.to_owned(), rules, templated })
    }
}

fn rule(block: &Block<'_>) -> Result<Rule> {
    let name = block.labels.first().copied().unwrap_or_default();
    let source = RuleBlock { path: name, body: block.body, at: block.at };

    if !template::is_balanced(name) {
        return Err(Cause::Template.at(block.at));
    }
    check_keys(Some(name), block.body, RULE_KEYS)?;

    // The rule does not keep these two lists, but they must have the right type.
    source.strings("mfa_methods")?;
    source.strings("subscribe_event_types")?;

    let capability_names = source.strings("capabilities")?;
    let restrictions = source.restrictions()?;
    let expiration = source.expiration()?;

    let path = name.strip_prefix('/').unwrap_or(name).to_owned();
    if path.contains("+*") {
        return Err(Cause::Wildcards(path).at(block.at));
    }

    let capabilities = source.capabilities(&capability_names)?;
    let line = block.at.line;
    // A `deny` keeps no restrictions, and its wrapping limits and list filter are not parsed.
    if capabilities.denies() {
        let restrictions = Restrictions::default();
        return Ok(Rule { path, line, capabilities, restrictions, expiration });
    }

    let restrictions = source.with_wrapping_ttls(restrictions)?;
    let restrictions = source.with_list_filter(restrictions, capabilities)?;
    Ok(Rule { path, line, capabilities, restrictions, expiration })
}

/// Returns an error that lists all unknown keys of a policy or rule.
fn check_keys(path: Option<&str>, body: &Body, known: &[&str]) -> Result<()> {
    let mut unknown =
        body.items.iter().filter(|item| !known.contains(&item.key.as_str())).peekable();
    let Some(first) = unknown.peek().map(|item| item.at) else { return Ok(()) };

    let keys = unknown.map(|item| UnknownKey {
        key: item.key.clone(),
        line: if item.assigned { item.at.line } else { 0 },
    });
    Err(Cause::UnknownKeys { path: path.map(str::to_owned), keys: keys.collect() }.at(first))
}

/// The block of a rule in the policy text. The path is used in errors.
struct RuleBlock<'a> {
    path: &'a str,
    body: &'a Body,
    at: Pos,
}

impl RuleBlock<'_> {
    /// Returns the position of a key, or that of the rule if it lacks the key.
    fn position(&self, key: &str) -> Pos {
        self.body.last(key).map_or(self.at, |item| item.at)
    }

    fn type_error(&self, item: &Item, wanted: &'static str) -> Error {
        let path = self.path.to_owned();
        Cause::WrongType { path, at: item.value_at, wanted, found: item.value.kind() }
            .at(item.value_at)
    }

    fn items(&self, key: &str) -> impl Iterator<Item = &Item> {
        self.body.items.iter().filter(move |item| item.key == key)
    }

    /// Reads a list of strings from a policy rule. If the key occurs several times, the lists are
    /// joined.
    fn strings(&self, key: &str) -> Result<Vec<String>> {
        let mut strings = Vec::new();
        for item in self.items(key) {
            let Value::List(values) = &item.value else {
                return Err(self.type_error(item, "a list"));
            };
            for value in values {
                let text =
                    value.scalar().ok_or_else(|| self.type_error(item, "a list of strings"))?;
                strings.push(text.to_owned());
            }
        }

        Ok(strings)
    }

    fn scalar(&self, key: &str) -> Result<Option<&str>> {
        let Some(item) = self.body.last(key) else { return Ok(None) };
        item.value.scalar().map(Some).ok_or_else(|| self.type_error(item, "a string"))
    }

    /// Reads a policy rule's restrictions on parameters and page size. Errors in these restrictions
    /// take precedence over errors in the capabilities.
    fn restrictions(&self) -> Result<Restrictions> {
        Ok(Restrictions {
            allowed_parameters: self.parameters("allowed_parameters")?,
            denied_parameters: self.parameters("denied_parameters")?,
            required_parameters: self.strings("required_parameters")?,
            pagination_limit: self.pagination_limit()?,
            ..Restrictions::default()
        })
    }

    fn parameters(&self, key: &str) -> Result<Parameters> {
        let mut parameters = Parameters::default();
        for item in self.items(key) {
            let Value::Object(body) = &item.value else {
                return Err(self.type_error(item, "an object of lists"));
            };

            for inner in &body.items {
                let Value::List(values) = &inner.value else {
                    return Err(self.type_error(inner, "a list"));
                };
                let name = inner.key.to_lowercase();
                parameters.0.insert(name, values.iter().map(json).collect());
            }
        }

        Ok(parameters)
    }

    /// Reads `pagination_limit`. Zero and negative numbers mean no limit.
    fn pagination_limit(&self) -> Result<Option<u64>> {
        let Some(item) = self.body.last("pagination_limit") else { return Ok(None) };

        let limit = item.value.scalar().and_then(|text| text.parse::<i64>().ok());
        let limit = limit.ok_or_else(|| self.type_error(item, "a whole number"))?;
        Ok(u64::try_from(limit).ok().filter(|limit| *limit > 0))
    }

    fn expiration(&self) -> Result<Option<Timestamp>> {
        let Some(text) = self.scalar("expiration")? else { return Ok(None) };

        let time = match text.parse::<i64>() {
            Ok(seconds) => Timestamp::from_second(seconds),
            Err(_) => Timestamp::from_str(text),
        };

        time.map(Some).map_err(|_| {
            Cause::Expiration { path: self.path.to_owned(), text: text.to_owned() }
                .at(self.position("expiration"))
        })
    }

    fn capabilities(&self, names: &[String]) -> Result<CapabilitySet> {
        let mut set = self.deprecated_policy()?;

        for name in names {
            match Capability::parse(name) {
                // OpenBao does not check the names after `deny` either.
                Some(Capability::Deny) => return Ok(CapabilitySet::DENY),
                Some(capability) => set.insert(capability),
                None => {
                    let cause =
                        Cause::Capability { path: self.path.to_owned(), name: name.clone() };
                    return Err(cause.at(self.position("capabilities")));
                }
            }
        }

        Ok(if set.denies() { CapabilitySet::DENY } else { set })
    }

    /// Reads the deprecated key `policy`, for example `policy = "write"`.
    fn deprecated_policy(&self) -> Result<CapabilitySet> {
        use Capability::{Create, Delete, Deny, List, Read, Sudo, Update};
        let capabilities: &[Capability] = match self.scalar("policy")? {
            None | Some("") => &[],
            Some("deny") => &[Deny],
            Some("read") => &[Read, List],
            Some("write") => &[Create, Read, Update, Delete, List],
            Some("sudo") => &[Create, Read, Update, Delete, List, Sudo],
            Some(value) => {
                let path = self.path.to_owned();
                let value = value.to_owned();
                return Err(Cause::DeprecatedPolicy { path, value }.at(self.position("policy")));
            }
        };

        Ok(capabilities.iter().copied().collect())
    }

    fn with_wrapping_ttls(&self, restrictions: Restrictions) -> Result<Restrictions> {
        let min = self.wrapping_ttl("min_wrapping_ttl")?;
        let max = self.wrapping_ttl("max_wrapping_ttl")?;
        if min.zip(max).is_some_and(|(min, max)| max < min) {
            return Err(Cause::WrappingOrder.at(self.position("max_wrapping_ttl")));
        }

        Ok(Restrictions { min_wrapping_ttl: min, max_wrapping_ttl: max, ..restrictions })
    }

    fn wrapping_ttl(&self, key: &'static str) -> Result<Option<Duration>> {
        let Some(item) = self.body.last(key) else { return Ok(None) };
        let ttl = units::duration_of(&item.value);
        let ttl = ttl.map_err(|cause| Cause::WrappingTtl { key, cause }.at(item.at))?;
        Ok(Some(ttl).filter(|ttl| !ttl.is_zero()))
    }

    fn with_list_filter(
        &self,
        restrictions: Restrictions,
        capabilities: CapabilitySet,
    ) -> Result<Restrictions> {
        let key = "list_scan_response_keys_filter_path";
        let Some(text) = self.scalar(key)? else {
            return Ok(restrictions);
        };
        if text.is_empty() {
            return Ok(restrictions);
        }

        let position = self.position(key);
        if !capabilities.contains(Capability::List) {
            return Err(Cause::FilterWithoutList.at(position));
        }

        let filter = ListFilter::parse(text).ok_or(Cause::FilterTemplate.at(position))?;
        if !filter.has_key() {
            return Err(Cause::FilterWithoutKey.at(position));
        }

        Ok(Restrictions { list_filter: Some(Arc::new(filter)), ..restrictions })
    }
}

/// Converts an HCL value to JSON, for comparison with the parameters of a request.
fn json(value: &Value) -> Json {
    match value {
        Value::String(text) => Json::String(text.clone()),
        Value::Bool(flag) => Json::Bool(*flag),
        Value::Number(text) => number(text),
        Value::List(values) => values.iter().map(json).collect(),
        Value::Object(body) => {
            body.items.iter().map(|item| (item.key.clone(), json(&item.value))).collect()
        }
    }
}

fn number(text: &str) -> Json {
    let hexadecimal = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"));
    match hexadecimal.map(|digits| u64::from_str_radix(digits, 16)) {
        Some(Ok(number)) => Json::from(number),
        Some(Err(_)) => Json::String(text.to_owned()),
        None => serde_json::from_str::<Number>(text)
            .map_or_else(|_| Json::String(text.to_owned()), Json::Number),
    }
}

#[cfg(test)]
mod tests;
