//! Label selectors of Kubernetes, which choose namespaces.

use std::collections::BTreeMap;

use sdk::{Error, Result};
use serde::Deserialize;

/// Maximum length of a selector, in bytes.
const SELECTOR_BYTES_MAX: usize = 8 << 10;
/// Maximum number of YAML aliases, which multiply the size of a selector.
const ALIASES_MAX: usize = 16;

/// A label selector. An unknown field is an error, because it would drop a condition.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Selector {
    match_labels: Option<BTreeMap<String, String>>,
    match_expressions: Option<Vec<Expression>>,
}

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
        let invalid = |why: &str| {
            let field = "bound_service_account_namespace_selector";
            Error::invalid(format!("invalid \"{field}\" configured: {why}"))
        };
        if text.len() > SELECTOR_BYTES_MAX {
            return Err(invalid(&format!("the limit is {SELECTOR_BYTES_MAX} bytes")));
        }
        // Each alias begins with a star, and needs an anchor. No label has these characters.
        if text.contains('&') && text.matches('*').count() > ALIASES_MAX {
            return Err(invalid(&format!("use at most {ALIASES_MAX} YAML aliases (*)")));
        }
        let text = text.trim_start_matches('\u{feff}');
        let parsed: Result<Self, _> =
            serde_json::from_str(text).or_else(|_| serde_norway::from_str(text));
        let selector = parsed.map_err(|error| invalid(&outbound::excerpt(&error.to_string())))?;
        if selector.labels().next().is_none() && selector.expressions().next().is_none() {
            return Err(invalid("it needs matchLabels or matchExpressions"));
        }
        let takes_values = |it: &Expression| matches!(it.operator, Operator::In | Operator::NotIn);
        if selector.expressions().any(|it| takes_values(it) == it.values.is_empty()) {
            return Err(invalid("In and NotIn need values, and the other operators take none"));
        }
        Ok(selector)
    }

    /// Reports whether the labels of an object meet all conditions.
    pub(crate) fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let holds = |expression: &Expression| {
            let value = labels.get(&expression.key);
            let is_listed = value.is_some_and(|value| expression.values.contains(value));
            match expression.operator {
                Operator::In => is_listed,
                Operator::NotIn => !is_listed,
                Operator::Exists => value.is_some(),
                Operator::DoesNotExist => value.is_none(),
            }
        };
        self.labels().all(|(key, value)| labels.get(key) == Some(value))
            && self.expressions().all(holds)
    }

    fn labels(&self) -> impl Iterator<Item = (&String, &String)> {
        self.match_labels.iter().flatten()
    }

    fn expressions(&self) -> impl Iterator<Item = &Expression> {
        self.match_expressions.iter().flatten()
    }
}
