//! The command line that repeats a rejected write, and names the restrictions that it lifts.
//!
//! The command has all parameters of the request, because the write replaces the whole record. It thus
//! needs no other capability than the request, and contains no stored value.

use std::borrow::Cow;

use logical::{Call, Data, is_blank};
use serde_json::Value;

use crate::params::schema;

/// Maximum size of the request's parameters in a command. The user puts larger ones in a file.
const PARAMETERS_BYTES_MAX: usize = 16 << 10;

/// Returns a sentence about the command, and the command on a line of its own. `input` is the schema of
/// the handler's parameters, and `cleared` has the values that lift the restrictions.
pub(super) fn describe(call: &Call<'_>, input: &Value, cleared: Data) -> String {
    let (mut parameters, secrets) = repeated(&call.request.data, input);
    let mut arguments = Vec::new();
    let mut condition = String::new();

    if Value::from(parameters.clone()).to_string().len() > PARAMETERS_BYTES_MAX {
        parameters.clear();
        arguments.push("@request.json".to_owned());
        condition.push_str(", with its body in the file request.json");
    } else if !secrets.is_empty() {
        arguments.extend(secrets.iter().map(|name| format!("{name}=@{name}")));
        condition = format!(", with {} in a file of that name", secrets.join(" and "));
    }
    // The CLI would combine a pair with a `null` in the file. A JSON object replaces it.
    let has_file = arguments.iter().any(|it| it.starts_with('@'));
    parameters.extend(cleared);

    let mut object = Data::new();
    for (name, value) in parameters {
        match pair_value(&value).filter(|_| !has_file) {
            Some(text) => arguments.push(format!("{name}={}", word(&text))),
            None => drop(object.insert(name, value)),
        }
    }

    let mut pipe = String::new();
    if !object.is_empty() {
        pipe = format!("printf %s {} | ", word(&Value::from(object).to_string()));
        arguments.push("-".to_owned());
    }

    let path = format!("{}{}", call.mount.path, call.path);
    format!(
        "This command does so and repeats the write{condition}:\n{pipe}strongroom write{}{} {} {}",
        call.request.namespace.flag(),
        if path.starts_with('-') { " --" } else { "" },
        word(&path),
        arguments.join(" ")
    )
}

/// Returns the parameters of a request that its handler takes, without secrets, and the names of the
/// secrets. Errors end up in logs, so they must not contain a secret.
fn repeated(given: &Data, input: &Value) -> (Data, Vec<String>) {
    let mut parameters = Data::new();
    let mut secrets = Vec::new();
    for (current, property) in input["properties"].as_object().into_iter().flatten() {
        for name in schema::aliases(input, current).chain([current.as_str()]) {
            match given.get(name) {
                Some(value) if schema::has_sensitive(property) && !is_blank(value) => {
                    secrets.push(name.to_owned());
                }
                Some(value) => drop(parameters.insert(name.to_owned(), value.clone())),
                None => {}
            }
        }
    }
    (parameters, secrets)
}

/// Returns the text of a value, if the CLI sends it unchanged from an argument `name=text` on one line.
fn pair_value(value: &Value) -> Option<String> {
    match value {
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::String(text) => {
            let is_special = text == "-" || text.starts_with(['@', '\\']);
            (!is_special && !text.contains(char::is_control)).then(|| text.clone())
        }
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Returns a text as one word of a shell command.
fn word(text: &str) -> Cow<'_, str> {
    // A zero byte is the only cause of an error.
    shlex::Quoter::new().allow_nul(true).quote(text).unwrap_or_default()
}
