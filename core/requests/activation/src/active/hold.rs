//! The hold of an activation: the reasons why it must not act on other systems as the original would.
//!
//! The reasons are set before the activation serves requests. Afterwards a hold can only end, unless
//! a primary learns that it is `superseded`.

use std::time::Duration;

use logical::{Error, Result};
use mount::Mount;
use replication::link::Superseded;
use tokio::{sync::watch, time::timeout};

pub use self::undo_window::UndoWindow;

pub(crate) mod recovered;
mod superseded;
pub(crate) mod undo_window;

const RELEASE: &str = "\"strongroom operator hold release\"";
/// Time for which a rotation right after a promotion waits for the answer of the former primary.
/// The question has a shorter limit, unless the storage fails.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(20);

/// What the restore of a snapshot has made of a cluster. A later variant holds more.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Restored {
    /// A copy of a secondary, whose links stay closed.
    Secondary,
    /// A copy of which nobody has said whether it is a drill. It also holds its work.
    Undeclared,
    /// A test copy. It holds the same work, and further restores keep its hold.
    TestCopy,
}

/// What a primary knows about other primaries among its secondaries.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Succession {
    /// This cluster was just promoted, and briefly waits for the answer of its former primary.
    JustPromoted,
    /// Not all secondaries have answered yet.
    Unknown,
    /// The secondary with this ID is a primary now.
    Promoted(String),
    /// The former primary with this ID still answers as a primary.
    NotDemoted(String),
}

/// The reasons for a hold.
#[derive(Clone, Debug, Default)]
pub struct Reasons {
    /// What a restore has made of this cluster, if that is a reason.
    pub restored: Option<Restored>,
    /// Whether the server was started with `-hold`.
    pub has_flag: bool,
    /// Set while another cluster may be a primary too. Clients still get new credentials, because
    /// the promotion may be a drill.
    pub succession: Option<Succession>,
    /// Set if this primary was away during a promotion. It then serves no clients.
    pub superseded: Option<Superseded>,
    /// Set after a restore. It delays only the expiry of restored leases and scheduled rotation.
    pub undo_window: Option<UndoWindow>,
}

/// The hold of one activation.
#[derive(Default)]
pub struct Hold {
    /// Each change wakes the work that waits for the end of a reason.
    reasons: watch::Sender<Reasons>,
}

impl Reasons {
    /// Reports whether not even a request may change another system.
    pub fn holds_requests(&self) -> bool {
        self.has_flag
            || self.superseded.is_some()
            || self.restored.is_some_and(Restored::holds_work)
    }

    /// Reports whether the external plugins of auth methods must not run. They do run in an
    /// undeclared copy, whose operator has not asked for a hold and must log in to release it.
    pub(crate) fn stops_auth_plugins(&self) -> bool {
        self.has_flag || self.restored == Some(Restored::TestCopy)
    }

    /// Reports whether background work must not change other systems.
    pub fn holds_work(&self) -> bool {
        self.holds_requests() || self.succession.is_some()
    }

    /// Reports whether the work may be held for longer than a request should wait for it.
    pub fn holds_work_for_long(&self) -> bool {
        self.holds_requests() || !matches!(self.succession, None | Some(Succession::JustPromoted))
    }

    /// Returns a sentence for each reason, with the remedy. The undo window needs none: it rejects
    /// no request, and ends by itself.
    pub fn sentences(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        sentences.extend(self.restored.map(Restored::sentence));
        if self.has_flag {
            sentences.push(format!(
                "the server was started with -hold, so it changes no other systems; run {RELEASE}"
            ));
        }
        match &self.superseded {
            Some(found) => sentences.push(superseded::sentence(found)),
            None => sentences.extend(self.succession.as_ref().and_then(Succession::sentence)),
        }
        sentences
    }

    /// Returns the [`sentences`](Self::sentences) as one text for the operator.
    pub fn describe(&self) -> String {
        self.sentences().join("; ")
    }
}

impl Restored {
    /// Reports whether such a copy changes no other systems.
    pub fn holds_work(self) -> bool {
        self >= Self::Undeclared
    }

    fn sentence(self) -> String {
        match self {
            Self::Secondary => format!(
                "this cluster was restored from the snapshot of another secondary, so its links are \
                 closed; if that secondary is gone, run {RELEASE}"
            ),
            Self::Undeclared => format!(
                "this cluster was restored from another cluster's snapshot and may be a drill, so \
                 its links are closed and it changes no other systems; if the original is gone, \
                 run {RELEASE}"
            ),
            Self::TestCopy => format!(
                "this cluster is a test copy, so its links are closed and it changes no other \
                 systems; if it must replace the original, run {RELEASE}"
            ),
        }
    }
}

