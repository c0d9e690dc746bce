//! The stored accounts, and their index by entry and by name. All clusters share them.
//!
//! | key below [`LoginRecord::FOLDER`] | content |
//! |---|---|
//! | `account/<ID>` | an [`Account`] |
//! | `entry/<hash>`, `name/<hash>`, `alias/<hash>` | the ID of an account; see [`Key`] |
//! | `shares/<hash>` | the [`Shares`] of a login name, from release 0.6.0 |
//! | `rebuild` | the requests to rebind all accounts |

use std::collections::BTreeMap;

use jiff::Timestamp;
use logical::{LoginRecord, PeekView};
use sdk::{Error, Record, Result, View};
use serde::{Deserialize, Serialize};

use super::{
    accounts::{Account, Rebuild},
    shares::Shares,
};
use crate::{
    directory::{Member, Person},
    names,
};

const REBUILD: &str = "rebuild";
const ACCOUNTS: &str = "account/";

/// A key of the index of accounts.
#[derive(Clone, Copy)]
pub(crate) enum Key<'a> {
    /// Leads to the account of the directory entry with this ID.
    Entry(&'a str),
    /// Leads to the owner of a login name, or else to the owner of an alias with this name.
    Name(&'a str),
    /// Leads to the owner of an alias, if another account has had the same text as a login name.
    Alias(&'a str),
}

/// A record of the index. A name without an account was released by an operator.
#[derive(Deserialize, Serialize)]
struct Pointer {
    account: Option<String>,
}

/// The records that one request has read, and its pending writes. Reads do not show these writes.
/// Each write names the value that was read, and conflicts if that has changed.
pub(crate) struct Records<'a> {
    view: &'a dyn View,
    read: BTreeMap<String, Option<String>>,
    written: BTreeMap<String, LoginRecord>,
}

impl Key<'_> {
    fn storage_key(self) -> String {
        match self {
            Self::Entry(id) => format!("entry/{}", crypto::sha256_hex(id.as_bytes())),
            Self::Name(name) => format!("name/{}", name_hash(name)),
            Self::Alias(name) => format!("alias/{}", name_hash(name)),
        }
    }
}

impl<'a> Records<'a> {
    pub(crate) fn new(view: &'a dyn View) -> Self {
        Self { view, read: BTreeMap::new(), written: BTreeMap::new() }
    }

    /// Returns the account to which a key of the index leads.
    pub(crate) async fn account(&mut self, key: Key<'_>) -> Result<Option<Account>> {
        let Some(Pointer { account: Some(id) }) = self.get(&key.storage_key()).await? else {
            return Ok(None);
        };
        let account = self.get::<Account>(&format!("{ACCOUNTS}{id}")).await?;

        Ok(match key {
            // After a rebind, the index still has the ID of the former entry.
            Key::Entry(entry) => account.filter(|it| it.has_id(entry)),
            Key::Name(_) => account,
            // The release of an alias leaves this key in the index.
            Key::Alias(alias) => account.filter(|it| it.has_alias(alias)),
        })
    }

    /// Returns the account that has a login name.
    pub(crate) async fn owner_of_name(&mut self, name: &str) -> Result<Option<Account>> {
        Ok(self.account(Key::Name(name)).await?.filter(|it| it.has_name(name)))
    }

    /// Returns the account that has an alias.
    pub(super) async fn owner_of_alias(&mut self, alias: &str) -> Result<Option<Account>> {
        match self.account(Key::Name(alias)).await? {
            Some(account) if account.has_alias(alias) => Ok(Some(account)),
            _ => self.account(Key::Alias(alias)).await,
        }
    }

    /// Returns the account that has an alias, or else the login name with the same text.
    pub(super) async fn holder_of_alias(&mut self, alias: &str) -> Result<Option<Account>> {
        match self.owner_of_alias(alias).await? {
            Some(account) => Ok(Some(account)),
            None => self.owner_of_name(alias).await,
        }
    }

    /// Returns the account of an entry.
    pub(crate) async fn account_of(&mut self, person: &Person) -> Result<Option<Account>> {
        self.account(Key::Entry(&person.id)).await
    }

    /// Returns the account that a rebind lets an entry take over. Changes nothing.
    pub(super) async fn account_to_take_over(
        &mut self,
        member: &Member,
        rebuild: &Rebuild,
        now: Timestamp,
    ) -> Result<Option<Account>> {
        let names = member.primary.iter().chain([&member.typed]).chain(member.person.texts());
        for name in names.collect::<Vec<_>>() {
            for key in [Key::Name(name), Key::Alias(name)] {
                let account = self.account(key).await?;
                if account.as_ref().is_some_and(|it| it.may_pass_to(member, rebuild, now)) {
                    return Ok(account);
                }
            }
        }
        Ok(None)
    }

