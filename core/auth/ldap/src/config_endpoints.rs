//! The endpoints that read and write the configuration of a mount.

use std::sync::Arc;

use sdk::{Changes, Context, NoRotation, Nothing, Reply, Result, WithUnset};

use crate::{
    LdapMethod,
    config::{CONFIG, Config},
    directory::{Directory, Question},
    rotation,
};

const BINDINGS_DISABLED: &str = "Names are no longer bound to directory entries. Whoever gets the name \
    of a former user inherits that user's entity and record in users/, and entries with the same alias \
    share an entity. The stored bindings are kept, and apply again with disable_name_bindings=false.";

pub(crate) async fn read(
    _: &LdapMethod,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<WithUnset<Config, NoRotation>>> {
    Reply::new(&WithUnset::new(CONFIG.get_or_default(cx.view).await?))
}

/// Updates the configuration, and warns of its problems. An unreachable directory only causes a
/// warning.
pub(crate) async fn write(
    _: &LdapMethod,
    cx: Context<'_>,
    changes: Changes<Config>,
) -> Result<Reply> {
    let before = CONFIG.get(cx.view).await?;
    let changes = changes.ignoring_empty(&["tls_min_version", "tls_max_version"]);
    let mut config = changes.apply(before.as_ref())?;
    config.normalize();
    config.check_lengths()?;
    config.token.validate()?;

    let directory = Directory::try_from(config)?;
    let mut reply = directory.warn(Reply::none());
    let config = &directory.config;

    let was_disabled = before.as_ref().is_some_and(|it| it.disable_name_bindings);
    if config.disable_name_bindings && !was_disabled {
        reply = reply.with_warning(BINDINGS_DISABLED);
    }

    let before = before.as_ref().unwrap_or(config);
    if before.binddn != config.binddn || before.bindpass != config.bindpass {
        // A new `binddn` or `bindpass` ends an unfinished rotation.
        rotation::NEXT.delete(cx.view)?;
    } else if before.password_policy != config.password_policy
        && rotation::NEXT.get(cx.view).await?.is_some()
    {
        // The directory may already have the rotation's new password, so it stays.
        reply = reply.with_warning(
            "password_policy does not apply to the unfinished rotation; if the directory refuses \
             its password, rotate again",
        );
    }
    CONFIG.put(cx.view, config)?;

    // An import has no caller, and must not need the directory.
    if cx.caller.is_some() && directory.can_find_users() && directory.check().is_ok() {
        let next_bindpass = rotation::NEXT.get(cx.view).await?;
        let question =
            Question { directory: Arc::new(directory), name: String::new(), next_bindpass };
        // The check has its own queue. That of logins may be full of requests that wait for the
        // server which this write replaces.
        let checked = cx.once_at("config", question.clone(), question.check_directory()).await?;
        reply = reply.with_warnings(Option::clone(&checked));
    }
    Ok(reply)
}
