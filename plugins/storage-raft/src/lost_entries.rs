//! Keeps a node that has lost acknowledged entries out of elections, until it has them again.
//!
//! A node loses entries if its disk returns to an older image, or if its log is damaged. With its
//! vote, a node that lacks committed entries could become the leader. Its acknowledgements do no
//! harm, because a node acknowledges an entry only together with all earlier ones.
//!
//! A leader tells each follower what it has acknowledged, so the follower notices an older image.
//! A node with a damaged log knows neither what it has lost, nor its last vote. It follows no leader
//! until one shows that a majority confirms it without this node. Such a leader has all commits.

use parking_lot::Mutex;
use plugin_api::Result;

use crate::{
    folder::NodeFolder,
    message::{Append, RequestBody},
    node::Node,
    types::LogId,
};

/// File with the term and the index of [`Loss::UpTo`]. Any other content is [`Loss::Unknown`].
const FILE: &str = "lost-entries";

/// The entries that a node must receive again.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Loss {
    /// The node needs the entries up to this one.
    UpTo(LogId),
    /// The log was damaged, so the node knows neither its last entry nor its last vote.
    Unknown,
}

/// The loss of this node, if there is one. It is stored in a file, because the leader that has
/// revealed it may fail.
pub(crate) struct LostEntries {
    folder: NodeFolder,
    loss: Mutex<Option<Loss>>,
}

impl LostEntries {
    pub(crate) fn load(folder: NodeFolder) -> Result<Self> {
        let loss = folder.read(FILE)?.map(|text| parse(&text).map_or(Loss::Unknown, Loss::UpTo));
        Ok(Self { folder, loss: Mutex::new(loss) })
    }

    /// Stores that a stopped node has lost an unknown part of its log.
    pub(crate) fn store_unknown(folder: &NodeFolder) -> Result<()> {
        folder.write(FILE, b"")
    }

    /// Reports whether this node lacks entries that it has acknowledged.
    pub(crate) fn has_loss(&self) -> bool {
        self.loss.lock().is_some()
    }

    /// Ignores the loss during a recovery with `peers.json`. The file stays until the recovery has
    /// ended.
    pub(crate) fn ignore_during_recovery(&self) {
        *self.loss.lock() = None;
    }

    /// Turns an unknown loss into a known one: the node needs the entries up to `leader_last`. That
    /// is the last entry of a leader that a majority confirms.
    pub(crate) fn limit_unknown_loss(&self, leader_last: LogId) {
        let mut loss = self.loss.lock();
        if *loss == Some(Loss::Unknown) {
            *loss = Some(self.store(leader_last));
        }
    }

    /// Records that this node needs the entries up to `last`.
    fn extend(&self, last: LogId) {
        let mut loss = self.loss.lock();
        match *loss {
            Some(Loss::Unknown) => return,
            Some(Loss::UpTo(known)) if known >= last => return,
            Some(Loss::UpTo(_)) => {}
            None => tracing::warn!(
                "this node has lost writes that it had stored, for example because its disk is an \
                 older image; it does not vote until the leader has sent them again"
            ),
        }

        *loss = Some(self.store(last));
    }

    /// Stores the loss in its file, and returns it. Blocks for one sync, which is rare enough.
    fn store(&self, last: LogId) -> Loss {
        let text = format!("{} {}\n", *last.leader_id, last.index);
        if let Err(error) = self.folder.write(FILE, text.as_bytes()) {
            tracing::error!(
                %error,
                "cannot store that this node has lost writes; do not restart it before it has them"
            );
        }
        Loss::UpTo(last)
    }

    /// Ends the loss and deletes its file, even if this node still lacks the entries.
    pub(crate) fn clear(&self) -> Result<()> {
        self.clear_if(|_| true).map(drop)
    }

