//! The keys of entities, and the check of a code.

use std::{collections::BTreeMap, fmt};

use jiff::Timestamp;
use logical::{BackgroundCall, Error, PeekView, Reason, Result, View};
use otp::Key;
use serde::{Deserialize, Serialize};

use crate::{Entity, store};

/// Folder with one [`Record`] for each entity, by the ID of the entity.
const KEYS: &str = "mfa/key/";

/// Number of the latest accepted codes of a key that are remembered. At most three are valid at a time.
const ACCEPTED_MAX: usize = 8;
/// The longest pause after wrong guesses.
const PAUSE_SECONDS_MAX: u64 = 3600;
/// Time without a wrong guess after which the earlier ones no longer count.
const FORGET_SECONDS: u64 = 24 * 3600;
/// Number of records that one run of [`tidy`] looks at.
const TIDIED_MAX: usize = 8;

/// The stored keys of one entity, by the ID of their method.
type Record = BTreeMap<String, Enrolled>;

/// A TOTP key with its used codes and its count of wrong guesses.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Enrolled {
    key: Key,
    /// The time steps whose codes were accepted, each with the ID of its [`Guess`]. The latest is
    /// last. A *step* is the number of a TOTP period.
    #[serde(default)]
    accepted: Vec<(u64, String)>,
    /// Number of wrong guesses in a row.
    #[serde(default)]
    wrong: u32,
    /// Unix time of the last wrong guess.
    #[serde(default)]
    last_wrong: u64,
}

/// A code that a client has sent.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub(crate) struct Guess {
    /// Random ID, by which the request finds out whether its own guess was accepted.
    pub(super) id: String,
    pub(super) entity: String,
    pub(super) method: String,
    pub(super) code: String,
    /// The setting `max_validation_attempts`.
    pub(super) wrong_max: u32,
    /// A key of self-enrolment, which the entity gets if the code is right.
    pub(super) new_key: Option<Key>,
}

impl fmt::Debug for Guess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Guess").field(&self.entity).field(&self.method).finish()
    }
}

/// The keys of an entity and of those that were merged into it, each with the ID of its record.
pub(super) struct Keys(Vec<(String, Record)>);

impl Keys {
    /// Reads the keys. The commit checks only the entity's own record.
    pub(super) async fn of(view: &dyn View, entity: &Entity) -> Result<Self> {
        let own = store::get(view, KEYS, &entity.id).await?.unwrap_or_default();
        let merged = sdk::read_each(entity.merged_ids.clone(), |id| async move {
            Ok(store::get::<Record>(&PeekView(view), KEYS, &id).await?.map(|record| (id, record)))
        });
        Ok(Self([(entity.id.clone(), own)].into_iter().chain(merged.await?).collect()))
    }

    /// Returns the key for a method. The entity's own key hides those of merged entities.
    pub(super) fn get(&self, method: &str) -> Option<&Enrolled> {
        self.0.iter().find_map(|(_, record)| record.get(method))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(|(_, record)| record.is_empty())
    }

    /// Stores a key in the entity's own record.
    pub(super) fn put(&mut self, view: &dyn View, method: &str, key: Enrolled) -> Result<()> {
        let Some((id, record)) = self.0.first_mut() else { return Ok(()) };
        record.insert(method.to_owned(), key);
        store::put(view, KEYS, id, record)
    }

    /// Deletes all keys for a method.
    pub(super) fn remove(self, view: &dyn View, method: &str) -> Result<()> {
        for (id, mut record) in self.0 {
            if record.remove(method).is_some() {
                replace(view, &id, &record)?;
            }
        }
        Ok(())
    }
}

/// Reports whether any entity of the namespace has a key for a method. Reads the keys of all entities.
pub(super) async fn exist_for(view: &dyn View, method: &str) -> Result<bool> {
    let ids = store::list(view, KEYS).await?;
    let owners = sdk::read_each(ids, |id| async move {
        let record = store::get::<Record>(&PeekView(view), KEYS, &id).await?;
        Ok(record.is_some_and(|it| it.contains_key(method)).then_some(()))
    });
    Ok(!owners.await?.is_empty())
}

fn replace(view: &dyn View, id: &str, record: &Record) -> Result<()> {
    if record.is_empty() {
        store::delete(view, KEYS, id)
    } else {
        store::put(view, KEYS, id, record)
    }
}

impl From<Key> for Enrolled {
    fn from(key: Key) -> Self {
        Self { key, accepted: Vec::new(), wrong: 0, last_wrong: 0 }
    }
}

