//! Parses the data of a write request: `key=value`, `key=@file`, `key=-`, `@file.json` and `-`.

#[cfg(test)]
mod tests;

use std::{
    fs::File,
    io::{Read, stdin},
    path::Path,
};

use plugin_api::{bounded, text};
use serde_json::{Map, Value};

use crate::{
    budget::Budget,
    failure::{Failure, Outcome},
    out,
};

/// Maximum number of bytes that are read from a file or from standard input.
const INPUT_BYTES_MAX: u64 = 32 << 20;

/// Parses `key=value` arguments into request data. A key that is given twice gets a list of its
/// values. Warns of a password that ends with a line break, because nobody can type it.
pub fn parse(words: &[String]) -> Outcome<Map<String, Value>> {
    parse_with(words, read_value)
}

fn warn_of_newlines(data: &Map<String, Value>) {
    for (key, value) in data {
        let is_password = ["password", "bindpass"].iter().any(|name| key.ends_with(*name));
        if is_password && value.as_str().is_some_and(|text| text.ends_with('\n')) {
            out::warning(&format!(
                "WARNING! The value of {key:?} ends with a line break, which becomes a part of the \
                 password. To omit it, write the value with printf instead of echo."
            ));
        }
    }
}

/// Parses arguments like [`parse`], and gets the text of each value from `read`.
pub fn parse_with(
    words: &[String],
    read: fn(&str) -> Result<String, String>,
) -> Outcome<Map<String, Value>> {
    let mut data = Map::new();
    let mut has_read_stdin = false;
    let mut budget = Budget::default();

    for (number, word) in (1..).zip(words).filter(|(_, word)| !word.is_empty()) {
        let invalid = |why: String| {
            Failure::local(format!(
                "Failed to parse K=V data: invalid key/value pair {word:?}: {why}"
            ))
        };
        let value_or_word = word.split_once('=').map_or(word.as_str(), |(_, value)| value);
        // Standard input can be read only once.
        if value_or_word == "-" && std::mem::replace(&mut has_read_stdin, true) {
            return Err(invalid("stdin already consumed".to_owned()));
        }

        // A word with `=` is a pair, such as `@type=x` with the key `@type`, unless it names a file
        // that exists.
        let is_file = || word.strip_prefix('@').is_some_and(|path| Path::new(path).exists());
        if let Some(source) = source(word)
            && (!word.contains('=') || is_file())
        {
            data.extend(read_object(&source, &mut budget).map_err(invalid)?);
            continue;
        }

        let Some((key, value)) = word.split_once('=') else {
            // The word may be a secret that a space has separated from its key.
            return Err(Failure::local(format!(
                "Failed to parse K=V data: invalid key/value pair number {number}: format must be \
                 key=value; quote a value with spaces, and pass JSON as @FILE"
            )));
        };
        let value = read(value).map_err(invalid)?;
        insert_or_append(&mut data, key, Value::String(value));
    }

    warn_of_newlines(&data);
    Ok(data)
}

/// Reads the JSON object that an argument such as `@file.json` names.
fn read_object(source: &Source<'_>, budget: &mut Budget) -> Result<Map<String, Value>, String> {
    let text = decode(&source.read()?)?;
    budget.add_json(&text)?;
    exact_json::check(text.as_bytes()).map_err(|error| error.to_string())?;

    // The error of serde for another type would quote the value.
    if !text.trim_start().starts_with('{') {
        return Err("not a JSON object".to_owned());
    }
    let exact_json::Object { data, repeated } =
        serde_json::from_str(&text).map_err(|error| format!("not a JSON object: {error}"))?;

    match repeated.first() {
        Some(key) => Err(format!("the key {key:?} occurs twice; remove one of them")),
        None => Ok(data),
    }
}

/// Returns the text of a value: the content of a file (`@file`), standard input (`-`), or the value
/// itself. A backslash escapes `@` and `-`. The content is not changed, because it may be a secret.
pub fn read_value(value: &str) -> Result<String, String> {
    if let Some(rest) = value.strip_prefix('\\')
        && (rest.starts_with('@') || rest == "-")
    {
        return Ok(rest.to_owned());
    }

    match source(value) {
        Some(source) => String::from_utf8(source.read()?).map_err(|_| {
            "not UTF-8 text; convert the content, or encode it with base64".to_owned()
        }),
        None => Ok(value.to_owned()),
    }
}

/// File or standard input that a command-line argument names with `@file` or `-`.
enum Source<'a> {
    File(&'a str),
    Stdin,
}

/// Returns the source that a word names, or `None` if the word is a plain value.
fn source(word: &str) -> Option<Source<'_>> {
    match word.strip_prefix('@') {
        Some(path) => Some(Source::File(path)),
        None if word == "-" => Some(Source::Stdin),
        None => None,
    }
}

impl Source<'_> {
    fn read(&self) -> Result<Vec<u8>, String> {
        match self {
            Self::Stdin => read_limited(stdin().lock())
                .map_err(|why| format!("error reading standard input: {why}")),
            Self::File(path) => {
                file_bytes(path).map_err(|why| format!("error reading file: {why}"))
            }
        }
    }
}

/// Reads standard input as text; see [`text::decode`].
pub fn read_stdin() -> Result<String, String> {
    decode(&Source::Stdin.read()?).map_err(|why| format!("error reading standard input: {why}"))
}

/// Reads a text file; see [`text::decode`]. Errors read like `open /path: no such file or
/// directory`.
pub fn read_file(path: &str) -> Result<String, String> {
    decode(&file_bytes(path)?).map_err(|why| format!("read {path}: {why}"))
}

/// Returns a token or key: the text of a file (`@file`), standard input (`-`), or the word itself.
pub fn read_text(word: &str) -> Result<String, String> {
    match source(word) {
        Some(source) => decode(&source.read()?),
        None => read_value(word),
    }
}

pub(crate) fn file_bytes(path: &str) -> Result<Vec<u8>, String> {
    let file = File::open(path).map_err(|error| format!("open {path}: {}", cause(&error)))?;
    read_limited(file).map_err(|why| format!("read {path}: {why}"))
}

/// Returns the text of an I/O error with a lower-case first letter and without `(os error N)`.
pub fn cause(error: &std::io::Error) -> String {
    let text = error.to_string();
    let (start, end) = text.split_once(" (os error").unwrap_or((&text, ""));
    // Our own errors may have advice after the error number, which is kept.
    let remedy = end.split_once("); ").map(|(_, remedy)| format!("; {remedy}")).unwrap_or_default();

    let mut letters = start.chars().chain(remedy.chars());
    let first = letters.next().into_iter().flat_map(char::to_lowercase);
    first.chain(letters).collect()
}

fn read_limited(input: impl Read) -> Result<Vec<u8>, String> {
    bounded::read(input, INPUT_BYTES_MAX).map_err(|error| cause(&error))
}

fn decode(bytes: &[u8]) -> Result<String, String> {
    text::decode(bytes).map(String::from).map_err(|error| error.to_string())
}

/// Inserts a value. A key that exists already gets a list of all its values.
fn insert_or_append(data: &mut Map<String, Value>, key: &str, value: Value) {
    match data.get_mut(key) {
        None => {
            data.insert(key.to_owned(), value);
        }
        Some(Value::Array(values)) => values.push(value),
        Some(single) => *single = Value::Array(vec![single.take(), value]),
    }
}
