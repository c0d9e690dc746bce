//! Parameters that an endpoint does not know, such as misspelled ones.
//!
//! A write or a deletion fails because of them, unless they are *padding*, which real clients add to
//! their requests and which asks for nothing. Reads, logins and renewals get Vault's warning.

use serde_json::Value;

use crate::{Data, Error, Reason, Response, Result, Warning};

/// Header that the HTTP layer adds for each query parameter of a write that the body lacks. Its value
/// is the parameter's name. No client can send this header.
pub const QUERY_MARKER: &str = ":query";

/// Header that the HTTP layer adds for each name without `=` in the form or query of a write or deletion.
/// Such a name is often a misquoted body, so its empty value is no padding.
pub const BARE_MARKER: &str = ":bare";

/// Header that the HTTP layer adds for a parameter that a JSON body repeats with another value.
pub const REPEATED_MARKER: &str = ":repeated";

/// The headers with which the HTTP layer describes the parameters to a built-in backend.
pub const MARKERS: [&str; 3] = [QUERY_MARKER, BARE_MARKER, REPEATED_MARKER];

/// Names under which clients repeat a part of the path.
const PATH_NAMES: [&str; 5] = ["name", "mount_point", "path_prefix", "sts_account", "account_id"];
/// The options of node-vault's HTTP library, which it also sends as a parameter.
const CLIENT_OPTIONS: &str = "requestOptions";
/// Maximum length of a name that an error repeats.
const QUOTED_BYTES_MAX: usize = 128;

/// Reports whether a parameter of a request to `path` asks for nothing.
pub fn is_padding(name: &str, value: &Value, path: &str) -> bool {
    is_blank(value)
        || name == CLIENT_OPTIONS
        || (PATH_NAMES.contains(&name) && repeats_path(value, path))
}

/// Reports whether a value is `null`, `""`, `[]` or `{}`.
pub fn is_blank(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Reports whether a value consists of whole segments of `path`, in any case.
pub fn repeats_path(value: &Value, path: &str) -> bool {
    let enclosed = |text: &str| format!("/{}/", text.trim_matches('/').to_lowercase());
    match value {
        Value::String(text) => enclosed(path).contains(&enclosed(text)),
        // The number of an AWS account loses its leading zeros.
        Value::Number(number) => {
            number.as_u64().is_some_and(|it| path.split('/').any(|part| part.parse() == Ok(it)))
        }
        _ => false,
    }
}

/// Fails if `given` has other parameters than the `known` ones, the `ignored` ones and padding. This
/// is for the few routes that no backend serves.
pub fn check_names(given: &Data, known: &[&str], ignored: &[String]) -> Result<()> {
    let unknown = given.iter().find(|(name, value)| {
        !known.contains(&name.as_str()) && !ignored.contains(name) && !is_padding(name, value, "")
    });
    match unknown {
        Some((name, _)) => Err(Error::unknown_parameter("", name, known.iter().copied())),
        None => Ok(()),
    }
}

impl Error {
    /// Returns the error for an unknown parameter, with the nearest `known` name. `object` is empty,
    /// or the name of the enclosing parameter with a final dot.
    pub fn unknown_parameter<'k>(
        object: &str,
        name: &str,
        known: impl IntoIterator<Item = &'k str>,
    ) -> Self {
        let remedy = match hcl::nearest(name, known) {
            Some(meant) => format!("did you mean \"{object}{meant}\"?"),
            None => "the command path-help lists the parameters of this endpoint".to_owned(),
        };
        Self::rejected_parameter(format!("unknown parameter {}; {remedy}", quoted(object, name)))
    }

    /// Returns the error for a parameter in the query string of a write.
    pub fn query_parameter(name: &str) -> Self {
        Self::rejected_parameter(format!(
            "unknown query parameter {}; a write takes its parameters from the request body",
            quoted("", name)
        ))
    }

    /// Returns the error for a parameter that a JSON body repeats with another value.
    pub fn repeated_parameter(name: &str) -> Self {
        Self::rejected_parameter(format!(
            "the body gives the parameter {} different values; send it once",
            quoted("", name)
        ))
    }

    /// Returns the error for a parameter that would have no effect.
    pub fn rejected_parameter(text: String) -> Self {
        Self::invalid(text).with_reason(Reason::RejectedParameter)
    }
}

/// Returns a whole name or none of it. A name can be a misplaced secret, which the audit log hides only
/// if it is whole.
fn quoted(object: &str, name: &str) -> String {
    match name.len() {
        0..=QUOTED_BYTES_MAX => format!("\"{object}{name}\""),
        bytes => format!("with a name of {bytes} bytes"),
    }
}

impl Response {
    /// Warns that a read, a login or a renewal has ignored the parameters `names`.
    pub fn report_ignored(&mut self, names: &[&str]) {
        if names.is_empty() || self.raw.is_some() || (self.is_empty() && self.login.is_none()) {
            return;
        }
        let text = format!("Endpoint ignored these unrecognized parameters: [{}]", names.join(" "));
        self.warn(Warning::in_body(text).with_reason(Reason::IgnoredParameters));
    }
}
