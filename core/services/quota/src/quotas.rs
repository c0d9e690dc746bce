//! The quotas of a server: their storage, and their copy in memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

use arc_swap::ArcSwap;
use logical::{
    Code, Error, Result, View, read_each,
    record::{keep_unknown, recode},
};
use serde::{Serialize, de::DeserializeOwned};

use crate::{Config, Kind, Limit, Place, Quota, RateDecision, Record, index::Index, rate::Clients};

/// Maximum number of quotas of each kind.
pub const QUOTAS_MAX: usize = 4096;

const FOLDER: &str = "sys/quotas/";
const CONFIG: &str = "sys/quotas/config";
/// Storage key of the number of changes. Each change reads and writes it, so concurrent changes
/// conflict.
const GENERATION: &str = "sys/quotas/generation";
const KINDS: [Kind; 2] = [Kind::RateLimit, Kind::LeaseCount];

/// The next value of [`Quota::serial`].
static SERIAL: AtomicU64 = AtomicU64::new(0);

/// The quotas of all namespaces. Each `view` is that of the root namespace.
#[derive(Default)]
pub struct Quotas {
    state: Arc<ArcSwap<State>>,
    clients: Clients,
}

/// An immutable copy of the stored entries.
#[derive(Clone, Default)]
struct State {
    generation: u64,
    config: Arc<Config>,
    quotas: BTreeMap<QuotaId, Arc<Quota>>,
    /// The quotas whose entries cannot be read.
    damaged: BTreeSet<QuotaId>,
    rates: Arc<Index>,
    leases: Arc<Index>,
}

#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
struct QuotaId {
    kind: Kind,
    name: String,
}

/// A write to the storage.
struct Change {
    key: String,
    /// `None` deletes the entry.
    value: Option<Vec<u8>>,
}

impl Change {
    fn deletion(kind: Kind, name: &str) -> Self {
        Self { key: key(kind, name), value: None }
    }
}

impl Quotas {
    /// Reads the quotas when the node becomes active.
    pub async fn load(view: &dyn View) -> Result<Self> {
        let mut keys = vec![CONFIG.to_owned(), GENERATION.to_owned()];
        for kind in KINDS {
            let names = view.list(&key(kind, ""), "", 0).await?.keys;
            keys.extend(names.iter().map(|name| key(kind, name)));
        }

        let mut state = State::default();
        let entries = read_each(keys, |key| async move {
            let intact = Error::unless_damaged(view.peek(&key).await)?;
            Ok(Some((key, intact)))
        });
        for (key, intact) in entries.await? {
            match intact {
                Some(value) => state.apply(&key, value.as_deref())?,
                None => state.note_damage(&key),
            }
        }
        Ok(Self { state: Arc::new(ArcSwap::from_pointee(state.with_indexes())), ..Self::default() })
    }

    /// Reports whether a storage key belongs to the quotas.
    pub fn has_key(key: &str) -> bool {
        key.starts_with(FOLDER)
    }

    /// Rereads the entries that another node or cluster has changed. All other quotas keep their
    /// counts. The caller must ensure that nothing else changes the quotas of this node meanwhile.
    pub async fn refresh(&self, view: &dyn View, keys: &[&str]) -> Result<()> {
        let state = self.state.load_full();
        let mut next = State::clone(&state);
        for key in keys {
            next.apply(key, view.peek(key).await?.as_deref())?;
        }
        self.state.store(Arc::new(next.with_valid_counters(&state).with_indexes()));
        Ok(())
    }

    /// Reports whether the server has a quota of this kind.
    pub fn has_any(&self, kind: Kind) -> bool {
        !self.state.load().index(kind).is_empty()
    }

    /// Fails if a quota of this kind is damaged. Its scope is unknown, so it may apply anywhere.
    pub fn check_undamaged(&self, kind: Kind) -> Result<()> {
        let state = self.state.load();
        let Some(QuotaId { name, .. }) = state.damaged.iter().find(|id| id.kind == kind) else {
            return Ok(());
        };
        let text = format!(
            "the quota {} is damaged, and may apply to this request; an operator must write it \
             again or delete it",
            key(kind, name)
        );
        Err(Error::new(Code::Unavailable, text))
    }

    /// Reports whether the quota of a login depends on its role.
    pub fn has_roles(&self, kind: Kind, place: &Place<'_>) -> bool {
        self.state.load().index(kind).has_roles(place)
    }

    /// Returns the quota that applies to a place.
    pub fn find(&self, kind: Kind, place: &Place<'_>) -> Option<Arc<Quota>> {
        self.state.load().index(kind).find(place).cloned()
    }

    /// Returns the quota with this name.
    pub fn get(&self, kind: Kind, name: &str) -> Option<Arc<Quota>> {
        self.state.load().quotas.get(&QuotaId { kind, name: name.to_owned() }).cloned()
    }

