//! Tickets: records that their secret ID redeems once within five minutes. Pending logins and OIDC
//! authorization codes are tickets.
//!
//! Tickets are local data. The tickets of one entity share a record, called its *slot*, which keeps
//! only the latest ones. So no client can fill the storage with tickets.

use jiff::Timestamp;
use logical::{PeekView, Result, View};
use sdk::{Collection, Record};
use serde::{Deserialize, Serialize};

use crate::store;

const LIFE_SECONDS: u64 = 300;
/// Length of the name of a slot, which is the start of the hexadecimal digest of its entity's ID.
/// The ID of a ticket is this name, followed by 32 random characters.
const SLOT_DIGITS: usize = 12;
/// Maximum number of records that one run of [`Tickets::tidy`] looks at.
const TIDIED_MAX: usize = 256;

/// One kind of tickets. All methods take the view of the identity mount.
pub(crate) struct Tickets<T> {
    records: Collection<Vec<Ticket<T>>>,
    per_entity: usize,
}

#[derive(Deserialize, Serialize)]
struct Ticket<T> {
    /// SHA-256 digest of the ID.
    digest: String,
    issued: Timestamp,
    content: T,
}

/// The place of a valid ticket.
struct Found<'i, T> {
    /// Name of the record.
    slot: &'i str,
    /// All valid tickets of the record.
    tickets: Vec<Ticket<T>>,
    position: usize,
}

impl<T> Ticket<T> {
    /// Reports whether the ticket has not expired. A time of issue in the near future is accepted,
    /// because after a failover the clock of the active node may be behind.
    fn is_valid(&self, now: Timestamp) -> bool {
        now.as_second().abs_diff(self.issued.as_second()) < LIFE_SECONDS
    }
}

impl<T: Record> Tickets<T> {
    /// Declares the tickets in a storage folder. Each entity keeps its latest `per_entity` tickets.
    pub(crate) const fn new(folder: &'static str, per_entity: usize) -> Self {
        Self { records: Collection::new(folder), per_entity }
    }

    /// Stores a ticket, and returns its ID.
    pub(crate) async fn issue(
        &self,
        view: &dyn View,
        entity: &str,
        content: T,
        now: Timestamp,
    ) -> Result<String> {
        let slot: String = digest(entity).chars().take(SLOT_DIGITS).collect();
        let id = format!("{slot}{}", crypto::random::base62(32));

        let mut all = self.read(view, &slot, now).await?;
        // The oldest tickets make room, so that at most `per_entity` remain with the new one.
        all.drain(..(all.len() + 1).saturating_sub(self.per_entity));
        all.push(Ticket { digest: digest(&id), issued: now, content });

        self.records.put(&view.local(), &slot, &all)?;
        Ok(id)
    }

    /// Removes a valid ticket, and returns its content. If the request fails, nothing is committed
    /// and the ticket stays.
    pub(crate) async fn take(
        &self,
        view: &dyn View,
        id: &str,
        now: Timestamp,
    ) -> Result<Option<T>> {
        let Some(mut found) = self.find(view, id, now).await? else { return Ok(None) };
        let ticket = found.tickets.remove(found.position);

        if found.tickets.is_empty() {
            self.records.delete(&view.local(), found.slot)?;
        } else {
            self.records.put(&view.local(), found.slot, &found.tickets)?;
        }

        Ok(Some(ticket.content))
    }

    /// Changes the content of a valid ticket.
    pub(crate) async fn change<R>(
        &self,
        view: &dyn View,
        id: &str,
        now: Timestamp,
        change: impl FnOnce(&mut T) -> R,
    ) -> Result<Option<R>> {
        let Some(mut found) = self.find(view, id, now).await? else { return Ok(None) };
        let result =
            found.tickets.get_mut(found.position).map(|ticket| change(&mut ticket.content));

        self.records.put(&view.local(), found.slot, &found.tickets)?;
        Ok(result)
    }

    /// Deletes up to `room` records whose tickets have all expired.
    pub(crate) async fn tidy(&self, view: &dyn View, now: Timestamp, room: usize) -> Result<()> {
        let mut deleted = 0;
        for slot in self.records.page(&view.local(), "", TIDIED_MAX).await?.keys {
            // The second read makes the commit fail if a request adds a ticket meanwhile.
            if deleted < room
                && self.read(&PeekView(view), &slot, now).await?.is_empty()
                && self.read(view, &slot, now).await?.is_empty()
            {
                self.records.delete(&view.local(), &slot)?;
                deleted += 1;
            }
        }
        Ok(())
    }

    async fn find<'i>(
        &self,
        view: &dyn View,
        id: &'i str,
        now: Timestamp,
    ) -> Result<Option<Found<'i, T>>> {
        let slot = id.get(..SLOT_DIGITS).filter(|slot| store::is_id(slot));
        let Some(slot) = slot else { return Ok(None) };

        let tickets = self.read(view, slot, now).await?;
        let wanted = digest(id);
        let position = tickets.iter().position(|ticket| ticket.digest == wanted);
        Ok(position.map(|position| Found { slot, tickets, position }))
    }

    /// Returns the valid tickets of a record. A damaged one has none.
    async fn read(&self, view: &dyn View, slot: &str, now: Timestamp) -> Result<Vec<Ticket<T>>> {
        let stored = logical::Error::unless_damaged(self.records.get(&view.local(), slot).await)?;
        Ok(stored.flatten().into_iter().flatten().filter(|it| it.is_valid(now)).collect())
    }
}

fn digest(text: &str) -> String {
    crypto::sha256_hex(text.as_bytes())
}
