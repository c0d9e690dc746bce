//! Checks the structure and limits of a JSON text in one pass, and estimates the memory for its
//! values.

use config::RequestLimits;
use logical::Error;
use memchr::memchr2;

use crate::json::undecodable;

/// Estimated memory for a JSON value in bytes, without its text.
const NODE_BYTES: u64 = 64;

/// State of the JSON scanner: the syntax element that it expects next.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Expected {
    Top,
    FirstEntry,
    Entry,
    AfterEntry,
    FirstName,
    Name,
    Colon,
    Member,
    AfterMember,
    End,
}

impl Expected {
    /// Returns the end of the error text for an unexpected character in this state of the JSON
    /// scanner.
    const fn context(self) -> &'static str {
        match self {
            Self::Top | Self::FirstEntry | Self::Entry | Self::Member | Self::End => {
                " looking for beginning of value"
            }
            Self::AfterEntry => " after array element",
            Self::FirstName => "",
            Self::Name => " looking for beginning of object key string",
            Self::Colon => " after object key",
            Self::AfterMember => " after object key:value pair",
        }
    }
}

/// Returns the estimated memory size of the parsed values in bytes, or an error if the text is
/// malformed or exceeds a limit. The syntax of numbers and of `true`, `false` and `null` is left to
/// the parser.
pub(super) fn check(text: &[u8], limits: &RequestLimits) -> Result<u64, Error> {
    let mut scan =
        Scanner { text, limits, at: 0, open: Vec::new(), strings: 0, tokens: 0, memory: 0 };
    let mut next = Expected::Top;
    while let Some(byte) = scan.skip_space() {
        next = scan.step(next, byte)?;
        scan.check_limits()?;
    }
    if next == Expected::End { Ok(scan.memory) } else { Err(undecodable("unexpected EOF")) }
}

#[derive(Clone, Copy)]
enum Container {
    Array,
    Object,
}

struct Scanner<'a> {
    text: &'a [u8],
    limits: &'a RequestLimits,
    at: usize,
    /// Stack of the JSON arrays and objects that are open at the scanner's position, each with
    /// the number of its values so far.
    open: Vec<(Container, u64)>,
    strings: u64,
    /// Number of names, values, braces and brackets so far.
    tokens: u64,
    memory: u64,
}

