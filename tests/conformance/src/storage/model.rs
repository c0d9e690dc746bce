//! Compares calls with a model, which is a sorted map. Reduces a failed run to the calls that are
//! needed to reproduce the failure.
//!
//! `random.rs` and `sweep.rs` choose the calls. `workload.rs` keeps a model across restarts.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::{Duration, Instant},
};

use bytes::Bytes;
use plugin_api::{Check, Entry, Storage, Version, Write};

use crate::{
    case::{Stop, Verdict, abbreviated, ensure, equal, fail, refused_check},
    storage::{
        Context, bulk, children, op,
        sizes::{Value, Values, difference},
        walk,
    },
};

pub(super) mod random;
pub(super) mod sweep;
pub(super) mod workload;

/// Length of the folder of one run below the prefix of its case, such as `r001/`, in bytes.
const FOLDER_BYTES: usize = 5;
/// Maximum number of attempts to shorten a failing sequence of storage calls.
const ATTEMPTS_MAX: usize = 300;
/// Time after which no further attempt begins.
const SHORTENING_TIME: Duration = Duration::from_secs(30);
/// Maximum number of calls in a failure message.
const SHOWN_STEPS_MAX: usize = 30;

/// A key or a folder, relative to the prefix of a model.
#[derive(Clone)]
pub(super) struct Name(String);

/// A storage call in a model-based test, which compares the call's result with that of the model.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Get(Name),
    List {
        folder: Name,
        after: Name,
        limit: usize,
    },
    /// A write without a value is a deletion.
    Apply {
        checks: Vec<(Name, Expect)>,
        writes: Vec<(Name, Option<Value>)>,
    },
    /// The following calls use the other instance of the storage.
    SwitchInstance,
}

/// The result that a check in a storage batch must have.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Expect {
    /// The check expects the key's current version, or its absence if the key is missing.
    Holds,
    /// The check expects an earlier version, so it must fail.
    Outdated,
    /// The check expects that an existing key is absent, or the reverse, so it must fail.
    Opposite,
}

/// In-memory model of the data that the storage must contain below a prefix.
struct Model {
    prefix: String,
    values: Values,
    entries: BTreeMap<String, Entry>,
    /// Each name that a batch has tried to change, with all entries that it has had.
    history: BTreeMap<String, Vec<Entry>>,
}

/// Runs calls in the new folder with this number, and compares all results with a model.
pub(super) async fn check(
    cx: &Context<'_>,
    other: &dyn Storage,
    values: &Values,
    number: usize,
    steps: &[Step],
) -> Verdict {
    let run = async |folder: String, steps: &[Step]| {
        let mut model = Model::new(cx.key(&folder), values.clone());
        model.run([&*cx.storage, other], steps).await?;
        model.compare(&*cx.storage, "after the last call").await
    };
    let Err(Stop::Fail(why)) = run(format!("r{number:03}/"), steps).await else { return Ok(()) };

    let attempt = async |attempt: usize, steps: &[Step]| {
        // Concurrent runs must not share a folder.
        let folder = format!("{:04x}/", number * ATTEMPTS_MAX + attempt);
        let verdict = run(folder.clone(), steps).await;
        // The cleanup after the case reports what remains.
        let _ = bulk::clean(&*cx.storage, &cx.key(&folder)).await;
        verdict
    };
    let (steps, why) = shortened(steps.to_vec(), why, attempt).await;

    let shown = steps.iter().take(SHOWN_STEPS_MAX);
    let lines: String = shown.map(|step| format!("\n  {}", abbreviated(step))).collect();
    fail(format!("{why}; {} calls lead to the failure, beginning with:{lines}", steps.len()))
}

