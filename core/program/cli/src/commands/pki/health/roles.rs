//! Health checks of roles.

use serde_json::Value;

use super::{
    mount::{Checked, Mount, Status, is_set},
    settings::Settings,
};
use crate::commands::pki::texts;

/// Reports each role that `is_affected` selects, unless the setting `allowed_roles` names it.
fn check(
    mount: &Mount<'_>,
    settings: &Settings,
    status: Status,
    message: &str,
    is_affected: fn(&Value) -> bool,
) -> Checked {
    let list = mount.list("roles")?;
    let names = texts(&list, "keys");
    for name in names.iter().filter(|name| !settings.lists("allowed_roles", name)) {
        let endpoint = format!("roles/{name}");
        if mount.optional(mount.read(&endpoint))?.is_some_and(|role| is_affected(&role)) {
            mount.report(status, &endpoint, message);
        }
    }

    if !names.is_empty() {
        mount.otherwise_ok("roles", "No role is affected.");
    }
    Ok(())
}

pub(super) fn localhost(mount: &Mount<'_>, settings: &Settings) -> Checked {
    let message =
        "The role allows localhost besides its allowed_domains. Set allow_localhost=false.";
    check(mount, settings, Status::Warning, message, |role| {
        is_set(role, "allow_localhost") && !texts(role, "allowed_domains").is_empty()
    })
}

pub(super) fn wildcards(mount: &Mount<'_>, settings: &Settings) -> Checked {
    let message = "A glob in allowed_domains also matches wildcard names. Turn off \
                   allow_wildcard_certificates or allow_glob_domains.";
    check(mount, settings, Status::Warning, message, |role| {
        is_set(role, "allow_wildcard_certificates")
            && is_set(role, "allow_glob_domains")
            && texts(role, "allowed_domains").iter().any(|domain| domain.contains('*'))
    })
}

/// Reports the roles that store their certificates. The finding is milder if the CRL is rebuilt
/// automatically.
pub(super) fn storage(mount: &Mount<'_>, settings: &Settings) -> Checked {
    if mount.list("roles")?.is_null() {
        return Ok(());
    }
    let rebuilds = is_set(&*mount.read("config/crl")?, "auto_rebuild");
    let status = if rebuilds { Status::Informational } else { Status::Warning };
    let message = "The role stores each certificate. If it issues many, set no_store=true, or tidy \
                   the mount and set auto_rebuild in config/crl.";
    check(mount, settings, status, message, |role| !is_set(role, "no_store"))
}
