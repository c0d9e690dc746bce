//! Ends the tokens of an entity if a change of an alias, or a merge, would lift a `deny`.
//!
//! A token stores the *epoch* that its entity had at the login, and its descendants copy it. A token
//! of an earlier epoch allows nothing. One write of the entity thus ends all its tokens, including
//! batch tokens and those of other clusters.
//!
//! A group can have more members than one commit can write. So a change of a group alias only marks
//! the group. A membership that has lost its group alias is then *lapsed*, and blocks all tokens of
//! the entity. The next login drops the membership, and starts a new epoch. The memberships in
//! the restricting groups of a disabled auth method are lapsed too.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use logical::{Error, PeekView, Result, View};

use crate::{
    Entity, EntityAlias, Group, GroupAlias, Identities, Link, Profile, group::GROUPS,
    profile::Graph, store,
};

/// The IDs of the restricting groups of each disabled auth method, by the name key of its accessor.
pub(crate) const DISABLED_METHODS: &str = "disabled-method/";

/// Warning of a request that has ended tokens.
pub(crate) const TOKENS_ENDED: &str = "This change would have lifted a deny rule for existing \
    tokens, so the server rejects them now. The affected users must log in again.";

/// A function that reads the [`Restrictions`] of a namespace.
pub type ReadRestrictions = Box<dyn Fn() -> BoxFuture<'static, Result<Restrictions>> + Send + Sync>;

/// The restrictions in the policies of a namespace that a change of an identity can lift.
#[derive(Debug, Default)]
pub struct Restrictions {
    /// Names of the policies that have a `deny` or a constraint.
    pub policies: BTreeSet<String>,
    /// Templates in `deny` rules, such as `identity.entity.name`. Any token may have such a rule.
    pub templates: BTreeSet<String>,
}

/// Compares the restrictions of entities before and after a change.
pub(crate) struct Comparison<'v> {
    view: &'v dyn View,
    graph: Graph,
    restrictions: Restrictions,
}

/// The profiles that an entity can have. Its external groups count only on the clusters that have
/// their auth method, so each auth method gets a profile of its own.
pub(crate) struct Variants {
    /// The profile without external groups.
    pub(crate) base: Profile,
    by_accessor: BTreeMap<String, Profile>,
}

impl Comparison<'_> {
    /// Returns the profiles of an entity, which need not be stored.
    pub(crate) async fn variants(&self, entity: &Entity) -> Result<Variants> {
        let mut bare = entity.clone();
        for alias in &mut bare.aliases {
            alias.groups.clear();
        }

        let view = &PeekView(self.view);
        let mut by_accessor = BTreeMap::new();
        for alias in entity.aliases.iter().filter(|alias| !alias.groups.is_empty()) {
            let mut member = bare.clone();
            member.set_alias(alias.clone());
            let profile = Profile::in_any_cluster(view, &self.graph, member).await?;
            by_accessor.insert(alias.mount_accessor.clone(), profile);
        }

        Ok(Variants { base: Profile::in_any_cluster(view, &self.graph, bare).await?, by_accessor })
    }

    /// Reports whether a token that has one of the profiles `before` could lose a restriction.
    pub(crate) fn lifts(&self, before: &Variants, after: &Variants) -> bool {
        let lifts = |old: &Profile, new: &Profile| {
            !old.lapsed.is_empty()
                || !self.lost_policies(old, new).is_empty()
                || !self.changed_templates(old, new).is_empty()
        };

        lifts(&before.base, &after.base)
            || before.by_accessor.iter().any(|(accessor, old)| {
                lifts(old, after.by_accessor.get(accessor).unwrap_or(&after.base))
            })
    }

    /// Returns the restricting policies that only `old` has.
    pub(crate) fn lost_policies<'p>(&self, old: &'p Profile, new: &Profile) -> Vec<&'p str> {
        let restricting = old.policies.iter().filter(|it| self.restrictions.policies.contains(*it));
        restricting
            .filter(|it| new.policies.binary_search(it).is_err())
            .map(String::as_str)
            .collect()
    }

    /// Returns the templates of `deny` rules that lose the value that they have in `old`.
    pub(crate) fn changed_templates(&self, old: &Profile, new: &Profile) -> Vec<&str> {
        let templates = self.restrictions.templates.iter().map(String::as_str);
        templates.filter(|it| old.value(it).is_some() && old.value(it) != new.value(it)).collect()
    }

    /// Reports whether an entity could lose a restriction by leaving an external group.
    async fn restricts_members(&self, group: &str, alias: &GroupAlias) -> Result<bool> {
        let mut own = EntityAlias::new(&alias.mount_accessor, "", alias.created);
        own.groups.insert(group.to_owned(), alias.id.clone());
        let mut member = Entity::new(alias.created);
        member.set_alias(own);

        let Variants { base, by_accessor } = self.variants(&member).await?;
        Ok(by_accessor.values().any(|old| {
            !self.lost_policies(old, &base).is_empty()
                || !self.changed_templates(old, &base).is_empty()
        }))
    }
}

impl Entity {
    /// Returns the present epoch of the tokens that have one of this entity's IDs.
    pub fn epoch(&self, id: &str) -> u64 {
        self.epochs.get(id).copied().unwrap_or_default()
    }

    /// Starts a new epoch, which ends all tokens. The caller stores the entity.
    pub(crate) fn end_tokens(&mut self) {
        for id in self.merged_ids.iter().chain([&self.id]) {
            let epoch = self.epochs.entry(id.clone()).or_default();
            *epoch = epoch.saturating_add(1);
        }
    }
}

