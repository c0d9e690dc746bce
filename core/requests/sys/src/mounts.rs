//! `sys/mounts` and `sys/auth`: list, enable, tune and disable secrets engines and auth methods.
//!
//! `mounts/auth/…` and `auth/…` reach the same auth methods, so the routes declare them as twins:
//! paths that share their `deny` rules. The comment of the crate explains these declarations.

use std::collections::BTreeMap;

use access::RevokeMode;
use logical::{AwaitedRevocation, budget};
use mount::{Mount, MountClass};
use sdk::{Context, Error, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Warning};
use serde::Deserialize;

use crate::{
    Services,
    mount_info::{self, MountDetails, TuneSettings},
    mount_params::{self, Enable, Tune},
    plugin_mounts,
    policy_gaps::mount_change::Change,
    survivors,
};

#[derive(Deserialize, JsonSchema)]
struct MountPath {
    /// Path of the mount.
    path: String,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    secrets_engine_routes(routes);
    auth_method_routes(routes);
}

fn secrets_engine_routes(routes: &mut Routes<Services>) {
    routes
        .at("mounts", "Lists the secrets engines.")
        .distinct()
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(list);

    routes
        .at("mounts/:path*/tune", "Reads or changes the settings of a mount.")
        .distinct()
        .reaches_from("mounts/auth/:first/:path*", &["auth/:first/:path*"])
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(read_tune)
        .write(tune)
        .lacks(mount_params::LACKING_AT_TUNING)
        .changing_dependencies();

    routes
        .at("mounts/:path*", "Enables, reads or disables a secrets engine.")
        .distinct()
        .reaches_from("mounts/auth/:first/:path*", &["auth/:first/:path*"])
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(read)
        .write(enable)
        .lacks(mount_params::LACKING_AT_ENABLING)
        .tolerates(&["config.options"])
        .delete(disable)
        .warning_of_other_clusters(survivors::OF_SHARED_MOUNT)
        .changing_dependencies();
}

fn auth_method_routes(routes: &mut Routes<Services>) {
    routes
        .at("auth", "Lists the auth methods.")
        .distinct()
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .read(list);

    routes
        .at("auth/:path*/tune", "Reads or changes the settings of an auth method.")
        .distinct()
        .reaches(&["mounts/auth/:path*/tune"])
        .closing_alone("mounts/auth/:path*/tune")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .auth(PathAuth::Sudo)
        .read(read_tune)
        .write(tune)
        .lacks(mount_params::LACKING_AT_TUNING)
        .changing_dependencies();

    routes
        .at("auth/:path*", "Enables, reads or disables an auth method.")
        .distinct()
        .reaches(&["mounts/auth/:path*"])
        .closing_alone("mounts/auth/:path*")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .auth(PathAuth::Sudo)
        .read(read)
        .write(enable)
        .lacks(mount_params::LACKING_AT_ENABLING)
        .tolerates(&["config.options"])
        .delete(disable)
        .warning_of_other_clusters(survivors::OF_SHARED_MOUNT)
        .changing_dependencies();
}

/// Returns the class of mounts that the endpoint of a request manages.
fn class(cx: &Context<'_>) -> MountClass {
    if cx.path.starts_with("auth") { MountClass::Auth } else { MountClass::Secret }
}

