//! Checks that a mount can read the IDs of entries, without which a moved user is a stranger.

use std::time::Duration;

use ldap3::Scope;
use sdk::Result;

use super::Question;
use crate::{
    account,
    connection::{Entry, Search, failed, isolated},
};

/// Time for which the write of a configuration waits for the directory.
const CHECK_TIME_MAX: Duration = Duration::from_secs(3);

impl Question {
    /// Returns a warning unless the directory shows the ID of some user.
    pub(crate) async fn check_ids(self) -> Result<Option<String>> {
        let searches_first = self.directory.searches_first();
        let found = tokio::time::timeout(CHECK_TIME_MAX, isolated(self.any_user())).await;
        let found = found.unwrap_or_else(|_| Err(failed("the directory did not answer in time")));

        Ok(match found {
            Ok(Some(user)) if account::kind(&account::id(&user)) == account::DN_KIND => Some(
                "The directory shows neither entryUUID nor objectGUID, so users are identified by \
                 their DN. A moved user needs a rebind, and a new entry at a former DN gets its \
                 rights. Let the mount read one of these attributes, and createTimestamp."
                    .to_owned(),
            ),
            // A mount that binds first reads an entry as its user, who may see more.
            Err(error) if searches_first => Some(format!(
                "cannot check that the directory shows entryUUID or objectGUID: {}",
                error.public
            )),
            Ok(_) | Err(_) => None,
        })
    }

    async fn any_user(self) -> Result<Option<Entry>> {
        let config = &self.directory.config;
        let connection = self.directory.connect().await?;
        self.bind_account(&connection).await?;

        let search = Search {
            fields: "userdn, userattr and binddn",
            base: &config.userdn,
            scope: Scope::Subtree,
            filter: &format!("({}=*)", config.userattr),
            attributes: account::ATTRIBUTES.map(str::to_owned).into(),
            page_size: 0,
        };
        let found = connection.search_any(search).await;
        connection.close().await;
        found
    }
}
