//! The link between a login and its entity: the alias, and the external groups.

use std::{collections::BTreeMap, sync::Arc};

use jiff::Timestamp;
use logical::{Error, Login, Memo, NameHistory, PeekView, Result, View};
use sdk::NAME_BYTES_MAX;
use serde::{Deserialize, Serialize};

use crate::{
    Change, Entity, EntityAlias, Group, Identities, Profile, change::Work, chores::Chore, members,
    profile::Membership, store,
};

/// Maximum number of groups that an auth method may report for a user.
const REPORTED_GROUPS_MAX: usize = 10_000;

/// Number of writes that a link needs besides the index of external groups.
const OTHER_WRITES: usize = 4;

const OVERTAKEN: &str =
    "permission denied: another login of this user has just reported other groups; log in again";

/// What an auth method reports about a user: the data that links a login to its entity alias.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Link {
    /// Accessor of the auth method.
    pub mount_accessor: String,
    /// Name of the user's alias.
    pub name: String,
    /// Metadata of the alias; `None` keeps the stored pairs.
    pub metadata: Option<BTreeMap<String, String>>,
    /// Custom metadata of the alias; `None` keeps the stored pairs.
    pub custom_metadata: Option<BTreeMap<String, String>>,
    /// Names of all groups of the user in the auth method.
    pub groups: Vec<String>,
    /// Whether an unknown alias gets a new entity. A renewal creates none.
    pub creates: bool,
    /// Whether a known alias stays unchanged, as for a login that has not passed all its factors.
    #[serde(default)]
    pub keeps_alias: bool,
    /// Whether names that differ only in case stand for different users and groups.
    #[serde(default)]
    pub is_case_sensitive: bool,
    /// History of the user's name, if the auth method stores its users.
    #[serde(default)]
    pub name_history: Option<NameHistory>,
    /// The CLI flag that selects the namespace, for the commands that errors suggest.
    #[serde(default)]
    pub namespace_flag: String,
}

/// A reported group name for which an external group has an alias.
#[derive(Clone)]
pub(crate) struct MatchedGroup {
    pub(crate) name: String,
    /// ID of the group.
    pub(crate) group: String,
    /// ID of the group alias.
    alias: String,
}

/// How much of a link a commit has stored.
pub(crate) enum Stored {
    All,
    /// The commit has only prepared the link, which needs a further one.
    Part,
}

impl Link {
    /// Returns what a login reports about its user, or `None` if the login has no alias.
    pub(crate) fn of_login(mount_accessor: &str, login: &Login) -> Option<Self> {
        let alias = login.alias.as_ref()?;
        Some(Self {
            mount_accessor: mount_accessor.to_owned(),
            name: alias.name.clone(),
            metadata: Some(alias.metadata.clone()),
            custom_metadata: Some(login.alias_custom_metadata.clone()).filter(|it| !it.is_empty()),
            groups: login.groups.iter().map(|group| group.name.clone()).collect(),
            creates: true,
            keeps_alias: false,
            is_case_sensitive: login.is_case_sensitive,
            name_history: login.name_history,
            namespace_flag: String::new(),
        })
    }

    /// Returns a link that only finds or creates the alias. A new alias gets no groups or metadata,
    /// and an existing one stays unchanged.
    pub(crate) fn alias_only(self) -> Self {
        Self {
            metadata: None,
            custom_metadata: None,
            groups: Vec::new(),
            keeps_alias: true,
            ..self
        }
    }

    /// Reports whether a login has passed all its factors. Other links report no metadata.
    pub(crate) const fn is_complete_login(&self) -> bool {
        self.metadata.is_some()
    }

    async fn external_groups(&self, view: &dyn View) -> Result<BTreeMap<String, String>> {
        external_groups(view, &self.mount_accessor, &self.groups).await
    }

    fn alias_key(&self) -> String {
        store::alias_key(&self.mount_accessor, &self.name)
    }

    /// Reports whether storing the link, with these external groups, would leave an alias as it is.
    /// A link with metadata always changes a moved alias, because `store_link` clears `is_moved`.
    fn is_stored_in(&self, alias: &EntityAlias, groups: &BTreeMap<String, String>) -> bool {
        if self.keeps_alias {
            return true;
        }

        let has_metadata =
            |reported: &store::Metadata| !alias.is_moved && *reported == alias.metadata;
        alias.groups == *groups
            && !self.must_mark(alias)
            && self.metadata.as_ref().is_none_or(has_metadata)
            && self.custom_metadata.as_ref().is_none_or(|pairs| *pairs == alias.custom_metadata)
    }

    pub(crate) fn check(&self) -> Result<()> {
        if self.name.is_empty() || self.name.len() > NAME_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the name of an entity alias must have 1 to {NAME_BYTES_MAX} bytes; change the \
                 source of alias names in the auth method"
            )));
        }

        if self.groups.len() > REPORTED_GROUPS_MAX {
            return Err(Error::invalid(format!(
                "the auth method reports more than {REPORTED_GROUPS_MAX} groups for this user; \
                 narrow its search for groups"
            )));
        }

        Ok(())
    }
}

