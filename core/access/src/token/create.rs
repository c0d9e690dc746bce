//! Parameters and permission checks of requests that create a token with a parent token.

use std::{collections::BTreeMap, time::Duration};

use crypto::Secret;
use jiff::Timestamp;
use logical::{Field, FieldType, Fields, TokenType, ValueFormat, duration};

use crate::{
    Error, Result, TokenEntry, TtlLimits,
    token::{TOKEN_BYTES_MAX, names},
    ttl::{Lifetime, TtlRequest},
};

/// Maximum number of policies of a token.
const POLICIES_MAX: usize = 1024;

/// Maximum number of metadata pairs of a token.
const META_PAIRS_MAX: usize = 256;

/// Policies that clients cannot assign.
const NOT_ASSIGNABLE: &[&str] = &["response-wrapping"];

/// Warning for clients that choose the ID of a new token themselves.
const CUSTOM_ID_WARNING: &str = concat!(
    "A custom token is only as hard to guess as the value that was chosen. ",
    "It has no prefix by which secret scanners recognize it.",
);

/// Parameters of the endpoints that create tokens.
pub(crate) const FIELDS: &[Field] = &[
    Field::new("id", FieldType::String, "Custom token; requires sudo."),
    Field::new("policies", FieldType::List, "Policies; by default those of the parent.")
        .format(ValueFormat::PolicyNames),
    Field::new("meta", FieldType::Pairs, "Metadata, which audit entries contain."),
    Field::new("no_parent", FieldType::Bool, "Creates an orphan token; requires sudo."),
    Field::new("no_default_policy", FieldType::Bool, "Does not add the policy `default`."),
    Field::new("ttl", FieldType::String, "Lifetime.").format(ValueFormat::Duration),
    Field::new("lease", FieldType::String, "Old name of `ttl`.")
        .format(ValueFormat::Duration)
        .alias_of("ttl"),
    Field::new("explicit_max_ttl", FieldType::String, "Maximum lifetime, including renewals.")
        .format(ValueFormat::Duration),
    Field::new("period", FieldType::String, "Period of a periodic token; requires sudo.")
        .format(ValueFormat::Duration),
    Field::new("renewable", FieldType::Bool, "Whether the token can be renewed; true by default."),
    Field::new(
        "display_name",
        FieldType::String,
        "Name in audit entries, after the prefix `token-`.",
    ),
    Field::new("num_uses", FieldType::Int, "Maximum number of uses; 0 for no limit."),
    Field::new("type", FieldType::String, "`service` or `batch`."),
    Field::new("entity_alias", FieldType::String, "Alias of the entity; requires a token role."),
];

/// Parameters of a new token.
#[derive(Clone, Debug)]
pub(crate) struct CreateRequest {
    id: Option<Secret<String>>,
    policies: Vec<String>,
    no_default_policy: bool,
    no_parent: bool,
    meta: BTreeMap<String, String>,
    display_name: String,
    ttl: Duration,
    explicit_max_ttl: Duration,
    period: Duration,
    renewable: bool,
    num_uses: i64,
    kind: TokenType,
}

/// Parent of a new token, and the context of the request.
#[derive(Clone, Debug)]
pub(crate) struct Parent<'a> {
    pub id: &'a str,
    pub entry: &'a TokenEntry,
    /// Whether the parent token has the root policy, or `sudo` on the path of the request.
    pub sudo: bool,
    /// Whether the endpoint creates orphan tokens.
    pub orphan: bool,
    pub path: &'a str,
    /// Default and maximum TTL of the token store.
    pub limits: TtlLimits,
    pub now: Timestamp,
}

/// A new token that has passed the permission checks, but is not stored yet.
#[derive(Clone, Debug)]
pub(crate) struct NewToken {
    pub entry: TokenEntry,
    /// Custom token, if the client chose one.
    pub custom: Option<Secret<String>>,
    pub warnings: Vec<String>,
}

impl CreateRequest {
    /// Reads the parameters of a request that creates a token.
    pub(crate) fn parse(fields: &Fields) -> Result<Self> {
        let id = Some(fields.str("id")).filter(|id| !id.is_empty());
        let kind = match fields.str("type") {
            "" | "service" | "default" => TokenType::Service,
            "batch" => TokenType::Batch,
            _ => return Err(Error::TypeInvalid),
        };
        let num_uses = fields.int("num_uses").unwrap_or(0);
        if num_uses < 0 {
            return Err(Error::UsesNegative);
        }
        if !fields.str("entity_alias").is_empty() {
            return Err(Error::EntityAlias);
        }
        let explicit_max_ttl = parse_duration(fields, "explicit_max_ttl")?;
        let period = parse_duration(fields, "period")?;
        let ttl = match fields.str("ttl") {
            "" => parse_duration(fields, "lease")?,
            _ => parse_duration(fields, "ttl")?,
        };
        let request = Self {
            id: id.map(|id| Secret::new(id.to_owned())),
            policies: fields.list("policies").unwrap_or_default(),
            no_default_policy: fields.bool("no_default_policy").unwrap_or(false),
            no_parent: fields.bool("no_parent").unwrap_or(false),
            meta: fields.pairs("meta").unwrap_or_default(),
            display_name: fields.str("display_name").to_owned(),
            renewable: fields.bool("renewable").unwrap_or(true),
            ttl,
            explicit_max_ttl,
            period,
            num_uses,
            kind,
        };
        request.check_limits()?;
        Ok(request)
    }

