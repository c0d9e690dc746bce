//! Filters for the keys in list responses (`list_scan_response_keys_filter_path`).

use patterns::{Placeholder, Scanner};

/// Maximum length of a filled template. No request can have a longer path.
const PATH_BYTES_MAX: usize = 64 << 10;

/// Template of the path that a caller must be able to access to see a key in a list. `{{ .path }}`
/// is the listed path, `{{ .key }}` the key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ListFilter {
    parts: Vec<Part>,
    /// The filters of other access control lists, which a key must also pass.
    further: Vec<Self>,
}

#[derive(Clone, Debug, Eq, PartialEq)]
enum Part {
    Text(String),
    Path,
    Key,
}

impl ListFilter {
    /// Parses the path template of a policy's list filter. Returns `None` if a placeholder is
    /// unknown or not closed.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = Vec::new();
        let mut scanner = Scanner::new(text);

        while let Some(Placeholder { before, name }) = scanner.placeholder().ok()? {
            parts.push(Part::Text(before.to_owned()));
            parts.push(match name {
                ".path" => Part::Path,
                ".key" => Part::Key,
                _ => return None,
            });
        }

        parts.push(Part::Text(scanner.rest().to_owned()));
        Some(Self { parts, further: Vec::new() })
    }

    /// Returns a filter that shows only the keys that pass both filters.
    pub(crate) fn and(&self, other: &Self) -> Self {
        let mut both = self.clone();
        both.further.extend(other.all().cloned());
        both
    }

    /// Returns this filter, followed by those that [`and`](Self::and) has added.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.further)
    }

    /// Reports whether the list filter's template contains `{{ .key }}`.
    pub(crate) fn has_key(&self) -> bool {
        self.parts.contains(&Part::Key)
    }

    /// Returns the path to which the caller needs access to see `key` in a list response.
    /// Returns `None` if the path is too long, which hides the key.
    pub fn path(&self, listed: &str, key: &str) -> Option<String> {
        self.parts.iter().try_fold(String::new(), |path, part| {
            let text = match part {
                Part::Text(text) => text,
                Part::Path => listed,
                Part::Key => key,
            };
            (path.len() + text.len() <= PATH_BYTES_MAX).then(|| path + text)
        })
    }
}
