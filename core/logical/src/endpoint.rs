//! The properties of an endpoint that the node needs in order to authorize a request.

use policy::{Parameter, ParameterConverter, PathAuth, Verbatim};
use serde_json::Value;

use crate::{Field, duration, field::ValueFormat};

/// The properties of an endpoint. By default it requires a token.
#[derive(Clone, Copy, Debug, Default)]
pub struct EndpointInfo {
    /// Which token the endpoint requires.
    pub auth: PathAuth,
    /// The known parameters of the endpoint. If this is empty, the endpoint uses all parameters as
    /// they are sent.
    pub fields: &'static [Field],
    /// Whether the endpoint ignores the case of the names in its path.
    pub ignores_case: bool,
    /// Whether the endpoint takes a wrapping token, either as the parameter `token` or as the token
    /// of the request.
    pub takes_wrapping_token: bool,
}

/// Converts parameters as the endpoint does, so that no other spelling evades a policy rule.
impl ParameterConverter for EndpointInfo {
    fn convert(&self, name: &str, value: &Value) -> Parameter {
        let verbatim = Verbatim.convert(name, value);
        if self.fields.is_empty() {
            return verbatim;
        }
        match self.fields.iter().find(|field| field.name == name) {
            // The endpoint ignores unknown parameters.
            None => Parameter { value: None, ..verbatim },
            Some(field) => Parameter {
                name: field.alias_of.unwrap_or(field.name).to_owned(),
                value: normalize_value(field, value),
                nested: field.format == ValueFormat::Parameters,
            },
        }
    }
}

/// Returns a request parameter's value as the endpoint uses it, or `None` if the value counts as
/// not set. A value that cannot be converted is returned unchanged, because the endpoint will
/// reject it.
fn normalize_value(field: &Field, value: &Value) -> Option<Value> {
    if value.is_null() {
        return None;
    }
    let converted = field.kind.convert(value).unwrap_or_else(|_| value.clone());
    let used = match (field.format, converted) {
        (_, Value::String(text)) if text.is_empty() => return None,
        (_, Value::Array(items)) if items.is_empty() => return None,
        (ValueFormat::Duration, Value::String(text)) => {
            duration::seconds(&text).map_or(Value::String(text), Value::from)
        }
        (ValueFormat::PolicyNames, Value::Array(names)) => names.iter().map(policy_name).collect(),
        (_, other) => other,
    };
    Some(used)
}

fn policy_name(name: &Value) -> Value {
    name.as_str().map_or_else(|| name.clone(), |name| name.trim().to_lowercase().into())
}

#[cfg(test)]
mod tests;