    /// Checks whether the parent token may create the requested token, and returns the new token's
    /// entry.
    pub(crate) fn permit(self, parent: &Parent<'_>) -> Result<NewToken> {
        if parent.entry.num_uses != 0 {
            return Err(Error::RestrictedParent);
        }
        if self.kind == TokenType::Batch {
            self.check_batch()?;
        }
        self.check_id(parent.sudo)?;
        let mut policies = self.choose_policies(parent)?;
        policies.retain(|name| !(self.no_default_policy && name == "default"));
        self.check_policies(&policies, parent)?;
        if self.no_parent && !parent.sudo {
            return Err(Error::SudoRequired("create orphan token"));
        }
        if !self.period.is_zero() && !parent.sudo {
            return Err(Error::SudoRequired("create periodic token"));
        }
        let Lifetime { ttl, mut warnings } = self.lifetime(&policies, parent)?;
        if ttl.is_zero() && !parent.entry.ttl.is_zero() {
            return Err(Error::ExpiringRoot);
        }
        // A token must not be older than its parent, even if the clocks of two nodes differ.
        let created = parent.now.max(parent.entry.created);
        let mut entry = TokenEntry::new(parent.path, policies, created);
        if !(parent.orphan || self.no_parent) {
            parent.id.clone_into(&mut entry.parent);
            entry.entity_id.clone_from(&parent.entry.entity_id);
            entry.bound_cidrs.clone_from(&parent.entry.bound_cidrs);
        }
        entry.kind = self.kind;
        entry.display_name = names::display_name(&self.display_name);
        entry.meta = self.meta;
        entry.explicit_max_ttl = self.explicit_max_ttl;
        entry.period = self.period;
        // A token that never expires cannot be renewed.
        entry.renewable = self.renewable && !ttl.is_zero();
        entry.num_uses = self.num_uses;
        entry.set_ttl(ttl);
        if self.id.is_some() {
            warnings.push(CUSTOM_ID_WARNING.to_owned());
        }
        Ok(NewToken { entry, custom: self.id, warnings })
    }

    fn check_limits(&self) -> Result<()> {
        if self.policies.len() > POLICIES_MAX {
            return Err(Error::TooMany { what: "policies", max: POLICIES_MAX });
        }
        if self.meta.len() > META_PAIRS_MAX {
            return Err(Error::TooMany { what: "pairs of metadata", max: META_PAIRS_MAX });
        }
        if self.id.as_ref().is_some_and(|id| id.expose().len() > TOKEN_BYTES_MAX) {
            return Err(Error::TooMany { what: "bytes", max: TOKEN_BYTES_MAX });
        }
        Ok(())
    }

    fn check_batch(&self) -> Result<()> {
        let set = [
            ("explicit_max_ttl", !self.explicit_max_ttl.is_zero()),
            ("num_uses", self.num_uses != 0),
            ("period", !self.period.is_zero()),
        ];
        match set.into_iter().find(|(_, set)| *set) {
            Some((name, _)) => Err(Error::BatchSet(name)),
            None => Ok(()),
        }
    }

    fn check_id(&self, sudo: bool) -> Result<()> {
        let Some(id) = &self.id else { return Ok(()) };
        if !sudo {
            return Err(Error::SudoRequired("specify token id"));
        }
        if let Some(prefix) = ["s.", "b."].into_iter().find(|&p| id.expose().starts_with(p)) {
            return Err(Error::IdPrefix(prefix));
        }
        match id.expose().contains('.') {
            true => Err(Error::IdDot),
            false => Ok(()),
        }
    }

    fn choose_policies(&self, parent: &Parent<'_>) -> Result<Vec<String>> {
        let inherited = &parent.entry.policies;
        if self.policies.is_empty() {
            // The new token has the policy `default` only if its parent has it.
            return Ok(names::policies(inherited, false));
        }
        if parent.sudo {
            return Ok(names::policies(&self.policies, true));
        }
        if !names::policies(&self.policies, false).iter().all(|name| inherited.contains(name)) {
            return Err(Error::NotSubset);
        }
        let has_default = inherited.iter().any(|name| name == "default");
        Ok(names::policies(&self.policies, has_default))
    }

    fn check_policies(&self, policies: &[String], parent: &Parent<'_>) -> Result<()> {
        if let Some(name) = policies.iter().find(|name| NOT_ASSIGNABLE.contains(&name.as_str())) {
            return Err(Error::PolicyNotAssignable(name.clone()));
        }
        if !is_root(policies) {
            return Ok(());
        }
        if !is_root(&parent.entry.policies) {
            return Err(Error::RootParent);
        }
        match self.kind {
            TokenType::Batch => Err(Error::Batch("be root tokens")),
            TokenType::Service => Ok(()),
        }
    }

    /// Calculates the TTL of a new token. Root tokens do not expire unless the request sets a
    /// lifetime.
    fn lifetime(&self, policies: &[String], parent: &Parent<'_>) -> Result<Lifetime> {
        if is_root(policies) && self.ttl.is_zero() && self.period.is_zero() {
            return Ok(Lifetime { ttl: self.explicit_max_ttl, warnings: Vec::new() });
        }
        let (ttl, period, explicit_max) = (self.ttl, self.period, self.explicit_max_ttl);
        let request = TtlRequest { ttl, period, explicit_max, ..TtlRequest::default() };
        parent.limits.lifetime(request, parent.now, parent.now)
    }
}

fn is_root(policies: &[String]) -> bool {
    policies.iter().any(|name| name == "root")
}

/// Parses a parameter with a duration. Returns zero if it is not set.
fn parse_duration(fields: &Fields, name: &'static str) -> Result<Duration> {
    let seconds = duration::seconds(fields.str(name)).map_err(Error::Duration)?;
    u64::try_from(seconds).map(Duration::from_secs).map_err(|_| Error::NotPositive(name))
}