impl Identities {
    /// Returns the entity of a user, or `None` if the alias is unknown and the link creates none.
    ///
    /// Writes nothing. If the stored alias differs, this fails with a [`Change`] as its
    /// prerequisite. A disabled entity is returned unchanged, unless this is a renewal.
    pub async fn link(
        &self,
        view: &dyn View,
        memo: &Memo,
        link: Link,
    ) -> Result<Option<Arc<Entity>>> {
        link.check()?;

        let mount_view = self.mount_view(view)?;
        let view: &dyn View = &PeekView(&mount_view);
        let change = || Change(Work::Link(link.clone()));

        let Some((entity, alias)) = Entity::of_login(view, &link.alias_key()).await? else {
            return if link.creates { Err(Error::needs(change())) } else { Ok(None) };
        };
        if link.succeeds(&alias) {
            // A primary of an older release confirms the change without releasing the name.
            let may_release = link.creates
                && !change().is_confirmed(memo)
                && Box::pin(self.is_blank(view, &entity)).await?;
            return Err(if may_release {
                Error::needs(change())
            } else {
                link.name_was_used(&alias)
            });
        }
        // The caller rejects the request, so the alias is not updated.
        if entity.disabled && link.creates {
            return Ok(Some(entity));
        }

        let adopts = link.check_spelling(&alias)?;
        let matched = matched_groups(view, &link.mount_accessor, &link.groups).await?;
        let groups_adopt = !link.check_group_spellings(view, &matched).await?.is_empty();
        let groups = memberships(matched);
        let is_stored = !adopts
            && !groups_adopt
            && link.is_stored_in(&alias, &groups)
            && self.lapsed(view, &entity).await?.is_empty();

        if is_stored {
            return Ok(Some(entity));
        }
        if !change().is_confirmed(memo) {
            return Err(Error::needs(change()));
        }

        // This request's change is committed, but a concurrent login of the user has stored other
        // values since. They apply, unless they lack a restriction of this login's groups.
        let sheds = self.sheds_restriction(view, &link, &entity, &alias, [&groups, &alias.groups]);
        if Box::pin(sheds).await? {
            return Err(link.refusal(OVERTAKEN.to_owned()));
        }
        Ok(Some(entity))
    }

    /// Returns the profile that an entity will have with the groups of a link. Takes the view of the
    /// identity mount, and writes nothing.
    pub(crate) async fn profile_after(
        &self,
        view: &dyn View,
        present: &Arc<Profile>,
        link: Option<Link>,
    ) -> Result<Arc<Profile>> {
        let Some(link) = link else { return Ok(Arc::clone(present)) };
        let view: &dyn View = &PeekView(view);
        let groups = link.external_groups(view).await?;

        let mut entity = present.entity.clone();
        match entity.aliases.iter_mut().find(|it| it.mount_accessor == link.mount_accessor) {
            Some(alias) if alias.groups != groups => alias.groups = groups,
            Some(_) | None => return Ok(Arc::clone(present)),
        }

        let (stamp, graph) = self.cache.begin(&entity.id);
        Profile::load(view, &graph, &*self.mounts, entity, stamp).await.map(Arc::new)
    }

    /// Returns what an entity would get from these groups of an auth method alone.
    pub async fn profile_of_groups(
        &self,
        view: &dyn View,
        mount_accessor: &str,
        groups: &[String],
        now: Timestamp,
    ) -> Result<Profile> {
        let mount_view = self.mount_view(view)?;
        let view: &dyn View = &PeekView(&mount_view);

        let mut alias = EntityAlias::new(mount_accessor, "", now);
        alias.groups = external_groups(view, mount_accessor, groups).await?;
        let mut entity = Entity::new(now);
        entity.set_alias(alias);

        let (stamp, graph) = self.cache.begin(&entity.id);
        Profile::load(view, &graph, &*self.mounts, entity, stamp).await
    }

    /// Creates or updates the alias of a user. Of concurrent first logins, only one commit succeeds,
    /// because all have read the index of the alias.
    pub(crate) async fn store_link(
        &self,
        view: &dyn View,
        link: &Link,
        now: Timestamp,
    ) -> Result<Stored> {
        let found = Entity::by_alias_key(view, &link.alias_key()).await?;
        let is_new = found.is_none();
        let (mut entity, alias) = match found {
            Some(found) => found,
            None if !link.creates => return Ok(Stored::All),
            None => (Entity::new(now), link.new_alias(now)),
        };

        if link.succeeds(&alias) {
            return self.release_name(view, link, entity, &alias, now).await.map(|()| Stored::Part);
        }

        let adopts = link.check_spelling(&alias)? || (is_new && link.is_case_sensitive);
        let matched = matched_groups(view, &link.mount_accessor, &link.groups).await?;
        let spellings = link.check_group_spellings(view, &matched).await?;
        if !spellings.is_empty() {
            return self.adopt_spellings(view, spellings).await.map(|()| Stored::Part);
        }

        let lapsed = self.lapsed(view, &entity).await?;
        if !lapsed.is_empty() {
            return self.drop_lapsed(view, &mut entity, lapsed, now).map(|()| Stored::Part);
        }

        let groups = memberships(matched);
        if is_new || adopts || !link.is_stored_in(&alias, &groups) {
            let spelling = if adopts { Some(link.name.clone()) } else { alias.spelling.clone() };
            self.store_alias(view, link, entity, EntityAlias { spelling, ..alias }, groups, now)
                .await?;
        }
        Ok(Stored::All)
    }

