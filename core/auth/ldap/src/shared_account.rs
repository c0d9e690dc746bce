//! Rejects a rotation of `bindpass` that would lock out another LDAP mount.

use std::collections::BTreeSet;

use sdk::{Result, RotationCheck};

use crate::{
    config::{CONFIG, Config},
    connection::isolated,
    directory::Directory,
    rotation::NEXT,
    servers::servers,
};

/// Fails if another mount binds as the account whose password a task replaces.
pub(crate) async fn check_rotation(check: RotationCheck<'_>) -> Result<()> {
    let Some(own) = CONFIG.get(check.view).await? else { return Ok(()) };
    if NEXT.get(check.view).await?.is_none() {
        return Ok(());
    }
    let own_servers = addresses(&own);

    let mut is_verified = None;
    for mount in check.mounts.iter().filter(|it| !it.is_own) {
        // A mount that cannot read its configuration uses no account.
        let Ok(Some(other)) = CONFIG.get(mount.view).await else { continue };
        if !other.has_account() || comparable(&other.binddn) != comparable(&own.binddn) {
            continue;
        }

        let other_servers = addresses(&other);
        let is_locked_out = if mount.is_in_namespace {
            !own_servers.is_disjoint(&other_servers)
        } else if own_servers.is_subset(&other_servers) {
            // Without the bind, a caller could use the comparison to test guesses.
            if is_verified.is_none() {
                is_verified = Some(accepts_password(own.clone()).await);
            }
            is_verified == Some(true) && other.bindpass == own.bindpass
        } else {
            false
        };
        if is_locked_out {
            return Err(sdk::locked_out(mount, "config", "binddn"));
        }
    }
    Ok(())
}

/// Returns the servers of a mount. The standard ports of a host lead to one directory.
fn addresses(config: &Config) -> BTreeSet<String> {
    let all = servers(config, "url", &config.url).unwrap_or_default();
    let without_port = |address: &str| {
        let host = address.strip_suffix(":389").or_else(|| address.strip_suffix(":636"));
        host.unwrap_or(address).to_ascii_lowercase()
    };
    all.iter().map(|server| without_port(&server.address)).collect()
}

/// Returns the parts of a DN in lower case, without the spaces around them.
fn comparable(dn: &str) -> Vec<String> {
    dn.split([',', '=']).map(|part| part.trim().to_lowercase()).collect()
}

/// Reports whether the directory accepts `binddn` and `bindpass`.
async fn accepts_password(config: Config) -> bool {
    let bind = async move {
        let directory = Directory::try_from(config)?;
        let Config { binddn, bindpass, .. } = &directory.config;

        let connection = directory.connect().await?;
        let is_accepted = connection.bind(binddn, bindpass.expose()).await?;
        connection.close().await;
        Ok(is_accepted)
    };
    isolated(bind).await.unwrap_or(false)
}
