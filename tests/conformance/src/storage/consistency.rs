//! `C`: storage conformance cases with concurrent clients, and with random calls that are compared
//! with a model.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use futures_util::future::join_all;
use plugin_api::{Capabilities, Check, ErrorKind, Storage, Version, Write};
use tokio::task::JoinSet;

use crate::{
    Random,
    case::{Verdict, equal, fail, task_result},
    storage::{
        Context, Suite, bulk,
        linearizability::{self, Call, Event, KEYS},
        model::{self, random::Generator},
        op,
        sizes::{Values, draw},
    },
};

mod replacement;

/// Names of the keys of a history. They share folders, which a storage may create and remove.
const NAMES: [&str; KEYS] = ["d/e/a", "d/e/b", "d/e", "d/f", "k", "k0"];
/// Minimum length of a value in a history, in bytes. Shorter values could be equal.
const VALUE_BYTES_MIN: usize = 8;
/// Maximum length of a value in most histories, in bytes.
const SMALL_VALUE_MAX: usize = 300;
/// Number of histories for each one with values of all sizes.
const HISTORIES_PER_LARGE: usize = 16;
/// Number of concurrent storage clients in the linearizability test.
const CLIENTS: usize = 4;
/// Number of calls per client. The time of the linearizability check increases exponentially with
/// it.
const CALLS: usize = 10;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("C01", "concurrent calls are linearizable", linearizable).await;
    suite.case("C03", "random calls return the same results as a model", matches_model).await;
}

async fn linearizable(cx: &Context<'_>) -> Verdict {
    let instances = [cx.storage.clone(), cx.other().await?];
    let values = cx.values();
    let mut random = cx.random();
    replacement::run(cx, &instances, &values).await?;

    for number in 1..=cx.sized(20, 200) {
        let is_large = !cx.is_quick() && number.is_multiple_of(HISTORIES_PER_LARGE);
        let round = Arc::new(Round::new(cx, number, is_large, &values, &mut random));

        let mut clients = JoinSet::new();
        for (number, storage) in instances.iter().cycle().take(CLIENTS).enumerate() {
            clients.spawn(Client::new(&round, storage, number, &mut random).run());
        }
        let mut history = Vec::new();
        while let Some(events) = clients.join_next().await {
            history.extend(task_result(events)?);
        }

        let mut reader = Client::new(&round, &cx.storage, CLIENTS, &mut random);
        for key in 0..round.keys {
            history.push(reader.record(Call::Get(key, None)).await?);
        }
        if let Err(why) = linearizability::check(&history) {
            return fail(format!("round {number}: {why}"));
        }

        // A write with an unknown outcome could take effect between the reads and the listings.
        if history.iter().all(|event| event.end.is_some()) {
            reader.ensure_listed().await?;
        }
    }
    Ok(())
}

/// The state that the clients of one history share.
struct Round {
    prefix: String,
    caps: Capabilities,
    /// Whether a single put may check its own key.
    can_swap: bool,
    /// Number of the [`NAMES`] that the clients use.
    keys: usize,
    /// The value of each call. A history names a value by its index.
    values: Vec<Bytes>,
    clock: AtomicU64,
}

impl Round {
    fn new(
        cx: &Context<'_>,
        number: usize,
        is_large: bool,
        values: &Values,
        random: &mut Random,
    ) -> Self {
        let keys = if is_large { 2 } else { 2 + random.below(KEYS - 1) };
        let max = if is_large { values.max } else { SMALL_VALUE_MAX };
        let value = |index| values.numbered(index, draw(random, max).max(VALUE_BYTES_MIN));

        Self {
            prefix: cx.key(&format!("{number}/")),
            caps: cx.caps,
            can_swap: cx.caps.checks || cx.factory.own_key_checks(),
            keys,
            values: (0..CLIENTS * CALLS).map(value).collect(),
            clock: AtomicU64::new(0),
        }
    }

    fn key(&self, key: usize) -> String {
        format!("{}{}", self.prefix, NAMES.get(key).unwrap_or(&""))
    }

    fn write(&self, (key, value): &(usize, Option<u32>)) -> Write {
        match value.and_then(|index| self.values.get(index as usize)) {
            None => Write::Delete(self.key(*key)),
            Some(value) => Write::Put(self.key(*key), value.clone()),
        }
    }

    /// Returns the index of a value that a client has read.
    fn index(&self, value: &Bytes) -> Verdict<u32> {
        match self.values.iter().position(|written| written == value) {
            Some(index) => Ok(index as u32),
            None => fail(format!("a read got {} bytes, which no client has written", value.len())),
        }
    }
}

/// A storage client in the linearizability test. All clients use the same few keys.
struct Client {
    round: Arc<Round>,
    storage: Arc<dyn Storage>,
    number: usize,
    random: Random,
    /// The last value that this client has read or written, and its version, by key.
    seen: BTreeMap<usize, Option<(u32, Version)>>,
}

impl Client {
    fn new(
        round: &Arc<Round>,
        storage: &Arc<dyn Storage>,
        number: usize,
        random: &mut Random,
    ) -> Self {
        let random = Random::new(random.next_u64());
        Self {
            round: round.clone(),
            storage: storage.clone(),
            number,
            random,
            seen: BTreeMap::new(),
        }
    }

