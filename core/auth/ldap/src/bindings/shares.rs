//! Reads the *shares* of release 0.6.0, which admit an account to the entity of another account.
//!
//! No endpoint creates a share. A stored one applies until an operator releases one of its names.

use std::collections::BTreeMap;

use jiff::Timestamp;
use sdk::Result;
use serde::{Deserialize, Serialize};

use super::{Account, Records};
use crate::names;

/// The aliases of other accounts that are shared with a login name, by their
/// [`names::alias_form`].
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Shares {
    pub(super) aliases: BTreeMap<String, Share>,
}

/// The permission to use one alias. It does not apply after the alias has passed to another
/// account, or to an entry that was created after `time`.
#[derive(Deserialize, Serialize)]
pub(super) struct Share {
    /// ID of the account that has the alias.
    pub(super) owner: String,
    time: Timestamp,
}

impl Records<'_> {
    /// Returns the last time at which an alias of `owner` was shared with a name of `account`.
    pub(super) async fn shared_at(
        &mut self,
        account: &Account,
        owner: &Account,
        alias: &str,
    ) -> Result<Option<Timestamp>> {
        let mut last = None;
        for name in &account.names {
            let share = self.shares(name).await?.aliases.remove(&names::alias_form(alias));
            last = last.max(share.filter(|it| it.owner == owner.id).map(|it| it.time));
        }
        Ok(last)
    }
}
