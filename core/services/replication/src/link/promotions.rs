//! What a primary knows about the promotions of its secondaries.
//!
//! A primary that runs during a promotion *accepts* it, and keeps serving, because the promotion may
//! be a drill. A primary that was away is *superseded*, and serves no clients. Both verdicts are
//! stored, so they outlast failovers.
//!
//! Only the promoted cluster itself can supersede a primary. The later epoch of another secondary
//! may be left over from a drill.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use logical::{Error, Result, View};
use mount::TransactionView;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::link::{
    Kind, Links,
    addresses::printable,
    messages::{Greeting, Promotion},
    records::{self, Own, Side},
    state::Topic,
};

/// Maximum number of stored promotions. The oldest accepted one is dropped first.
const VERDICTS_MAX: usize = 64;
/// Time for which a verdict waits for two heartbeats of a connected secondary.
const HEARTBEATS_WAIT_MAX: Duration = Duration::from_secs(3);

/// Says that a secondary was promoted while this primary was away.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Superseded {
    /// The kind of replication in which this cluster is a former primary.
    pub kind: Kind,
    /// ID of the promoted secondary.
    pub by: String,
}

/// The stored verdicts of one kind, the oldest first.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct Verdicts {
    /// The values of [`Own`] for which the verdicts hold. Each change of role replaces one of them.
    serial: String,
    epoch: u64,
    all: Vec<Verdict>,
}

#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
struct Verdict {
    /// The value of [`Promotion::id`].
    promotion: String,
    secondary: String,
    is_accepted: bool,
}

impl Verdicts {
    /// Reads the verdicts. Returns `None` if this cluster is no primary of this kind.
    async fn read(view: &dyn View, kind: Kind) -> Result<Option<Self>> {
        let own = records::read::<Own>(view, records::own_key(kind)).await?;
        let Some(Own { side: Side::Primary, serial, epoch, .. }) = own else { return Ok(None) };

        let stored = Self::read_stored(view, kind).await?;
        let current = stored.filter(|it| it.serial == serial && it.epoch == epoch);
        Ok(Some(current.unwrap_or(Self { serial, epoch, all: Vec::new() })))
    }

    /// Reads the entry, whichever role has written it. A corrupt entry counts as absent, because the
    /// promoted cluster repeats its greeting.
    async fn read_stored(view: &dyn View, kind: Kind) -> Result<Option<Self>> {
        let stored = records::read(view, &records::promotions_key(kind)).await;
        Ok(Error::unless_damaged(stored)?.flatten())
    }

    /// Adds a verdict, unless its promotion already has one.
    fn add(&mut self, verdict: Verdict) {
        if self.all.iter().any(|known| known.promotion == verdict.promotion) {
            return;
        }

        if self.all.len() >= VERDICTS_MAX {
            self.all.remove(self.all.iter().position(|it| it.is_accepted).unwrap_or(0));
        }
        self.all.push(verdict);
    }

    fn superseded(&self, kind: Kind) -> Option<Superseded> {
        let verdict = self.all.iter().find(|it| !it.is_accepted)?;
        Some(Superseded { kind, by: verdict.secondary.clone() })
    }
}

impl Links {
    /// Returns the stored reason why this primary must not serve clients, if there is one.
    pub async fn superseded(&self) -> Result<Option<Superseded>> {
        let transaction = self.host.begin();
        let view: &dyn View = &TransactionView(&transaction);

        for kind in Kind::ALL.into_iter().filter(|kind| self.host.roles().is_primary(*kind)) {
            // Most primaries have no entry, and must start even if their link is corrupt.
            if Verdicts::read_stored(view, kind).await?.is_none() {
                continue;
            }

            let verdicts = Error::unless_damaged(Verdicts::read(view, kind).await)?.flatten();
            if let Some(superseded) = verdicts.and_then(|it| it.superseded(kind)) {
                return Ok(Some(superseded));
            }
        }
        Ok(None)
    }

    /// Accepts all known promotions, because an operator wants this primary to serve clients.
    pub async fn accept_promotions(&self) -> Result<()> {
        let accept = |verdicts: &mut Verdicts| {
            verdicts.all.iter_mut().for_each(|verdict| verdict.is_accepted = true);
        };

        for kind in Kind::ALL.into_iter().filter(|kind| self.host.roles().is_primary(*kind)) {
            self.change_verdicts(kind, accept).await?;
        }
        Ok(())
    }