impl Succession {
    fn sentence(&self) -> Option<String> {
        match self {
            Self::JustPromoted => None,
            Self::Unknown => Some(
                "background work on other systems waits until the secondaries have said whether \
                 they were promoted"
                    .to_owned(),
            ),
            Self::NotDemoted(id) => Some(format!(
                "the former primary {id} is still a primary, so this cluster holds its rotations, \
                 lease revocations and automatic snapshots; unless this is a drill, demote or stop \
                 {id}, or run {RELEASE}"
            )),
            Self::Promoted(id) => Some(format!(
                "the secondary {id} was promoted, so this cluster holds its background work on \
                 other systems; demote one of them, or run {RELEASE} if this is a drill"
            )),
        }
    }
}

impl Hold {
    /// Returns the present reasons. The result holds a read lock, so drop it before you wait or
    /// call another method of this hold.
    pub fn reasons(&self) -> watch::Ref<'_, Reasons> {
        self.reasons.borrow()
    }

    /// Sets the reasons, before the activation serves requests.
    pub fn begin(&self, reasons: Reasons) {
        self.reasons.send_replace(reasons);
    }

    /// Ends the hold for all its reasons, and returns them. This wakes the work that waits for the
    /// hold, but does not queue the held intents again.
    pub fn release(&self) -> Reasons {
        self.reasons.send_replace(Reasons::default())
    }

    /// Replaces what is known about other primaries, unless that reason has ended or was never set.
    /// If the value changes, calls `report` with the new reasons.
    ///
    /// `report` runs under the write lock, so it must not use this hold.
    pub fn update_succession(&self, known: Succession, report: impl FnOnce(&Reasons)) {
        self.reasons.send_if_modified(|reasons| {
            let is_news = reasons.succession.as_ref().is_some_and(|shown| *shown != known);
            if is_news {
                reasons.succession = Some(known);
                report(reasons);
            }
            is_news
        });
    }

    /// Ends the wait for the answers of other clusters. The other reasons stay.
    pub fn end_succession(&self) {
        self.reasons.send_modify(|reasons| reasons.succession = None);
    }

    /// Reports whether the background work of a mount must wait.
    pub(crate) fn holds(&self, mount: &Mount) -> bool {
        changes_other_systems(mount) && self.reasons().holds_work()
    }

    /// Reports whether the cluster must not connect to other clusters, nor accept them.
    pub fn closes_links(&self) -> bool {
        self.reasons().restored.is_some()
    }

    /// Fails if not even a request may let this mount change another system.
    pub(crate) fn check(&self, mount: &Mount) -> Result<()> {
        let reasons = self.reasons();
        if !reasons.holds_requests() || !changes_other_systems(mount) {
            return Ok(());
        }

        let path = mount.path();
        let reasons = reasons.describe();
        Err(Error::invalid(format!("the mount {path} would change another system, but {reasons}")))
    }

    /// Fails if the former primary still runs, and so uses the credentials that this mount stores.
    pub async fn check_rotation(&self, mount: &Mount) -> Result<()> {
        if !changes_other_systems(mount) {
            return Ok(());
        }

        let answered = self.until(|reasons| reasons.succession != Some(Succession::JustPromoted));
        // A silent former primary counts as lost.
        if timeout(ANSWER_WAIT_MAX, answered).await.is_err() {
            tracing::warn!(
                mount = mount.path(),
                "cannot check whether the former primary still uses a credential; changing it anyway"
            );
        }

        let succession = self.reasons().succession.clone();
        let Some(Succession::NotDemoted(id)) = succession else { return Ok(()) };
        Err(Error::invalid(format!(
            "the former primary {id} is still a primary, and this request would change a \
             credential without its knowledge; send the request to {id}, or demote {id} first; \
             if {id} is gone, run {RELEASE}"
        )))
    }

    /// Waits until background work may change other systems.
    pub async fn work_released(&self) {
        self.until(|reasons| !reasons.holds_work()).await;
    }

    /// Waits until a condition holds for the reasons.
    pub async fn until(&self, is_reached: fn(&Reasons) -> bool) {
        // The sender lives as long as `self`, so this cannot fail.
        let _ = self.reasons.subscribe().wait_for(is_reached).await.is_ok();
    }
}

/// Reports whether the tasks of a mount may change another system, such as a database.
pub(super) fn changes_other_systems(mount: &Mount) -> bool {
    !mount.backend.has_internal_intents()
}
