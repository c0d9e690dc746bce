//! Tasks that correct indexes after a change. No decision about a request waits for them.

use logical::{BackgroundCall, Result, View};
use serde::{Deserialize, Serialize};

use crate::{
    Entity, IdentityBackend,
    entity::{ALIAS_IDS, ALIAS_NAMES, MERGED},
    members::{self, EXTERNAL, MEMBER_OF, Members, Removal},
    store,
};

/// Maximum number of keys that one step of a chore writes. The same limit holds for its reads that
/// the commit checks.
const CHORE_KEYS_MAX: usize = 2;

/// A task of the identity mount.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Task {
    /// Writes the index of a pending group, for the members after an ID.
    Index { group: String, after: String },
    /// Runs these chores, starting with the last one.
    Chores(Vec<Chore>),
}

/// A small correction of an index. Each chore reads the present state, so chores can run in any
/// order.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Chore {
    /// Removes the ID of a deleted entity alias.
    AliasId(String),
    /// Removes the key of an entity alias, unless another alias has this key by now.
    AliasName(String),
    /// Removes the ID of an entity that was merged into a deleted one.
    Merged(String),
    /// Removes a deleted entity or group from all internal groups.
    Member(String),
    /// Records whether an external group (the first ID) has an entity alias as a member.
    External(String, String),
    /// Removes the index of the members of a deleted group.
    ExternalGroup(String),
}

/// The state of a chore after one step.
#[derive(Clone, Copy, PartialEq)]
enum Progress {
    Done,
    More,
    /// More may remain, and the step has written a record that may be as large as a whole commit.
    CommitFull,
}

/// Runs one commit of a task.
pub(crate) async fn run(_: &IdentityBackend, call: BackgroundCall<'_>, task: Task) -> Result<()> {
    let view = call.view;
    let mut chores = match task {
        Task::Index { group, after } => return Members::continue_index(view, &group, &after).await,
        Task::Chores(chores) => chores,
    };

    let deleted: Vec<String> = chores.iter().filter_map(Chore::deleted_member).collect();
    // One write is reserved for the task that holds the remaining chores.
    for _ in 0..(view.writes_max().saturating_sub(1) / CHORE_KEYS_MAX).max(1) {
        let Some(chore) = chores.pop() else { break };
        let progress = chore.run(view, &deleted).await?;
        if progress != Progress::Done {
            chores.push(chore);
        }
        if progress == Progress::CommitFull {
            break;
        }
    }

    Chore::schedule(view, chores)
}

impl Chore {
    /// Stores a task with these chores, if there are any.
    pub(crate) fn schedule(view: &dyn View, chores: Vec<Self>) -> Result<()> {
        if chores.is_empty() {
            return Ok(());
        }

        sdk::add_task(view, &crypto::random::uuid(), &Task::Chores(chores))
    }

    fn deleted_member(&self) -> Option<String> {
        if let Self::Member(id) = self { Some(id.clone()) } else { None }
    }

    /// Does one step of the chore. `deleted` has the IDs of all members that the task removes.
    async fn run(&self, view: &dyn View, deleted: &[String]) -> Result<Progress> {
        match self {
            Self::AliasId(id) => store::delete(view, ALIAS_IDS, id)?,
            Self::AliasName(key) => {
                if Entity::by_alias_key(view, key).await?.is_none() {
                    store::delete(view, ALIAS_NAMES, key)?;
                }
            }
            Self::Merged(id) => store::delete(view, MERGED, id)?,
            Self::Member(id) => {
                let page = view.list(&format!("{MEMBER_OF}{id}/"), "", 1).await?;
                let Some(group) = page.keys.first() else { return Ok(Progress::Done) };
                return Ok(match Members::remove(view, group, id, deleted).await? {
                    Removal::RecordWritten => Progress::CommitFull,
                    Removal::IndexOnly => Progress::More,
                });
            }
            Self::External(group, alias) => {
                let found = Entity::by_alias_id(view, alias).await?;
                let is_member = found.is_some_and(|(_, alias)| alias.groups.contains_key(group));
                members::index_external(view, group, alias, is_member)?;
            }
            Self::ExternalGroup(group) => {
                let page = view.list(&format!("{EXTERNAL}{group}/"), "", CHORE_KEYS_MAX).await?;
                for alias in &page.keys {
                    members::index_external(view, group, alias, false)?;
                }
                return Ok(if page.keys.is_empty() { Progress::Done } else { Progress::More });
            }
        }

        Ok(Progress::Done)
    }
}
