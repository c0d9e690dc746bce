//! Rejects a rotation that would lock out the storage backend, a connection or a static role.

use std::time::Duration;

use sdk::{Error, Result, RotationCheck, RotationWarnings, SimilarMount};
use tokio::time::timeout;

use crate::{
    accounts::{Account, Overlap},
    connection::CONNECTIONS,
    rotation::STATIC_ROLES,
};

/// Maximum time for the search through all mounts.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);
/// Maximum number of connections, and of static roles, that are compared in each mount.
const RECORDS_MAX: usize = 1000;

const STORAGE_USER_ERROR: &str = "the storage backend of this server logs in as this database \
    user, so the server could not start again after a rotation; nothing was changed; create a \
    separate database user for the secrets engine";
const OTHER_PORT_WARNING: &str = "The storage backend logs in with the same user name at another \
    port of this host. If both ports lead to one database, set the previous password again before \
    the server restarts.";
const UNKNOWN_HOST_WARNING: &str = "The server could not check whether its storage backend logs in \
    as this database user, because it cannot compare the hosts. If so, set the previous password \
    again before the server restarts.";
const OTHER_NAMESPACE_WARNING: &str = "Another namespace names the same database user, and its \
    password no longer works. The server log has the path. Give each its own user.";
const INCOMPLETE_WARNING: &str = "The server could not check all other connections and static \
    roles. The password of those with the same database user no longer works.";

/// The connection or static role whose password a task replaces.
struct Rotated {
    /// `config/<name>` or `static-roles/<name>`.
    path: String,
    account: Account,
    is_connection: bool,
    /// Whether this is a static role that rotates in the background, and already has a password.
    is_scheduled: bool,
}

/// What the comparison with the other records has left open.
#[derive(Default)]
struct Doubts {
    has_other_namespace: bool,
    is_incomplete: bool,
}

/// Fails if a task would replace a password that the storage backend or another record needs.
pub(crate) async fn check_rotation(check: RotationCheck<'_>) -> Result<RotationWarnings> {
    let mut warnings = RotationWarnings::default();
    // The tasks of rotations are named `root-<connection>` and `role-<static role>`.
    let (path, is_connection) = match check.task.split_once('-') {
        Some(("root", name)) => (format!("config/{name}"), true),
        Some(("role", name)) => (format!("static-roles/{name}"), false),
        _ => return Ok(warnings),
    };
    let Some(account) = Account::read(check.view, &path).await? else { return Ok(warnings) };

    check_storage(&check, &account, &mut warnings).await?;
    // After a failover, a finished task runs again and sets the same password.
    if !account.is_rotating {
        return Ok(warnings);
    }

    let is_scheduled = !is_connection && check.is_in_background && account.has_present_password();
    let rotated = Rotated { path, account, is_connection, is_scheduled };
    let mut doubts = Doubts::default();
    match timeout(SEARCH_TIME_MAX, rotated.check_mounts(&check, &mut doubts)).await {
        Ok(result) => result?,
        Err(_) => doubts.is_incomplete = true,
    }

    if doubts.has_other_namespace {
        warnings.effects.push(OTHER_NAMESPACE_WARNING.to_owned());
    }
    if doubts.is_incomplete {
        warnings.unchecked.push(INCOMPLETE_WARNING.to_owned());
    }
    Ok(warnings)
}

/// Fails if the server's storage backend logs in with the account.
async fn check_storage(
    check: &RotationCheck<'_>,
    account: &Account,
    warnings: &mut RotationWarnings,
) -> Result<()> {
    // If the account of a provider cannot be read, the call adds a warning to `unchecked`.
    for provider in check.server.read(&mut warnings.unchecked).await {
        let Some(provider) = Account::of_provider(provider) else { continue };
        match account.overlap(&provider).await {
            Overlap::HostAndPort => return Err(Error::invalid(STORAGE_USER_ERROR)),
            Overlap::Host => warnings.effects.push(OTHER_PORT_WARNING.to_owned()),
            Overlap::Unknown => warnings.unchecked.push(UNKNOWN_HOST_WARNING.to_owned()),
            Overlap::Nothing => {}
        }
    }

    warnings.effects.dedup();
    warnings.unchecked.dedup();
    Ok(())
}

impl Rotated {
    /// Fails if a connection or static role of a mount needs the present password.
    async fn check_mounts(&self, check: &RotationCheck<'_>, doubts: &mut Doubts) -> Result<()> {
        for mount in check.mounts {
            let view = mount.view;
            let mut pages = vec![("config", CONNECTIONS.page(view, "", RECORDS_MAX).await)];
            // A second static role for a user is rejected when it is written. So the many scheduled
            // rotations need not read each other's roles.
            if !check.is_in_background {
                pages.push(("static-roles", STATIC_ROLES.page(view, "", RECORDS_MAX).await));
            }

            for (folder, page) in pages {
                doubts.is_incomplete |= !page.as_ref().is_ok_and(|page| !page.more);
                let others = sdk::read_each(page.unwrap_or_default().keys, |name| async move {
                    let path = format!("{folder}/{name}");
                    let other = Account::read(view, &path).await.transpose();
                    Ok(other.map(|other| (path, other)))
                });

                let others = others.await;
                doubts.is_incomplete |= others.is_err();
                for (path, other) in others.unwrap_or_default() {
                    match other {
                        _ if mount.is_own && path == self.path => {}
                        Ok(other) => self.check_record(mount, &path, &other, doubts).await?,
                        Err(_) => doubts.is_incomplete = true,
                    }
                }
            }
        }
        Ok(())
    }

    /// Fails if the record at `path` of a mount needs the present password.
    async fn check_record(
        &self,
        mount: &SimilarMount<'_>,
        path: &str,
        other: &Account,
        doubts: &mut Doubts,
    ) -> Result<()> {
        if !other.has_password() {
            return Ok(());
        }
        let overlap = self.account.overlap(other).await;
        doubts.is_incomplete |= overlap == Overlap::Unknown;
        if overlap != Overlap::HostAndPort {
            return Ok(());
        }

        // `rotate-root` has logged in at one of its hosts, so its password shows whether the other
        // one works. With a further host, a caller could use the comparison to test guesses.
        // A connection that is already locked out must not stop a schedule either.
        let knows_password =
            (self.is_connection || self.is_scheduled) && self.account.has_only_hosts_of(other);
        let is_locked_out = if knows_password {
            self.account.shares_password_with(other)
        } else {
            mount.is_in_namespace
        };
        if is_locked_out {
            return Err(sdk::locked_out(mount, path, "database user"));
        }

        if !knows_password {
            doubts.has_other_namespace = true;
            tracing::warn!(
                other = format!("{}{path}", mount.path),
                "a rotation replaces the password of a database user that another namespace names; \
                 give each its own user"
            );
        }
        Ok(())
    }
}
