//! Chooses the entity of a user who has several names in one auth method.
//!
//! The auth method reports *candidates*, which are the user's own names, and *unbound names*, which
//! may belong to someone else. The login gets the entity of at most one candidate. The entities of
//! the other names still count, so that a user cannot evade their restrictions.
//!
//! A candidate is a *current* name or a *former* one, such as the name before a rename.
//! `Login::kept_aliases` lists the former names. A former name is ignored, together with its
//! entity, unless its alias is [unchanged since a login](EntityAlias::is_as_logged_in).
//!
//! An alias is *assigned* if an operator, and not a login, has given its name to the entity.

use std::sync::Arc;

use jiff::Timestamp;
use logical::{Alias, Code, Error, Login, Namespace, PeekView, Result, View};

use crate::{Entity, EntityAlias, Identities, Link, Profile, mfa::PendingLogin, store};

/// An entity that one of a user's names has, but that the login does not get.
pub struct OtherEntity {
    /// Its policies that the login lacks. The login must fail if one of them restricts access.
    pub policies: Vec<String>,
    /// The alias that leads to the entity.
    pub alias: EntityAlias,
}

/// The entity of one of a login's candidates.
struct OwnEntity {
    candidate: Alias,
    entity: Entity,
    alias: EntityAlias,
}

impl Identities {
    /// Gives a login the entity of one of its candidates (see [`preferred`]). Fails if the entity of any
    /// of its names is disabled. [`admit_login`](Self::admit_login) applies the MFA of all of them.
    pub async fn choose_entity(
        &self,
        view: &dyn View,
        namespace: &Namespace,
        pending: &mut PendingLogin,
        now: Timestamp,
    ) -> Result<Vec<OtherEntity>> {
        let mount = &self.mount_view(view)?;
        let candidates = std::mem::take(&mut pending.login.alias_candidates);
        let unbound = pending.login.unbound_names.iter().filter_map(|it| it.alias.clone());
        let mut unbound: Vec<String> = unbound.collect();
        // There is nothing to choose if the user has no name besides that of the login's alias.
        if candidates.iter().map(|it| &it.name).chain(&unbound).all(|it| pending.has_alias(it)) {
            return Ok(Vec::new());
        }

        let own = own_entities(mount, namespace, pending, &candidates).await?;
        let chosen = preferred(&own, &pending.login);
        if let Some(chosen) = chosen {
            pending.login.alias = Some(chosen.candidate.clone());
        } else if let Some(former) = replace_former_alias(&mut pending.login, &candidates) {
            unbound.push(former.name);
        }
        let chosen = chosen.map(|it| it.entity.id.clone());

        let mut others: Vec<_> = own.into_iter().map(|it| (it.entity, it.alias)).collect();
        for name in &unbound {
            others.extend(find_by_alias_name(mount, pending, name).await?);
        }
        others.retain(|(entity, _)| Some(&entity.id) != chosen.as_ref());

        if let Some((_, alias)) = others.iter().find(|(entity, _)| entity.disabled) {
            return Err(alias.evaded(&namespace.flag(), "is disabled"));
        }

        pending.other_entities = others.iter().map(|(entity, _)| entity.id.clone()).collect();
        self.policies_of_others(view, pending, chosen, others, now).await
    }

    /// Returns, for each of the other entities, its policies that neither the login nor the chosen
    /// entity has.
    async fn policies_of_others(
        &self,
        view: &dyn View,
        pending: &PendingLogin,
        chosen: Option<String>,
        others: Vec<(Entity, EntityAlias)>,
        now: Timestamp,
    ) -> Result<Vec<OtherEntity>> {
        if others.is_empty() {
            return Ok(Vec::new());
        }
        let Some(link) = pending.link() else { return Ok(Vec::new()) };

        // Without a chosen entity, the ID is empty and finds no profile. The user then counts as a
        // new entity, which has only the groups that this login reports.
        let own = match self.profile_after_login(view, &chosen.unwrap_or_default(), &link).await? {
            Some(profile) => profile,
            None => {
                Arc::new(self.profile_of_groups(view, &pending.accessor, &link.groups, now).await?)
            }
        };

        let mut compared = Vec::new();
        for (entity, alias) in others {
            let Some(other) = self.profile_after_login(view, &entity.id, &link).await? else {
                continue;
            };
            let mut policies = other.policies.to_vec();
            policies
                .retain(|it| !own.policies.contains(it) && !pending.login.policies.contains(it));
            compared.push(OtherEntity { policies, alias });
        }
        Ok(compared)
    }

    /// Returns the profile that an entity would have after this login.
    async fn profile_after_login(
        &self,
        view: &dyn View,
        id: &str,
        link: &Link,
    ) -> Result<Option<Arc<Profile>>> {
        let mount = &self.mount_view(view)?;
        let Some(present) = self.profile_in_mount(mount, id).await? else { return Ok(None) };
        self.profile_after(mount, &present, Some(link.clone())).await.map(Some)
    }
}

