//! Error texts and warnings of audit entries. Values that the client sent are hashed.
//!
//! An error text can repeat a secret of the request, as in `unknown role "s3cret"`. So the text is
//! searched for the request's values, first as whole words and then in its quoted parts.

use std::{borrow::Cow, cmp::Reverse};

use logical::{Error, QUERY_MARKER};
use serde_json::Value;

use crate::{
    AuditedRequest,
    entry::{format::EntryFormat, names, path},
    json,
};

/// Maximum length in bytes of an audited error text that is searched for request values. Longer
/// texts are hashed as a whole.
const TEXT_BYTES_MAX: usize = 1024;

/// Maximum number of request values that are hashed one by one in an audited error text. A text
/// with more of them is hashed as a whole.
const REPEATED_MAX: usize = 64;

/// Maximum total size of a client's values that are compared with the quoted parts of an audited
/// error text. With more data, all quoted parts are hashed.
const VALUES_BYTES_MAX: usize = 16 * 1024;

/// Minimum length in bytes of a request value that is searched for outside quotes in audited error
/// texts. Shorter values would match ordinary words.
const WORD_BYTES_MIN: usize = 3;

/// State of a search for the client's request values in the error text of an audit entry.
struct RequestValues<'t> {
    /// Error text of the audit entry in lower case, which is searched for values of the request.
    text: &'t str,
    /// Request values that occur in the error text.
    repeated: Vec<String>,
    /// All values that the client sent, in lower case, up to [`VALUES_BYTES_MAX`].
    all: Vec<String>,
    /// Total size of the values, including those that `all` lacks.
    bytes: usize,
}

impl EntryFormat {
    /// Writes the warnings of an audit entry. They are hashed if they may repeat a hidden name.
    pub(super) fn warnings(&self, out: &mut Vec<u8>, info: &AuditedRequest<'_>, texts: &[&str]) {
        let mut parameters = info.request.data.iter();
        if !self.raw && parameters.any(|(name, value)| names::is_hidden(info, name, value)) {
            json::array(out, texts, |out, text| json::string(out, &self.hash(text)));
        } else {
            json::array(out, texts, |out, text| json::string(out, text));
        }
    }

    /// Returns the text of an error for an audit entry, with the client's values hashed. A text
    /// that is too long, or repeats too many values, is hashed as a whole.
    pub(super) fn error<'e>(&self, info: &AuditedRequest<'_>, error: &'e Error) -> Cow<'e, str> {
        let text = error.public.as_ref();
        if self.raw || text.is_empty() {
            return text.into();
        }
        if text.len() > TEXT_BYTES_MAX {
            return self.hash(text).into();
        }

        let lower = text.to_lowercase();
        let mut values = RequestValues::of(info, &lower);
        if values.repeated.len() > REPEATED_MAX {
            return self.hash(text).into();
        }

        // Long values come first, because a shorter one may be a part of them.
        values.repeated.sort_by_key(|value| Reverse(value.len()));
        let mut shown = Cow::Borrowed(text);
        for value in &values.repeated {
            shown = replace_word(shown, value, || self.hash(value));
        }

        self.hide_quoted(shown, &values)
    }

    /// Hashes each quoted part of an error text that also occurs in a value sent by the client.
    fn hide_quoted<'t>(&self, text: Cow<'t, str>, values: &RequestValues<'_>) -> Cow<'t, str> {
        if !text.contains('"') {
            return text;
        }

        let mut parts = Vec::new();
        for (index, part) in text.split('"').enumerate() {
            let is_quoted = index % 2 == 1 && !part.is_empty();
            let is_hidden =
                is_quoted && !part.starts_with("hmac-sha256:") && values.may_contain(part);
            parts.push(if is_hidden { self.hash(part) } else { part.to_owned() });
        }
        parts.join("\"").into()
    }
}

impl<'t> RequestValues<'t> {
    /// Collects the values of a request that may be secret: parameters, the token, and a secret in
    /// the path. `text` is the error text in lower case.
    fn of(info: &AuditedRequest<'_>, text: &'t str) -> Self {
        let mut values = Self { text, repeated: Vec::new(), all: Vec::new(), bytes: 0 };

        let exempt_fields = info.mount.map_or(&[][..], |mount| mount.non_hmac_request_keys);
        for (name, value) in
            info.request.data.iter().filter(|(name, _)| !exempt_fields.contains(name))
        {
            if names::is_hidden(info, name, value) {
                values.add(name.trim());
            }
            values.add_all(value);
        }

        // The query of a write is not among its parameters.
        for (_, name) in info.request.headers.iter().filter(|(header, _)| header == QUERY_MARKER) {
            values.add(name.trim());
        }
        if let Some(token) = &info.request.token {
            values.add(token.expose());
        }
        if let Some(split) = path::split(&info.request.path) {
            values.add(split.hidden.text());
        }

        values
    }

    fn add_all(&mut self, value: &Value) {
        match value {
            Value::String(text) => self.add(text.trim()),
            Value::Number(number) => self.add(&number.to_string()),
            Value::Array(items) => items.iter().for_each(|item| self.add_all(item)),
            Value::Object(members) => {
                for (name, member) in members {
                    if names::name_looks_like_value(name, member) {
                        self.add(name.trim());
                    }
                    self.add_all(member);
                }
            }
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn add(&mut self, value: &str) {
        self.bytes += value.len();

        let is_word = (WORD_BYTES_MIN..=self.text.len()).contains(&value.len());
        if is_word && self.repeated.len() <= REPEATED_MAX {
            self.add_if_repeated(value);
            // Some error texts contain the value with escape sequences.
            self.add_if_repeated(&value.escape_debug().to_string());
        }

        if self.bytes <= VALUES_BYTES_MAX {
            self.all.push(value.to_lowercase());
        }
    }

    /// Notes one form of a value if the error text contains it.
    fn add_if_repeated(&mut self, form: &str) {
        let is_new = !self.repeated.iter().any(|known| known == form);
        if is_new && self.text.contains(&form.to_lowercase()) {
            self.repeated.push(form.to_owned());
        }
    }

    /// Reports whether a text is, or may be, part of a value that the client sent.
    fn may_contain(&self, part: &str) -> bool {
        let part = part.to_lowercase();
        self.bytes > VALUES_BYTES_MAX || self.all.iter().any(|value| value.contains(&part))
    }
}

/// Replaces all occurrences of a whole word, ignoring the case of ASCII letters.
fn replace_word<'t>(
    text: Cow<'t, str>,
    word: &str,
    replacement: impl Fn() -> String,
) -> Cow<'t, str> {
    // `to_ascii_lowercase` does not change byte positions.
    let lower = text.to_ascii_lowercase();
    let word = word.to_ascii_lowercase();

    let mut out = String::new();
    let mut shown = 0;
    for (at, _) in lower.match_indices(&word) {
        let end = at + word.len();
        let (Some(before), Some(after)) = (text.get(..at), text.get(end..)) else { continue };
        if before.ends_with(is_word_char) || after.starts_with(is_word_char) {
            continue;
        }

        out.push_str(text.get(shown..at).unwrap_or_default());
        out.push_str(&replacement());
        shown = end;
    }

    match shown {
        0 => text,
        _ => (out + text.get(shown..).unwrap_or_default()).into(),
    }
}

fn is_word_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

#[cfg(test)]
mod tests;
