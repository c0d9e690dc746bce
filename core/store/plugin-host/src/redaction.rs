//! Removes secrets of the configuration from messages, because plugins and endpoints may quote them.

use std::collections::BTreeSet;

use serde_json::Value;

/// Minimum length of a value that is removed from messages. A shorter one would match ordinary words.
const REDACTED_BYTES_MIN: usize = 4;

/// The texts that no message may contain.
#[derive(Default)]
pub struct Redaction {
    /// In lower case, because endpoints convert many names before they quote them.
    texts: BTreeSet<String>,
}

impl Redaction {
    /// Adds all strings and numbers of a value. The names of members stay readable.
    pub fn add(&mut self, value: &Value) {
        match value {
            Value::String(text) => self.add_text(text),
            Value::Number(number) => self.add_text(&number.to_string()),
            Value::Array(items) => items.iter().for_each(|item| self.add(item)),
            Value::Object(members) => members.values().for_each(|member| self.add(member)),
            Value::Bool(_) | Value::Null => {}
        }
    }

    /// Adds a text, and each of its lines and comma-separated items. Also adds them with the
    /// escapes of Rust and of JSON, because a message may quote them in these forms.
    pub fn add_text(&mut self, text: &str) {
        let parts = text.split([',', '\n']).chain([text]).map(str::trim);
        for part in parts.filter(|part| part.len() >= REDACTED_BYTES_MIN) {
            for quoted in [format!("{part:?}"), Value::from(part).to_string()] {
                let escaped = quoted.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
                self.texts.extend(escaped.map(str::to_ascii_lowercase));
            }
            self.texts.insert(part.to_ascii_lowercase());
        }
    }

    /// Returns the message with `[redacted]` in place of the texts.
    pub fn apply(&self, message: &str) -> String {
        let lower = message.to_ascii_lowercase();

        // Texts may overlap, so all of them are found before the first one is replaced.
        let matches = self.texts.iter().flat_map(|text| lower.match_indices(text.as_str()));
        let mut ranges: Vec<_> = matches.map(|(start, text)| (start, start + text.len())).collect();
        ranges.sort_unstable();

        // The ranges also fit `message`, because ASCII case conversion keeps all byte offsets.
        let mut redacted = String::new();
        let mut done = 0;
        for (start, end) in ranges {
            if start >= done {
                redacted.push_str(message.get(done..start).unwrap_or_default());
                redacted.push_str("[redacted]");
            }
            done = end.max(done);
        }

        redacted.push_str(message.get(done..).unwrap_or_default());
        redacted
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_removed_in_the_forms_that_endpoints_quote() {
        for (value, message, want) in [
            (json!({"name": ["Sécret"]}), "name sécret is bad", "name [redacted] is bad"),
            (json!("a\"b\\c"), r#"bad "a\"b\\c""#, r#"bad "[redacted]""#),
            (json!("first, second\nthird"), "second or third", "[redacted] or [redacted]"),
            (json!(["abcdef", "defghi", "redact"]), "abcdefghi!", "[redacted]!"),
            (json!([1234, "kv", true]), "1234 kv true", "[redacted] kv true"),
        ] {
            let mut redaction = Redaction::default();
            redaction.add(&value);
            assert_eq!(redaction.apply(message), want);
        }
    }
}
