//! Changes that need commits of their own, before the commit of their request.
//!
//! Entities are shared data and tokens are local, so a login cannot write both in one commit. The
//! deletion or merge of many entities does not fit into one commit.
//!
//! The request names such a [`Change`] as its [prerequisite](logical::Error::needs). The node then
//! applies the change, and runs the request again.

use jiff::Timestamp;
use logical::{Memo, Result, View};
use serde::{Deserialize, Serialize};

use crate::{Identities, Link, link::Stored, merge::Merge, mfa::keys::Guess};

/// An idempotent change of the identity store.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct Change(pub(crate) Work);

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Work {
    /// Creates or updates the alias of a user who logs in or renews a token.
    Link(Link),
    /// Deletes the entities with these IDs.
    Delete(Vec<String>),
    Merge(Merge),
    /// Checks the one-time code of a login.
    Guess(Box<Guess>),
}

impl Change {
    /// Reports whether this is the change of a login or a renewal, the only kind that a performance
    /// secondary sends to its primary.
    pub const fn is_of_login(&self) -> bool {
        matches!(self.0, Work::Link(_) | Work::Guess(_))
    }

    /// Tells the next attempt of a request that the change is committed.
    pub fn confirm(self, memo: &Memo) {
        memo.insert(self, ());
    }

    /// Reports whether the node has committed this change for the request.
    pub(crate) fn is_confirmed(&self, memo: &Memo) -> bool {
        memo.get::<_, ()>(self).is_some()
    }
}

impl Identities {
    /// Writes as much of a change as one commit allows, and returns the rest.
    pub async fn apply(
        &self,
        view: &dyn View,
        change: &Change,
        now: Timestamp,
    ) -> Result<Option<Change>> {
        let view = self.mount_view(view)?;

        let rest = match &change.0 {
            Work::Link(link) => match self.store_link(&view, link, now).await? {
                Stored::All => None,
                Stored::Part => Some(change.0.clone()),
            },
            Work::Guess(guess) => guess.record(&view, now).await.map(|()| None)?,
            Work::Delete(ids) => {
                let rest = self.delete_entities(&view, ids).await?;
                (!rest.is_empty()).then(|| Work::Delete(rest.to_vec()))
            }
            Work::Merge(merge) => self.merge(&view, merge, now).await?.map(Work::Merge),
        };

        Ok(rest.map(Change))
    }
}
