//! The properties of an endpoint that the node needs in order to authorize a request.
//!
//! Policies can restrict parameters. So [`EndpointInfo`] also converts each parameter to the form
//! that the handler uses, and policies judge that form.

use policy::{Parameter, ParameterConverter, PathAuth, Verbatim};
use serde_json::Value;

use crate::{Data, Field, Flag, NullMeaning, Operation, ValueFormat, comma_separated, duration};

/// The properties of an endpoint. By default it requires a token.
#[derive(Clone, Copy, Debug, Default)]
pub struct EndpointInfo {
    /// Which token the endpoint requires.
    pub auth: PathAuth,
    /// Where and how the server serves the endpoint.
    pub flags: &'static [Flag],
    /// The known parameters of the endpoint. If this is empty, the endpoint uses all parameters as
    /// they are sent.
    pub fields: &'static [Field],
    /// A parameter whose text has a syntax of its own, and the parser that the handler uses for it.
    pub parsed: Option<(&'static str, TextParser)>,
    /// The parameters whose values contain other parameters.
    pub compounds: &'static [Compound],
    /// The contained parameters that a rule [allows as a group](ParameterConverter::listed_together).
    pub listed_together: &'static [&'static str],
    /// Whether the endpoint ignores the case of the names in its path.
    pub ignores_case: bool,
    /// Whether the path `a/` never leads to the object `a`.
    pub keeps_final_slash: bool,
    /// Whether the mount has the [routes of KV version 2](policy::kv_path), so that a `deny` for a
    /// secret covers several of them.
    pub has_kv_routes: bool,
    /// Whether other endpoints may reach the same object ([twins](crate::Backend::twins)).
    pub has_twins: bool,
    /// Whether the twins also matter for a caller whose policies deny nothing.
    pub has_protecting_twins: bool,
    /// Whether the requested operation is a patch, which gives `null` another meaning.
    pub is_patch: bool,
    /// What the requested operation declares about its consequences.
    pub consequences: &'static crate::Consequences,
    /// Whether a write or a deletion may change the mount's
    /// [dependencies](crate::Backend::dependencies), which the readiness check probes.
    pub changes_dependencies: bool,
    /// Whether the endpoint takes a wrapping token, either as the parameter `token` or as the token
    /// of the request.
    pub takes_wrapping_token: bool,
    /// Which data the requested operation may change.
    pub writes: Writes,
    /// Whether a write whose target does not exist changes shared data, whatever `writes` says.
    pub creates_shared: bool,
    /// The binary request body that the endpoint takes instead of parameters.
    pub body: Option<BinaryBody>,
    /// Whether an external plugin serves the endpoint. Its handler runs at most once, and its writes
    /// are not part of the request's commit.
    pub is_external: bool,
}

/// A function that returns what a text means, or `None` if the endpoint rejects the text.
pub type TextParser = fn(&str) -> Option<Value>;

