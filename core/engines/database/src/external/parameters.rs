//! The parameters of a connection that an external plugin serves. The engine knows only `username`
//! and `password`, which it keeps in [`Details`] as for a built-in database.

use sdk::{Data, Error, Result, Sensitive};
use serde_json::Value;

use crate::{connection::Connection, details::Details};

/// Maximum size of the parameters, as JSON.
const PARAMETERS_BYTES_MAX: usize = 128 << 10;
const PASSWORD: &str = "{{password}}";

/// The parameters of `config/<name>` that the plugin does not get, or gets from [`Details`].
const ENGINE_PARAMETERS: [&str; 15] = [
    "allowed_roles",
    "disable_automated_rotation",
    "name",
    "password",
    "password_policy",
    "plugin_name",
    "plugin_version",
    "root_rotation_statements",
    "rotation_period",
    "rotation_policy",
    "rotation_schedule",
    "rotation_window",
    "skip_static_role_import_rotation",
    "username",
    "verify_connection",
];

/// Parts of the names of parameters that reads leave out.
const SECRET_WORDS: [&str; 9] = [
    "api_key",
    "certificate_key",
    "pass",
    "pem_bundle",
    "pem_json",
    "private",
    "secret",
    "service_account",
    "token",
];

/// Parts of the names of parameters that may be a connection string with a password.
const ADDRESS_WORDS: [&str; 4] = ["connection", "dsn", "uri", "url"];

impl Connection {
    /// Lets a plugin serve the connection, with the parameters of `before` and then those `given`.
    pub(crate) fn use_plugin(&mut self, before: Option<&Self>, given: &Data) -> Result<()> {
        let mut parameters = match before {
            Some(before) => before.parameters(&before.details.password)?,
            None => Data::new(),
        };
        parameters.extend(given.clone());
        self.set_parameters(parameters)
    }

    /// Replaces the parameters, apart from the user name and the password.
    pub(crate) fn set_parameters(&mut self, mut parameters: Data) -> Result<()> {
        parameters.retain(|name, _| !ENGINE_PARAMETERS.contains(&name.as_str()));
        // A plugin ignores the case of names. It could prefer a parameter `Password` to the rotated
        // password.
        let is_other_spelling =
            |name: &&String| ["username", "password"].contains(&&*name.to_lowercase());
        if let Some(name) = parameters.keys().find(is_other_spelling) {
            return Err(Error::invalid(format!("write the parameter {name} in lower case")));
        }
        if serde_json::to_vec(&parameters).map_err(Error::internal)?.len() > PARAMETERS_BYTES_MAX {
            let text = format!("the parameters must have at most {PARAMETERS_BYTES_MAX} bytes");
            return Err(Error::invalid(text));
        }

        let Details { username, password, .. } = std::mem::take(&mut self.details);
        self.details = Details { username, password, ..Details::default() };
        self.plugin_parameters = Some(parameters);
        Ok(())
    }

    /// Returns all that the plugin gets, with this password.
    pub(crate) fn parameters(&self, password: &Sensitive) -> Result<Data> {
        let details = Details { password: password.clone(), ..self.details.clone() };
        let Value::Object(own) = serde_json::to_value(details).map_err(Error::internal)? else {
            return Err(Error::internal("the details of a connection are no object"));
        };
        Ok(self.plugin_parameters.clone().into_iter().flatten().chain(own).collect())
    }

    /// Returns the parameters of the plugin that clients may read.
    pub(crate) fn shown_parameters(&self) -> Data {
        self.plugin_parameters.as_ref().map(shown_members).unwrap_or_default()
    }

    /// Reports whether the plugin would ignore a new password, because `connection_url` lacks its
    /// placeholder.
    pub(crate) fn ignores_password(&self) -> bool {
        let url = self.plugin_parameters.as_ref().and_then(|it| it.get("connection_url")?.as_str());
        url.is_some_and(|url| !url.is_empty() && !url.contains(PASSWORD))
    }
}

/// Returns an object without its secret members, and without the passwords in its addresses.
fn shown_members(members: &Data) -> Data {
    let mut visible = Data::new();
    for (name, value) in members {
        let lower = name.to_lowercase();
        let is_secret = SECRET_WORDS.iter().any(|word| lower.contains(word));
        if is_secret && lower != "password_authentication" {
            continue;
        }

        let is_address = ADDRESS_WORDS.iter().any(|word| lower.contains(word));
        visible.insert(name.clone(), shown(value, is_address));
    }
    visible
}

fn shown(value: &Value, is_address: bool) -> Value {
    match value {
        Value::String(text) if is_address || text.contains("://") => redacted(text).into(),
        Value::Array(items) => items.iter().map(|item| shown(item, is_address)).collect(),
        Value::Object(members) => shown_members(members).into(),
        other => other.clone(),
    }
}

/// Hides the passwords that a connection string of an unknown notation may contain.
fn redacted(url: &str) -> String {
    redact_login(redact_parameters(url))
}

/// Hides all that follows the first `password=` or `pwd=` whose value is not the placeholder.
fn redact_parameters(url: &str) -> String {
    let lower = url.to_ascii_lowercase();
    let starts = ["password=", "pwd="].into_iter().flat_map(|name| lower.match_indices(name));
    let ends = starts.map(|(start, name)| start + name.len());
    let is_literal = |at: &usize| !url.get(*at..).is_some_and(|rest| rest.starts_with(PASSWORD));

    // The end of such a password is unknown, so the rest is hidden, too.
    match ends.filter(is_literal).min().and_then(|at| url.get(..at)) {
        Some(start) => format!("{start}xxxxx"),
        None => url.to_owned(),
    }
}

/// Hides the password in `user:password@` or `user/password@`, unless it is the placeholder.
fn redact_login(url: String) -> String {
    let Some((login, rest)) = url.rsplit_once('@') else { return url };
    let (scheme, login) = login.split_at(login.find("://").map_or(0, |at| at + 3));
    let Some(separator) = login.find([':', '/']) else { return url };

    let (user, password) = login.split_at(separator + 1);
    if matches!(password, "" | PASSWORD) {
        return url;
    }
    format!("{scheme}{user}xxxxx@{rest}")
}
