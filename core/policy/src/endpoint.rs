//! Converts request parameters to the form that an endpoint uses, before rules check them.

use std::fmt;

use serde_json::Value;

/// Converts request parameters to the form that an endpoint uses, for policy checks.
pub trait ParameterConverter: Sync {
    /// Converts a parameter of a request, or a value that a rule allows or denies.
    fn convert(&self, name: &str, value: &Value) -> Parameter;
}

/// A request parameter in the form that the endpoint uses.
#[derive(Clone, Debug, PartialEq)]
pub struct Parameter {
    /// Name of the request parameter in lower case. A deprecated name is replaced by the current
    /// one.
    pub name: String,
    /// Value of the request parameter as the endpoint uses it. `None` if the endpoint ignores the
    /// parameter.
    pub value: Option<Value>,
    /// Whether rules also check the fields of the value, as parameters of their own.
    pub nested: bool,
}

/// An endpoint that does not convert its parameters.
#[derive(Clone, Copy, Debug)]
pub struct Verbatim;

impl ParameterConverter for Verbatim {
    fn convert(&self, name: &str, value: &Value) -> Parameter {
        Parameter { name: name.to_lowercase(), value: Some(value.clone()), nested: false }
    }
}

impl fmt::Debug for dyn ParameterConverter + '_ {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ParameterConverter")
    }
}
