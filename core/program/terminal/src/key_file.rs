//! Finds the unseal keys in a file, in the forms in which people save them.

use plugin_api::Secret;
use serde_json::Value;

use crate::pasted::{self, EMERGENCY_LABEL};

/// The keys of one seal, each with the number of its line.
pub type KeyLines = Vec<(usize, Secret<String>)>;

/// Name of the list of emergency keys in the JSON and YAML of `operator setup`.
pub const EMERGENCY_LIST: &str = "emergency_keys";
/// Names of the list of keys in the JSON and YAML of `operator init`, `operator rekey` and the API.
const LISTS: [&str; 4] = ["unseal_keys_b64", "unseal_keys_hex", "keys_base64", "keys"];

/// Returns the sets of keys in a text: the emergency keys, and then the others. No set is empty.
/// Tries JSON, YAML, and then plain lines.
pub fn parse(text: &str) -> Vec<KeyLines> {
    let text = Secret::new(without_colours(&hcl::text::with_line_feeds(text)));
    let text = text.expose();
    let lines: Vec<_> = (1..).zip(text.lines().map(pasted::clean)).collect();
    let (emergency, others): (Vec<_>, Vec<_>) =
        lines.iter().copied().partition(|(_, line)| line.starts_with(EMERGENCY_LABEL));

    let listed = |names: &[&str]| in_json(text, names).or_else(|| in_yaml(&lines, names));
    let sets = [
        listed(&[EMERGENCY_LIST]).unwrap_or_else(|| in_lines(&emergency)),
        listed(&LISTS).unwrap_or_else(|| in_lines(&others)),
    ];

    let hide = |(line, key)| (line, Secret::new(key));
    let sets = sets.into_iter().filter(|keys| !keys.is_empty());
    sets.map(|keys| keys.into_iter().map(hide).collect()).collect()
}

/// Returns the keys of a JSON object that has a list with one of these names. A plain array counts
/// as the list `keys`.
fn in_json(text: &str, names: &[&str]) -> Option<Vec<(usize, String)>> {
    let document: Value = serde_json::from_str(pasted::clean(text)).ok()?;
    let list = match document.get("data").unwrap_or(&document) {
        Value::Object(fields) => names.iter().find_map(|name| fields.get(*name)?.as_array()),
        Value::Array(list) if names.contains(&"keys") => Some(list),
        _ => return None,
    };

    let line_of = |key| text.lines().position(|line| line.contains(key)).unwrap_or_default() + 1;
    let keys = list.into_iter().flatten().filter_map(Value::as_str);
    Some(keys.map(|key| (line_of(key), key.to_owned())).collect())
}

/// Returns the items below the first line that has one of these names.
fn in_yaml(lines: &[(usize, &str)], names: &[&str]) -> Option<Vec<(usize, String)>> {
    let is_list = |line: &str| line.strip_suffix(':').is_some_and(|name| names.contains(&name));
    let items = lines.get(lines.iter().position(|(_, line)| is_list(line))? + 1..)?.iter();
    let key = |(number, line): &(usize, &str)| {
        Some((*number, pasted::clean(line.strip_prefix("- ")?).to_owned()))
    };
    Some(items.map_while(key).collect())
}

/// Returns the keys with a label such as `Unseal Key 1:`. If there are none, each line is a key,
/// except for empty lines and comments.
fn in_lines(lines: &[(usize, &str)]) -> Vec<(usize, String)> {
    let has_label = |line: &str| pasted::key(line) != line;
    let has_labels = lines.iter().any(|(_, line)| has_label(line));
    let is_key = |line: &str| {
        if has_labels { has_label(line) } else { !line.is_empty() && !line.starts_with('#') }
    };
    let keys = lines.iter().filter(|(_, line)| is_key(line));
    keys.map(|(number, line)| (*number, pasted::key(line).to_owned())).collect()
}

/// Removes the colour codes that the recording of a terminal contains.
fn without_colours(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // A colour code ends with `m`.
        plain.push_str(part.split_once('m').map_or(part, |(_, rest)| rest));
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::parse;

    fn keys(text: &str) -> Vec<(usize, String)> {
        parse(text).iter().flatten().map(|(line, key)| (*line, key.expose().clone())).collect()
    }

    #[test]
    fn emergency_keys_are_the_first_set() {
        for text in [
            "Recovery Key 1: r=\r\n\r\nEmergency Key 1: e=\r\n\r\nInitial Root Token: s.c",
            "{\"keys\": [\"r=\"], \"emergency_keys\": [\"e=\"]}",
            "emergency_keys:\n- e=\nkey_type: recovery\nkeys:\n- r=\nroot_token: s.c",
        ] {
            let found: Vec<_> = keys(text).into_iter().map(|(_, key)| key).collect();
            assert_eq!(found, ["e=", "r="], "{text:?}");
            assert_eq!(parse(text).len(), 2, "{text:?}");
        }
    }

    #[test]
    fn keys_are_found_in_each_form() {
        for (text, lines) in [
            ("a+/=\nb=", [1, 2]),
            ("# keys\r\n\"a+/=\"\r\n\r\n b= \r\n", [2, 4]),
            (
                "Unseal Key 1: a+/=\nUnseal Key 2: b=\n\nInitial Root Token: hvs.c\n\nVault is",
                [1, 2],
            ),
            ("\u{1b}[0mUnseal Key 1: a+/=\u{1b}[0m\n\u{1b}[0mUnseal Key 2: b=\u{1b}[0m", [1, 2]),
            ("{\"unseal_keys_b64\": [\n\"a+/=\",\n\"b=\"], \"unseal_keys_hex\": [\"00\"]}", [2, 3]),
            ("[\"a+/=\", \"b=\"]", [1, 1]),
            ("root_token: hvs.c\nunseal_keys_b64:\n- a+/=\n- b=\nunseal_keys_hex:\n- 00", [3, 4]),
        ] {
            let expected = [(lines[0], "a+/=".to_owned()), (lines[1], "b=".to_owned())];
            assert_eq!(keys(text), expected, "{text:?}");
        }
    }

    #[test]
    fn a_key_of_digits_is_no_json() {
        assert_eq!(keys("1234\n"), [(1, "1234".to_owned())]);
    }
}
