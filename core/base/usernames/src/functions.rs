//! The functions of templates for user names.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use crypto::{hash::sha256, random};
use jiff::Timestamp;

use super::{Evaluated, NAME_BYTES_MAX};

/// Number of digits of the hash that `truncate_sha256` appends.
const HASH_DIGITS: usize = 8;

/// The parts of Go's reference time, with their formats for `strftime`. Longer parts come first.
const LAYOUT: [(&str, &str); 22] = [
    ("January", "%B"),
    ("Monday", "%A"),
    ("Z07:00", "Z"),
    ("-07:00", "+00:00"),
    ("Z0700", "Z"),
    ("-0700", "+0000"),
    ("2006", "%Y"),
    (".000", "%.3f"),
    ("Jan", "%b"),
    ("Mon", "%a"),
    ("MST", "UTC"),
    ("002", "%j"),
    ("01", "%m"),
    ("02", "%d"),
    ("03", "%I"),
    ("04", "%M"),
    ("05", "%S"),
    ("06", "%y"),
    ("15", "%H"),
    ("PM", "%p"),
    ("1", "%-m"),
    ("2", "%-d"),
];

/// Evaluates a function of a template. A false condition is an empty text.
pub(super) fn call(function: &str, arguments: &[String], now: Timestamp) -> Evaluated<String> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let truth = |is_true: bool| if is_true { "true" } else { "" }.to_owned();
    let value = match (function, arguments.as_slice()) {
        ("printf", [format, values @ ..]) => printf(format, values)?,
        ("random", [count]) => random::base62(length(count, 1)?),
        ("truncate", [count, text]) => split(text, length(count, 1)?).0.to_owned(),
        ("truncate_sha256", [count, text]) => {
            truncate_sha256(text, length(count, HASH_DIGITS + 1)?)
        }
        ("uppercase", [text]) => text.to_uppercase(),
        ("lowercase", [text]) => text.to_lowercase(),
        // The count bounds the memory. With more replacements, the result would be too long anyway.
        ("replace", [old, new, text]) => {
            let count = NAME_BYTES_MAX.checked_div(new.len()).map_or(usize::MAX, |most| most + 1);
            text.replacen(old, new, count)
        }
        ("sha256", [text]) => hex::encode(sha256(text.as_bytes())),
        ("base64", [text]) => BASE64_STANDARD.encode(text),
        ("hex", [text]) => hex::encode(text),
        ("unix_time", []) => now.as_second().to_string(),
        ("unix_time_millis", []) => now.as_millisecond().to_string(),
        ("timestamp", [layout]) => timestamp(layout, now),
        ("uuid", []) => random::uuid(),
        ("eq", [first, others @ ..]) => truth(others.contains(first)),
        ("ne", [first, second]) => truth(first != second),
        ("not", [value]) => truth(value.is_empty()),
        ("and", values) => truth(!values.contains(&"")),
        ("or", values) => values.iter().copied().find(|it| !it.is_empty()).unwrap_or("").to_owned(),
        _ => return Err(format!("no function {function:?} takes {} arguments", arguments.len())),
    };

    match value.len() <= NAME_BYTES_MAX {
        true => Ok(value),
        false => Err(format!("the result of {function} has more than {NAME_BYTES_MAX} bytes")),
    }
}

/// Parses an argument that is a length, from `min` to [`NAME_BYTES_MAX`].
fn length(text: &str, min: usize) -> Evaluated<usize> {
    let length = text.parse().ok().filter(|length| (min..=NAME_BYTES_MAX).contains(length));
    length.ok_or_else(|| format!("a length must be a number from {min} to {NAME_BYTES_MAX}"))
}

/// Splits a text after at most `bytes` bytes.
fn split(text: &str, bytes: usize) -> (&str, &str) {
    text.split_at(text.floor_char_boundary(bytes))
}

/// Shortens a text, and ends it with the start of the hash of the removed part.
fn truncate_sha256(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return text.to_owned();
    }
    let (kept, removed) = split(text, bytes - HASH_DIGITS);
    format!("{kept}{:.HASH_DIGITS$}", hex::encode(sha256(removed.as_bytes())))
}

/// Formats values with `%s`, `%d` and `%v`. A precision like `%.8s` shortens a value.
fn printf(mut format: &str, values: &[&str]) -> Evaluated<String> {
    let wrong =
        || "printf needs one value for each %s, %.8s, %d or %v, and no other verb".to_owned();

    let mut out = String::new();
    let mut values = values.iter();
    while let Some((text, rest)) = format.split_once('%') {
        out.push_str(text);
        if let Some(rest) = rest.strip_prefix('%') {
            out.push('%');
            format = rest;
            continue;
        }

        let (precision, rest) = rest.split_once(['s', 'd', 'v']).ok_or_else(wrong)?;
        let count = match precision {
            "" => usize::MAX,
            _ => precision.strip_prefix('.').and_then(|it| it.parse().ok()).ok_or_else(wrong)?,
        };
        out.extend(values.next().ok_or_else(wrong)?.chars().take(count));
        format = rest;
    }

    if values.next().is_some() { Err(wrong()) } else { Ok(out + format) }
}

/// Formats a time in UTC with a layout of Go, such as `2006-01-02`.
fn timestamp(mut layout: &str, now: Timestamp) -> String {
    let mut out = String::new();
    while let Some(first) = layout.chars().next() {
        let part =
            LAYOUT.iter().find_map(|(part, format)| Some((layout.strip_prefix(part)?, format)));
        if let Some((rest, format)) = part {
            out.push_str(&now.strftime(format).to_string());
            layout = rest;
        } else {
            out.push(first);
            layout = layout.split_at(first.len_utf8()).1;
        }
    }
    out
}