impl Scanner<'_> {
    /// Skips white space and returns the next byte without consuming it.
    fn skip_space(&mut self) -> Option<u8> {
        let rest = self.text.get(self.at..)?;
        let skip = rest.iter().position(|byte| !matches!(byte, b' ' | b'\t' | b'\n' | b'\r'))?;
        self.at += skip;
        rest.get(skip).copied()
    }

    /// Consumes the syntax element that begins with `byte`, and returns what may follow it.
    fn step(&mut self, next: Expected, byte: u8) -> Result<Expected, Error> {
        match (next, byte) {
            (Expected::FirstEntry | Expected::AfterEntry, b']')
            | (Expected::FirstName | Expected::AfterMember, b'}') => {
                self.at += 1;
                self.tokens += 1;
                self.open.pop();
                Ok(self.after_value())
            }
            (Expected::AfterEntry, b',') => self.take(Expected::Entry),
            (Expected::AfterMember, b',') => self.take(Expected::Name),
            (Expected::Colon, b':') => self.take(Expected::Member),
            (Expected::FirstName | Expected::Name, b'"') => {
                self.tokens += 1;
                self.string()?;
                Ok(Expected::Colon)
            }
            (Expected::Top | Expected::FirstEntry | Expected::Entry | Expected::Member, _) => {
                self.value(next, byte)
            }
            _ => Err(unexpected_character(byte, next)),
        }
    }

    fn take(&mut self, next: Expected) -> Result<Expected, Error> {
        self.at += 1;
        Ok(next)
    }

    fn value(&mut self, next: Expected, byte: u8) -> Result<Expected, Error> {
        self.count_value()?;
        match byte {
            b'"' => {
                let limit = self.limits.max_json_string_value_length;
                within(self.string()?, limit, "string length; max_json_string_value_length")?;
            }
            b'{' => return self.enter(Container::Object),
            b'[' => return self.enter(Container::Array),
            b't' | b'f' | b'n' | b'-' | b'0'..=b'9' => self.skip_literal(),
            _ => return Err(unexpected_character(byte, next)),
        }
        Ok(self.after_value())
    }

    /// Counts a value that begins, also as a part of its array or object.
    fn count_value(&mut self) -> Result<(), Error> {
        self.memory += NODE_BYTES;
        self.tokens += 1;
        let Some((container, count)) = self.open.last_mut() else { return Ok(()) };
        *count += 1;

        let (limit, name) = match container {
            Container::Array => (
                self.limits.max_json_array_element_count,
                "array length; max_json_array_element_count",
            ),
            Container::Object => (
                self.limits.max_json_object_entry_count,
                "object size; max_json_object_entry_count",
            ),
        };
        within(*count, limit, name)
    }

    fn enter(&mut self, container: Container) -> Result<Expected, Error> {
        self.at += 1;
        self.open.push((container, 0));
        let depth = self.limits.max_json_depth;
        if self.open.len() as u64 > depth {
            return Err(too_complex(format_args!("nesting depth; the limit is {depth}")));
        }

        Ok(match container {
            Container::Object => Expected::FirstName,
            Container::Array => Expected::FirstEntry,
        })
    }

    fn after_value(&self) -> Expected {
        match self.open.last() {
            None => Expected::End,
            Some((Container::Object, _)) => Expected::AfterMember,
            Some((Container::Array, _)) => Expected::AfterEntry,
        }
    }

    /// Skips a string, and returns its length in bytes. An escape with `\u` counts as three bytes.
    fn string(&mut self) -> Result<u64, Error> {
        let start = self.at + 1;
        let mut saved_bytes = 0;
        let mut at = start;
        loop {
            let rest = self.text.get(at..).unwrap_or_default();
            at += memchr2(b'"', b'\\', rest).ok_or_else(|| undecodable("unexpected EOF"))?;
            if self.text.get(at) == Some(&b'"') {
                break;
            }
            saved_bytes += if self.text.get(at + 1) == Some(&b'u') { 3 } else { 1 };
            // The character after a backslash does not end the string.
            at += 2;
        }

        self.strings += 1;
        self.memory += NODE_BYTES + (at - start) as u64;
        self.at = at + 1;
        Ok((at - start).saturating_sub(saved_bytes) as u64)
    }

    /// Skips a number, `true`, `false` or `null`, without checking its syntax.
    fn skip_literal(&mut self) {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let is_part =
            |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.');
        self.at += rest.iter().position(|byte| !is_part(byte)).unwrap_or(rest.len());
    }

    fn check_limits(&self) -> Result<(), Error> {
        let limits = self.limits;
        let strings = limits.max_request_json_strings;
        within(self.strings, strings, "number of strings; max_request_json_strings")?;
        within(self.tokens, limits.max_json_token, "number of tokens; max_json_token")?;

        let bytes = limits.max_request_json_memory;
        if self.memory > bytes {
            return Err(too_complex(format_args!(
                "estimated memory limits; max_request_json_memory of the listener is {bytes} bytes"
            )));
        }
        Ok(())
    }
}

/// Fails if a count exceeds a limit. `name` describes the limit, and ends with its key.
fn within(count: u64, limit: u64, name: &str) -> Result<(), Error> {
    if count > limit {
        return Err(too_complex(format_args!("{name} of the listener is {limit}")));
    }
    Ok(())
}

fn too_complex(limit: impl std::fmt::Display) -> Error {
    Error::invalid(format!("refused JSON input due to high complexity: exceeded maximum {limit}"))
}

fn unexpected_character(byte: u8, next: Expected) -> Error {
    let shown = match byte {
        b'\'' => "\\'".to_owned(),
        b'\\' => "\\\\".to_owned(),
        0..0x20 | 0x7f => format!("\\x{byte:02x}"),
        _ => char::from(byte).to_string(),
    };
    undecodable(format_args!("invalid character '{shown}'{}", next.context()))
}
