//! Converts request parameters to the form that an endpoint uses, before rules check them.

use std::fmt;

use serde_json::{Map, Value};

/// Converts request parameters to the form that an endpoint uses, for policy checks.
pub trait ParameterConverter: Sync {
    /// Converts a request parameter, or a value that a policy rule allows or denies, to the form
    /// that the endpoint uses.
    fn convert(&self, name: &str, value: &Value) -> Parameter;

    /// Reports whether `name` is an older name, and `all` has a value under the current name that
    /// the endpoint uses instead.
    fn is_superseded(&self, name: &str, all: &Map<String, Value>) -> bool {
        let _ = (name, all);
        false
    }

    /// Returns the name of another parameter whose setting this parameter also chooses. The
    /// restrictions for that parameter then hold for `name` too, unless the rule lists `name`.
    fn stands_for(&self, name: &str, value: &Value) -> Option<&'static str> {
        let _ = (name, value);
        None
    }

    /// Returns the other parameters that the endpoint reads from this parameter's value. Their
    /// restrictions hold as if the request had sent them.
    fn implied(&self, name: &str, value: &Value) -> Vec<(&'static str, Value)> {
        let _ = (name, value);
        Vec::new()
    }

    /// Returns the [implied](Self::implied) parameters that a rule allows as a group. If its
    /// `allowed_parameters` list one of them, they reject those that they do not list.
    fn listed_together(&self) -> &[&str] {
        &[]
    }

    /// Reports whether a member of the [nested](Parameter::nested) parameter `name` meets
    /// `required_parameters`.
    fn is_member_set(&self, name: &str, member: &str, value: &Value) -> bool {
        let _ = (name, member, value);
        false
    }
}

/// A request parameter in the form that the endpoint uses.
#[derive(Clone, Debug, PartialEq)]
pub struct Parameter {
    /// Name of the request parameter in lower case. A deprecated name is replaced by the current
    /// one.
    pub name: String,
    /// Value of the request parameter as the endpoint uses it.
    pub value: Value,
    /// Whether the parameter meets `required_parameters`. An ignored or empty one does not.
    pub is_set: bool,
    /// Whether the parameter restores a default, which may be any value.
    pub resets: bool,
    /// Whether the endpoint interprets the value, instead of storing it as a secret. Many such
    /// values, such as host names, mean the same in any case.
    pub is_interpreted: bool,
    /// Whether policy rules also check the fields of this parameter's value, as parameters of their
    /// own.
    pub nested: bool,
}

/// An endpoint whose request parameters are checked against policies without conversion.
#[derive(Clone, Copy, Debug)]
pub struct Verbatim;

impl ParameterConverter for Verbatim {
    fn convert(&self, name: &str, value: &Value) -> Parameter {
        Parameter {
            name: name.to_lowercase(),
            value: value.clone(),
            is_set: true,
            resets: false,
            is_interpreted: false,
            nested: false,
        }
    }
}

impl fmt::Debug for dyn ParameterConverter + '_ {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ParameterConverter")
    }
}