    /// Returns all accounts. The index cannot list their names, because its keys are hashes.
    pub(super) async fn accounts(&self) -> Result<Vec<Account>> {
        let view: &dyn View = &PeekView(self.view);
        let folder = format!("{}{ACCOUNTS}", LoginRecord::FOLDER);
        let ids = view.list(&folder, "", 0).await?.keys;

        let keys: Vec<_> = ids.iter().map(|id| format!("{folder}{id}")).collect();
        sdk::read_each(keys, |key| async move {
            view.get(&key).await?.map(|value| sdk::decode(&key, &value)).transpose()
        })
        .await
    }

    pub(super) async fn put_account(&mut self, account: &Account) -> Result<()> {
        self.put(format!("{ACCOUNTS}{}", account.id), account).await
    }

    pub(super) async fn bind(&mut self, key: Key<'_>, account: &Account) -> Result<()> {
        self.put(key.storage_key(), &Pointer { account: Some(account.id.clone()) }).await
    }

    /// Binds a login name. If another account has an alias with the same text, that alias moves to
    /// [`Key::Alias`].
    pub(super) async fn bind_name(&mut self, name: &str, account: &Account) -> Result<()> {
        let holder = self.account(Key::Name(name)).await?;
        if let Some(other) = holder.filter(|it| it.id != account.id && !it.has_name(name)) {
            self.bind(Key::Alias(name), &other).await?;
        }

        self.bind(Key::Name(name), account).await
    }

    /// Binds an alias under [`Key::Name`], where releases up to 0.5.0 look for it. Uses
    /// [`Key::Alias`] only if the text is another account's login name.
    pub(super) async fn bind_alias(&mut self, alias: &str, account: &Account) -> Result<()> {
        match self.owner_of_name(alias).await? {
            Some(other) if other.id != account.id => self.bind(Key::Alias(alias), account).await,
            _ => self.bind(Key::Name(alias), account).await,
        }
    }

    /// Frees a name in the index, and ends the shares of all names of its account.
    pub(super) async fn release(&mut self, name: &str) -> Result<()> {
        let account = self.owner_of_name(name).await?.unwrap_or_default();
        for username in account.names.iter().map(String::as_str).chain([name]) {
            if !self.shares(username).await?.aliases.is_empty() {
                self.put(shares_key(username), &Shares::default()).await?;
            }
        }

        self.put(Key::Name(name).storage_key(), &Pointer { account: None }).await
    }

    pub(super) async fn shares(&mut self, username: &str) -> Result<Shares> {
        Ok(self.get(&shares_key(username)).await?.unwrap_or_default())
    }

    pub(crate) async fn was_released(&mut self, name: &str) -> Result<bool> {
        Ok(matches!(
            self.get(&Key::Name(name).storage_key()).await?,
            Some(Pointer { account: None })
        ))
    }

    pub(super) async fn rebuild(&mut self) -> Result<Rebuild> {
        Ok(self.get(REBUILD).await?.unwrap_or_default())
    }

    pub(super) async fn count_rebuild(&mut self, now: Timestamp) -> Result<()> {
        let count = self.rebuild().await?.count.saturating_add(1);
        self.put(REBUILD.to_owned(), &Rebuild { count, last: now }).await
    }

    /// Returns the changes of a login, for the node to store.
    pub(super) fn into_writes(self) -> Vec<LoginRecord> {
        self.written.into_values().collect()
    }

    /// Stores the changes of a handler that may write shared data.
    pub(super) async fn store(self) -> Result<()> {
        for record in self.written.values() {
            record.store(self.view).await?;
        }
        Ok(())
    }

    /// Returns the JSON of a record. Only the first call for a key reads the storage.
    async fn read_json(&mut self, key: &str) -> Result<Option<String>> {
        if let Some(text) = self.read.get(key) {
            return Ok(text.clone());
        }

        let value = self.view.peek(&format!("{}{key}", LoginRecord::FOLDER)).await?;
        let text = value.map(|it| String::from_utf8_lossy(&it).into_owned());
        self.read.insert(key.to_owned(), text.clone());
        Ok(text)
    }

    async fn get<T: Record>(&mut self, key: &str) -> Result<Option<T>> {
        self.read_json(key).await?.map(|text| sdk::decode(key, text.as_bytes())).transpose()
    }

    /// Adds a pending write, unless the record is unchanged.
    async fn put(&mut self, key: String, record: &impl Record) -> Result<()> {
        let old = self.read_json(&key).await?;
        let new = serde_json::to_string(record).map_err(Error::internal)?;
        if old.as_ref() != Some(&new) {
            self.written.insert(key.clone(), LoginRecord { key, old, new });
        }
        Ok(())
    }
}

fn shares_key(username: &str) -> String {
    format!("shares/{}", name_hash(username))
}

/// Hashes a name for a key. Spellings that lead to the same entity alias have the same hash.
fn name_hash(name: &str) -> String {
    crypto::sha256_hex(names::alias_form(name).as_bytes())
}