impl Enrolled {
    /// Returns the seconds that the user must still wait before the next guess. A pause follows
    /// each series of `wrong_max` wrong guesses, and doubles with each further series.
    fn remaining_pause(&self, wrong_max: u32, now: u64) -> u64 {
        let wrong_max = wrong_max.max(1);
        if self.wrong == 0 || !self.wrong.is_multiple_of(wrong_max) {
            return 0;
        }

        // With the default period of 30 s and a skew of 1, the pauses are 90 s, 180 s, 360 s and so
        // on.
        let first = self.key.settings.period.0.saturating_mul(2 + self.key.skew);
        let doubled = first.saturating_mul(2_u64.saturating_pow(self.wrong / wrong_max - 1));
        doubled.min(PAUSE_SECONDS_MAX).saturating_sub(now.abs_diff(self.last_wrong))
    }

    /// Reports whether the code of the guess with this ID was right.
    pub(super) fn has_accepted(&self, guess: &str) -> bool {
        self.accepted.iter().any(|(_, id)| id == guess)
    }

    fn is_used(&self, step: u64) -> bool {
        self.accepted.iter().any(|(used, _)| *used == step)
    }

    /// Remembers the right code of a period, and ends the series of wrong guesses.
    fn accept(&mut self, step: u64, guess_id: &str) {
        self.accepted.drain(..(self.accepted.len() + 1).saturating_sub(ACCEPTED_MAX));
        self.accepted.push((step, guess_id.to_owned()));
        self.wrong = 0;
    }

    fn count_wrong_guess(&mut self, now: u64) {
        let is_recent = now.abs_diff(self.last_wrong) < FORGET_SECONDS;
        self.wrong = if is_recent { self.wrong.saturating_add(1) } else { 1 };
        self.last_wrong = now;
    }
}

impl Guess {
    /// Checks the code, and stores the result with the key.
    ///
    /// The commit conflicts with concurrent checks of the entity's keys, so no wrong guess goes
    /// uncounted.
    ///
    /// Stores nothing if the entity or the key is missing, during a pause, or if the code was used
    /// before. In a self-enrollment, a correct code stores the missing key. The request learns the
    /// result from [`objection`](Self::objection) in every case.
    pub(crate) async fn record(&self, view: &dyn View, now: Timestamp) -> Result<()> {
        let Some(entity) = Entity::follow(&PeekView(view), &self.entity).await? else {
            return Ok(());
        };
        let now = unix_time(now);

        let mut keys = Keys::of(view, &entity).await?;
        let known = keys.get(&self.method).cloned();
        let is_new = known.is_none();
        let Some(mut key) = known.or_else(|| self.new_key.clone().map(Enrolled::from)) else {
            return Ok(());
        };
        if key.remaining_pause(self.wrong_max, now) > 0 {
            return Ok(());
        }

        match key.key.step_of(&self.code, now)? {
            Some(step) if key.is_used(step) => return Ok(()),
            Some(step) => key.accept(step, &self.id),
            // A key of self-enrollment is stored only with a correct code.
            None if is_new => return Ok(()),
            None => key.count_wrong_guess(now),
        }

        keys.put(view, &self.method, key)
    }

    /// Returns why the code was refused, or `None` if it was accepted. Call this after the commit
    /// of [`record`](Self::record).
    pub(super) fn objection(&self, keys: &Keys, now: Timestamp) -> Result<Option<Error>> {
        const WRONG: &str = "failed to validate TOTP passcode";
        let wrong = |text| Error::invalid(text).with_reason(Reason::WrongMfaCode);
        let now = unix_time(now);

        let Some(key) = keys.get(&self.method) else { return Ok(Some(wrong(WRONG))) };
        if key.has_accepted(&self.id) {
            return Ok(None);
        }

        // During a pause, the answer must not depend on the code.
        let seconds = key.remaining_pause(self.wrong_max, now);
        if seconds > 0 {
            return Ok(Some(Error::invalid(format!(
                "maximum TOTP validation attempts exceeded; try again in {seconds} s"
            ))));
        }

        let is_used = key.key.step_of(&self.code, now)?.is_some_and(|step| key.is_used(step));
        let text = if is_used { "code already used; wait for the next code" } else { WRONG };
        Ok(Some(wrong(text)))
    }
}

fn unix_time(time: Timestamp) -> u64 {
    u64::try_from(time.as_second()).unwrap_or_default()
}

/// Deletes the keys of deleted entities, and reports whether it found any. Each run checks a few
/// records from a random position on, so repeated runs reach all records.
pub(crate) async fn tidy(call: BackgroundCall<'_>) -> Result<bool> {
    let view = call.view;
    let after = crypto::random::uuid();
    let mut ids = view.list(KEYS, &after, TIDIED_MAX).await?.keys;
    if ids.is_empty() {
        ids = view.list(KEYS, "", TIDIED_MAX).await?.keys;
    }

    let mut has_deleted = false;
    for id in ids {
        // `Some(None)` means that the entity was deleted. A damaged entity keeps its keys.
        if Error::unless_damaged(Entity::follow(&PeekView(view), &id).await)? == Some(None) {
            store::delete(view, KEYS, &id)?;
            has_deleted = true;
        }
    }

    Ok(has_deleted)
}
