//! Warns of enforcements that reject the logins of users who have no key and cannot create one.

use std::collections::BTreeSet;

use logical::PeekView;
use sdk::{Context, Result, View};

use super::{
    keys::Keys,
    rules::{Lineage, Targets},
};
use crate::{EntityAlias, IdentityBackend, Profile, entity::ENTITIES};

/// Maximum number of the named entities that a check reads, and of the other entities.
const CHECKED_MAX: usize = 256;
pub(super) const UNCHECKED: &str = "The server could not check whether all affected users have an MFA \
    key. Logins without a key are rejected.";

/// Returns a warning if these enforcements lock users out, or if the check is incomplete. Asks for
/// a confirmation if the caller is one of these users.
pub(super) async fn warning(
    backend: &IdentityBackend,
    cx: Context<'_>,
    lineage: &Lineage,
    mut enforcements: Vec<&Targets>,
) -> Result<Option<String>> {
    let enrols =
        |id: &String| lineage.method(id, 0).is_some_and(|it| it.settings.enable_self_enrollment);
    enforcements.retain(|it| !it.mfa_method_ids.iter().any(enrols));
    let Some(method) = enforcements.first().and_then(|it| it.mfa_method_ids.first()) else {
        return Ok(None);
    };
    let (finding, blocks_caller) = match Box::pin(find(backend, cx, &enforcements)).await {
        Ok(Some(found)) => found,
        Ok(None) => return Ok(None),
        Err(_) => (UNCHECKED.to_owned(), false),
    };

    let flag = cx.request.namespace.flag();
    let text = format!(
        "{finding} Run \"strongroom write{flag} identity/mfa/method/totp/admin-generate \
         method_id={method} entity_id=ID\" for each user, or set enable_self_enrollment on the method."
    );
    if blocks_caller {
        cx.confirm(&text)?;
    }
    Ok(Some(text))
}

/// Describes the users who cannot log in, and reports whether the caller is one of them.
async fn find(
    backend: &IdentityBackend,
    cx: Context<'_>,
    enforcements: &[&Targets],
) -> Result<Option<(String, bool)>> {
    let view: &dyn View = &PeekView(cx.view);
    let own = backend.caller(cx).await?.map(|it| it.entity.id.clone());
    let page = view.list(ENTITIES, "", CHECKED_MAX).await?;
    let mut ids = BTreeSet::from_iter(page.keys);
    ids.extend(
        enforcements.iter().flat_map(|it| &it.identity_entity_ids).take(CHECKED_MAX).cloned(),
    );
    ids.extend(own.clone());
    let covered = sdk::read_each(Vec::from_iter(ids), |id| async move {
        let Some(profile) = backend.profile(view, &id).await? else { return Ok(None) };
        let mut applying = enforcements.to_vec();
        applying.retain(|it| covers(backend, it, &profile));
        if applying.is_empty() || profile.entity.disabled {
            return Ok(None);
        }
        let keys = Keys::of(view, &profile.entity).await?;
        let has_keys =
            applying.iter().all(|it| it.mfa_method_ids.iter().any(|id| keys.get(id).is_some()));
        Ok(Some((profile.entity.id.clone(), has_keys)))
    });
    let covered = covered.await?;
    if covered.is_empty() && !page.more {
        let text = "The enforcement covers no entity of this namespace yet. New users have no MFA \
                    key, so it will reject their logins.";
        return Ok(Some((text.to_owned(), false)));
    }
    let blocked = BTreeSet::from_iter(covered.into_iter().filter(|it| !it.1).map(|it| it.0));
    if blocked.is_empty() && page.more {
        return Ok(Some((UNCHECKED.to_owned(), false)));
    }

    let own = own.filter(|id| blocked.contains(id));
    let blocks_caller = own.is_some();
    let own = own.map(|id| format!(" This includes your own entity {id}, so keep your token."));
    Ok((!blocked.is_empty()).then(|| {
        let text = format!(
            "Entities of this namespace whose logins are rejected for lack of an MFA key: {}{}.{}",
            if page.more { "at least " } else { "" },
            blocked.len(),
            own.unwrap_or_default(),
        );
        (text, blocks_caller)
    }))
}

/// Reports whether an enforcement applies to any login of an entity.
fn covers(backend: &IdentityBackend, targets: &Targets, profile: &Profile) -> bool {
    let covers_alias = |alias: &EntityAlias| {
        let mount = backend.identities.mounts.auth_method(&alias.mount_accessor);
        mount.is_some_and(|it| targets.matches(&alias.mount_accessor, &it.kind, None))
    };
    targets.matches("", "", Some(profile)) || profile.entity.aliases.iter().any(covers_alias)
}
