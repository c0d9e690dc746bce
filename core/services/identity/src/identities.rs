//! The identity store of a namespace, as tokens and `sys/` use it.

use std::sync::{Arc, OnceLock};

use logical::{Error, PeekView, PrefixView, Result, View};

use crate::{
    Entity, Group, Profile,
    cache::Cache,
    entity::{ENTITIES, MERGED},
    epochs::DISABLED_METHODS,
    group::GROUPS,
    members::{MEMBER_OF, MEMBERS, PENDING},
    store,
};

/// Access to the mount table of the namespace.
pub trait Mounts: Send + Sync {
    /// Returns the storage folder of the identity mount, or `None` if the table is closed.
    fn identity_prefix(&self) -> Option<String>;

    /// Returns the enabled auth method with an accessor.
    fn auth_method(&self, accessor: &str) -> Option<AuthMount>;

    /// Reports whether an auth method of this type is enabled.
    fn has_auth_type(&self, _kind: &str) -> bool {
        false
    }

    /// Reports whether the server has a built-in auth method of this type, enabled or not.
    fn is_builtin_auth_type(&self, _kind: &str) -> bool {
        false
    }

    /// Fails while an unknown accessor may be that of an auth method whose record is damaged.
    fn check_auth_methods(&self) -> Result<()> {
        Ok(())
    }
}

/// An auth method, as aliases show it.
#[derive(Clone, Debug)]
pub struct AuthMount {
    /// Path, such as `auth/userpass/`.
    pub path: String,
    /// Type, such as `userpass`.
    pub kind: String,
    /// Whether the mount is local.
    pub is_local: bool,
}

/// A selection of the cached profiles of a namespace.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Profiles<'a> {
    /// The profile of the entity with this ID.
    OfEntity(&'a str),
    /// The profiles that may depend on the group with this ID.
    OfGroup(&'a str),
    /// The profiles of all entities.
    All,
}

/// Key in the memo of a request that a performance secondary has forwarded: the accessor of a local
/// auth method of that secondary, for which the request may create an alias.
#[derive(PartialEq)]
pub struct SecondaryAccessor(pub String);

/// The entities and groups of one namespace. Public methods take the view of the whole namespace.
pub struct Identities {
    pub(crate) mounts: Arc<dyn Mounts>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) inherited_mfa: OnceLock<crate::mfa::ReadRules>,
    pub(crate) restrictions: OnceLock<crate::ReadRestrictions>,
}

impl Identities {
    /// Creates the store. Nothing is read before it is needed.
    pub fn new(mounts: Arc<dyn Mounts>) -> Self {
        Self {
            mounts,
            cache: Arc::new(Cache::new()),
            inherited_mfa: OnceLock::new(),
            restrictions: OnceLock::new(),
        }
    }

    /// Returns the profile of an entity, or of the one into which it was merged. Returns `None` for
    /// a deleted entity.
    ///
    /// The result is cached for other requests. So the transaction must not have written entities or
    /// groups, or read them with [`View::get`].
    pub async fn profile(&self, view: &dyn View, id: &str) -> Result<Option<Arc<Profile>>> {
        match self.cache.find(id) {
            Some(profile) => Ok(Some(profile)),
            None => Box::pin(self.profile_in_mount(&self.mount_view(view)?, id)).await,
        }
    }

    /// Reports whether a profile still shows the stored state. Takes no lock.
    pub fn is_current(&self, profile: &Profile) -> bool {
        self.cache.is_current(profile.stamp)
    }