    /// Returns the memberships that block all tokens of an entity.
    async fn lapsed(&self, view: &dyn View, entity: &Entity) -> Result<Vec<Membership>> {
        if entity.aliases.iter().all(|alias| alias.groups.is_empty()) {
            return Ok(Vec::new());
        }

        let (_, graph) = self.cache.begin(&entity.id);
        graph.lapsed(&PeekView(view), Some(&*self.mounts), entity).await
    }

    /// Replaces the lapsed memberships of an entity by a new epoch, so that new tokens work.
    fn drop_lapsed(
        &self,
        view: &dyn View,
        entity: &mut Entity,
        lapsed: Vec<Membership>,
        now: Timestamp,
    ) -> Result<()> {
        let mut chores = Vec::new();
        for Membership { alias, group } in lapsed {
            if let Some(own) = entity.aliases.iter_mut().find(|it| it.id == alias) {
                own.groups.remove(&group);
            }
            chores.push(Chore::External(group, alias));
        }

        entity.end_tokens();
        self.update_entity(view, entity, now)?;
        Chore::schedule(view, chores)
    }

    /// Stores an alias with the groups and the metadata of a link. An entity without aliases is new.
    async fn store_alias(
        &self,
        view: &dyn View,
        link: &Link,
        mut entity: Entity,
        mut alias: EntityAlias,
        groups: BTreeMap<String, String>,
        now: Timestamp,
    ) -> Result<()> {
        let is_new = entity.aliases.is_empty();

        let left = alias.groups.keys().filter(|id| !groups.contains_key(*id)).cloned().collect();
        let (_, graph) = self.cache.begin(&entity.id);
        // The groups of a login can depend on the role or the credential that the user has chosen.
        if !graph.ending_tokens(&PeekView(view), left).await?.is_empty()
            || self.sheds_restriction(view, link, &entity, &alias, [&alias.groups, &groups]).await?
        {
            entity.end_tokens();
        }
        index_groups(view, &alias, &groups)?;

        alias.groups = groups;
        alias.generation = alias.generation.or(link.name_history.map(|it| it.generation));
        alias.updated = now;
        // If the origin of the alias is unknown, an existing alias that no login has used counts as
        // assigned by an operator. This must be decided before the metadata changes.
        alias.is_assigned = alias.is_assigned.or(Some(!is_new && !alias.is_as_logged_in()));
        if let Some(metadata) = &link.metadata {
            alias.metadata.clone_from(metadata);
            alias.is_moved = false;
        }
        if let Some(metadata) = &link.custom_metadata {
            alias.custom_metadata.clone_from(metadata);
        }

        if is_new {
            alias.index(view, &entity)?;
        }
        entity.set_alias(alias);

        if is_new {
            self.create_entity(view, &mut entity).await
        } else {
            self.update_entity(view, &mut entity, now)
        }
    }
}

/// Returns the external groups with one of these names, and the IDs of their aliases.
async fn external_groups(
    view: &dyn View,
    mount_accessor: &str,
    names: &[String],
) -> Result<BTreeMap<String, String>> {
    matched_groups(view, mount_accessor, names).await.map(memberships)
}

async fn matched_groups(
    view: &dyn View,
    mount_accessor: &str,
    names: &[String],
) -> Result<Vec<MatchedGroup>> {
    let found = sdk::read_each(names.to_vec(), |name| async move {
        let key = store::alias_key(mount_accessor, &name);
        let ids = Group::ids_by_alias_key(&PeekView(view), &key).await?;
        Ok(ids.map(|(group, alias)| MatchedGroup { name, group, alias }))
    });
    found.await
}

/// Returns the groups as an entity alias stores them.
fn memberships(matched: Vec<MatchedGroup>) -> BTreeMap<String, String> {
    matched.into_iter().map(|it| (it.group, it.alias)).collect()
}

/// Updates the index of external groups for an alias that gets these groups. A task does this later
/// if the writes do not fit into this commit.
fn index_groups(
    view: &dyn View,
    alias: &EntityAlias,
    groups: &BTreeMap<String, String>,
) -> Result<()> {
    let joined = groups.keys().filter(|id| !alias.groups.contains_key(*id));
    let left = alias.groups.keys().filter(|id| !groups.contains_key(*id));
    let changed: Vec<&String> = joined.chain(left).collect();

    if changed.len() + OTHER_WRITES > view.writes_max() {
        let chore = |id: &String| Chore::External(id.clone(), alias.id.clone());
        return Chore::schedule(view, changed.into_iter().map(chore).collect());
    }

    let index = |id: &String| members::index_external(view, id, &alias.id, groups.contains_key(id));
    changed.into_iter().try_for_each(index)
}