impl Profile {
    /// Reports whether the entity has ended a token with this entity ID and epoch.
    pub fn has_ended(&self, id: &str, epoch: u64) -> bool {
        epoch < self.entity.epoch(id) || !self.lapsed.is_empty()
    }
}

impl Identities {
    /// Sets the source of the namespace's restrictions. This crate cannot read policies itself.
    pub fn read_restrictions_with(&self, read: ReadRestrictions) {
        drop(self.restrictions.set(read));
    }

    /// Starts a comparison. Takes the view of the identity mount.
    pub(crate) async fn comparison<'v>(&self, view: &'v dyn View) -> Result<Comparison<'v>> {
        let restrictions = match self.restrictions.get() {
            Some(read) => read().await?,
            None => Restrictions::default(),
        };
        Ok(Comparison { view, graph: Graph::default(), restrictions })
    }

    /// Returns the templates that the `deny` rules of the namespace use.
    pub(crate) async fn deny_templates(&self, view: &dyn View) -> Result<BTreeSet<String>> {
        Ok(self.comparison(view).await?.restrictions.templates)
    }

    /// Ends the tokens of the members of an auth method's restricting groups. Call this in the
    /// transaction that disables the method, with the view of the namespace.
    ///
    /// Does nothing for a local method, because a performance secondary cannot write identities.
    pub async fn end_members_of(&self, view: &dyn View, accessor: &str) -> Result<()> {
        if self.mounts.auth_method(accessor).is_none_or(|method| method.is_local) {
            return Ok(());
        }

        // A damaged group counts as restricting, and must not prevent the disabling.
        let mount_view = self.mount_view(view)?;
        let peek: &dyn View = &PeekView(&mount_view);
        let groups = sdk::read_each(store::list(peek, GROUPS).await?, |id| async move {
            let Some(group) = Error::unless_damaged(Group::by_id(peek, &id).await)? else {
                return Ok(Some((id, None)));
            };
            let alias = group.and_then(|it| it.alias).filter(|it| it.mount_accessor == accessor);
            Ok(alias.map(|alias| (id, Some(alias))))
        });
        let groups: Vec<(String, Option<GroupAlias>)> = groups.await?;
        if groups.is_empty() {
            return Ok(());
        }

        let comparison = self.comparison(peek).await?;
        let mut restricting = BTreeSet::new();
        for (id, alias) in groups {
            let restricts = match alias {
                Some(it) => Error::unless_damaged(comparison.restricts_members(&id, &it).await)?,
                None => None,
            };
            if restricts.unwrap_or(true) {
                restricting.insert(id);
            }
        }

        if restricting.is_empty() {
            return Ok(());
        }
        store::put(&mount_view, DISABLED_METHODS, &store::name_key(accessor), &restricting)
    }

    /// Replaces or removes one alias of an entity, and stores the entity. The indexes do not change.
    /// Ends the entity's tokens if they would lose a restriction, and reports whether it did.
    pub(crate) async fn replace_alias(
        &self,
        view: &dyn View,
        entity: &mut Entity,
        id: &str,
        alias: Option<EntityAlias>,
        now: Timestamp,
    ) -> Result<bool> {
        let comparison = self.comparison(view).await?;
        let before = comparison.variants(entity).await?;

        match alias {
            Some(alias) => entity.set_alias(alias),
            None => entity.aliases.retain(|known| known.id != id),
        }

        let ends = comparison.lifts(&before, &comparison.variants(entity).await?);
        if ends {
            entity.end_tokens();
        }
        self.update_entity(view, entity, now).map(|()| ends)
    }

    /// Reports whether an entity would lose a restriction if a login changed the groups of `alias`
    /// from `before` to `after`. Returns false for a renewal, whose user cannot choose the groups.
    pub(crate) async fn sheds_restriction(
        &self,
        view: &dyn View,
        link: &Link,
        entity: &Entity,
        alias: &EntityAlias,
        [before, after]: [&BTreeMap<String, String>; 2],
    ) -> Result<bool> {
        if !link.is_complete_login() || before.keys().all(|id| after.contains_key(id)) {
            return Ok(false);
        }

        let [before, after] = [before, after].map(|groups| {
            let mut member = entity.clone();
            member.set_alias(EntityAlias { groups: groups.clone(), ..alias.clone() });
            member
        });

        let comparison = self.comparison(view).await?;
        let before = comparison.variants(&before).await?;
        Ok(comparison.lifts(&before, &comparison.variants(&after).await?))
    }

    /// Replaces or removes the alias of a group, and stores the group. Reports whether this blocks the
    /// tokens of its members. After a rename, they stay members until their next login or renewal.
    pub(crate) async fn replace_group_alias(
        &self,
        view: &dyn View,
        group: &mut Group,
        alias: Option<GroupAlias>,
        now: Timestamp,
    ) -> Result<bool> {
        let mut lapses = false;
        if let Some(old) = &group.alias {
            let kept = alias.as_ref().filter(|new| new.id == old.id);
            lapses = kept.is_none_or(|new| new.mount_accessor != old.mount_accessor);

            if !group.ends_tokens && kept.is_none_or(|new| new.key() != old.key()) {
                let comparison = self.comparison(view).await?;
                group.ends_tokens = comparison.restricts_members(&group.id, old).await?;
            }
        }

        group.set_alias(view, alias)?;
        self.put_group(view, group, now).await?;
        Ok(lapses && group.ends_tokens)
    }
}
