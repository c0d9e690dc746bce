//! Policy path patterns with `+` segments, and their priority.

use std::cmp::Reverse;

/// A path pattern such as `kv/+/config/*`. A segment `+` matches any one segment of a path.
#[derive(Clone, Debug)]
pub(super) struct Pattern {
    /// Path pattern of the policy rule, without the `*` at the end.
    text: String,
    segments: Vec<Segment>,
    /// Whether the pattern ends in `*`.
    glob: bool,
    first_wildcard: usize,
    wildcards: usize,
}

/// The text between two slashes of a pattern.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) enum Segment {
    Any,
    Literal(String),
}

/// Sort key of a policy path pattern. Of the patterns that match a path, only the greatest applies.
///
/// The fields are compared in the order of their declaration.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Priority<'a> {
    /// Position of the first wildcard.
    first_wildcard: usize,
    /// Whether the pattern has no `*` at the end.
    lacks_glob: bool,
    /// Number of `+` segments, where fewer are greater.
    wildcards: Reverse<usize>,
    length: usize,
    text: &'a str,
}

impl<'a> Priority<'a> {
    /// Returns the priority of the pattern `prefix*`.
    pub(super) fn of_prefix(prefix: &'a str) -> Self {
        Self {
            first_wildcard: prefix.len(),
            lacks_glob: false,
            wildcards: Reverse(0),
            length: prefix.len(),
            text: prefix,
        }
    }
}

/// Returns the number of literal bytes in each segment of a pattern. `kv/+/ab*` gives 2, 0 and 2,
/// followed by zeros without end.
pub(super) fn spelled_lengths(pattern: &str) -> impl Iterator<Item = usize> {
    let segments = pattern.strip_suffix('*').unwrap_or(pattern).split('/');
    let lengths = segments.map(|segment| if segment == "+" { 0 } else { segment.len() });
    lengths.chain(std::iter::repeat(0))
}

/// Reports whether a path has a `+` segment. In a longer segment, `+` is an ordinary character.
pub(super) fn has_wildcard_segment(path: &str) -> bool {
    path.split('/').any(|segment| segment == "+")
}

/// Reports whether two patterns are equal up to the first wildcard or the end of either.
pub(super) fn begin_alike(one: &str, other: &str) -> bool {
    let is_literal = |byte: &u8| !matches!(byte, b'*' | b'+');
    let mut pairs = one.bytes().take_while(is_literal).zip(other.bytes().take_while(is_literal));
    pairs.all(|(one, other)| one == other)
}

impl Pattern {
    pub(super) fn new(path: &str) -> Self {
        let glob = path.ends_with('*');
        let text = path.strip_suffix('*').unwrap_or(path);

        let segments: Vec<_> = text
            .split('/')
            .map(|segment| match segment {
                "+" => Segment::Any,
                literal => Segment::Literal(literal.to_owned()),
            })
            .collect();
        let wildcards = segments.iter().filter(|segment| **segment == Segment::Any).count();

        // Position of the first wildcard: the literal segments before it, each with a slash.
        let first_wildcard = segments
            .iter()
            .map_while(|segment| match segment {
                Segment::Any => None,
                Segment::Literal(text) => Some(text.len() + 1),
            })
            .sum();

        Self { text: text.to_owned(), segments, glob, first_wildcard, wildcards }
    }

    /// Returns the pattern as the policy has it.
    pub(super) fn source(&self) -> String {
        format!("{}{}", self.text, if self.glob { "*" } else { "" })
    }

    pub(super) fn priority(&self) -> Priority<'_> {
        Priority {
            first_wildcard: self.first_wildcard,
            lacks_glob: !self.glob,
            wildcards: Reverse(self.wildcards),
            length: self.text.len(),
            text: &self.text,
        }
    }

    /// Reports whether the policy path pattern matches a path.
    pub(super) fn matches(&self, path: &str) -> bool {
        let mut parts = path.split('/');
        let mut segments = self.segments.iter().peekable();

        while let Some(segment) = segments.next() {
            let Some(part) = parts.next() else { return false };
            match segment {
                Segment::Any => {}
                Segment::Literal(text) if text == part => {}
                Segment::Literal(text) if self.glob && segments.peek().is_none() => {
                    return part.starts_with(text);
                }
                Segment::Literal(_) => return false,
            }
        }

        self.glob || parts.next().is_none()
    }

    /// Reports whether the pattern can match a path in the folder `prefix`.
    pub(super) fn may_match_below(&self, prefix: &str) -> bool {
        let mut segments = self.segments.iter().peekable();

        for part in prefix.trim_end_matches('/').split('/') {
            match segments.next() {
                None => return self.glob,
                Some(Segment::Any) => {}
                Some(Segment::Literal(text)) if text == part => {}
                Some(Segment::Literal(text)) => {
                    return self.glob && segments.peek().is_none() && part.starts_with(text);
                }
            }
        }

        true
    }
}
