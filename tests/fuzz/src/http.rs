//! Fuzz targets for request bodies and for the header of the PROXY protocol.

use serde_json::{Deserializer, Map, Value, json};

const PROXY_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";

/// The object keys with which `serde_json` turns an object into another value.
const MARKERS: [&str; 2] = ["$serde_json::private::Number", "$serde_json::private::RawValue"];

/// Parses a request body, and compares the result with that of `serde_json` without the scanner.
pub(crate) fn json(input: &[u8]) {
    let want = decoded(input).and_then(|text| members(&text));

    match api::fuzz::json_body(input) {
        Err(error) if error.public.contains("nesting depth") => {}
        Err(error) if error.public.contains("different values") => assert!(want.is_some()),
        got => assert_eq!(got.ok(), want),
    }
}

/// Returns a body as UTF-8 without its byte order mark, or `None` for invalid UTF-16.
fn decoded(input: &[u8]) -> Option<Vec<u8>> {
    let (units, unit): (_, fn([u8; 2]) -> u16) = match input {
        [0xff, 0xfe, rest @ ..] => (rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => (rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => return Some(rest.to_vec()),
    };

    let (pairs, []) = units.as_chunks() else { return None };
    let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
    String::from_utf16(&units).ok().map(String::into_bytes)
}

/// Reports whether valid JSON text has a marker as a key. Reads one string after the other.
fn has_marker(mut text: &[u8]) -> bool {
    while let Some(quote) = text.iter().position(|&byte| byte == b'"') {
        let mut strings = Deserializer::from_slice(&text[quote..]).into_iter::<String>();
        let Some(Ok(string)) = strings.next() else { return false };

        text = text[quote + strings.byte_offset()..].trim_ascii_start();
        if text.starts_with(b":") && MARKERS.contains(&string.as_str()) {
            return true;
        }
    }
    false
}

/// Returns the members of a JSON object without markers. An empty body and `null` have none.
fn members(text: &[u8]) -> Option<Map<String, Value>> {
    if has_marker(text) {
        return None;
    }

    match serde_json::from_slice(text) {
        _ if text.trim_ascii().is_empty() => Some(Map::new()),
        Ok(Value::Null) => Some(Map::new()),
        Ok(Value::Object(members)) => Some(members),
        Ok(_) | Err(_) => None,
    }
}

pub(crate) fn json_seeds() -> Vec<Vec<u8>> {
    let secret =
        r#"{"data": {"a\"\\": "\u00e4\ud83d\ude00\n", "b": [0, -1.5E+3, true, false, null]}}"#;
    let mut seeds = [secret, "\t{\"a\":[[],{}]}\r\n", "null", "\u{feff}{}"].map(Vec::from).to_vec();

    let marked = format!("\u{feff}{secret}");
    seeds.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
    seeds.push(marked.encode_utf16().flat_map(u16::to_be_bytes).collect());

    for marker in MARKERS {
        let as_key = json!({"a": {marker: "7"}, marker: [marker]}).to_string();
        let as_text = json!({"a": marker, "b": as_key}).to_string();
        let nested = json!({marker: json!([{marker: "7"}]).to_string()}).to_string();
        seeds.extend([as_key.replace('$', "\\u0024"), as_key, as_text, nested].map(Vec::from));
    }
    seeds
}

/// Returns headers of both versions of the PROXY protocol, for each kind of address.
pub(crate) fn proxy_seeds() -> Vec<Vec<u8>> {
    let binary = |command: u8, family: u8, content: &[u8]| {
        let length = u16::try_from(content.len()).unwrap().to_be_bytes();
        [PROXY_SIGNATURE, &[command, family], &length, content, b"GET /"].concat()
    };
    vec![
        b"PROXY TCP4 192.0.2.1 192.0.2.2 1234 8200\r\nGET /".to_vec(),
        b"PROXY TCP6 2001:db8::1 ::ffff:192.0.2.2 1234 8200\r\n".to_vec(),
        b"PROXY UNKNOWN\r\n".to_vec(),
        binary(0x21, 0x11, &[192, 0, 2, 1, 192, 0, 2, 2, 4, 210, 32, 8, 4, 0, 1, 0]),
        binary(0x21, 0x21, &[1; 36]),
        binary(0x21, 0x31, &[0; 216]),
        binary(0x20, 0, &[]),
    ]
}
