//! The `custom_response_headers` block of a listener.

use hcl::Value;

use crate::{
    error::Result,
    section::{Entry, Section, texts},
};

/// Headers for responses with certain status codes.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ResponseHeaders {
    /// Status codes of the responses that get the custom headers.
    pub status: StatusPattern,
    /// Names and values of the custom response headers. The separator `; ` joins several values of
    /// a name.
    pub headers: Vec<(String, String)>,
}

/// Set of HTTP status codes. The variants are ordered from the largest set to the smallest.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum StatusPattern {
    /// Matches all HTTP status codes.
    Default,
    /// Matches a class of HTTP status codes, such as `4xx`.
    Class(u16),
    /// Matches a single HTTP status code, such as `404`.
    Exact(u16),
}

impl StatusPattern {
    /// Reports whether the set contains this status code.
    pub fn matches(self, status: u16) -> bool {
        match self {
            Self::Default => true,
            Self::Class(class) => status / 100 == class,
            Self::Exact(exact) => status == exact,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        match text {
            "default" => Some(Self::Default),
            _ => match text.strip_suffix("xx") {
                Some(class) => {
                    class.parse().ok().filter(|class| (1..=5).contains(class)).map(Self::Class)
                }
                None => {
                    text.parse().ok().filter(|code| (100..=599).contains(code)).map(Self::Exact)
                }
            },
        }
    }
}

/// Reads the block `custom_response_headers`. The result has the order of the file.
pub(super) fn read(section: &mut Section<'_>) -> Result<Vec<ResponseHeaders>> {
    let blocks = section.sections("custom_response_headers", 1)?;
    blocks.iter().map(read_status_block).collect()
}

/// Reads the headers for one status pattern.
fn read_status_block(block: &Section<'_>) -> Result<ResponseHeaders> {
    let label = block.label(0);
    let status = StatusPattern::parse(&label).ok_or_else(|| {
        block.error(&label, "must be \"default\", a class like \"4xx\" or a status like \"404\"")
    })?;

    let mut headers = Vec::new();
    for entry in block.rest() {
        let name = &entry.item.key;
        if name.to_ascii_lowercase().starts_with("x-vault-") {
            return Err(
                entry.error("headers that begin with X-Vault- are the server's own; rename it")
            );
        }
        if name.is_empty() || !name.bytes().all(is_token) {
            return Err(entry.error("is not a valid header name; use letters, digits and hyphens"));
        }
        headers.push((name.clone(), read_value(entry)?));
    }
    Ok(ResponseHeaders { status, headers })
}

/// Returns the value of a header. Line breaks, such as those of a heredoc, become spaces.
fn read_value(entry: Entry<'_>) -> Result<String> {
    // A string is not split at commas, because a header value may contain them.
    let values = match &entry.item.value {
        list @ Value::List(_) => texts(list),
        single => single.scalar().map(|text| vec![text.to_owned()]),
    };
    let values = values.ok_or_else(|| entry.error("must be a list of strings"))?;
    let values: Vec<_> = values.iter().map(|it| it.trim().replace(char::is_control, " ")).collect();
    Ok(values.join("; "))
}

/// Reports whether a header name may contain this byte (`tchar` in RFC 9110).
fn is_token(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}
