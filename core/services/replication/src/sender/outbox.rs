//! Collects steps into messages. Every change is checked here against its replication class and the
//! path filter, so no other code can put a key on the link.

use std::mem;

use barrier::{Class, Commit, Position};
use plugin_api::MessageSender;

use crate::{
    Change, Error, Kind, Result, Sender,
    connection::send,
    message::{Header, Message, Step},
};

/// Size at which a message is sent, in bytes.
pub(super) const MESSAGE_BYTES: usize = 256 << 10;

/// The steps that wait for the next message to a secondary.
pub(super) struct Outbox<'a> {
    sender: &'a Sender,
    link: &'a mut dyn MessageSender,
    /// The last position of a demoted primary.
    pub(super) last: Option<Position>,
    /// Generation of the filter at the start of the connection.
    pub(super) generation: u64,
    steps: Vec<Step>,
    /// Maximum length of the encoded `steps`.
    bytes: usize,
}

/// The changes that [`Outbox::add`] has let through.
#[derive(Default)]
pub(super) struct Added {
    pub(super) changes: usize,
    /// Size of their keys and values.
    pub(super) bytes: usize,
}

/// The extent of one commit in a list with the changes of several commits.
struct CommitSpan {
    changes: usize,
    position: Position,
}

/// Returns the narrowest class of keys that a secondary of this kind receives. It also receives
/// each greater class, in the order `Private < Local < Shared`.
pub(super) fn narrowest_class(kind: Kind) -> Class {
    match kind {
        Kind::Dr => Class::Local,
        Kind::Performance => Class::Shared,
    }
}

/// Returns the changes whose class a secondary of this kind receives.
fn of_kind(kind: Kind, changes: Vec<barrier::Change>) -> impl Iterator<Item = Change> {
    let narrowest = narrowest_class(kind);
    changes.into_iter().filter(move |change| change.class >= narrowest).map(Change::from)
}

impl<'a> Outbox<'a> {
    pub(super) async fn new(
        sender: &'a Sender,
        link: &'a mut dyn MessageSender,
        last: Option<Position>,
    ) -> Result<Self> {
        let generation = match &sender.filter {
            // Without changes, the filter only returns its generation.
            Some(filter) => filter.apply(&[], &mut []).await?,
            None => 0,
        };
        Ok(Self { sender, link, last, generation, steps: Vec::new(), bytes: 0 })
    }

    /// Adds the changes that the secondary may receive.
    ///
    /// Fails if the filter has changed, so that no change set mixes two filters.
    pub(super) async fn add(&mut self, changes: Vec<barrier::Change>) -> Result<Added> {
        let changes: Vec<_> = of_kind(self.sender.kind, changes).collect();
        let keep = self.filter(&changes).await?;

        let mut added = Added::default();
        for (change, is_kept) in changes.into_iter().zip(keep) {
            if is_kept {
                added.changes += 1;
                added.bytes += change.key.len() + change.value_bytes();
                self.push_change(change).await?;
            }
        }

        Ok(added)
    }

    /// Adds each commit as one change set. Otherwise this works like [`add`](Self::add).
    ///
    /// The path filter sees all commits in one call, because each call reads the storage.
    pub(super) async fn add_commits(&mut self, commits: Vec<Commit>) -> Result<()> {
        let mut changes = Vec::new();
        let mut spans = Vec::with_capacity(commits.len());
        for commit in commits {
            let before = changes.len();
            changes.extend(of_kind(self.sender.kind, commit.changes));
            spans.push(CommitSpan { changes: changes.len() - before, position: commit.position });
        }

        let keep = self.filter(&changes).await?;
        self.steps.reserve(changes.len() + spans.len());

        let mut decided = changes.into_iter().zip(keep);
        for span in spans {
            for (change, is_kept) in decided.by_ref().take(span.changes) {
                if is_kept {
                    self.push_change(change).await?;
                }
            }
            self.end(span.position);
        }

        Ok(())
    }

    /// Returns for each change whether it passes the path filter. Fails if the filter has changed.
    async fn filter(&mut self, changes: &[Change]) -> Result<Vec<bool>> {
        let mut keep = vec![true; changes.len()];
        if let Some(filter) = &self.sender.filter
            && !changes.is_empty()
            && filter.apply(changes, &mut keep).await? != self.generation
        {
            return Err(Error::FilterChanged);
        }
        Ok(keep)
    }

    async fn push_change(&mut self, change: Change) -> Result<()> {
        self.push(Step::Change(change));
        if self.bytes >= MESSAGE_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    /// Ends a change set at `position`. If this set is empty and the previous one is not sent yet,
    /// the previous set ends at `position` instead.
    pub(super) fn end(&mut self, position: Position) {
        debug_assert!(
            !matches!(self.steps.last(), Some(Step::End(it)) if it.number > position.number),
            "the positions of the sets never go back"
        );

        match self.steps.last_mut() {
            Some(Step::End(earlier)) => *earlier = position,
            _ => self.push(Step::End(position)),
        }
    }

    pub(super) fn push(&mut self, step: Step) {
        self.bytes += step.bytes();
        self.steps.push(step);
    }

    /// Sends the waiting steps. Waits while the secondary does not read.
    pub(super) async fn flush(&mut self) -> Result<()> {
        // The commit that changes a filter has only local keys, which the filter never sees. So
        // the generation is checked here too.
        if let Some(filter) = &self.sender.filter
            && filter.apply(&[], &mut []).await? != self.generation
        {
            return Err(Error::FilterChanged);
        }

        let status = self.sender.progress.status();
        let header = Header {
            head: status.head,
            lag: status.lag,
            generation: self.generation,
            last: self.last,
        };

        self.bytes = 0;
        send(self.link, &Message::Steps(header, mem::take(&mut self.steps))).await
    }
}
