//! Finds the unseal keys in a file, in the forms in which people save them.

use crypto::Secret;
use offline::import::KeyLines;
use serde_json::Value;
use terminal::{Failure, Outcome, pairs, pasted};

/// Names of the list of keys in the JSON and YAML of `operator init`, `operator rekey` and the API.
const LISTS: [&str; 4] = ["unseal_keys_b64", "unseal_keys_hex", "keys_base64", "keys"];

/// Fails early if the file is missing. The import itself reads the file later, when it knows the
/// type of the seal.
pub(super) fn check_exists(path: &str) -> Outcome {
    match std::fs::metadata(path) {
        Err(error) if path != "-" => {
            Err(Failure::Local(format!("-keys-file: open {path}: {}", pairs::cause(&error))))
        }
        _ => Ok(()),
    }
}

/// Reads the keys of a file, or of standard input for `-`.
pub(super) fn read(path: &str) -> Result<KeyLines, String> {
    let text = if path == "-" { pairs::read_stdin() } else { pairs::read_file(path) };
    let text = Secret::new(text.map_err(|why| format!("-keys-file: {why}"))?);
    let text = Secret::new(without_colours(&hcl::text::with_line_feeds(text.expose())));
    Ok(parse(text.expose()))
}

/// Returns the keys in a text, each with its line number. Tries JSON, YAML, and then plain lines.
fn parse(text: &str) -> KeyLines {
    let lines: Vec<_> = (1..).zip(text.lines().map(pasted::clean)).collect();
    let found = in_json(text).or_else(|| in_yaml(&lines)).unwrap_or_else(|| in_lines(&lines));
    found.into_iter().map(|(line, key)| (line, Secret::new(key))).collect()
}

/// Returns the keys of a JSON array, or of an object with one of the [`LISTS`].
fn in_json(text: &str) -> Option<Vec<(usize, String)>> {
    let document: Value = serde_json::from_str(pasted::clean(text)).ok()?;
    let list = LISTS.iter().find_map(|name| document.get(name)).unwrap_or(&document).as_array()?;
    let line_of = |key| text.lines().position(|line| line.contains(key)).unwrap_or_default() + 1;
    Some(list.iter().filter_map(Value::as_str).map(|key| (line_of(key), key.to_owned())).collect())
}

/// Returns the items below the first line that names one of the [`LISTS`].
fn in_yaml(lines: &[(usize, &str)]) -> Option<Vec<(usize, String)>> {
    let is_list = |line: &str| line.strip_suffix(':').is_some_and(|name| LISTS.contains(&name));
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
    use super::{parse, without_colours};

    fn keys(text: &str) -> Vec<(usize, String)> {
        let keys = parse(&without_colours(text));
        keys.iter().map(|(line, key)| (*line, key.expose().clone())).collect()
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