/// Removes calls from a failing sequence as long as it still fails. Returns the remaining calls and
/// their failure.
async fn shortened(
    mut steps: Vec<Step>,
    mut why: String,
    attempt: impl AsyncFn(usize, &[Step]) -> Verdict,
) -> (Vec<Step>, String) {
    let end = Instant::now() + SHORTENING_TIME;
    let mut chunk = steps.len().div_ceil(2);
    let mut start = 0;

    for number in 0..ATTEMPTS_MAX {
        if start >= steps.len() {
            (chunk, start) = (chunk / 2, 0);
        }
        if chunk == 0 || Instant::now() > end {
            break;
        }

        let mut fewer = steps.clone();
        fewer.drain(start..(start + chunk).min(steps.len()));
        match attempt(number, &fewer).await {
            Err(Stop::Fail(still)) => (steps, why) = (fewer, still),
            _ => start += chunk,
        }
    }
    (steps, why)
}

// === impl Model ===

impl Model {
    fn new(prefix: String, values: Values) -> Self {
        Self { prefix, values, entries: BTreeMap::new(), history: BTreeMap::new() }
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Makes calls, and compares each result with the model.
    async fn run(&mut self, mut instances: [&dyn Storage; 2], steps: &[Step]) -> Verdict {
        for (number, step) in steps.iter().enumerate() {
            let [storage, _] = instances;
            let verdict = match step {
                Step::Get(name) => self.get(storage, name).await,
                Step::List { folder, after, limit } => {
                    self.list(storage, folder, after, *limit).await
                }
                Step::Apply { checks, writes } => self.apply(storage, checks, writes).await,
                Step::SwitchInstance => {
                    instances.reverse();
                    Ok(())
                }
            };

            if let Err(Stop::Fail(why)) = verdict {
                return fail(format!("call {number}, {}: {why}", abbreviated(step)));
            }
        }
        Ok(())
    }

    async fn get(&self, storage: &dyn Storage, Name(name): &Name) -> Verdict {
        let got = storage.get(op(), &self.key(name)).await?;
        let want = self.entries.get(name);

        let values = [got.as_ref(), want].map(|entry| entry.map(|entry| &entry.value));
        let [got_value, want_value] = values;
        ensure(got_value == want_value, || difference(got_value, want_value))?;
        equal("the version", got.map(|entry| entry.version), want.map(|entry| entry.version))
    }

    async fn list(
        &self,
        storage: &dyn Storage,
        Name(folder): &Name,
        Name(after): &Name,
        limit: usize,
    ) -> Verdict {
        let page = storage.list(op(), &self.key(folder), after, limit).await?;
        let mut want = self.children(folder);
        want.retain(|name| name > after);

        // A storage may return a short page if it reports that more names follow.
        let most = if limit == 0 { want.len() } else { want.len().min(limit) };
        let size = if page.more { page.keys.len().max(1).min(most) } else { most };
        let more = page.more && size > 0 || want.len() > size;
        want.truncate(size);
        equal("the page and `more`", (page.more, page.keys), (more, want))
    }

    async fn apply(
        &mut self,
        storage: &dyn Storage,
        checks: &[(Name, Expect)],
        writes: &[(Name, Option<Value>)],
    ) -> Verdict {
        let holds: Vec<bool> = checks.iter().map(|(_, expect)| *expect == Expect::Holds).collect();
        let checks: Vec<Check> =
            checks.iter().map(|(Name(name), expect)| self.check(name, *expect)).collect();
        let batch = self.batch(writes);

        let result = storage.apply(op(), &checks, &batch).await;
        if holds.contains(&false) {
            return refused_check("the batch", result, &holds);
        }
        let versions = result?;
        equal("the number of versions", versions.len(), writes.len())?;

        // Only the last write of a key becomes visible, so an earlier one may have the same version.
        let last: BTreeMap<&String, (Option<Value>, Version)> = writes
            .iter()
            .zip(versions)
            .map(|((Name(name), value), version)| (name, (*value, version)))
            .collect();
        for (name, (value, version)) in last {
            self.set(name, value, version);
            self.record_version(name, version)?;
        }
        Ok(())
    }

    /// Returns the writes for the storage, and remembers their names for [`compare`](Self::compare).
    fn batch(&mut self, writes: &[(Name, Option<Value>)]) -> Vec<Write> {
        let write = |(Name(name), value): &(Name, Option<Value>)| {
            self.history.entry(name.clone()).or_default();
            match value {
                Some(value) => Write::Put(self.key(name), self.values.bytes(*value)),
                None => Write::Delete(self.key(name)),
            }
        };
        writes.iter().map(write).collect()
    }

    fn set(&mut self, name: &str, value: Option<Value>, version: Version) {
        match value.map(|value| Entry { value: self.values.bytes(value), version }) {
            Some(entry) => self.entries.insert(name.to_owned(), entry),
            None => self.entries.remove(name),
        };
    }

    /// Sets the version of an existing key. Fails if another value of the key has had that version.
    fn record_version(&mut self, name: &str, version: Version) -> Verdict {
        let Some(entry) = self.entries.get_mut(name) else { return Ok(()) };
        entry.version = version;

        let history = self.history.entry(name.to_owned()).or_default();
        let is_reused =
            history.iter().any(|old| old.version == version && old.value != entry.value);
        history.push(entry.clone());
        ensure(!is_reused, || {
            format!("two values of {:?} both have {version:?}", Name(name.to_owned()))
        })
    }

    fn check(&self, name: &str, expect: Expect) -> Check {
        let key = self.key(name);
        let present = self.entries.get(name).map(|entry| entry.version);
        match (expect, present) {
            (Expect::Holds, None) | (Expect::Opposite, Some(_)) => Check::Absent(key),
            (Expect::Holds, Some(version)) => Check::VersionIs(key, version),
            _ => {
                let history = self.history.get(name).into_iter().flatten().rev();
                let earlier = history.map(|old| old.version).find(|old| Some(*old) != present);
                Check::VersionIs(key, earlier.unwrap_or(Version::of_value(b"another value")))
            }
        }
    }

    fn children(&self, folder: &str) -> Vec<String> {
        let names = self.entries.range(folder.to_owned()..).map(|(name, _)| name.as_str());
        children(names.take_while(|name| name.starts_with(folder)), folder)
    }

    /// Reads each key that was ever written, and lists each folder. Adopts the stored versions,
    /// because the contract lets a restart change them.
    async fn compare(&mut self, storage: &dyn Storage, moment: &str) -> Verdict {
        let names: Vec<String> = self.history.keys().cloned().collect();
        let keys: Vec<String> = names.iter().map(|name| self.key(name)).collect();

        for (name, entry) in names.iter().zip(bulk::get_all(storage, &keys).await?) {
            let got: Option<&Bytes> = entry.as_ref().map(|entry| &entry.value);
            let want = self.entries.get(name).map(|entry| &entry.value);
            ensure(got == want, || {
                format!("{:?} {moment}: {}", Name(name.clone()), difference(got, want))
            })?;
            self.record_version(name, entry.map_or(Version::NONE, |entry| entry.version))?;
        }

        let folders: BTreeSet<&str> = names.iter().flat_map(|name| folders_above(name)).collect();
        for folder in folders {
            let got = walk(storage, &self.key(folder), 0).await?;
            let what = format!("the listing of {:?} {moment}", Name(folder.to_owned()));
            equal(&what, got, self.children(folder))?;
        }
        Ok(())
    }
}

/// Returns the folders that contain a name, beginning with the empty one.
fn folders_above(name: &str) -> Vec<&str> {
    let inner = name.match_indices('/').filter_map(|(slash, _)| name.get(..=slash));
    std::iter::once("").chain(inner).collect()
}

// === impl Name ===

impl From<&str> for Name {
    fn from(name: &str) -> Self {
        Self(name.to_owned())
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_MAX: usize = 40;
        let start: String = self.0.chars().take(SHOWN_MAX).collect();
        write!(f, "{start:?}")?;
        if start.len() < self.0.len() {
            write!(f, "… ({} bytes, {} folders)", self.0.len(), self.0.matches('/').count())?;
        }
        Ok(())
    }
}
