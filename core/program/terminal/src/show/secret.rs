//! The common form of API responses: data, and perhaps a lease, a token or a wrapping token.

use client::{Reason, Reply};
use serde_json::{Map, Value, json};

use crate::{
    durations,
    show::{Document, text},
};

/// Fields of the *envelope*: the JSON object that most endpoints put around their data.
const ENVELOPE: [&str; 8] = [
    "request_id",
    "lease_id",
    "lease_duration",
    "renewable",
    "data",
    "wrap_info",
    "warnings",
    "auth",
];

/// A response of the API.
#[derive(Debug)]
pub struct Secret {
    envelope: Map<String, Value>,
    raw: String,
    warning_codes: Vec<Reason>,
}

impl Secret {
    /// Parses an API response for printing. Returns `None` if it has no JSON body.
    ///
    /// Some endpoints respond without the envelope; then the whole body is the data.
    pub fn of(reply: &Reply) -> Option<Self> {
        let object = reply.json.as_ref()?.as_object()?;
        let enveloped = object.is_empty() || ENVELOPE.iter().any(|name| object.contains_key(*name));
        let envelope = if enveloped {
            object.clone()
        } else {
            Map::from_iter([("data".to_owned(), Value::Object(object.clone()))])
        };
        let warning_codes = reply.warnings().map(|(reason, _)| reason).collect();
        Some(Self { envelope, raw: reply.text.clone(), warning_codes })
    }

    /// Creates a response that contains only a token.
    pub fn of_auth(auth: Map<String, Value>) -> Self {
        let envelope = Map::from_iter([("auth".to_owned(), Value::Object(auth))]);
        Self { envelope, raw: String::new(), warning_codes: Vec::new() }
    }

    /// Returns the `data` of the response; null if there is none.
    pub fn data(&self) -> &Value {
        self.envelope.get("data").unwrap_or(&Value::Null)
    }

    /// Returns the `auth` object of the response, if there is one: a token with its properties.
    pub fn auth(&self) -> Option<&Map<String, Value>> {
        self.envelope.get("auth").and_then(Value::as_object)
    }

    /// Returns the wrapping token, if the response was wrapped.
    pub fn wrap_info(&self) -> Option<&Map<String, Value>> {
        self.envelope.get("wrap_info").and_then(Value::as_object)
    }

    /// Returns the warnings in the server's response.
    pub fn warnings(&self) -> Vec<&str> {
        let warnings = self.envelope.get("warnings").and_then(Value::as_array);
        warnings.into_iter().flatten().filter_map(Value::as_str).collect()
    }

    /// Reports whether the response has a warning with this code.
    pub fn has_warning(&self, reason: Reason) -> bool {
        self.warning_codes.contains(&reason)
    }

    /// Returns the unchanged body of the response.
    pub fn raw(&self) -> &str {
        &self.raw
    }

    /// Returns a field of the API response by name, or `None` if it is missing or null.
    ///
    /// As in Vault, the kind of the response decides which names refer to its envelope: a token, a
    /// wrapping token, or data. All other names refer to the data.
    pub fn field(&self, name: &str) -> Option<Value> {
        let value = match (self.auth(), self.wrap_info()) {
            (Some(auth), _) => self.token_field(auth, name),
            (None, Some(wrap)) => self.wrapping_field(wrap, name),
            (None, None) => self.envelope_field(name),
        };
        value.filter(|value| !value.is_null())
    }

    fn token_field(&self, auth: &Map<String, Value>, name: &str) -> Option<Value> {
        match name {
            "token" => auth.get("client_token").cloned(),
            "token_accessor" => auth.get("accessor").cloned(),
            "token_duration" => auth.get("lease_duration").cloned(),
            "token_renewable" => auth.get("renewable").cloned(),
            "token_policies" | "identity_policies" | "policies" => {
                let names = auth.get(name).and_then(Value::as_array);
                Some(Value::Array(names.cloned().unwrap_or_default()))
            }
            _ => self.data_field(name),
        }
    }

    fn wrapping_field(&self, wrap: &Map<String, Value>, name: &str) -> Option<Value> {
        match name {
            "wrapping_token" => wrap.get("token").cloned(),
            "wrapping_accessor" => wrap.get("accessor").cloned(),
            "wrapping_token_ttl" => wrap.get("ttl").cloned(),
            "wrapping_token_creation_time" => wrap.get("creation_time").cloned(),
            "wrapping_token_creation_path" => wrap.get("creation_path").cloned(),
            "wrapped_accessor" => wrap.get(name).cloned(),
            _ => self.data_field(name),
        }
    }

    fn envelope_field(&self, name: &str) -> Option<Value> {
        let in_envelope = match name {
            "lease_id" | "lease_duration" | "request_id" | "renewable" => self.envelope.get(name),
            "refresh_interval" => self.envelope.get("lease_duration"),
            "data" => return self.data_field(name).or_else(|| Some(self.data().clone())),
            _ => None,
        };
        in_envelope.cloned().or_else(|| self.data_field(name))
    }

    fn data_field(&self, name: &str) -> Option<Value> {
        self.data().get(name).cloned()
    }

