//! Converts request parameters to the form that an endpoint uses, before rules check them.

use std::fmt;

use serde_json::Value;

/// Converts request parameters to the form that an endpoint uses, for policy checks.
pub trait ParameterConverter: Sync {
    /// Converts a request parameter, or a value that a policy rule allows or denies, to the form
    /// that the endpoint uses.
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
    /// Whether policy rules also check the fields of this parameter's value, as parameters of their
    /// own.
    pub nested: bool,
}

/// An endpoint whose request parameters are checked against policies without conversion.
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
