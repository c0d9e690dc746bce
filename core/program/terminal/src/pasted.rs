//! Cleans tokens, keys and addresses that people paste, pipe or save.

/// Label before an emergency key in the output of `operator setup`.
pub const EMERGENCY_LABEL: &str = "Emergency Key";
/// Labels before the keys in the output of `operator setup`, `operator init` and `operator rekey`.
const KEY_LABELS: [&str; 4] = ["Unseal Key", "Recovery Key", EMERGENCY_LABEL, "Key"];

/// Returns a text without the white space, the invisible characters and the quotes around it.
///
/// Quotes come from `jq` without `-r`, and from files of variables that no shell reads.
pub fn clean(text: &str) -> &str {
    let is_blank = |c: char| c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}');
    let text = text.trim_matches(is_blank);
    let unquoted = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    ['"', '\''].into_iter().find_map(unquoted).unwrap_or(text)
}

/// Returns the key in a line, which may begin with a label such as `Unseal Key 1:`.
pub fn key(line: &str) -> &str {
    let line = clean(line);
    match line.split_once(':') {
        Some((label, key)) if KEY_LABELS.iter().any(|known| label.starts_with(known)) => clean(key),
        _ => line,
    }
}

/// Returns the cleaned value of an environment variable by its name without prefix.
pub fn variable(name: &str) -> Option<String> {
    client::settings::variable(name).map(|value| clean(&value).to_owned())
}

#[cfg(test)]
mod tests {
    use super::{clean, key};

    #[test]
    fn only_the_surroundings_are_removed() {
        for text in ["a b", " a b\r\n", "\u{feff}a b\u{a0}", "\"a b\"\n", "'a b'", "a b\u{200b}"] {
            assert_eq!(clean(text), "a b", "{text:?}");
        }
        for text in ["\"", "\"a", "\"a'", ""] {
            assert_eq!(clean(text), text);
        }
    }

    #[test]
    fn keys_lose_their_label() {
        for line in ["a+/=", "Unseal Key 1: a+/=\r", "Recovery Key 12: a+/=", "Key 2: a+/="] {
            assert_eq!(key(line), "a+/=");
        }
        assert_eq!(key("Initial Root Token: s.a"), "Initial Root Token: s.a");
    }
}
