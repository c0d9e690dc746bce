//! Finds all problems of a configuration in one run.
//!
//! The code that reads the stanzas stops at the first problem. This module then removes the faulty
//! setting or block from the parsed files, and reads them again.

use std::sync::Arc;

use hcl::{Body, Item, Pos, Value};

use crate::{
    config::LoadedConfig,
    error::{Error, Location, Result},
    limits::PROBLEMS_MAX,
    section::UNKNOWN_KEY,
};

/// A parsed file with its name.
pub(crate) type Source = (Arc<str>, Body);

/// Top-level keys of the stanzas that decide which provider runs, and with which settings.
const PROVIDER_STANZAS: [&str; 8] =
    ["backend", "ha_backend", "ha_storage", "hsm", "kms", "plugin", "seal", "storage"];

/// A configuration with which no server may start.
#[derive(Debug)]
pub struct Rejection {
    /// The problems of the configuration; see [`Error::problems`].
    pub error: Error,
    /// The configuration without its faulty parts, only for checking the settings of its providers.
    /// `None` if the stanza of a provider or a plugin has a problem other than an unknown key.
    pub rest: Option<Box<LoadedConfig>>,
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        Self { error, rest: None }
    }
}

/// Returns the configuration that `read` makes of the files, or else all its problems.
pub(crate) fn read_all(
    mut sources: Vec<Source>,
    read: impl Fn(&[Source]) -> Result<LoadedConfig>,
) -> Result<LoadedConfig, Rejection> {
    let first = match read(&sources) {
        Ok(loaded) => return Ok(loaded),
        Err(error) => error,
    };

    let mut removals = Removals::default();
    let mut goes_on = removals.remove(&mut sources, &first).is_some();
    let mut problems = vec![first];
    let mut rest = None;

    for _ in 0..PROBLEMS_MAX {
        if !goes_on {
            break;
        }
        let error = match read(&sources) {
            Ok(loaded) => {
                rest = (!removals.affect_providers).then(|| Box::new(loaded));
                break;
            }
            Err(error) => error,
        };

        let removed = removals.remove(&mut sources, &error);
        goes_on = removed.is_some();

        // A removal can leave a stanza incomplete, or the files without a storage.
        let is_consequence = removed == Some(Removed::Incomplete)
            || matches!(error, Error::NoStorage(_))
            || (matches!(error, Error::Syntax { .. }) && removals.has_emptied_block);
        let text = error.to_string();
        if !is_consequence && problems.iter().all(|earlier| earlier.to_string() != text) {
            problems.push(error);
        }
    }

    problems.sort_by_key(|error| subject(error).map(|(at, _)| (Arc::clone(&at.file), at.line)));
    let error = <[Error; 1]>::try_from(problems).map_or_else(Error::Several, |[only]| only);
    Err(Rejection { error, rest })
}

/// The state of a setting or block before its removal.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Removed {
    /// It was as the operator has written it.
    AsWritten,
    /// It was a block that had lost a part in an earlier removal.
    Incomplete,
}

/// The effects of all removals so far.
#[derive(Default)]
struct Removals {
    /// The files and positions of the blocks that have lost a part.
    incomplete: Vec<(Arc<str>, Pos)>,
    /// Whether a nested block is gone. In JSON, it may have been the label of a stanza.
    has_emptied_block: bool,
    /// Whether a provider could now behave differently than the operator has configured it.
    affect_providers: bool,
}

impl Removals {
    /// Removes the setting or block that an error is about. Returns `None` if the files have none.
    fn remove(&mut self, sources: &mut [Source], error: &Error) -> Option<Removed> {
        let (Location { file, line }, key) = subject(error)?;
        let (_, body) = sources.iter_mut().find(|(name, _)| name == file)?;

        let is_incomplete = |at: Pos| self.incomplete.contains(&(Arc::clone(file), at));
        let is_block = |item: &Item| matches!(item.value, Value::Object(_) | Value::List(_));
        let mut take = |is_wanted: &dyn Fn(&Item) -> bool| {
            take_last(body, &|item| item.at.line == *line && is_wanted(item))
        };
        // An error about a missing key has the line of its stanza. One line may hold several blocks.
        let Taken { item, parents } = take(&|item| item.key.eq_ignore_ascii_case(key))
            .or_else(|| take(&|item| is_incomplete(item.at)))
            .or_else(|| take(&is_block))?;
        let state = if is_incomplete(item.at) { Removed::Incomplete } else { Removed::AsWritten };

        let stanza = parents.last().map_or(&item.key, |(key, _)| key);
        let is_unknown =
            matches!(error, Error::Setting { problem, .. } if problem.starts_with(UNKNOWN_KEY));
        self.affect_providers |=
            !is_unknown && PROVIDER_STANZAS.iter().any(|key| key.eq_ignore_ascii_case(stanza));
        self.has_emptied_block |= is_block(&item) && !parents.is_empty();
        self.incomplete.extend(parents.iter().map(|(_, at)| (Arc::clone(file), *at)));
        Some(state)
    }
}

/// Returns the position and the key of the setting or stanza that an error is about.
fn subject(error: &Error) -> Option<(&Location, &str)> {
    match error {
        Error::Setting { location, key, .. } => Some((location, key)),
        Error::Duplicate { location, stanza, .. } => Some((location, stanza)),
        Error::NoCertificate { location, .. } => Some((location, "listener")),
        Error::TooManySeals(location) => Some((location, "seal")),
        _ => None,
    }
}

/// An item that was removed from a file.
struct Taken {
    item: Item,
    /// The keys and positions of the blocks around the item, from the innermost to the outermost.
    parents: Vec<(String, Pos)>,
}

/// Removes the last wanted item at any depth. The content of a block comes before the block.
fn take_last(body: &mut Body, is_wanted: &dyn Fn(&Item) -> bool) -> Option<Taken> {
    for index in (0..body.items.len()).rev() {
        let item = body.items.get_mut(index)?;
        if let Some(mut taken) = take_from_value(&mut item.value, is_wanted) {
            taken.parents.push((item.key.clone(), item.at));
            return Some(taken);
        }
        if is_wanted(item) {
            return Some(Taken { item: body.items.remove(index), parents: Vec::new() });
        }
    }
    None
}

fn take_from_value(value: &mut Value, is_wanted: &dyn Fn(&Item) -> bool) -> Option<Taken> {
    match value {
        Value::Object(body) => take_last(body, is_wanted),
        Value::List(values) => {
            values.iter_mut().rev().find_map(|value| take_from_value(value, is_wanted))
        }
        Value::String(_) | Value::Number(_) | Value::Bool(_) => None,
    }
}
