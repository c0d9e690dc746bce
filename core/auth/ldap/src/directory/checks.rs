//! Warns if the directory of a new configuration shows no IDs of entries, or different ones on its
//! servers. The name bindings recognize a user only by that ID.

use std::{slice, time::Duration};

use futures_util::future::join_all;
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
    mount read one of these attributes, and createTimestamp. Users who have already logged in then \
    need a rebind.";
const DIFFERENT_IDS: &str = "The servers in url show different values of entryUUID or objectGUID for \
    the same entry, so logins fail after a failover. Replicate the servers, or set \
    disable_name_bindings=true.";

impl Question {
    /// Returns a warning unless the directory shows the IDs as the bindings need them.
    pub(crate) async fn check_directory(self) -> Result<Option<String>> {
        Ok(match with_time_limit(self.clone().any_user()).await {
            Ok(Some(user)) => self.check_ids(&user).await.map(str::to_owned),
            // Only a mount that searches first gets a warning. One that binds first reads an entry
            // as its user, who may see more than this check.
            Err(error) if self.directory.searches_first() => {
                Some(format!("cannot check that the directory shows its users: {}", error.public))
            }
            Ok(None) | Err(_) => None,
        })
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

    /// Returns some user.
    async fn any_user(self) -> Result<Option<Entry>> {
        let config = &self.directory.config;
        let filter = format!("({}=*)", config.userattr);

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