impl EntityAlias {
    /// Reports whether a login has used the alias with its present name and entity. Metadata shows
    /// this, because only logins set it, and renaming the alias clears it.
    pub(crate) fn is_as_logged_in(&self) -> bool {
        !self.metadata.is_empty() && !self.is_moved
    }

    /// Logs and returns the error for a login that would evade a restriction of this alias's entity.
    /// `restriction` completes the sentence "The entity …".
    pub fn evaded(&self, namespace_flag: &str, restriction: &str) -> Error {
        self.refusal(format!(
            "permission denied: you also have the name {:?}, whose entity {restriction}. If you \
             can log in with this name but have not yet, try it once. If you already have two \
             entities, ask an administrator to merge the entities. If another person has the name \
             too, ask for a name of your own in the directory. If the alias is obsolete, an \
             administrator can run \"strongroom delete{namespace_flag} \
             identity/entity-alias/id/{}\", which lifts the restriction for everybody with the name.",
            self.name, self.id
        ))
    }

    fn refusal(&self, text: String) -> Error {
        tracing::warn!(mount_accessor = self.mount_accessor, "refused a user: {text}");
        Error::new(Code::PermissionDenied, text)
    }
}

/// Returns the entities of a login's candidates, in their order. Fails if one of them is disabled.
/// Skips a former name unless its alias is unchanged since a login.
async fn own_entities(
    mount: &dyn View,
    namespace: &Namespace,
    pending: &PendingLogin,
    candidates: &[Alias],
) -> Result<Vec<OwnEntity>> {
    let mut own = Vec::new();
    for candidate in candidates {
        let Some((entity, alias)) = find_by_alias_name(mount, pending, &candidate.name).await?
        else {
            continue;
        };
        // An operator may have created, renamed or moved this alias for the next owner of the name.
        if pending.login.kept_aliases.contains(&candidate.name) && !alias.is_as_logged_in() {
            continue;
        }

        if entity.disabled {
            return Err(disabled_entity_error(namespace, &entity, &alias));
        }
        own.push(OwnEntity { candidate: candidate.clone(), entity, alias });
    }

    Ok(own)
}

/// Returns the entity that the login gets, which is normally that of the first candidate.
///
/// The exception is a first candidate that is a former name. The first of these then wins:
///
/// - The first current name, if its alias is assigned. Later current names are not considered.
/// - The last former name whose alias is assigned.
/// - The first candidate.
///
/// An alias that only a login has created does not replace the first candidate, because that login
/// may have been another person's.
fn preferred<'a>(own: &'a [OwnEntity], login: &Login) -> Option<&'a OwnEntity> {
    let is_former = |it: &&OwnEntity| login.kept_aliases.contains(&it.candidate.name);
    let Some(first) = own.first().filter(is_former) else { return own.first() };

    // An alias from an import or from a release up to 0.5.0 may not record whether it is assigned.
    // It then counts as assigned unless it is unchanged since a login. But if such a release had
    // already tied the current name to this user (`has_older_binding`), it ignored that alias. The
    // alias then does not count, because an upgrade must not change the user's entity.
    let was_prepared = |alias: &EntityAlias| !login.has_older_binding && !alias.is_as_logged_in();
    let present = own.iter().find(|it| !is_former(it));
    let present = present.filter(|it| it.alias.is_assigned.unwrap_or(was_prepared(&it.alias)));

    // The LDAP auth method lists the names that a user has lost from the oldest to the newest. So
    // the search from the end prefers the newer name.
    let former = own.iter().filter(is_former).rfind(|it| it.alias.is_assigned == Some(true));
    present.or(former).or(Some(first))
}

/// If the login's alias is a former name, replaces it with the first current name. Returns the
/// replaced alias.
///
/// A login without a chosen entity would otherwise get the one that [`own_entities`] has skipped.
/// That entity's restrictions count until the user has an entity of her own.
fn replace_former_alias(login: &mut Login, candidates: &[Alias]) -> Option<Alias> {
    let is_former = |it: &Alias| login.kept_aliases.contains(&it.name);
    let current = candidates.iter().find(|it| !is_former(it))?;
    let alias = login.alias.as_mut().filter(|it| is_former(it))?;

    Some(std::mem::replace(alias, current.clone()))
}

fn disabled_entity_error(namespace: &Namespace, entity: &Entity, alias: &EntityAlias) -> Error {
    alias.refusal(format!(
        "permission denied: the entity of your name {:?} is disabled. If that is not intended, an \
         administrator can run \"strongroom write{} identity/entity/id/{} disabled=false\".",
        alias.name,
        namespace.flag(),
        entity.id
    ))
}

/// Returns the entity and the alias that have this name in the auth method of the login.
async fn find_by_alias_name(
    mount: &dyn View,
    pending: &PendingLogin,
    name: &str,
) -> Result<Option<(Entity, EntityAlias)>> {
    Entity::by_alias_key(&PeekView(mount), &store::alias_key(&pending.accessor, name)).await
}
