//! Finds one example for each class of names that the patterns of rules can tell apart.
//!
//! Two names are in one class if the same patterns match them, both at the old and at the new path.
//! So a decision about the examples holds for all names. The search extends a name letter by letter,
//! and drops each name that leaves all patterns at the same positions as an earlier name.

use std::{
    collections::{BTreeSet, HashSet, VecDeque},
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

use policy::{Rule, Symbol};

use super::area::Area;

/// Maximum number of positions in the names that the search has yet to extend. It limits the memory.
const QUEUED_MAX: usize = 2 << 20;
/// Least number of units of work for one name, so that the limit for the work also limits the names.
const WORK_PER_NAME: usize = 200;
/// Maximum number of letters in [`Matcher::literal_start`].
const START_MAX: usize = 256;

/// The pattern of a rule, after it has matched the start of the old or the new paths of an area.
pub(super) struct Matcher {
    symbols: Arc<[Symbol]>,
    /// Each position in `symbols` that the start can lead to.
    positions: BTreeSet<usize>,
    is_old: bool,
    /// Whether the rule treats the old and the new paths differently, and no copy makes up for that.
    pub(super) differs: bool,
}

/// A matcher, with the index of its policy if it belongs to a grant, and `None` for a `deny`.
pub(super) type RuleMatcher<'m> = (Option<usize>, &'m Matcher);

/// The index of a matcher, and a position in its pattern.
type Position = (usize, usize);

pub(super) struct Examples<'m> {
    matchers: Vec<RuleMatcher<'m>>,
    /// Whether the area has paths below its start. Otherwise the empty name is the only example.
    is_folder: bool,
    queue: VecDeque<(String, Vec<Position>)>,
    queued: usize,
    hasher: RandomState,
    /// Hashes of the positions after each name so far.
    reached: HashSet<u64>,
    /// Hashes of the matchers that match each example so far.
    classes: HashSet<u64>,
}

/// The result of examining one name.
pub(super) struct Step {
    pub(super) work: usize,
    /// The name, if a `deny` may match it at the old path, and it is the first of its class.
    pub(super) example: Option<Example>,
}

pub(super) struct Example {
    pub(super) name: String,
    /// Indexes of the policies with a grant that matches the name at the new path.
    pub(super) granting: BTreeSet<usize>,
}

impl Matcher {
    /// Returns a matcher for each start of an area's paths that a rule matches. `has_copy` tells
    /// whether its policy repeats the rule for the other path of the mount.
    pub(super) fn all(rule: &Rule, area: &Area, has_copy: bool) -> Vec<Self> {
        let denies = rule.capabilities.denies();
        let symbols: Arc<[Symbol]> = match rule.path.split_once("{{") {
            None => Symbol::parse(&rule.path, denies).into(),
            // This is how an access control list reads a template without a value.
            Some((start, _)) if denies => Symbol::parse(&format!("{start}*"), denies).into(),
            Some(_) => return Vec::new(),
        };

        let after = |start: &str, endpoint: &str| {
            let mut positions: BTreeSet<_> = skip_wildcards(&symbols, 0).collect();
            for letter in start.chars().chain(endpoint.chars()) {
                positions =
                    positions.iter().flat_map(|at| advance(&symbols, *at, letter)).collect();
            }
            positions
        };

        let mut differs = false;
        let mut starts = BTreeSet::new();
        for (old_endpoint, new_endpoint) in &area.endpoints {
            let (old, new) = (after(&area.old, old_endpoint), after(&area.new, new_endpoint));
            differs |= !has_copy && old != new;
            starts.extend([(true, old), (false, new)]);
        }

        let matching = starts.into_iter().filter(|(_, positions)| !positions.is_empty());
        matching
            .map(|(is_old, positions)| Self {
                symbols: Arc::clone(&symbols),
                positions,
                is_old,
                differs,
            })
            .collect()
    }

    /// Reports whether the matcher belongs to the paths before the change.
    pub(super) fn is_old(&self) -> bool {
        self.is_old
    }

    /// Returns a text with which all matching names begin. It may be empty.
    pub(super) fn literal_start(&self) -> String {
        // The pattern has several positions only after it has reached a wildcard.
        let Some(&at) = self.positions.first().filter(|_| self.positions.len() == 1) else {
            return String::new();
        };

        let letters = self.symbols.iter().skip(at).map_while(|symbol| match symbol {
            Symbol::Literal(letter) => Some(*letter),
            Symbol::Segment | Symbol::Text => None,
        });
        letters.take(START_MAX).collect()
    }
}