    async fn run(mut self) -> Verdict<Vec<Event>> {
        let mut events = Vec::with_capacity(CALLS);
        for n in 0..CALLS {
            let key = self.random.below(self.round.keys);
            let fresh = (self.number * CALLS + n) as u32;
            let planned = match self.random.below(10) {
                0..4 => Call::Get(key, None),
                4..6 => Call::Put(key, fresh),
                6..8 => Call::Delete(key),
                _ => self.batch(key, fresh),
            };
            events.push(self.record(planned).await?);
        }
        Ok(events)
    }

    /// Returns a batch that checks one key and writes two, as far as the storage supports that.
    fn batch(&mut self, key: usize, fresh: u32) -> Call {
        let round = &self.round;
        let other = (key + 1 + self.random.below(round.keys - 1)) % round.keys;
        let mut writes = vec![(key, Some(fresh)), (other, Some(fresh))];

        let bytes: usize = writes.iter().map(|write| round.write(write).bytes()).sum();
        if !round.caps.atomic_batch() || bytes > round.caps.max_batch_bytes {
            writes.pop();
        }

        let can_check = if writes.len() == 1 { round.can_swap } else { round.caps.checks };
        let check = (key, self.last_seen(key).map(|(value, _)| value));
        Call::Apply { checks: Vec::from_iter(can_check.then_some(check)), writes, held: true }
    }

    /// Makes a storage call, and returns it with its result and its times.
    async fn record(&mut self, planned: Call) -> Verdict<Event> {
        let begin = self.round.clock.fetch_add(1, Ordering::SeqCst);
        let (call, is_known) = self.perform(planned).await?;
        let end = self.round.clock.fetch_add(1, Ordering::SeqCst);
        Ok(Event { call, begin, end: is_known.then_some(end) })
    }

    /// Makes a storage call. Returns it with its result, and whether its outcome is known.
    async fn perform(&mut self, planned: Call) -> Verdict<(Call, bool)> {
        let (checks, writes) = match &planned {
            Call::Get(key, _) => {
                let seen = match self.storage.get(op(), &self.round.key(*key)).await? {
                    Some(entry) => Some((self.round.index(&entry.value)?, entry.version)),
                    None => None,
                };
                self.seen.insert(*key, seen);
                return Ok((Call::Get(*key, seen.map(|(value, _)| value)), true));
            }
            Call::Put(key, value) => (Vec::new(), vec![(*key, Some(*value))]),
            Call::Delete(key) => (Vec::new(), vec![(*key, None)]),
            Call::Apply { checks, writes, .. } => {
                (checks.iter().map(|(key, _)| self.check(*key)).collect(), writes.clone())
            }
        };

        let batch: Vec<Write> = writes.iter().map(|write| self.round.write(write)).collect();
        match (self.storage.apply(op(), &checks, &batch).await, planned) {
            (Ok(versions), call) => {
                for ((key, value), version) in writes.into_iter().zip(versions) {
                    self.seen.insert(key, value.map(|value| (value, version)));
                }
                Ok((call, true))
            }
            (Err(error), call) if error.maybe_applied => Ok((call, false)),
            (Err(error), Call::Apply { checks, writes, .. })
                if error.kind == ErrorKind::Conflict =>
            {
                Ok((Call::Apply { checks, writes, held: false }, true))
            }
            (Err(error), _) => Err(error.into()),
        }
    }

    fn last_seen(&self, key: usize) -> Option<(u32, Version)> {
        self.seen.get(&key).copied().flatten()
    }

    /// Returns a check that a key has not changed since this client has seen it.
    fn check(&self, key: usize) -> Check {
        match self.last_seen(key) {
            None => Check::Absent(self.round.key(key)),
            Some((_, version)) => Check::VersionIs(self.round.key(key), version),
        }
    }

    /// Fails the case unless the listings have exactly the keys that this client has read. Deletes
    /// these keys.
    async fn ensure_listed(&self) -> Verdict {
        let existing = self.seen.iter().filter(|(_, seen)| seen.is_some());
        let mut stored: Vec<String> = existing.map(|(key, _)| self.round.key(*key)).collect();
        stored.sort_unstable();

        let listed = bulk::keys_below(&*self.storage, &self.round.prefix).await?;
        equal("the listed keys after concurrent writes", &listed, &stored)?;
        Ok(bulk::delete_all(&*self.storage, &stored).await?)
    }
}

async fn matches_model(cx: &Context<'_>) -> Verdict {
    let other = cx.other().await?;
    let values = Values::new(cx.seed, cx.caps.max_value_bytes.min(cx.pick(70_000, usize::MAX)));
    let mut random = cx.random();

    // The runs of a group are concurrent, each in its own folder.
    let numbers: Vec<usize> = (0..cx.sized(3, 6)).collect();
    for group in numbers.chunks(cx.pick(1, 6)) {
        let steps = |number: &usize| {
            let mut generator = Generator::new(cx, random.next_u64(), values.max);
            (*number, generator.steps(cx.pick(120, 400)))
        };
        let runs: Vec<_> = group.iter().map(steps).collect();

        let checks = runs.iter().map(|(n, steps)| model::check(cx, &*other, &values, *n, steps));
        join_all(checks).await.into_iter().collect::<Verdict>()?;
    }
    Ok(())
}