    /// Returns the response's fields as table rows of name and value.
    pub fn rows(&self) -> Vec<(String, String)> {
        if let Some(wrap) = self.wrap_info() {
            return wrap_rows(wrap);
        }

        let mut rows = self.lease_rows();
        if let Some(auth) = self.auth() {
            rows.extend(auth_rows(auth));
        }
        let members = self.data().as_object().into_iter().flatten();
        rows.extend(members.map(|(name, value)| (name.clone(), text::member(name, value))));
        rows
    }

    /// Returns the whole response, with its members in the order of Vault.
    pub fn document(&self) -> Document {
        let order = [
            ("request_id", json!("")),
            ("lease_id", json!("")),
            ("lease_duration", json!(0)),
            ("renewable", json!(false)),
            ("data", Value::Null),
            ("warnings", Value::Null),
        ];
        let mut members = with_defaults(&self.envelope, order);

        if let Some(auth) = self.auth() {
            members.push(("auth".to_owned(), auth_document(auth)));
        }
        if let Some(wrap) = self.wrap_info() {
            members.push(("wrap_info".to_owned(), wrap_document(wrap)));
        }
        if let Some(kind) = self.envelope.get("mount_type").filter(|kind| *kind != "") {
            members.push(("mount_type".to_owned(), Document::Leaf(kind.clone())));
        }
        Document::Members(members)
    }

    fn lease_rows(&self) -> Vec<(String, String)> {
        let number = |name: &str| self.envelope.get(name).and_then(Value::as_i64).unwrap_or(0);
        let span = durations::human(number("lease_duration"));
        let renewable = self.envelope.get("renewable").map(text::of).unwrap_or_default();

        match self.envelope.get("lease_id").and_then(Value::as_str) {
            Some(id) if !id.is_empty() => vec![
                row("lease_id", id.to_owned()),
                row("lease_duration", span),
                row("lease_renewable", renewable),
            ],
            // Without a lease, the duration only says when clients should read the secret again.
            _ if number("lease_duration") > 0 => vec![row("refresh_interval", span)],
            _ => Vec::new(),
        }
    }
}

fn row(name: &str, value: String) -> (String, String) {
    (name.to_owned(), value)
}

fn wrap_rows(wrap: &Map<String, Value>) -> Vec<(String, String)> {
    let of = |name: &str| wrap.get(name).map(text::of).unwrap_or_default();
    let created = of("creation_time").replacen('T', " ", 1).replacen('Z', " +0000 UTC", 1);
    let ttl = wrap.get("ttl").map(|ttl| text::member("ttl", ttl)).unwrap_or_default();

    let mut rows = vec![
        row("wrapping_token:", of("token")),
        row("wrapping_accessor:", of("accessor")),
        row("wrapping_token_ttl:", ttl),
        row("wrapping_token_creation_time:", created),
        row("wrapping_token_creation_path:", of("creation_path")),
    ];
    if !of("wrapped_accessor").is_empty() {
        rows.push(row("wrapped_accessor:", of("wrapped_accessor")));
    }
    rows
}

fn auth_rows(auth: &Map<String, Value>) -> Vec<(String, String)> {
    let of = |name: &str| auth.get(name).map(text::of).unwrap_or_default();
    if let Some(requirement) = auth.get("mfa_requirement").filter(|value| !value.is_null()) {
        let id = requirement.get("mfa_request_id").map(text::of).unwrap_or_default();
        let constraints = requirement.get("mfa_constraints").map(text::of).unwrap_or_default();
        return vec![row("mfa_request_id", id), row("mfa_constraints", constraints)];
    }

    let mut rows = vec![
        row("token", of("client_token")),
        row("token_accessor", of("accessor")),
        row("token_duration", text::lifetime(auth.get("lease_duration"))),
        row("token_renewable", of("renewable")),
        row("token_policies", text::quoted(auth.get("token_policies"))),
        row("identity_policies", text::quoted(auth.get("identity_policies"))),
        row("policies", text::quoted(auth.get("policies"))),
    ];

    let metadata = auth.get("metadata").and_then(Value::as_object).into_iter().flatten();
    rows.extend(metadata.map(|(name, value)| (format!("token_meta_{name}"), text::of(value))));
    rows
}

fn wrap_document(wrap: &Map<String, Value>) -> Document {
    let order = [
        ("token", json!("")),
        ("accessor", json!("")),
        ("ttl", json!(0)),
        ("creation_time", json!("")),
        ("creation_path", json!("")),
        ("wrapped_accessor", json!("")),
    ];
    Document::Members(with_defaults(wrap, order))
}

fn auth_document(auth: &Map<String, Value>) -> Document {
    let order = [
        ("client_token", json!("")),
        ("accessor", json!("")),
        ("policies", Value::Null),
        ("token_policies", Value::Null),
        ("identity_policies", Value::Null),
        ("metadata", Value::Null),
        ("orphan", json!(false)),
        ("entity_id", json!("")),
        ("lease_duration", json!(0)),
        ("renewable", json!(false)),
        ("mfa_requirement", Value::Null),
    ];
    Document::Members(with_defaults(auth, order))
}

/// Returns the fields of a JSON object that `order` names. A missing field gets its default value.
fn with_defaults(
    object: &Map<String, Value>,
    order: impl IntoIterator<Item = (&'static str, Value)>,
) -> Vec<(String, Document)> {
    let member = |(name, default): (&str, Value)| {
        let value = object.get(name).cloned().unwrap_or(default);
        (name.to_owned(), Document::Leaf(value))
    };
    order.into_iter().map(member).collect()
}
