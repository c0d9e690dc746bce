//! Begin and end of the hold, which delays the work that changes other systems.
//!
//! The hold keeps a copy of a cluster from acting as the original, and it keeps a restore undoable.
//! Its reasons are a restored copy, the server's flag `-hold`, and the undo window after a restore.
//! A primary also holds its work until it knows that no other cluster is the primary (`Succession`).
//! If it was away during a promotion, it is superseded, and also rejects its clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{
    Active,
    background::StepResult,
    hold::{Reasons, Restored, Succession},
};
use backup::{
    Archives,
    copy::{COPY_ID, HOLD_MARKER},
    undo::window,
};
use barrier::Barrier;
use futures_util::future::try_join_all;
use jiff::Timestamp;
use logical::{Error, Result, View};
use mount::TransactionView;
use replication::{
    Kind, Role,
    link::{Answer, Links, PROMOTION_ASKING_MAX},
};
use supervision::facts::{Facts, HoldFlag};
use tokio::time::{Instant, sleep, timeout_at};

use crate::Node;

/// Storage key of the time at which an operator last released the hold. Other nodes read it, and
/// then drop their own flag `-hold`.
const RELEASED: &str = "core/hold-released";
/// Time for which a primary waits for silent secondaries. Unit tests use a shorter time.
pub(crate) const ASKING_MAX: Duration = Duration::from_secs(if cfg!(test) { 2 } else { 15 });
/// Time that a question has for its reply. A slow primary must not count as a lost one.
const REPLY_MAX: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 15 });
/// Silence after which a former primary that has answered counts as stopped. A failover is shorter.
const SILENCE_MAX: Duration = ASKING_MAX.saturating_mul(4);
/// Pause between two questions to the secondaries.
const ASKING_PAUSE: Duration = Duration::from_millis(250);
/// Pause between two questions after the first has shown another primary.
const WATCHING_PAUSE: Duration = Duration::from_secs(2);

/// What a stored release ends.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Release {
    /// Only the flag `-hold`, on all nodes.
    Flag,
    /// The flag, and the hold of a restored copy.
    FlagAndCopy,
}

/// Another cluster, by the kind of its link and its ID.
type Peer = (Kind, String);

/// What a primary has learned from the clusters that could be primaries too.
struct Inquiry {
    began: Instant,
    asked: Asked,
    /// The clusters that must be asked again.
    to_ask: Vec<Peer>,
    /// The secondaries that have answered as promoted.
    promoted: BTreeSet<Peer>,
    /// Time at which each former DR primary has last answered as a primary.
    not_demoted: BTreeMap<Peer, Instant>,
}

/// The clusters that an [`Inquiry`] asks.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Asked {
    /// This cluster was just promoted.
    FormerPrimary,
    Secondaries,
}

/// Reports whether the time in [`RELEASED`] lies between the setting of this flag and now.
fn is_released(flag: HoldFlag, stored: &[u8], now: Timestamp) -> bool {
    serde_json::from_slice::<Timestamp>(stored).is_ok_and(|it| (flag.since..=now).contains(&it))
}

/// Finds the reasons for a hold, before an activation does any work.
pub(crate) async fn begin(node: &Node, active: &Arc<Active>) -> Result<()> {
    let Node { facts, archives, replication, .. } = node;
    let superseded = replication.links(active).superseded().await?;
    let restored = find_restored(archives, active).await?;
    let has_flag = has_hold_flag(facts, active).await?;
    let undo_window = archives.load_undo_window(active).await?;
    if let Some(window) = undo_window {
        tracing::info!("{}", sys::undo_window_reason(window.end));
    }

    let mut reasons = Reasons { restored, has_flag, succession: None, superseded, undo_window };
    for reason in reasons.sentences() {
        tracing::warn!("{reason}");
    }

    // A DR primary with an unfinished change of role is being promoted. It has the latest epoch, so
    // it asks only its former primary.
    let is_just_promoted = active.roles.is_primary(Kind::Dr)
        && Role::read(&active.begin(), Kind::Dr).await?.unfinished.is_some();
    let is_primary = Kind::ALL.into_iter().any(|kind| active.roles.is_primary(kind));
    if is_primary && restored.is_none() {
        reasons.succession =
            Some(if is_just_promoted { Succession::JustPromoted } else { Succession::Unknown });
    }

    active.hold().begin(reasons);
    Ok(())
}

