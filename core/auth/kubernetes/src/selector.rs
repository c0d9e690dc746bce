//! Label selectors of Kubernetes, which choose namespaces.

use std::{collections::BTreeMap, fmt};

use sdk::{Error, Result};
use serde::{Deserialize, Deserializer, de};

/// Maximum length of a selector, in bytes.
const SELECTOR_BYTES_MAX: usize = 8 << 10;
/// Maximum size of the labels, and of the expressions, after YAML aliases are replaced.
const EXPANDED_BYTES_MAX: usize = 2 << 20;
const TOO_LARGE: &str = "its YAML aliases expand to more than 2 MiB; use fewer aliases";

/// A label selector. An unknown field is an error, because it would drop a condition.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Selector {
    match_labels: Option<BTreeMap<String, String>>,
    match_expressions: Option<Expressions>,
}

/// The list `matchExpressions`. Its parser stops at a size limit, because nested YAML aliases can
/// expand to gigabytes.
struct Expressions(Vec<Expression>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Expression {
    key: String,
    operator: Operator,
    #[serde(default)]
    values: Vec<String>,
}

#[derive(Deserialize)]
enum Operator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
}

impl Selector {
    /// Parses a selector in JSON or YAML.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(invalid(&format!("the limit is {SELECTOR_BYTES_MAX} bytes")));
        }

        let text = text.trim_start_matches('\u{feff}');
        let parsed: Result<Self, _> =
            serde_json::from_str(text).or_else(|_| serde_norway::from_str(text));
        let selector = parsed.map_err(|error| invalid(&outbound::excerpt(&error.to_string())))?;

        if size(selector.labels().flat_map(<[&String; 2]>::from)) > EXPANDED_BYTES_MAX {
            return Err(invalid(TOO_LARGE));
        }
        if selector.labels().next().is_none() && selector.expressions().next().is_none() {
            return Err(invalid("it needs matchLabels or matchExpressions"));
        }
        if selector.expressions().any(|it| it.takes_values() == it.values.is_empty()) {
            return Err(invalid("In and NotIn need values, and the other operators take none"));
        }
        Ok(selector)
    }

    /// Reports whether the labels of an object meet all conditions.
    pub(crate) fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        self.labels().all(|(key, value)| labels.get(key) == Some(value))
            && self.expressions().all(|expression| expression.holds(labels))
    }

    fn labels(&self) -> impl Iterator<Item = (&String, &String)> {
        self.match_labels.iter().flatten()
    }

    fn expressions(&self) -> impl Iterator<Item = &Expression> {
        self.match_expressions.iter().flat_map(|it| &it.0)
    }
}

impl Expression {
    const fn takes_values(&self) -> bool {
        matches!(self.operator, Operator::In | Operator::NotIn)
    }

    fn holds(&self, labels: &BTreeMap<String, String>) -> bool {
        let value = labels.get(&self.key);
        let is_listed = value.is_some_and(|value| self.values.contains(value));
        match self.operator {
            Operator::In => is_listed,
            Operator::NotIn => !is_listed,
            Operator::Exists => value.is_some(),
            Operator::DoesNotExist => value.is_none(),
        }
    }
}

impl<'de> Deserialize<'de> for Expressions {
    fn deserialize<D: Deserializer<'de>>(list: D) -> Result<Self, D::Error> {
        list.deserialize_seq(Self(Vec::new()))
    }
}

impl<'de> de::Visitor<'de> for Expressions {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a sequence")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        let mut bytes = 0;
        while let Some(item) = items.next_element::<Expression>()? {
            bytes += size(item.values.iter().chain([&item.key]));
            if bytes > EXPANDED_BYTES_MAX {
                return Err(de::Error::custom(TOO_LARGE));
            }
            self.0.push(item);
        }
        Ok(self)
    }
}

fn invalid(why: &str) -> Error {
    let field = "bound_service_account_namespace_selector";
    Error::invalid(format!("invalid \"{field}\" configured: {why}"))
}

/// Returns the memory that strings need, in bytes.
fn size<'a>(texts: impl Iterator<Item = &'a String>) -> usize {
    texts.map(|text| size_of::<String>() + text.len()).sum()
}