    /// Ends the loss if `is_over` agrees, and reports whether it did. The lock is held throughout,
    /// so that the loss cannot grow between the test and the deletion of the file.
    fn clear_if(&self, is_over: impl FnOnce(Option<Loss>) -> bool) -> Result<bool> {
        let mut loss = self.loss.lock();
        if !is_over(*loss) {
            return Ok(false);
        }

        self.folder.remove(FILE)?;
        *loss = None;
        Ok(true)
    }
}

/// Parses the content of [`FILE`]: a term and an index, separated by a space.
fn parse(text: &[u8]) -> Option<LogId> {
    let (term, index) = str::from_utf8(text).ok()?.trim().split_once(' ')?;
    Some(LogId::new_term_index(term.parse().ok()?, index.parse().ok()?))
}

impl Node {
    /// Reports whether this node may serve a request despite a loss. Also records a loss that the
    /// request reveals. Requests for votes pass here, because
    /// [`loss_forbids_vote`](Self::loss_forbids_vote) decides them.
    ///
    /// Of a connection's append requests, only the first is checked. That is enough, because a
    /// disk can return to an older image only between two connections.
    pub(crate) fn may_serve_despite_loss(&self, request: &RequestBody) -> bool {
        let term = match request {
            RequestBody::Append(append) => {
                self.detect_loss(append);
                append.vote.term
            }
            RequestBody::Snapshot(vote) => vote.term,
            RequestBody::Transfer(_) => return !self.lost_entries.has_loss(),
            _ => return true,
        };

        // The node may have forgotten that it has voted for a later leader. So it follows only a
        // leader whose term is at least that of the lost entries.
        match *self.lost_entries.loss.lock() {
            Some(Loss::Unknown) => false,
            Some(Loss::UpTo(last)) => term >= *last.leader_id,
            None => true,
        }
    }

    /// Reports whether a loss forbids a vote for a candidate whose log ends with `last`.
    ///
    /// A loss forbids every vote, with one exception. If there are only two voters, the other one
    /// has all commits, but cannot become the leader and send them without this vote. So it gets
    /// the vote if its log contains the lost entries.
    pub(crate) fn loss_forbids_vote(&self, last: Option<LogId>) -> bool {
        let loss = *self.lost_entries.loss.lock();
        match loss {
            None => false,
            Some(Loss::Unknown) => true,
            Some(Loss::UpTo(needed)) => {
                last < Some(needed) || self.members().voter_ids().count() != 2
            }
        }
    }

    /// Records a loss if the leader knows of an acknowledged entry that this node does not have.
    fn detect_loss(&self, append: &Append) {
        let Some(acknowledged) = append.acknowledged.map(LogId::from) else { return };

        // A later leader may replace entries, which is no loss. This node stores that leader's vote
        // before the entries change, so the vote must be read after the last entry.
        if self.last_entry() < Some(acknowledged) && self.log.vote_term() <= append.vote.term {
            let committed = append.committed.map_or(acknowledged, LogId::from);
            self.lost_entries.extend(acknowledged.max(committed));
        }
    }

    /// Returns the last entry of this node. Directly after a snapshot, the log does not show it.
    pub(crate) fn last_entry(&self) -> Option<LogId> {
        self.log.last_log_id().max(self.state.position().applied.map(LogId::from))
    }

    /// Lets this node vote again if it has received all entries that it had lost.
    pub(crate) async fn complete_repair(&self) {
        if !self.lost_entries.has_loss() {
            return;
        }

        // The entry is read before the sync, so that it is durable when the loss ends.
        let last = self.last_entry();
        // `Storage::health` reports a failure of the log.
        if self.log.sync().await.is_err() {
            return;
        }

        let is_over = |loss| matches!(loss, Some(Loss::UpTo(needed)) if Some(needed) <= last);
        match self.lost_entries.clear_if(is_over) {
            Ok(true) => tracing::info!("this node has received its lost writes, and votes again"),
            Ok(false) => {}
            Err(error) => tracing::error!(%error, "this node cannot vote again; check its disk"),
        }
    }
}