    /// Returns the cached profiles that depend on a key within the namespace.
    ///
    /// A standby can read some keys of a commit before it learns of the commit. So the indexes of
    /// members count here too, although a change of an index alone changes no membership.
    pub fn dependents<'k>(&self, key: &'k str) -> Option<Profiles<'k>> {
        const OF_ALL: [&str; 5] = [MERGED, MEMBERS, MEMBER_OF, PENDING, DISABLED_METHODS];

        // The data of a mount is below `logical/<uuid>/`.
        let rest = key.splitn(3, '/').nth(2)?;
        let profiles = match rest.strip_prefix(ENTITIES) {
            Some(id) => Profiles::OfEntity(id),
            None if OF_ALL.iter().any(|folder| rest.starts_with(folder)) => Profiles::All,
            None => Profiles::OfGroup(rest.strip_prefix(GROUPS)?),
        };

        key.starts_with(&self.mounts.identity_prefix()?).then_some(profiles)
    }

    /// Drops cached profiles, after another node or cluster has changed their records.
    pub fn outdate(&self, profiles: Profiles<'_>) {
        match profiles {
            Profiles::OfEntity(id) => self.cache.forget(&format!("{ENTITIES}{id}")),
            Profiles::OfGroup(id) => self.cache.forget(&format!("{GROUPS}{id}")),
            Profiles::All => self.cache.forget_all(),
        }
    }

    /// Ends the memberships in external groups that come from an auth method, after the commit that
    /// disables it. Call this after the change of the mount table.
    pub fn auth_method_disabled(&self, view: &dyn View) {
        let cache = Arc::clone(&self.cache);
        view.on_commit(Box::new(move || cache.forget_all()));
    }

    /// Returns the entity with a name.
    pub async fn entity_by_name(&self, view: &dyn View, name: &str) -> Result<Option<Entity>> {
        Entity::by_name(&PeekView(&self.mount_view(view)?), name).await
    }

    /// Returns the entity with an ID, or the one into which it was merged.
    pub async fn entity_by_id(&self, view: &dyn View, id: &str) -> Result<Option<Entity>> {
        Entity::follow(&PeekView(&self.mount_view(view)?), id).await
    }

    /// Returns the only entity that has a text as its name or ID. The ID of a merged entity counts.
    pub async fn entity_by_name_or_id(&self, view: &dyn View, text: &str) -> Result<Entity> {
        if text.is_empty() {
            return Err(Error::invalid("missing entity; give its name or ID"));
        }

        let by_name = self.entity_by_name(view, text).await?;
        let by_id = self.entity_by_id(view, text).await?;

        match (by_name, by_id) {
            (Some(named), Some(other)) if named.id != other.id => Err(Error::invalid(format!(
                "this is the name of one entity and the ID of another; give {:?} for the first, or \
                 {:?} for the second",
                named.id, other.name
            ))),
            (Some(entity), _) | (None, Some(entity)) => Ok(entity),
            (None, None) => Err(Error::invalid(
                "no entity in this namespace has this name or ID; to find the entity of a \
                 username, use identity/lookup/entity",
            )),
        }
    }

    /// Returns the number of entities.
    pub async fn entity_count(&self, view: &dyn View) -> Result<usize> {
        Ok(store::list(&self.mount_view(view)?, ENTITIES).await?.len())
    }

    /// Returns the entities and the groups that have one of these policies themselves. Reads all
    /// entities and groups.
    pub async fn holders(
        &self,
        view: &dyn View,
        policies: &[String],
    ) -> Result<(Vec<Entity>, Vec<Group>)> {
        let view = self.mount_view(view)?;
        let is_wanted = |name: &String| policies.contains(&name.to_lowercase());
        let holds = |names: &[String]| names.iter().any(is_wanted);

        let mut entities = Entity::all(&view).await?;
        entities.retain(|entity| holds(&entity.policies));

        let mut groups = Group::all(&view).await?;
        groups.retain(|group| holds(&group.policies));

        Ok((entities, groups))
    }

    /// Works like [`profile`](Self::profile) with the view of the identity mount.
    pub(crate) async fn profile_in_mount(
        &self,
        view: &dyn View,
        id: &str,
    ) -> Result<Option<Arc<Profile>>> {
        if let Some(profile) = self.cache.find(id) {
            return Ok(Some(profile));
        }

        let view: &dyn View = &PeekView(view);
        let mut present = id.to_owned();
        let profile = loop {
            let (stamp, graph) = self.cache.begin(&present);
            let Some(entity) = Entity::follow(view, &present).await? else { return Ok(None) };
            if entity.id == present {
                break Profile::load(view, &graph, &*self.mounts, entity, stamp).await?;
            }

            // After a merge, the stamp must be that of the remaining entity.
            present = entity.id;
        };

        profile.check_size()?;
        let profile = Arc::new(profile);
        self.cache.insert(id, &profile);
        Ok(Some(profile))
    }

    /// Invalidates the cached data that depends on a record, once the transaction has committed.
    pub(crate) fn invalidate_on_commit(&self, view: &dyn View, folder: &str, id: &str) {
        let cache = Arc::clone(&self.cache);
        let key = format!("{folder}{id}");
        view.on_commit(Box::new(move || cache.forget(&key)));
    }

    /// Adds a new entity to the list of names, after the commit. All profiles stay cached, because no
    /// token has this ID yet.
    pub(crate) fn entity_created(&self, view: &dyn View, id: &str) {
        let cache = Arc::clone(&self.cache);
        let id = id.to_owned();
        view.on_commit(Box::new(move || cache.entity_names.outdate(&id)));
    }

    /// Restricts the view of a namespace to its identity mount.
    pub(crate) fn mount_view<'v>(&self, view: &'v dyn View) -> Result<PrefixView<'v>> {
        let closed =
            || Error::unavailable("the mount table is closed; retry the request", "not active");
        Ok(PrefixView::new(view, self.mounts.identity_prefix().ok_or_else(closed)?))
    }
}