    /// Returns all quotas of a kind, sorted by name.
    pub fn list(&self, kind: Kind) -> Vec<Arc<Quota>> {
        self.state.load().of_kind(kind).cloned().collect()
    }

    /// Returns the settings of all rate limits.
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.state.load().config)
    }

    /// Counts a request against a rate limit.
    pub fn count_request(&self, quota: &Quota, client: IpAddr) -> Option<RateDecision> {
        let Limit::Rate(limit) = &quota.record.limit else { return None };
        let decision = self.clients.count(quota.serial, limit, client, Instant::now())?;
        if decision.retry_after.is_some() {
            metrics::counter!("vault.quota.rate_limit.violation", "name" => quota.name.clone())
                .increment(1);
        }
        Some(decision)
    }

    /// Stops counting a deleted lease. `namespaces` is as in [`Place`].
    pub fn remove_lease(&self, namespaces: &[Arc<str>], lease_id: &str) {
        self.state.load().leases.within(namespaces).for_each(|quota| quota.remove(lease_id));
    }

    /// Creates or replaces a quota.
    pub async fn put(&self, view: &dyn View, name: &str, record: &Record) -> Result<()> {
        let state = self.begin_change(view).await?;
        let kind = record.limit.kind();

        let others = || state.of_kind(kind).filter(|other| other.name != name);
        if let Some(similar) = others().find(|it| it.record.scope == record.scope) {
            let name = &similar.name;
            return Err(Error::invalid(format!(
                "quota rule with similar properties exists under the name \"{name}\""
            )));
        }
        if others().count() >= QUOTAS_MAX {
            let kind = kind.name();
            return Err(Error::invalid(format!(
                "the server has the maximum of {QUOTAS_MAX} {kind} quotas; delete one first"
            )));
        }

        let change = record_change(view, key(kind, name), record).await?;
        self.commit(view, &state, [change])
    }

    /// Deletes quotas, if they exist.
    pub async fn delete(&self, view: &dyn View, quotas: &[Arc<Quota>]) -> Result<()> {
        let state = self.begin_change(view).await?;
        if !quotas.iter().all(|quota| state.is_current(quota)) {
            return Err(conflict());
        }

        let changes = quotas.iter().map(|it| Change::deletion(it.record.limit.kind(), &it.name));
        self.commit(view, &state, changes)
    }

    /// Deletes the quota with this name if it is damaged.
    pub async fn delete_damaged(&self, view: &dyn View, kind: Kind, name: &str) -> Result<()> {
        let id = QuotaId { kind, name: name.to_owned() };
        if !self.state.load().damaged.contains(&id) {
            return Ok(());
        }
        let state = self.begin_change(view).await?;
        self.commit(view, &state, [Change::deletion(kind, name)])
    }

    /// Changes the settings of all rate limits.
    pub async fn configure(
        &self,
        view: &dyn View,
        change: impl FnOnce(&Config) -> Config,
    ) -> Result<()> {
        let state = self.begin_change(view).await?;
        let config = change(&state.config);
        let change = record_change(view, CONFIG.to_owned(), &config).await?;
        self.commit(view, &state, [change])
    }

    /// Makes the exemptions without a meaning exact, in memory, and reports whether there were any.
    /// Call this only before the node serves requests.
    pub fn assume_exact_exemptions(&self) -> bool {
        let mut state = State::clone(&self.state.load_full());
        let has_changed = Arc::make_mut(&mut state.config).assume_exact();
        self.state.store(Arc::new(state));
        has_changed
    }

    /// Returns the state on which a change builds. Returns a conflict if the stored generation
    /// differs, because the state then lacks a change that was just committed.
    async fn begin_change(&self, view: &dyn View) -> Result<Arc<State>> {
        let stored = Error::unless_damaged(view.get(GENERATION).await)?;
        let state = self.state.load_full();
        // The change replaces a damaged counter.
        let Some(stored) = stored else { return Ok(state) };
        let stored: Option<u64> = decode(GENERATION, stored.as_deref())?;
        if stored.unwrap_or(0) == state.generation { Ok(state) } else { Err(conflict()) }
    }

    /// Adds the changes and a new generation to the transaction. Replaces the state after its
    /// commit.
    fn commit(
        &self,
        view: &dyn View,
        state: &State,
        changes: impl IntoIterator<Item = Change>,
    ) -> Result<()> {
        let mut next = state.clone();
        let generation =
            Change { key: GENERATION.to_owned(), value: Some(encode(&(state.generation + 1))?) };
        for Change { key, value } in changes.into_iter().chain([generation]) {
            next.apply(&key, value.as_deref())?;
            match value {
                Some(value) => view.put(&key, value.into())?,
                None => view.delete(&key)?,
            }
        }

        let next = Arc::new(next.with_valid_counters(state).with_indexes());
        let current = Arc::clone(&self.state);
        view.on_commit(Box::new(move || current.store(next)));
        Ok(())
    }
}

