//! Filters for the keys in list responses (`list_scan_response_keys_filter_path`).

/// Template of the path that a caller must be able to access to see a key in a list. `{{ .path }}`
/// is the listed path, `{{ .key }}` the key.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ListFilter {
    pieces: Vec<Piece>,
}

#[derive(Clone, Debug, Eq, PartialEq)]
enum Piece {
    Text(String),
    Path,
    Key,
}

impl ListFilter {
    /// Parses the path template of a policy's list filter. Returns `None` if a placeholder is
    /// unknown or not closed.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut pieces = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            let (name, after) = after.split_once("}}")?;
            pieces.push(Piece::Text(before.to_owned()));
            pieces.push(match name.trim() {
                ".path" => Piece::Path,
                ".key" => Piece::Key,
                _ => return None,
            });
            rest = after;
        }
        pieces.push(Piece::Text(rest.to_owned()));
        Some(Self { pieces })
    }

    /// Reports whether the list filter's template contains `{{ .key }}`.
    pub(crate) fn has_key(&self) -> bool {
        self.pieces.contains(&Piece::Key)
    }

    /// Returns the path to which the caller needs access to see `key` in a list response.
    pub fn path(&self, listed: &str, key: &str) -> String {
        let piece = |piece: &Piece| match piece {
            Piece::Text(text) => text.clone(),
            Piece::Path => listed.to_owned(),
            Piece::Key => key.to_owned(),
        };
        self.pieces.iter().map(piece).collect()
    }
}