/// The name of a parameter, and a function that returns the other parameters in its decoded value.
/// The function returns `None` if the value sets nothing, or the endpoint rejects it.
pub type Compound = (&'static str, fn(&Value) -> Option<Implied>);

/// The names and values of parameters that a request sets through another parameter.
pub type Implied = Vec<(&'static str, Value)>;

impl EndpointInfo {
    /// Returns the declaration of a parameter.
    pub fn field(&self, name: &str) -> Option<&'static Field> {
        self.fields.iter().find(|field| field.name == name)
    }

    /// Reports whether `field` is a deprecated name, and the request `given` also has a value under
    /// the current name. As in Vault, an empty list counts as a value, but an empty text does not.
    pub fn supersedes(&self, field: &Field, given: &Data) -> bool {
        let current = field.alias_of.and_then(|name| given.get(name));
        let current = current.and_then(|value| field.decode(value, self.is_patch).ok()?);
        current.is_some_and(|value| !value.is_null() && *value != "")
    }

    /// Returns the data that a request may change, once it is known whether it creates its target.
    pub fn writes_of(&self, operation: Operation) -> Writes {
        match self.creates_shared && operation == Operation::Create {
            true => Writes::Shared,
            false => self.writes,
        }
    }

    /// Converts a parameter that the endpoint does not declare under this name.
    fn convert_undeclared(&self, name: &str, value: &Value) -> Parameter {
        // A policy may name a setting that this endpoint takes under another name. The value is
        // then converted like that of the endpoint's own parameter.
        if let Some(own) = self.fields.iter().find(|it| it.stands_for == Some(name)) {
            let name = name.to_owned();
            return Parameter { name, is_set: false, ..self.convert(own.name, value) };
        }

        // An endpoint that declares its parameters ignores all others.
        Parameter { is_set: self.fields.is_empty(), ..Verbatim.convert(name, value) }
    }

    /// Returns a value in the form in which the handler uses it.
    fn used_value(&self, field: &Field, value: &Value) -> Value {
        let used = match field.decode(value, self.is_patch) {
            Ok(Some(decoded)) => normalize(field, decoded.into_owned()),
            // The endpoint rejects a value that cannot be decoded.
            Ok(None) | Err(_) => value.clone(),
        };

        let parser = self.parsed.filter(|(parsed, _)| *parsed == field.name);
        parser.and_then(|(_, parse)| parse(used.as_str()?)).unwrap_or(used)
    }

    /// Reports whether the result of [`used_value`](Self::used_value) sets anything. If it does
    /// not, the parameter does not meet the `required_parameters` of a policy.
    fn has_content(&self, field: &Field, used: &Value) -> bool {
        match used.as_object() {
            Some(members) if !field.members.is_empty() => {
                members.iter().any(|(member, value)| self.is_member_set(field.name, member, value))
            }
            // The data of a secret counts even if it is an empty object.
            Some(members) => field.format == ValueFormat::Parameters || !members.is_empty(),
            None => !is_empty(used),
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
        let Some(field) = self.field(name) else {
            return self.convert_undeclared(name, value);
        };

        let used = self.used_value(field, value);
        let has_content = self.has_content(field, &used);
        let nested = field.format == ValueFormat::Parameters;
        Parameter {
            name: field.alias_of.unwrap_or(field.name).to_owned(),
            is_set: !field.is_ignored && !is_empty(value) && has_content,
            is_interpreted: !nested
                && !matches!(field.format, ValueFormat::Path | ValueFormat::Location),
            resets: value.is_null() && (self.is_patch || field.null == NullMeaning::Reset),
            value: used,
            nested,
        }
    }

    fn is_superseded(&self, name: &str, all: &Data) -> bool {
        self.field(name).is_some_and(|field| self.supersedes(field, all))
    }

    fn stands_for(&self, name: &str, value: &Value) -> Option<&'static str> {
        let field = self.field(name)?;
        let other = field.stands_for?;
        let value = field.decode(value, self.is_patch).ok()??;

        // Zero is a valid value for another duration. If the other parameter has another type, such
        // as a point in time, zero means that nothing is set.
        let has_other_type = self.field(other).is_some_and(|it| it.kind != field.kind);
        let is_unset = *value == "" || (has_other_type && *value == 0);
        (!is_unset).then_some(other)
    }

    fn implied(&self, name: &str, value: &Value) -> Implied {
        let compound = self.compounds.iter().find(|it| it.0 == name);
        let implied = compound.and_then(|(_, split)| {
            let value = self.field(name)?.decode(value, self.is_patch).ok()??;
            split(&value)
        });
        implied.unwrap_or_default()
    }

    fn listed_together(&self) -> &[&str] {
        self.listed_together
    }

    fn is_member_set(&self, name: &str, member: &str, value: &Value) -> bool {
        if let Some(field) = self.field(name).filter(|field| !field.members.is_empty()) {
            return field.members.contains(&member) && !is_empty(value);
        }

        // A key of a secret does not replace a parameter of the endpoint, such as `options`.
        let is_parameter = self.field(&member.to_lowercase()).is_some_and(|it| !it.is_ignored);
        let is_removed = self.is_patch && value.is_null();
        !is_parameter && !is_removed
    }
}

/// Reports whether a value is `null`, an empty text, or a list of only such values.
fn is_empty(value: &Value) -> bool {
    value.is_null() || value == "" || value.as_array().is_some_and(|all| all.iter().all(is_empty))
}

/// Returns a decoded value in the one form that its field's format gives to all equal spellings.
/// For example, the duration `"1m"` becomes 60.
fn normalize(field: &Field, decoded: Value) -> Value {
    match (field.format, decoded) {
        (ValueFormat::Duration, Value::String(text)) => {
            duration::seconds(&text).map_or(Value::String(text), Value::from)
        }
        (ValueFormat::PolicyNames, Value::Array(names)) => names.iter().map(policy_name).collect(),
        (ValueFormat::CommaSeparated, Value::String(text)) => comma_separated(&text).collect(),
        (ValueFormat::Path, Value::String(path)) => path.trim_matches('/').into(),
        (ValueFormat::Location, Value::String(path)) => path.trim_start_matches('/').into(),
        (_, other) => other,
    }
}

fn policy_name(name: &Value) -> Value {
    name.as_str().map_or_else(|| name.clone(), |name| name.trim().to_lowercase().into())
}

#[cfg(test)]
mod tests;
