//! Tests of the spellings and positions of reserved keys.

use serde_json::{Value, json};

use super::{NUMBER_KEY, RAW_VALUE_KEY, ReservedKey, check, parse, parse_stored};

const KEYS: [&str; 2] = [NUMBER_KEY, RAW_VALUE_KEY];

/// If this test fails after an update of `serde_json`, its keys have changed or are gone.
#[test]
fn serde_json_misreads_both_keys() {
    for key in KEYS {
        let text = json!({key: "7"}).to_string();

        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), json!(7));
        assert!(parse::<Value>(text.as_bytes()).unwrap_err().to_string().contains(key));
    }
}

#[test]
fn a_reserved_key_is_found_in_any_spelling_and_position() {
    for key in KEYS {
        let escape = |letter: char| format!("\\u{:04X}", u32::from(letter));
        let escaped: String = key.chars().map(escape).collect();
        let blanks = " ".repeat(1000);

        for spelling in [key, &escaped, &key.replace('$', "\\u0024"), &key.replace(':', "\\u003a")]
        {
            for text in [
                format!(r#"{{"{spelling}":"7"}}"#),
                format!(r#"{{"a":"\\","{spelling}":"7"}}"#),
                format!(r#"[{{"a":{{{blanks}"{spelling}"{blanks}: null}}}}]"#),
            ] {
                assert_eq!(check(text.as_bytes()), Err(ReservedKey(key)), "{text}");
            }
        }
    }
}

#[test]
fn similar_keys_and_strings_keep_their_value() {
    for key in KEYS {
        for value in [
            json!({"a": key, "b": [key, key]}),
            json!({"a": json!({key: "7"}).to_string()}),
            json!({format!("\"{key}"): "7"}),
            json!({format!("{key}\":"): "7"}),
            json!({format!("{key}s"): "7", key.to_lowercase(): "7"}),
            json!({"$ref": "7", "\u{1}": "$".repeat(1000), "$".repeat(1000): 1}),
        ] {
            assert_eq!(parse::<Value>(value.to_string().as_bytes()).unwrap(), value);
        }
    }
}

#[test]
fn stored_data_is_parsed_exactly() {
    for key in KEYS {
        let value = json!({"": [{key: "7"}, "a\":", 1.5], key: {"_\"": {key: "[1]"}, "ä": key}});

        for text in [format!("{value}"), format!("{value:#}")] {
            assert_eq!(parse_stored(text.as_bytes()).unwrap(), value);
            assert!(parse_stored(&text.as_bytes()[..text.len() - 4]).is_err());
        }
    }
}
