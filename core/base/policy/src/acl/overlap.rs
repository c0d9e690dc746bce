//! Finds an example of a path that both a `deny` and a grant match.

use std::collections::{HashMap, VecDeque, hash_map::Entry};

/// The letter that an example has where both patterns have a wildcard.
const FILLER: char = 'x';

/// One character of a pattern.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Symbol {
    /// A character that matches only itself.
    Literal(char),
    /// `+`, which matches any text without a slash.
    Segment,
    /// `*`, which matches any text.
    Text,
}

/// A position in both patterns, after some path.
#[derive(Clone, Copy, Eq, Hash, PartialEq)]
struct Position {
    deny: usize,
    grant: usize,
    /// Whether the path is empty or ends with a slash.
    begins_segment: bool,
}

/// Returns a shortest path without empty segments that both patterns match. Each step of the search
/// uses one unit of `work`. Returns `None` if there is no such path, or if no work is left.
pub(super) fn common_path(deny: &str, grant: &str, work: &mut usize) -> Option<String> {
    *work = work.saturating_sub(deny.len() + grant.len());
    let is_folder = deny.ends_with('/') || grant.ends_with('/');
    let (deny, grant) = (Symbol::parse(deny, true), Symbol::parse(grant, false));

    let start = Position { deny: 0, grant: 0, begins_segment: true };
    let mut came_from = HashMap::from([(start, None)]);
    let mut queue = VecDeque::from([start]);

    while let Some(at) = queue.pop_front() {
        *work = work.checked_sub(1)?;
        let (in_deny, in_grant) = (deny.get(at.deny).copied(), grant.get(at.grant).copied());
        if in_deny.is_none() && in_grant.is_none() && at.begins_segment == is_folder {
            return Some(path_to(at, &came_from));
        }

        for (next, letter) in steps(at, in_deny, in_grant) {
            if let Entry::Vacant(entry) = came_from.entry(next) {
                entry.insert(Some((at, letter)));
                queue.push_back(next);
            }
        }
    }
    None
}

/// Returns the positions after `at`, each with the letter that the path gains.
fn steps(
    at: Position,
    deny: Option<Symbol>,
    grant: Option<Symbol>,
) -> Vec<(Position, Option<char>)> {
    let mut steps = Vec::new();

    // A wildcard may end at any time.
    if matches!(deny, Some(Symbol::Segment | Symbol::Text)) {
        steps.push((Position { deny: at.deny + 1, ..at }, None));
    }
    if matches!(grant, Some(Symbol::Segment | Symbol::Text)) {
        steps.push((Position { grant: at.grant + 1, ..at }, None));
    }

    let (Some(deny), Some(grant)) = (deny, grant) else { return steps };
    let letter = match (deny, grant) {
        (Symbol::Literal(letter), _) | (_, Symbol::Literal(letter)) => letter,
        _ => FILLER,
    };
    if let (Some(in_deny), Some(in_grant)) = (deny.advance(letter), grant.advance(letter))
        && !(letter == '/' && at.begins_segment)
    {
        let (deny, grant) = (at.deny + in_deny, at.grant + in_grant);
        steps.push((Position { deny, grant, begins_segment: letter == '/' }, Some(letter)));
    }
    steps
}

impl Symbol {
    /// Splits the pattern of a rule. A `*` before the end is a wildcard only if the rule `denies`.
    pub fn parse(pattern: &str, denies: bool) -> Vec<Self> {
        let mut symbols = Vec::new();
        for segment in pattern.split_inclusive('/') {
            symbols.extend(segment.chars().map(|letter| match letter {
                '+' if matches!(segment, "+" | "+/") => Self::Segment,
                '*' if denies => Self::Text,
                _ => Self::Literal(letter),
            }));
        }

        if let Some(last) = symbols.last_mut().filter(|last| **last == Self::Literal('*')) {
            *last = Self::Text;
        }
        symbols
    }

    /// Returns how far a letter moves the position in the pattern, or `None` if it does not match.
    pub fn advance(self, letter: char) -> Option<usize> {
        match self {
            Self::Literal(own) => (own == letter).then_some(1),
            Self::Segment => (letter != '/').then_some(0),
            Self::Text => Some(0),
        }
    }
}

fn path_to(
    mut at: Position,
    came_from: &HashMap<Position, Option<(Position, Option<char>)>>,
) -> String {
    let mut letters = Vec::new();
    while let Some(&Some((before, letter))) = came_from.get(&at) {
        letters.extend(letter);
        at = before;
    }
    letters.into_iter().rev().collect()
}
