//! Warns if the directory hides attributes from a new configuration.
//!
//! Without the IDs of entries, the mount does not recognize a user who has moved to another DN.
//! Without the attributes that lock an account, a disabled user can still renew tokens.

use std::{slice, time::Duration};

use futures_util::future::{join, join_all};
use ldap3::Scope;
use sdk::Result;

use super::Question;
use crate::{
    account,
    connection::{Connection, Entry, Search, failed, isolated},
};

/// Time for which the write of a configuration waits for each answer of the directory.
const CHECK_TIME_MAX: Duration = Duration::from_secs(3);

const NO_IDS: &str = "The directory shows neither entryUUID nor objectGUID, so users are identified \
    by their DN. A moved user needs a rebind, and a new entry at a former DN gets its rights. Let the \
    mount read one of these attributes, and createTimestamp.";
const DIFFERENT_IDS: &str = "The servers in url show different values of entryUUID or objectGUID for \
    the same entry. After a failover, a user needs a rebind if the entry there is newer than the \
    user's first login, or has been renamed. Replicate the servers, or set disable_name_bindings=true.";
const NO_LOCKS: &str = "The directory shows none of userAccountControl, pwdAccountLockedTime and \
    nsAccountLock, so a disabled user can still renew tokens. Let the mount read the attribute that \
    locks an account, or revoke the tokens of each user whom you disable.";

impl Question {
    /// Returns a warning for each fact that the directory does not show as the mount needs it.
    pub(crate) async fn check_directory(self) -> Result<Vec<String>> {
        let user = match with_time_limit(self.clone().any_user("")).await {
            Ok(Some(user)) => user,
            // Only a mount that searches first gets a warning. One that binds first reads an entry
            // as its user, who may see more than this check.
            Err(error) if self.directory.searches_first() => {
                let text = "cannot check that the directory shows the IDs and locks of accounts";
                return Ok(vec![format!("{text}: {}", error.public)]);
            }
            Ok(None) | Err(_) => return Ok(Vec::new()),
        };

        let (of_ids, of_locks) = join(self.check_ids(&user), self.check_locks()).await;
        Ok(of_ids.into_iter().chain(of_locks).map(str::to_owned).collect())
    }

    /// Returns a warning if the entry `user` has no ID, or different IDs on the servers.
    async fn check_ids(&self, user: &Entry) -> Option<&'static str> {
        if self.directory.config.disable_name_bindings {
            return None;
        }

        let id = account::id(user);
        if account::kind(&id) == account::DN_KIND {
            return Some(NO_IDS);
        }

        let servers = 0..self.directory.servers.len();
        if servers.len() == 1 {
            return None;
        }

        // A server that does not answer, or lacks the entry, gives no result.
        let lookups =
            servers.map(|server| with_time_limit(self.clone().entry_on(server, user.dn.clone())));
        let mut copies = join_all(lookups).await.into_iter().flatten().flatten();
        if copies.any(|copy| account::id(&copy) != id) { Some(DIFFERENT_IDS) } else { None }
    }

    /// Returns a warning unless some user shows an attribute that locks an account.
    async fn check_locks(&self) -> Option<&'static str> {
        match with_time_limit(self.clone().any_user(account::SHOWS_LOCK)).await {
            Ok(Some(_)) => None,
            Ok(None) | Err(_) => Some(NO_LOCKS),
        }
    }

    /// Returns some user who also matches the filter `condition`, unless that is empty.
    async fn any_user(self, condition: &str) -> Result<Option<Entry>> {
        let config = &self.directory.config;
        let filter = format!("(&({}=*){condition})", config.userattr);

        let connection = self.directory.connect().await?;
        self.any_entry(connection, &config.userdn, Scope::Subtree, &filter).await
    }

    /// Returns the entry at a DN, as the server with this position in `url` shows it.
    async fn entry_on(self, position: usize, dn: String) -> Result<Option<Entry>> {
        let Some(server) = self.directory.servers.get(position) else { return Ok(None) };

        let connection = Connection::open(slice::from_ref(server), &self.directory.config).await?;
        self.any_entry(connection, &dn, Scope::Base, "(objectClass=*)").await
    }

    /// Binds as `binddn`, returns one entry that matches the filter, and closes the connection.
    async fn any_entry(
        &self,
        connection: Connection,
        base: &str,
        scope: Scope,
        filter: &str,
    ) -> Result<Option<Entry>> {
        self.bind_account(&connection).await?;

        let fields = "userdn, userattr and binddn";
        let attributes = account::ATTRIBUTES.map(str::to_owned).into();
        let search = Search { fields, base, scope, filter, attributes, page_size: 0 };
        let found = connection.search_any(search).await;

        connection.close().await;
        found
    }
}

/// Runs a lookup in its own task, for at most [`CHECK_TIME_MAX`].
async fn with_time_limit(
    lookup: impl Future<Output = Result<Option<Entry>>> + Send + 'static,
) -> Result<Option<Entry>> {
    let found = tokio::time::timeout(CHECK_TIME_MAX, isolated(lookup)).await;
    found.unwrap_or_else(|_| Err(failed("the directory did not answer in time")))
}