/// Returns what a restore has made of this cluster, if that is a reason for a hold.
async fn find_restored(archives: &Archives, active: &Active) -> Result<Option<Restored>> {
    let restored = archives.restored().await?;
    let is_wrong_marker = restored == Some(Restored::Secondary) && active.roles.owns_shared_data();
    if !is_wrong_marker {
        return Ok(restored);
    }

    // The restore could not read the roles, and has marked this cluster as a secondary. But it owns
    // its data, and must replace its original. So the marker is removed.
    if active.claim.is_some() {
        let transaction = active.begin();
        transaction.delete(HOLD_MARKER);
        transaction.put(COPY_ID, crypto::random::uuid());
        active.commit(transaction).await?;
    }
    Ok(None)
}

/// Reports whether the flag still applies. A release on any node ends it, and so does a demotion.
async fn has_hold_flag(facts: &Facts, active: &Active) -> Result<bool> {
    let Some(flag) = *facts.hold_flag.lock() else { return Ok(false) };
    let is_secondary = active.roles.is_dr_secondary();
    // This node has served under the flag, and the cluster is a DR secondary now. That ends the
    // flag, and the stored release ends it on the other nodes too.
    if flag.has_served && is_secondary {
        store_release(active, Release::Flag).await?;
        *facts.hold_flag.lock() = None;
        return Ok(false);
    }

    let stored = TransactionView(&active.begin()).get(RELEASED).await;
    let stored = Error::unless_damaged(stored)?.flatten();
    if stored.is_some_and(|stored| is_released(flag, &stored, facts.clock.now())) {
        *facts.hold_flag.lock() = None;
        return Ok(false);
    }

    *facts.hold_flag.lock() = Some(HoldFlag { has_served: !is_secondary, ..flag });
    Ok(true)
}

/// Drops the flag `-hold` of a standby if an operator has released the hold. This cannot wait for
/// the activation, because a restore may remove [`RELEASED`] before then.
pub(crate) async fn follow_release(facts: &Facts, barrier: &Barrier) {
    let Some(flag) = *facts.hold_flag.lock() else { return };
    if let Ok(Some(stored)) = barrier.get(RELEASED).await
        && is_released(flag, &stored, facts.clock.now())
    {
        *facts.hold_flag.lock() = None;
    }
}

/// Ends the hold for all its reasons.
pub(crate) async fn release(facts: &Facts, active: &Active, links: &Links) -> Result<()> {
    active.release_mounts().await?;
    end_undo_window(active).await?;
    store_release(active, Release::FlagAndCopy).await?;
    if active.hold().is_superseded() {
        links.accept_promotions().await?;
    }
    *facts.hold_flag.lock() = None;

    let before = active.hold().release();
    active.resume_held_intents();
    if !before.sentences().is_empty() {
        tracing::info!("an operator has released the hold on work and links");
    }
    Ok(())
}

/// Ends the undo window for all nodes. The other reasons stay.
pub(crate) async fn end_undo_window(active: &Active) -> Result<()> {
    if active.hold().undo_window().is_some() {
        window::store_end(active, None).await?;
        resume_after_undo_window(active);
    }
    Ok(())
}

/// Ends the undo window when its time is over.
pub(crate) async fn await_undo_window(active: Arc<Active>) -> Result<StepResult> {
    let Some(open) = active.hold().undo_window() else { return Ok(StepResult::Done) };
    if timeout_at(open.deadline, active.hold().undo_window_closed()).await.is_err() {
        // The work resumes even if the stored end of the window cannot be deleted. The next
        // activation then deletes it.
        resume_after_undo_window(&active);
        window::store_end(&active, None).await?;
    }
    Ok(StepResult::Done)
}

fn resume_after_undo_window(active: &Active) {
    if active.hold().close_undo_window() {
        tracing::info!(
            "the undo window has ended; it no longer delays the expiry of restored leases and \
             scheduled rotation"
        );
        active.resume_held_intents();
    }
}

/// Stores the time of a release. For a restored copy, [`Release::FlagAndCopy`] also removes the
/// marker, and stores the ID that tells its snapshots from those of its original.
async fn store_release(active: &Active, release: Release) -> Result<()> {
    let transaction = active.begin();
    if release == Release::FlagAndCopy {
        transaction.delete(HOLD_MARKER);
        if active.hold().closes_links() {
            transaction.put(COPY_ID, crypto::random::uuid());
        }
    }

    let now = serde_json::Value::from(active.clock.now().to_string());
    TransactionView(&transaction).put(RELEASED, now.to_string().into())?;
    active.commit(transaction).await
}

/// Asks the secondaries if that is necessary, and queues the held intents if that ends the hold.
pub(crate) async fn run(active: Arc<Active>, node: Weak<Node>) -> Result<StepResult> {
    let links = crate::links::of(&active, node);
    tokio::select! {
        biased;
        () = active.hold().until(|reasons| reasons.succession.is_none()) => {}
        asked = ask_secondaries(&active, &links) => asked?,
    }
    active.hold().end_succession();
    active.hold().work_released().await;
    active.resume_held_intents();
    Ok(StepResult::Done)
}