    /// Returns what this cluster says about its own promotion, if it is a primary.
    pub(super) fn own_promotion(&self, kind: Kind, own: &Own) -> Option<Promotion> {
        // A cluster on hold is being tested, possibly with a link that the operator has cut.
        let is_recent = self.state.of(kind).is_just_promoted.load(SeqCst) || self.host.is_on_hold();
        (own.side == Side::Primary).then(|| Promotion { id: own.serial.clone(), is_recent })
    }

    /// Returns the greeting with which this primary tells another cluster of its epoch.
    pub(super) fn greeting_of_primary(&self, kind: Kind, own: &Own) -> Greeting {
        let greeting = Greeting::new(self.host.identity(), kind, &own.id, own.epoch);
        Greeting { promotion: self.own_promotion(kind, own), ..greeting }
    }

    /// Learns from the proven greeting of a member what role it has. This primary has `own_epoch`.
    pub(super) async fn note_greeting(&self, greeting: &Greeting, own_epoch: u64) {
        let Greeting { kind, id, epoch, promotion, .. } = greeting;
        match promotion {
            None if *epoch <= own_epoch => self.note_follower(*kind, id),
            Some(promotion) if *epoch > own_epoch => {
                self.note_promotion(*kind, id, promotion).await
            }
            // A secondary sends the same greeting as a promoted cluster that names no promotion.
            None if self.has_followed(*kind, id) => {
                self.note_promotion(*kind, id, &Promotion::unnamed(id, *epoch)).await;
            }
            Some(_) | None => {}
        }
    }

    /// Notes that a member is a secondary, so that its promotion can only lie ahead.
    pub(super) fn note_follower(&self, kind: Kind, id: &str) {
        self.state.of(kind).secondary(id).has_followed.store(true, SeqCst);
    }

    /// Gives the verdict on the promotion of the member `id`, unless there is one already.
    pub(super) async fn note_promotion(&self, kind: Kind, id: &str, promotion: &Promotion) {
        let state = self.state.of(kind);

        // This activation has begun before the promotion, and has learned of it at once.
        let mut is_accepted = promotion.is_recent && self.has_followed(kind, id);
        if !is_accepted && state.is_connected(id) {
            // A dead connection ends before one of the next greetings.
            if !self.still_follows(kind, id).await {
                return;
            }
            // Only a clone of the member was promoted. Without a verdict, the clone would supersede
            // this primary as soon as the member is disconnected.
            is_accepted = true;
        }

        let verdict =
            Verdict { promotion: printable(&promotion.id), secondary: id.to_owned(), is_accepted };
        if let Err(error) = self.change_verdicts(kind, |all| all.add(verdict.clone())).await {
            let error = error.with_cause();
            if state.should_log(Topic::Records, &error) {
                tracing::warn!(%kind, id, error, "cannot store the promotion of a secondary, retrying");
            }
        }
    }

    /// Reports whether a member sends a heartbeat after this call has begun. The first one that
    /// arrives may be older, but the member sends the second only after the response to the first.
    async fn still_follows(&self, kind: Kind, id: &str) -> bool {
        let mut reports = self.state.of(kind).secondary(id).report.subscribe();
        let both = async { reports.changed().await.is_ok() && reports.changed().await.is_ok() };
        timeout(HEARTBEATS_WAIT_MAX, both).await.unwrap_or(false)
    }

    fn has_followed(&self, kind: Kind, id: &str) -> bool {
        self.state.of(kind).secondary(id).has_followed.load(SeqCst)
    }

    /// Changes and stores the verdicts. They take effect before the commit, and hold for this
    /// activation even if the commit fails. The next call then stores them.
    async fn change_verdicts(
        &self,
        kind: Kind,
        change: impl Fn(&mut Verdicts) + Sync,
    ) -> Result<()> {
        let mut latest = self.state.of(kind).verdicts.lock().await;

        let transaction = self.host.begin().without_read_checks();
        let view: &dyn View = &TransactionView(&transaction);
        let Some(stored) = Verdicts::read(view, kind).await? else { return Ok(()) };

        let verdicts = latest.get_or_insert_with(|| stored.clone());
        change(verdicts);
        if let Some(superseded) = verdicts.superseded(kind) {
            self.host.supersede(superseded);
        }

        if *verdicts == stored {
            return Ok(());
        }
        records::write(view, &records::promotions_key(kind), &*verdicts)?;
        self.host.commit(transaction).await
    }
}
