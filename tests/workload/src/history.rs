//! Checks whether recorded operations on a versioned secret are linearizable.
//!
//! Each write of a secret gets the next version number, and a deletion hides the newest version. So
//! the states of a secret have a known order: version 1, version 1 deleted, version 2, and so on.
//! A history is linearizable if no operation has seen an older state than an earlier operation
//! has seen. This check takes little time, however long the history is.

use std::{collections::BTreeMap, fmt};

#[cfg(test)]
mod tests;

/// A client's operation on a secret, recorded for the linearizability check.
#[derive(Clone, Debug)]
pub struct Event {
    /// Number of the cluster node to which the test client sent the operation.
    pub node: usize,
    /// Start of the operation, in nanoseconds since the start of the test. `end` has the same unit.
    pub begin: u64,
    /// End of the operation.
    pub end: u64,
    /// What the client has observed.
    pub outcome: Outcome,
}

/// Result of an operation on a secret, as the test client has observed it. No two writes have the
/// same value.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Outcome {
    /// A read has returned the secret's newest version and its value, or `None` if it is deleted.
    /// Version 0 means that the secret was never written.
    Read {
        version: u64,
        value: Option<u64>,
    },
    /// A write has created this version of the secret.
    Written {
        version: u64,
        value: u64,
    },
    Deleted,
    /// The server has refused a write, which must then have no effect.
    Refused {
        value: u64,
    },
    /// The outcome of a secret's write is unknown: it may have taken effect, or may still do so.
    UnknownWrite {
        value: u64,
    },
    /// The outcome of a secret's deletion is unknown: it may have taken effect, or may still do so.
    UnknownDeletion,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, begin, end, outcome } = self;
        let [begin, end] = [begin, end].map(|time| *time as f64 / 1e9);
        write!(f, "  {begin:.6} s to {end:.6} s, node {node}: {outcome:?}")
    }
}

/// State of a secret as an ordered number: `2 * version`, plus 1 if the version is deleted.
type State = u64;

/// The recorded operation that wrote a value, and the state of the secret that had been seen when
/// the write began.
struct Writer<'a> {
    event: &'a Event,
    before: State,
}

/// Returns an error with the contradicting operations if the history of a secret is not
/// linearizable.
pub fn check(events: &[Event]) -> Result<(), String> {
    let before = states_before(events);
    let mut writers = BTreeMap::new();
    for (event, before) in events.iter().zip(&before) {
        if let Outcome::Written { value, .. }
        | Outcome::Refused { value }
        | Outcome::UnknownWrite { value } = event.outcome
        {
            writers.insert(value, Writer { event, before: *before });
        }
    }
    let mut values = BTreeMap::new();
    for (event, before) in events.iter().zip(&before) {
        let (version, value, is_old) = match event.outcome {
            Outcome::Read { version, value } => {
                let state = 2 * version + u64::from(version > 0 && value.is_none());
                (version, value, state < *before)
            }
            Outcome::Written { version, value } => (version, Some(value), 2 * version <= *before),
            _ => continue,
        };
        if is_old {
            return Err(old_state(events, event, *before));
        }
        let Some(value) = value else { continue };
        check_writer(event, version, writers.get(&value))?;
        if *values.entry(version).or_insert(value) != value {
            return Err(format!("version {version} has two values, one in\n{event}"));
        }
    }
    check_gaps(events, &values)
}

/// Returns, for each operation, the newest state of the secret seen by the operations that had
/// ended when this operation began.
fn states_before(events: &[Event]) -> Vec<State> {
    let begins = events.iter().enumerate().map(|(number, event)| (event.begin, false, number));
    let ends = events.iter().enumerate().map(|(number, event)| (event.end, true, number));
    let mut times: Vec<_> = begins.chain(ends).collect();
    times.sort_unstable();
    let mut newest = 0;
    let mut before = vec![0; events.len()];
    for (_, is_end, number) in times {
        let (Some(event), Some(before)) = (events.get(number), before.get_mut(number)) else {
            continue;
        };
        if !is_end {
            *before = newest;
            continue;
        }
        let seen = match event.outcome {
            Outcome::Read { version, value: None } if version > 0 => 2 * version + 1,
            Outcome::Read { version, .. } | Outcome::Written { version, .. } => 2 * version,
            // The version that was the newest one at the start is now deleted or replaced.
            Outcome::Deleted if *before > 0 => *before | 1,
            _ => 0,
        };
        newest = newest.max(seen);
    }
    before
}

/// Checks that the recorded write of a value could have created this version of the secret.
fn check_writer(event: &Event, version: u64, writer: Option<&Writer<'_>>) -> Result<(), String> {
    let Some(Writer { event: writer, before }) = writer else {
        return Err(format!("nobody has written the value in\n{event}"));
    };
    let is_possible = match writer.outcome {
        Outcome::Written { version: created, .. } => created == version,
        Outcome::UnknownWrite { .. } => 2 * version > *before,
        _ => false,
    };
    if is_possible && writer.begin <= event.end {
        return Ok(());
    }
    Err(format!("this write cannot have created version {version}:\n{writer}\n{event}"))
}

/// Checks that each version of the secret comes from a different write. Otherwise a write has taken
/// effect twice.
fn check_gaps(events: &[Event], values: &BTreeMap<u64, u64>) -> Result<(), String> {
    let newest = values.last_key_value().map_or(0, |(version, _)| *version);
    let missing = newest - values.len() as u64;
    let seen: Vec<u64> = values.values().copied().collect();
    let is_unseen = |event: &&Event| match event.outcome {
        Outcome::UnknownWrite { value } => !seen.contains(&value),
        _ => false,
    };
    let unseen = events.iter().filter(is_unseen).count() as u64;
    if missing <= unseen {
        return Ok(());
    }
    Err(format!(
        "nobody has written {missing} of {newest} versions, and only {unseen} writes have an \
         unknown outcome; a write has taken effect twice"
    ))
}

/// Returns the error message for a read or write that saw a stale state of the secret.
fn old_state(events: &[Event], event: &Event, before: State) -> String {
    let newer = events.iter().filter(|other| other.end < event.begin);
    let newer = newer.filter(|other| match other.outcome {
        Outcome::Read { version, .. } | Outcome::Written { version, .. } => version >= before / 2,
        Outcome::Deleted => before % 2 == 1,
        _ => false,
    });
    let newer: Vec<String> = newer.take(4).map(|event| event.to_string()).collect();
    format!("an old state in\n{event}\nafter\n{}", newer.join("\n"))
}