/// Asks the other clusters until none of them can be a second primary.
///
/// A secondary must answer that it follows, or be silent for [`ASKING_MAX`]. Once it has
/// answered as promoted, silence is not enough. A former primary that has answered as a primary
/// must be demoted, or be silent for [`SILENCE_MAX`].
async fn ask_secondaries(active: &Active, links: &Links) -> Result<()> {
    let mut inquiry = Inquiry::begin(active, links).await?;
    loop {
        inquiry.ask_once(links).await?;
        if inquiry.to_ask.is_empty() {
            return Ok(());
        }

        if let Some(rival) = inquiry.rival() {
            report_succession(active, rival);
            sleep(WATCHING_PAUSE).await;
        } else {
            if inquiry.asked == Asked::Secondaries {
                report_succession(active, Succession::Unknown);
            }
            sleep(ASKING_PAUSE).await;
        }
    }
}

impl Inquiry {
    async fn begin(active: &Active, links: &Links) -> Result<Self> {
        let began = Instant::now();
        let asked = match active.hold().reasons().succession {
            Some(Succession::JustPromoted) => Asked::FormerPrimary,
            _ => Asked::Secondaries,
        };

        let to_ask = match asked {
            Asked::FormerPrimary => {
                Vec::from_iter(links.former_primary().await?.map(|id| (Kind::Dr, id)))
            }
            Asked::Secondaries => links.possible_successors().await?,
        };
        Ok(Self { began, asked, to_ask, promoted: BTreeSet::new(), not_demoted: BTreeMap::new() })
    }

    /// Asks the remaining clusters concurrently, and records their answers.
    async fn ask_once(&mut self, links: &Links) -> Result<()> {
        let questions: Vec<_> = self
            .to_ask
            .iter()
            .map(|(kind, id)| links.ask_secondary(*kind, id, REPLY_MAX))
            .collect();
        let answers = try_join_all(questions).await?;

        for (peer, answer) in std::mem::take(&mut self.to_ask).into_iter().zip(answers) {
            match answer {
                Answer::NotDemoted if peer.0 == Kind::Dr => {
                    self.not_demoted.insert(peer.clone(), Instant::now());
                    self.to_ask.push(peer);
                }
                // A promoted performance secondary has leases of its own, so its work never waits
                // for its former primary.
                Answer::Follows | Answer::NotDemoted => {
                    self.promoted.remove(&peer);
                }
                Answer::Silent if self.has_waited_enough_for(&peer) => self.log_silence(&peer),
                Answer::Silent => self.to_ask.push(peer),
                Answer::Promoted => {
                    self.promoted.insert(peer.clone());
                    self.to_ask.push(peer);
                }
            }
        }
        Ok(())
    }

    /// Reports whether the work no longer waits for a silent cluster.
    fn has_waited_enough_for(&self, peer: &Peer) -> bool {
        if self.promoted.contains(peer) {
            return false;
        }

        let deadline = match (self.not_demoted.get(peer), self.asked) {
            (Some(last_answer), _) => *last_answer + SILENCE_MAX,
            (None, Asked::FormerPrimary) => self.began + PROMOTION_ASKING_MAX,
            (None, Asked::Secondaries) => self.began + ASKING_MAX,
        };
        Instant::now() > deadline
    }

    fn log_silence(&self, peer: &Peer) {
        let (kind, id) = peer;
        if self.asked == Asked::FormerPrimary || self.not_demoted.contains_key(peer) {
            tracing::info!(id, "the former primary is silent, so no work waits for it");
        } else {
            tracing::warn!(
                %kind, id,
                "a secondary has not said within {ASKING_MAX:?} whether it was promoted, \
                 so this primary does not wait for it; check that secondary"
            );
        }
    }

    /// Returns a cluster that has answered as a primary, and for which the work still waits.
    fn rival(&self) -> Option<Succession> {
        if let Some((_, id)) = self.promoted.first() {
            return Some(Succession::Promoted(id.clone()));
        }

        let (_, id) = self.to_ask.iter().find(|peer| self.not_demoted.contains_key(*peer))?;
        Some(Succession::NotDemoted(id.clone()))
    }
}

/// Replaces what is known about the secondaries, unless an operator has released the hold.
fn report_succession(active: &Active, known: Succession) {
    active.hold().update_succession(known, |reasons| tracing::warn!("{}", reasons.describe()));
}
