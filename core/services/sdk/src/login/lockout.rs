//! Lockout of users after failed logins. The counters are local data of the mount.
//!
//! A name without a user is counted and locked like any other. Otherwise the status after too many
//! failures, or the duration of a commit, would tell which users exist. Such names share a fixed
//! number of entries, so that clients without a token cannot fill the storage.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use jiff::Timestamp;
use logical::{
    BackgroundCall, Call, LockoutRules, Login, MountInfo, PeekView, Result, View, is_ahead,
    read_each,
};
use serde::{Deserialize, Serialize};

use crate::Collection;

/// The counters of existing users, by their names.
const USERS: Collection<Failures> = Collection::new("lockout/users/");
/// The counters of existing users whose names must not or cannot be storage keys, by the SHA-256
/// hash of the name.
const HASHED: Collection<Failures> = Collection::new("lockout/hashed/");
/// The counters of other names, by the hash of the name modulo [`UNKNOWN_MAX`].
const UNKNOWN: Collection<Failures> = Collection::new("lockout/unknown/");

/// Maximum number of a mount's counters for names without a user.
const UNKNOWN_MAX: u64 = 1024;

/// Maximum number of counters that one clean-up deletes.
const DELETIONS_MAX: usize = 90;

/// The recent failed logins with one name.
#[derive(Deserialize, Serialize)]
struct Failures {
    count: u64,
    last: Timestamp,
    /// Hash of a name without a user, or else 0. The name is not stored: it may be a password that
    /// was typed into the wrong field.
    name_hash: u64,
    /// Name of the user, if the key of the counter is a hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<String>,
}

impl Failures {
    /// Reports whether the last failure is more recent than `time`. A failure far in the future
    /// stems from a wrong clock, and does not count.
    fn is_within(&self, time: Duration, now: Timestamp) -> bool {
        let age = Duration::try_from(now.duration_since(self.last)).unwrap_or_default();
        age < time && !is_ahead(self.last, now)
    }

    fn locks(&self, rules: LockoutRules, now: Timestamp) -> bool {
        !rules.is_disabled && self.count >= rules.threshold && self.is_within(rules.duration, now)
    }

    fn is_obsolete(&self, rules: LockoutRules, now: Timestamp) -> bool {
        !self.locks(rules, now) && !self.is_within(rules.counter_reset, now)
    }
}

/// The kind of the name in a login, which decides where its counter is stored.
#[derive(Clone, Copy)]
enum NameKind {
    /// The name of a user, in [`USERS`].
    Plain,
    /// The name of a user, in [`HASHED`].
    Hashed,
    /// A name without a user, in [`UNKNOWN`].
    Unknown,
}

/// The lockout state of the name in one login.
///
/// The commit checks that the counter is unchanged. So concurrent logins get no more attempts than
/// the threshold. An auth method that uses this type calls [`tidy`](Self::tidy) in `periodic`.
pub struct Lockout<'a> {
    call: Call<'a>,
    counters: Collection<Failures>,
    key: String,
    name_hash: u64,
    /// The name of the user, if `key` is its hash.
    hashed_name: Option<String>,
    /// The name in the log line about a new lockout.
    logged_name: Option<String>,
    /// The stored counter, if it belongs to this name.
    failures: Option<Failures>,
}

impl<'a> Lockout<'a> {
    /// Reads the state of a name, which must be in the form in which the method looks up its users.
    pub async fn read(call: &Call<'a>, name: &str, user_exists: bool) -> Result<Self> {
        let kind = match USERS.key(name) {
            _ if !user_exists => NameKind::Unknown,
            Ok(_) => NameKind::Plain,
            Err(_) => NameKind::Hashed,
        };
        let lockout = Self::open(call, name, kind).await?;
        Ok(lockout.logged_as(user_exists.then(|| name.to_owned())))
    }

    /// Reads the state of a name that is part of the credentials, such as a role ID. The name stays
    /// out of storage keys, which are not encrypted.
    pub async fn read_secret(call: &Call<'a>, name: &str, user_exists: bool) -> Result<Self> {
        let kind = if user_exists { NameKind::Hashed } else { NameKind::Unknown };
        Self::open(call, name, kind).await
    }

    async fn open(call: &Call<'a>, name: &str, kind: NameKind) -> Result<Self> {
        let hashed_name = matches!(kind, NameKind::Hashed).then(|| name.to_owned());
        let name_hash = match kind {
            NameKind::Plain | NameKind::Hashed => 0,
            NameKind::Unknown => hash_of_unknown(call.mount, name),
        };
        let (counters, key) = match kind {
            NameKind::Plain => (USERS, name.to_owned()),
            NameKind::Hashed => (HASHED, hashed_key(name)),
            NameKind::Unknown => (UNKNOWN, (name_hash % UNKNOWN_MAX).to_string()),
        };

        // Unknown names share entries, so the entry may count the failures of another name.
        let stored = counters.get(&call.view.local(), &key).await?;
        let failures = stored.filter(|failures| failures.name_hash == name_hash);
        Ok(Self { call: *call, counters, key, name_hash, hashed_name, logged_name: None, failures })
    }

