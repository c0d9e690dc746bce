//! The path pattern of a `deny`, in which each `*` matches any text.
//!
//! A pattern stands for the set of paths that it matches. To compare two sets, this module matches
//! one pattern against an *example* of the other, which has [`UNKNOWN`] in place of each wildcard.
//! Only a wildcard can match that character, so the result holds for each text in its place.

use crate::acl::pattern::{Pattern, Segment};

/// A character that no valid path contains.
const UNKNOWN: &str = "\0";

/// The path pattern of a `deny`, split at each `*`.
#[derive(Clone, Debug)]
pub(super) struct DenyPattern {
    text: Box<str>,
    /// The part before the first `*`, or the whole pattern if it has none.
    head: Vec<Segment>,
    /// The part after each `*`.
    parts: Vec<Vec<Segment>>,
}

impl DenyPattern {
    pub(super) fn new(text: &str) -> Self {
        let last = text.matches('*').count();
        let mut parts =
            text.split('*').enumerate().map(|(index, part)| parse(part, index > 0, index < last));

        Self { text: text.into(), head: parts.next().unwrap_or_default(), parts: parts.collect() }
    }

    /// Returns the pattern as text.
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Returns how often a match may read each byte of a path. The result is 0 if the start of the
    /// path already rules out a match.
    pub(super) fn passes_over(&self, path: &str) -> usize {
        if strip_start(&self.head, path).is_none() {
            return 0;
        }
        1 + self.parts.iter().map(Vec::len).max().unwrap_or(0)
    }

    /// Reports whether the pattern matches a path.
    pub(super) fn matches(&self, path: &str) -> bool {
        let Some(rest) = strip_start(&self.head, path) else { return false };
        let Some((tail, middle)) = self.parts.split_last() else { return rest.is_empty() };

        // The first occurrence of a part leaves the most text for the later ones, so the search
        // never goes back.
        strip_end(tail, rest)
            .and_then(|rest| middle.iter().try_fold(rest, |rest, part| skip_past(part, rest)))
            .is_some()
    }

    /// Reports whether the pattern matches each path that the pattern of a grant matches.
    pub(super) fn contains(&self, grant: &str) -> bool {
        if self.text.contains(UNKNOWN) {
            return false;
        }
        let Some(start) = grant.strip_suffix('*') else { return self.matches(&example(grant)) };

        // The `*` of the grant may add any number of segments. A `*` of this pattern must take them,
        // so only `+` segments may follow it.
        let takes_more_segments =
            self.parts.last().and_then(|tail| tail.split_first()).is_some_and(|(first, rest)| {
                matches!(first, Segment::Literal(text) if text.is_empty())
                    && rest.iter().all(|segment| *segment == Segment::Any)
            });
        takes_more_segments && self.matches(&(example(start) + UNKNOWN))
    }

    /// Reports whether the pattern [contains](Self::contains) a grant, and also matches other paths.
    pub(super) fn strictly_contains(&self, grant: &str) -> bool {
        self.contains(grant) && !self.lies_within(grant)
    }

    /// Reports whether the pattern of a grant matches each path that this pattern matches.
    ///
    /// Two examples are enough. In one, the first `*` has more segments than the grant, so the grant
    /// must not need any text from there on. The other has the least number of segments.
    fn lies_within(&self, grant: &str) -> bool {
        let many_segments = format!("{UNKNOWN}/").repeat(grant.matches('/').count() + 1) + UNKNOWN;
        let starred = example(&self.text);
        let grant = Pattern::new(grant);

        [UNKNOWN, &many_segments]
            .iter()
            .all(|first| grant.matches(&starred.replacen('*', first, 1).replace('*', UNKNOWN)))
    }
}

/// Reports whether a pattern has a `*` before its end.
pub(super) fn has_inner_star(pattern: &str) -> bool {
    first_inner_star(pattern).is_some()
}

/// Returns the index of the first segment that has a `*` before the end of the pattern.
pub(super) fn first_inner_star(pattern: &str) -> Option<usize> {
    let start = pattern.strip_suffix('*').unwrap_or(pattern);
    start.split('/').position(|segment| segment.contains('*'))
}

/// Splits a part of a pattern into segments. A `+` beside a `*` is no whole segment, and therefore
/// an ordinary character.
fn parse(part: &str, follows_star: bool, precedes_star: bool) -> Vec<Segment> {
    let last = part.matches('/').count();
    let segments = part.split('/').enumerate().map(|(index, text)| {
        let touches_star = (follows_star && index == 0) || (precedes_star && index == last);
        if text == "+" && !touches_star { Segment::Any } else { Segment::Literal(text.to_owned()) }
    });
    segments.collect()
}

/// Replaces each `+` segment by [`UNKNOWN`].
fn example(pattern: &str) -> String {
    let segments = pattern.split('/').map(|segment| if segment == "+" { UNKNOWN } else { segment });
    segments.collect::<Vec<_>>().join("/")
}

/// Returns the rest of a text that begins with a part.
fn strip_start<'t>(part: &[Segment], text: &'t str) -> Option<&'t str> {
    part.iter().enumerate().try_fold(text, |text, (index, segment)| {
        let text = if index == 0 { text } else { text.strip_prefix('/')? };
        match segment {
            Segment::Any => text.get(text.find('/').unwrap_or(text.len())..),
            Segment::Literal(literal) => text.strip_prefix(literal.as_str()),
        }
    })
}

/// Returns the rest of a text that ends with a part.
fn strip_end<'t>(part: &[Segment], text: &'t str) -> Option<&'t str> {
    part.iter().rev().enumerate().try_fold(text, |text, (index, segment)| {
        let text = if index == 0 { text } else { text.strip_suffix('/')? };
        match segment {
            Segment::Any => text.get(..=text.rfind('/')?),
            Segment::Literal(literal) => text.strip_suffix(literal.as_str()),
        }
    })
}

/// Returns the text after the first occurrence of a part that follows a `*`.
fn skip_past<'t>(part: &[Segment], text: &'t str) -> Option<&'t str> {
    let (Segment::Literal(first), later) = part.split_first()? else { return None };
    if later.is_empty() {
        return text.split_once(first.as_str()).map(|(_, rest)| rest);
    }

    let mut rest = text;
    loop {
        let (segment, after) = rest.split_once('/')?;
        if segment.ends_with(first.as_str())
            && let Some(found) = strip_start(later, after)
        {
            return Some(found);
        }
        rest = after;
    }
}