impl<'m> Examples<'m> {
    pub(super) fn new(matchers: Vec<RuleMatcher<'m>>, is_folder: bool) -> Self {
        let mut start = Vec::new();
        for (index, (_, matcher)) in matchers.iter().enumerate() {
            start.extend(matcher.positions.iter().map(|at| (index, *at)));
        }

        Self {
            matchers,
            is_folder,
            queued: start.len(),
            queue: VecDeque::from([(String::new(), start)]),
            hasher: RandomState::new(),
            reached: HashSet::new(),
            classes: HashSet::new(),
        }
    }

    /// Examines the next name. Returns `None` once all classes have their example.
    pub(super) fn step(&mut self) -> Option<Step> {
        let (name, positions) = self.queue.pop_front()?;
        self.queued -= positions.len();

        let letters =
            if self.is_folder { self.letters(&name, &positions) } else { BTreeSet::new() };
        let work = (1 + letters.len()) * (WORK_PER_NAME + positions.len() + name.len() / 16);
        for letter in letters {
            self.extend(&name, &positions, letter);
            if self.queued > QUEUED_MAX {
                return Some(Step { work: usize::MAX, example: None });
            }
        }
        Some(Step { work, example: self.example(name, &positions) })
    }

    /// Returns the letters after a name that can lead to different classes of denied names.
    fn letters(&self, name: &str, positions: &[Position]) -> BTreeSet<char> {
        let mut expected = BTreeSet::new();
        let mut denied = BTreeSet::new();
        let mut denies_any = false;

        for (rule, at) in self.resolve(positions) {
            match rule.1.symbols.get(at) {
                Some(Symbol::Literal(letter)) => {
                    expected.insert(*letter);
                    denied.extend(is_old_denial(rule).then_some(*letter));
                }
                Some(Symbol::Segment | Symbol::Text) => denies_any |= is_old_denial(rule),
                None => {}
            }
        }

        if denies_any {
            // One letter that no pattern expects stands for all of them.
            let other = ('x'..=char::MAX).find(|letter| !expected.contains(letter));
            denied.extend(expected.into_iter().chain(other).chain(['/']));
        }
        // No path has an empty segment.
        if begins_segment(name) {
            denied.remove(&'/');
        }
        denied
    }

    /// Queues a name with one more letter, unless an earlier name has led to the same positions.
    fn extend(&mut self, name: &str, positions: &[Position], letter: char) {
        let mut next = Vec::new();
        for &(index, at) in positions {
            if let Some((_, matcher)) = self.matchers.get(index) {
                next.extend(advance(&matcher.symbols, at, letter).map(|at| (index, at)));
            }
        }
        next.sort_unstable();
        next.dedup();

        if self.reached.insert(self.hasher.hash_one((&next, letter == '/'))) {
            self.queued += next.len();
            self.queue.push_back((format!("{name}{letter}"), next));
        }
    }

    fn example(&mut self, name: String, positions: &[Position]) -> Option<Example> {
        let is_end = |(index, at): &Position| {
            self.matchers.get(*index).is_some_and(|(_, matcher)| matcher.symbols.len() == *at)
        };
        let ends: Vec<_> = positions.iter().copied().filter(is_end).collect();

        // A single path is always an example, because a `deny` for `a/` also holds for `a`.
        let is_denied = !self.is_folder || self.resolve(&ends).any(|(it, _)| is_old_denial(it));
        if !is_denied || !self.classes.insert(self.hasher.hash_one((&ends, begins_segment(&name))))
        {
            return None;
        }

        let at_new_path = self.resolve(&ends).filter(|((_, matcher), _)| !matcher.is_old);
        Some(Example { granting: at_new_path.filter_map(|((owner, _), _)| owner).collect(), name })
    }

    fn resolve(&self, positions: &[Position]) -> impl Iterator<Item = (RuleMatcher<'m>, usize)> {
        positions.iter().filter_map(|(index, at)| Some((*self.matchers.get(*index)?, *at)))
    }
}

fn is_old_denial((owner, matcher): RuleMatcher<'_>) -> bool {
    owner.is_none() && matcher.is_old
}

fn begins_segment(name: &str) -> bool {
    name.is_empty() || name.ends_with('/')
}

/// Returns the positions in a pattern that a letter leads to.
fn advance(symbols: &[Symbol], at: usize, letter: char) -> impl Iterator<Item = usize> {
    let distance = symbols.get(at).and_then(|symbol| symbol.advance(letter));
    distance.into_iter().flat_map(move |distance| skip_wildcards(symbols, at + distance))
}

/// Returns a position, and the later ones that follow if wildcards match no text.
fn skip_wildcards(symbols: &[Symbol], at: usize) -> impl Iterator<Item = usize> {
    let wildcards = symbols.iter().skip(at).take_while(|it| !matches!(it, Symbol::Literal(_)));
    at..=at + wildcards.count()
}