    /// Sets the name with which a new lockout is logged. Without a name, nothing is logged.
    #[must_use]
    pub fn logged_as(self, logged_name: Option<String>) -> Self {
        Self { logged_name, ..self }
    }

    /// Reports whether the login must be refused without a check of its credentials.
    pub fn is_locked(&self) -> bool {
        self.failures.as_ref().is_some_and(|it| it.locks(self.call.mount.lockout, self.call.now))
    }

    /// Counts a failed login. The handler must then return a [`Verdict`](crate::Verdict), because an
    /// error discards the count.
    pub fn count_failure(self) -> Result<()> {
        let rules = self.call.mount.lockout;
        let now = self.call.now;
        if rules.is_disabled {
            return Ok(());
        }

        let recent = self.failures.filter(|it| it.is_within(rules.counter_reset, now));
        let count = recent.map_or(0, |it| it.count).saturating_add(1);
        let failures =
            Failures { count, last: now, name_hash: self.name_hash, name: self.hashed_name };

        if let Some(name) = self.logged_name
            && failures.locks(rules, now)
        {
            log_lockout_on_commit(&self.call, name);
        }
        self.counters.put(&self.call.view.local(), &self.key, &failures)
    }

    /// Forgets the failed logins after a successful one.
    pub fn reset(self) -> Result<()> {
        if self.failures.is_none() && self.call.mount.lockout.is_disabled {
            return Ok(());
        }
        // A missing counter is deleted too. A login with a batch token writes nothing else, and a
        // commit without writes does not check that the counter is unchanged.
        self.counters.delete(&self.call.view.local(), &self.key)
    }

    /// Makes the node delete the counter when it creates the token of `login`. Unlike
    /// [`reset`](Self::reset), this lets the handler write shared data, and writes nothing for a
    /// user without failed logins.
    pub fn reset_with(self, login: &mut Login) -> Result<()> {
        if self.failures.is_some() {
            login.failures_key = Some(self.counters.key(&self.key)?);
        }
        Ok(())
    }

    /// Returns the names of a mount's users who are locked out. `view` is the view of the mount.
    pub async fn locked(view: &dyn View, mount: &MountInfo, now: Timestamp) -> Result<Vec<String>> {
        let local = view.local();
        let mut locked = Vec::new();
        for counters in [USERS, HASHED] {
            let keys = counters.page(&local, "", 0).await?.keys;
            let view = &PeekView(&local);
            let names = read_each(keys, |key| async move {
                let failures = counters.get(view, &key).await?;
                let failures = failures.filter(|it| it.locks(mount.lockout, now));
                Ok(failures.map(|it| it.name.unwrap_or(key)))
            });
            locked.extend(names.await?);
        }

        locked.sort();
        Ok(locked)
    }

    /// Locks out an imported user, whose last login failed at `last`. `is_secret` is true if logins
    /// call [`read_secret`](Self::read_secret). `view` is the view of the mount.
    pub fn lock(view: &dyn View, name: &str, is_secret: bool, last: Timestamp) -> Result<()> {
        // The count reaches any threshold.
        let mut failures = Failures { count: u32::MAX.into(), last, name_hash: 0, name: None };
        if is_secret || USERS.key(name).is_err() {
            failures.name = Some(name.to_owned());
            return HASHED.put(&view.local(), &hashed_key(name), &failures);
        }
        USERS.put(&view.local(), name, &failures)
    }

    /// Ends the lockout of a user. `view` is the view of the mount.
    pub fn unlock(view: &dyn View, name: &str) -> Result<()> {
        if USERS.key(name).is_ok() {
            USERS.delete(&view.local(), name)?;
        }
        HASHED.delete(&view.local(), &hashed_key(name))
    }

    /// Deletes counters that have no effect any more, as many as one commit can.
    pub async fn tidy(call: BackgroundCall<'_>) -> Result<()> {
        let local = call.view.local();
        let is_obsolete = |failures: Failures| failures.is_obsolete(call.mount.lockout, call.now);
        let mut left = DELETIONS_MAX.min(local.writes_max());
        for counters in [USERS, HASHED, UNKNOWN] {
            left -= counters.delete_if(&local, left, is_obsolete).await?;
        }
        Ok(())
    }
}

fn log_lockout_on_commit(call: &Call<'_>, name: String) {
    let mount = call.mount.accessor.clone();
    call.view.on_commit(Box::new(move || {
        tracing::warn!(
            ?name,
            %mount,
            "a user or role is locked out after failed logins; see sys/locked-users"
        );
    }));
}

/// Returns [`Failures::name_hash`] for a name without a user.
fn hash_of_unknown(mount: &MountInfo, name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (&mount.uuid, name).hash(&mut hasher);
    hasher.finish()
}

fn hashed_key(name: &str) -> String {
    crypto::sha256_hex(name.as_bytes())
}
