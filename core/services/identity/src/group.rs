//! Stored groups. The record of an external group contains its alias. `members.rs` has the members.

use jiff::Timestamp;
use logical::{PeekView, Result, View};
use serde::{Deserialize, Serialize};

use crate::{
    Identities,
    chores::Chore,
    members::Members,
    store::{self, Metadata},
};

/// Folder of the groups, by ID.
pub(crate) const GROUPS: &str = "group/id/";
/// Index from [`store::name_key`] to the ID of a group.
pub(crate) const NAMES: &str = "group/name/";
/// Index from the ID of a group alias to the ID of its group.
pub(crate) const ALIAS_IDS: &str = "group-alias/id/";
/// Index from [`store::alias_key`] to the IDs of a group and its alias.
pub(crate) const ALIAS_NAMES: &str = "group-alias/name/";

/// A set of entities and of other groups, which all get the group's policies.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
pub struct Group {
    /// Random ID, which never changes.
    pub id: String,
    /// Name, which is unique in the namespace regardless of case.
    pub name: String,
    /// Who decides about the members.
    #[serde(rename = "type")]
    pub kind: GroupType,
    /// Key-value pairs that an operator has set.
    pub metadata: Metadata,
    /// Policies of the members.
    pub policies: Vec<String>,
    /// The name of an external group in its auth method.
    pub alias: Option<GroupAlias>,
    /// Whether an entity that leaves the group loses its tokens. This is set when the alias of a
    /// restricting group changes. See `epochs.rs`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) ends_tokens: bool,
    /// Number of writes of the group.
    pub(crate) version: u64,
    pub(crate) created: Timestamp,
    pub(crate) updated: Timestamp,
}

/// The source of a group's members.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupType {
    /// An operator lists the members.
    #[default]
    Internal,
    /// An auth method reports the groups of a user at each login.
    External,
}

/// The name of an external group in an auth method.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
pub struct GroupAlias {
    /// Random ID, which never changes.
    pub id: String,
    /// Name, which is unique in the auth method regardless of case.
    pub name: String,
    /// Accessor of the auth method.
    pub mount_accessor: String,
    /// The name as a case-sensitive auth method must report it. See `spelling.rs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) spelling: Option<String>,
    pub(crate) created: Timestamp,
    pub(crate) updated: Timestamp,
}

// === impl Group ===

impl Group {
    /// Creates a group without a name, which is not stored yet.
    pub(crate) fn new(kind: GroupType, now: Timestamp) -> Self {
        Self { id: crypto::random::uuid(), kind, created: now, ..Self::default() }
    }

    pub(crate) async fn by_id(view: &dyn View, id: &str) -> Result<Option<Self>> {
        store::get(view, GROUPS, id).await
    }

    pub(crate) async fn by_name(view: &dyn View, name: &str) -> Result<Option<Self>> {
        let id: Option<String> = store::get(view, NAMES, &store::name_key(name)).await?;
        Self::by_id(view, &id.unwrap_or_default()).await
    }

    pub(crate) async fn by_alias_id(view: &dyn View, id: &str) -> Result<Option<Self>> {
        let group: Option<String> = store::get(view, ALIAS_IDS, id).await?;
        Self::by_id(view, &group.unwrap_or_default()).await
    }

    /// Returns the IDs of the group and the alias with a [`store::alias_key`].
    pub(crate) async fn ids_by_alias_key(
        view: &dyn View,
        key: &str,
    ) -> Result<Option<(String, String)>> {
        store::get(view, ALIAS_NAMES, key).await
    }

    /// Reads all groups. The commit checks none of them.
    pub(crate) async fn all(view: &dyn View) -> Result<Vec<Self>> {
        let ids = store::list(view, GROUPS).await?;
        sdk::read_each(ids, |id| async move { Self::by_id(&PeekView(view), &id).await }).await
    }

    /// Replaces or removes the group's alias and its indexes. The caller stores the group.
    pub(crate) fn set_alias(&mut self, view: &dyn View, alias: Option<GroupAlias>) -> Result<()> {
        if let Some(old) = &self.alias {
            store::delete(view, ALIAS_IDS, &old.id)?;
            store::delete(view, ALIAS_NAMES, &old.key())?;
        }

        if let Some(new) = &alias {
            store::put(view, ALIAS_IDS, &new.id, &self.id)?;
            store::put(view, ALIAS_NAMES, &new.key(), &(self.id.clone(), new.id.clone()))?;
        }

        self.alias = alias;
        Ok(())
    }
}

// === impl GroupType ===

impl GroupType {
    /// Returns the name of the type in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Internal => "internal",
            Self::External => "external",
        }
    }
}

// === impl GroupAlias ===

impl GroupAlias {
    pub(crate) fn key(&self) -> String {
        store::alias_key(&self.mount_accessor, &self.name)
    }
}

// === impl Identities ===

impl Identities {
    /// Stores a new or changed group with the index of its name. Without a name, the group gets a
    /// random one.
    pub(crate) async fn put_group(
        &self,
        view: &dyn View,
        group: &mut Group,
        now: Timestamp,
    ) -> Result<()> {
        if group.name.is_empty() {
            group.name = store::free_name(view, NAMES, "group").await?;
        }

        group.version = group.version.saturating_add(1);
        group.updated = now;

        self.invalidate_on_commit(view, GROUPS, &group.id);
        store::put(view, NAMES, &store::name_key(&group.name), &group.id)?;
        store::put(view, GROUPS, &group.id, &*group)
    }

    /// Deletes a group with its alias. The members lose its policies with the commit.
    pub(crate) async fn delete_group(&self, view: &dyn View, mut group: Group) -> Result<()> {
        group.set_alias(view, None)?;
        Members::default().replace(view, &group.id).await?;

        self.invalidate_on_commit(view, GROUPS, &group.id);
        store::delete(view, NAMES, &store::name_key(&group.name))?;
        store::delete(view, GROUPS, &group.id)?;

        Chore::schedule(view, vec![Chore::Member(group.id.clone()), Chore::ExternalGroup(group.id)])
    }
}
