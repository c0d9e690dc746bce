//! Checks and stores what a login reports about the names of its user.
//!
//! One user can have several names in an auth method. A name is *bound* once a stored record says
//! to which user it belongs. An *unbound* name may belong to the user who logs in. It grants
//! nothing, but the login must not evade its restrictions.

use activation::Active;
use identity::mfa::PendingLogin;
use logical::{Code, Login, Memo, PeekView, Refusal, Result, UnboundName, View};
use policy::Policy;

use crate::{replica::Replica, stages::Authorized};

/// Stores the records of a login, which bind names to its user. Returns a refusal if the login
/// would evade the restrictions of a name that is not bound yet.
///
/// A refused login binds its own name too, so that a user with two such names can bind both.
pub(super) async fn store_and_check(
    active: &Active,
    request: &Authorized<'_>,
    view: &dyn View,
    memo: &Memo,
    login: &Login,
) -> Result<Option<Refusal>> {
    if !login.records.is_empty() {
        Replica(active).store_login_records(request, view, memo, &login.records).await?;
    }

    for name in &login.unbound_names {
        if restricts(request, view, name).await? {
            let mount = request.target.mount.info.path.as_str();
            tracing::warn!(mount, user = ?login.display_name, "refused a user: {}", name.refusal);
            return Ok(Some(Refusal::new(Code::PermissionDenied, &name.refusal)));
        }
    }
    Ok(None)
}

/// Chooses the entity of a user with several names. Fails if another of these entities has a
/// restricting policy that the login would evade.
pub(super) async fn choose_entity(
    request: &Authorized<'_>,
    view: &dyn View,
    pending: &mut PendingLogin,
) -> Result<()> {
    let state = request.identified.namespace();
    let identities = &state.access.identities;
    let now = request.identified.now;

    for other in identities.choose_entity(view, &state.namespace, pending, now).await? {
        if any_denies(request, view, &other.policies).await? {
            let restriction = "has a restricting policy that this login lacks";
            return Err(other.alias.evaded(&state.namespace.flag(), restriction));
        }
    }
    Ok(())
}

/// Reports whether the policies and groups of a name have a `deny` or a constraint, or demand MFA.
async fn restricts(request: &Authorized<'_>, view: &dyn View, name: &UnboundName) -> Result<bool> {
    let access = &request.identified.namespace().access;
    let now = request.identified.now;
    let mut policies = name.policies.clone();

    if !name.groups.is_empty() {
        let accessor = &request.target.mount.info.accessor;
        let profile =
            access.identities.profile_of_groups(view, accessor, &name.groups, now).await?;
        if access.identities.enforces_mfa_on(view, &profile).await? {
            return Ok(true);
        }
        policies.extend(profile.policies.iter().cloned());
    }
    any_denies(request, view, &policies).await
}

/// Reports whether any of the named policies has a `deny` or a constraint.
async fn any_denies(request: &Authorized<'_>, view: &dyn View, names: &[String]) -> Result<bool> {
    let policies = &request.identified.namespace().access.policies;
    for name in names {
        let stored = policies.get(&PeekView(view), name, request.identified.now).await?;
        if stored.is_some_and(|it| may_deny(name, &it.text)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reports whether a policy has a `deny` or a constraint. One that cannot be parsed counts as such.
fn may_deny(name: &str, text: &str) -> bool {
    Policy::parse(name, text).ok().is_none_or(|policy| policy.restricts())
}
