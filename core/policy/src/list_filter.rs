//! Filters for the keys in list responses (`list_scan_response_keys_filter_path`).

/// Template of the path that a caller must be able to access to see a key in a list. `{{ .path }}`
/// is the listed path, `{{ .key }}` the key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ListFilter {
    parts: Vec<Part>,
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
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            let (name, after) = after.split_once("}}")?;
            parts.push(Part::Text(before.to_owned()));
            parts.push(match name.trim() {
                ".path" => Part::Path,
                ".key" => Part::Key,
                _ => return None,
            });
            rest = after;
        }
        parts.push(Part::Text(rest.to_owned()));
        Some(Self { parts })
    }

    /// Reports whether the list filter's template contains `{{ .key }}`.
    pub(crate) fn has_key(&self) -> bool {
        self.parts.contains(&Part::Key)
    }

    /// Returns the path to which the caller needs access to see `key` in a list response.
    pub fn path(&self, listed: &str, key: &str) -> String {
        let part = |part: &Part| match part {
            Part::Text(text) => text.clone(),
            Part::Path => listed.to_owned(),
            Part::Key => key.to_owned(),
        };
        self.parts.iter().map(part).collect()
    }
}