async fn list(
    sys: &Services,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<BTreeMap<String, MountDetails>>> {
    let mounts = sys.mounts()?.list(class(&cx));
    budget::spend(mounts.len()).await;
    let mut shown = BTreeMap::new();
    for mount in &mounts {
        shown.insert(mount.record.path.clone(), mount_info::details(sys, cx.view, mount).await?);
    }
    Ok(Reply::new(&shown)?.with_top_level_data())
}

async fn read(sys: &Services, cx: Context<'_>, input: MountPath) -> Result<Reply<MountDetails>> {
    let class = class(&cx);
    let path = input.path.trim_end_matches('/');

    // The Terraform provider reads auth methods at `mounts/auth/…`.
    let Some(mount) = sys.mounts()?.at(&format!("{}{path}", class.prefix())) else {
        return Err(Error::invalid(match class {
            MountClass::Secret => format!("No secret engine mount at {path}/"),
            MountClass::Auth => format!("No auth engine at {path}/"),
        }));
    };

    let details = mount_info::details(sys, cx.view, &mount).await?;
    Ok(Reply::new(&details)?.with_top_level_data())
}

async fn read_tune(
    sys: &Services,
    cx: Context<'_>,
    input: MountPath,
) -> Result<Reply<TuneSettings>> {
    let path = format!("{}{}", class(&cx).prefix(), input.path);
    let mounts = sys.mounts()?;
    let Some(mount) = mounts.at(&path) else {
        let path = path.trim_end_matches('/');
        return Err(Error::invalid(format!("cannot fetch sysview for path \"{path}/\"")));
    };
    Ok(Reply::new(&mount_info::tune_settings(&mount, mounts.system_ttls()))?.with_top_level_data())
}

async fn tune(sys: &Services, cx: Context<'_>, input: Tune) -> Result<Reply> {
    let path = format!("{}{}", class(&cx).prefix(), input.path);
    let mut changes = mount_params::tune(input)?;

    // An upgrade to KV version 2 changes the paths of all secrets. It must lift no `deny`, and the
    // reply warns of the grants that no longer match.
    let mut consequences = Vec::new();
    if let Some(mount) = sys.mounts()?.at(&path) {
        mount_params::skip_fixed_nulls(&mount, &cx.request.data, &mut changes);
        plugin_mounts::check_tuning(sys, &cx, &mount, &mut changes).await?;
        if let Some(options) = changes.options.as_ref().filter(|_| !mount.record.is_external) {
            mount_params::check_options(
                &mount.record.kind,
                options,
                &mount.info.options,
                cx.mount,
            )?;
        }

        let version = changes.options.as_ref().and_then(|options| options.get("version"));
        if version.is_some_and(|version| version == "2") {
            let upgrade = Change { from: mount.path(), to: None };
            consequences = upgrade.check(sys, &cx).await?.consequences;
        }
    }

    let mut warnings = sys.mounts()?.tune(cx.view, &path, changes).await?;
    warnings.extend(consequences.into_iter().map(Warning::in_body));
    Ok(Reply::none().with_warnings(warnings))
}

async fn enable(sys: &Services, cx: Context<'_>, input: Enable) -> Result<Reply> {
    let class = class(&cx);
    let path = input.path.clone();
    let mut request = mount_params::enable(class, input)?;
    plugin_mounts::choose(sys, &cx, class, &mut request).await?;
    if !request.is_external {
        mount_params::check_options(&request.kind, &request.options, &BTreeMap::new(), cx.mount)?;
    }

    sys.mounts()?.enable(cx.view, class, &path, request).await?;
    Ok(Reply::none())
}

async fn disable(sys: &Services, cx: Context<'_>, input: MountPath) -> Result<Reply> {
    let class = class(&cx);
    let mounts = sys.mounts()?;
    let full_path = format!("{}{}", class.prefix(), input.path.trim_end_matches('/'));

    // Revoking a lease calls the backend, so the leases end before the mount is removed.
    let reply = match mounts.at(&full_path) {
        Some(mount) if mount.class == class && !mount.builtin => {
            let reply = revoke_leases(sys, &cx, &mount).await?;
            Box::pin(sys.identities.end_members_of(cx.view, &mount.info.accessor)).await?;
            reply
        }
        _ => Reply::none(),
    };

    if !mounts.disable(cx.view, class, &input.path).await? {
        return Ok(Reply::unmatched("mount"));
    }
    if class == MountClass::Auth {
        sys.identities.auth_method_disabled(cx.view);
    }
    Ok(reply)
}

/// Revokes the leases of a mount, and returns the reply to the request that disables it.
async fn revoke_leases(sys: &Services, cx: &Context<'_>, mount: &Mount) -> Result<Reply> {
    let prefix = mount.path();
    let mut reply = Reply::none();
    if sys.leases.matches(cx.view, prefix).await? {
        // The response waits for the revocation, but leases that remain cause only a warning.
        let must_finish = false;
        let awaited = AwaitedRevocation::start(cx.memo, prefix, must_finish);
        reply = crate::leases::revoked(prefix).awaiting_revocation(Some(awaited));
    }

    // The credentials of a secrets engine may stay valid in other systems. An auth method needs no
    // such warning, because only the method itself accepts its credentials.
    if mount.class == MountClass::Secret {
        reply = survivors::warn(reply, mount.backend.survivors_below(""));
    }

    sys.leases.revoke_prefix(cx.view, prefix, RevokeMode::Inline, cx.now).await?;
    Ok(reply)
}
