//! The properties of an endpoint that the node needs in order to authorize a request.

use policy::{Parameter, ParameterConverter, PathAuth, Verbatim};
use serde_json::Value;

use crate::{Field, Operation, duration, field::ValueFormat};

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
    /// Which data the requested operation may change.
    pub writes: Writes,
    /// Whether a write whose target does not exist changes shared data, whatever `writes` says.
    pub creates_shared: bool,
    /// The binary request body that the endpoint takes instead of parameters.
    pub body: Option<BinaryBody>,
}

impl EndpointInfo {
    /// Returns the data that a request may change, once it is known whether it creates its target.
    pub fn writes_of(&self, operation: Operation) -> Writes {
        match self.creates_shared && operation == Operation::Create {
            true => Writes::Shared,
            false => self.writes,
        }
    }
}

/// The data that a handler may change. No commit can span two clusters, so a handler never writes
/// both local and shared data.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Writes {
    /// The handler changes no stored data. So a standby may run it.
    Nothing,
    /// The handler changes only data of this cluster: tokens, leases, and the data below
    /// [`View::local`](crate::View::local).
    Local,
    /// The handler changes data that all clusters share.
    #[default]
    Shared,
    /// The handler changes either shared or local data. Its first write decides which.
    SharedOrLocal,
}

/// A request body that is neither JSON nor a form.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct BinaryBody {
    /// Media type of the body, such as `application/ocsp-request`.
    pub media_type: &'static str,
    /// Maximum size of the body.
    pub bytes_max: usize,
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