impl State {
    /// Replaces what a changed storage entry outdates. `value` is `None` for a deleted entry.
    fn apply(&mut self, key: &str, value: Option<&[u8]>) -> Result<()> {
        match key {
            CONFIG => self.config = Arc::new(decode(key, value)?.unwrap_or_default()),
            GENERATION => self.generation = decode(key, value)?.unwrap_or(0),
            _ => self.apply_quota(key, value)?,
        }
        Ok(())
    }

    fn apply_quota(&mut self, key: &str, value: Option<&[u8]>) -> Result<()> {
        let Some(id) = id_of(key) else { return Ok(()) };
        self.damaged.remove(&id);
        let old = self.quotas.remove(&id);
        let Some(record) = decode(key, value)? else { return Ok(()) };

        let quota = Quota {
            name: id.name.clone(),
            record,
            serial: SERIAL.fetch_add(1, Ordering::Relaxed),
            counter: old.map(|old| Arc::clone(&old.counter)).unwrap_or_default(),
        };
        self.quotas.insert(id, Arc::new(quota));
        Ok(())
    }

    /// Reports whether a quota still exists, and has not been written since it was read.
    fn is_current(&self, quota: &Quota) -> bool {
        let id = QuotaId { kind: quota.record.limit.kind(), name: quota.name.clone() };
        self.quotas.get(&id).is_some_and(|current| current.serial == quota.serial)
    }

    /// Handles an entry that cannot be read. Damaged settings become the strictest ones, and a
    /// damaged quota is remembered for `check_undamaged`.
    fn note_damage(&mut self, key: &str) {
        if key == CONFIG {
            let config = Config { audits: true, exempt_paths: Vec::new(), ..Config::default() };
            self.config = Arc::new(config);
        }
        self.damaged.extend(id_of(key));
    }

    /// Empties all lease counters if a lease-count quota was added, removed or moved since `old`. A
    /// counted lease may then belong to another quota.
    fn with_valid_counters(mut self, old: &Self) -> Self {
        let extent =
            |it: &Arc<Quota>| (it.name.clone(), it.record.scope.clone(), it.record.inheritable);
        if self.of_kind(Kind::LeaseCount).map(extent).ne(old.of_kind(Kind::LeaseCount).map(extent))
        {
            for (_, quota) in self.quotas.iter_mut().filter(|(id, _)| id.kind == Kind::LeaseCount) {
                *quota = Arc::new(Quota {
                    name: quota.name.clone(),
                    record: quota.record.clone(),
                    serial: quota.serial,
                    counter: Arc::default(),
                });
            }
        }
        self
    }

    fn with_indexes(self) -> Self {
        let [rates, leases] = KINDS.map(|kind| Arc::new(Index::new(self.of_kind(kind))));
        Self { rates, leases, ..self }
    }

    fn index(&self, kind: Kind) -> &Index {
        match kind {
            Kind::RateLimit => &self.rates,
            Kind::LeaseCount => &self.leases,
        }
    }

    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Arc<Quota>> {
        self.quotas.values().filter(move |quota| quota.record.limit.kind() == kind)
    }
}

fn key(kind: Kind, name: &str) -> String {
    format!("{FOLDER}{}/{name}", kind.name())
}

/// Returns the kind and the name of the quota that is stored at a key.
fn id_of(stored_at: &str) -> Option<QuotaId> {
    for kind in KINDS {
        if let Some(name) = stored_at.strip_prefix(&key(kind, "")) {
            return Some(QuotaId { kind, name: name.to_owned() });
        }
    }
    None
}

fn conflict() -> Error {
    Error::new(Code::Conflict, "the quotas have changed; retry the request")
}

/// Returns the change that stores a record. It keeps the fields that a newer release has stored.
async fn record_change<T: Serialize + DeserializeOwned + Sync>(
    view: &dyn View,
    key: String,
    record: &T,
) -> Result<Change> {
    let old = Error::unless_damaged(view.get(&key).await)?.flatten();
    let value = keep_unknown(old.as_deref(), encode(record)?.into(), recode::<T>);
    Ok(Change { key, value: Some(value.into()) })
}

fn encode(value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec(value).map_err(Error::internal)
}

fn decode<T: DeserializeOwned>(key: &str, value: Option<&[u8]>) -> Result<Option<T>> {
    let decoded = value.map(serde_json::from_slice).transpose();
    decoded.map_err(|cause| Error::internal(format!("storage entry {key} is corrupt: {cause}")))
}
