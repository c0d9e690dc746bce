//! The endpoints that list, show, release and rebind names.

use std::collections::BTreeMap;

use sdk::{Context, Error, JsonSchema, Paging, Reply, Result};
use serde::{Deserialize, Serialize};

use super::{Key, Records, accounts::Opening};
use crate::LdapMethod;

const UNBOUND_WARNING: &str =
    "No entry is bound to this name. The next one that logs in under it gets it.";
const RELEASED_WARNING: &str = "The next entry that logs in under this name gets its entity alias \
    and its record in users/. Delete them unless that is intended. Keep an alias that another \
    account uses.";
const REBIND_ALL_WARNING: &str = "DNs decide which entry gets an account: one at the former DN, or \
    one with the same username whose DN begins with the same value or another attribute. Rebind \
    other users by username. Any entry at the DN of a departed user gets that user's entity and \
    record in users/, so delete them now.";

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Named {
    /// A username or alias.
    name: String,
}

#[derive(JsonSchema, Serialize)]
pub(crate) struct Shown {
    /// The entry's entryUUID, objectGUID or DN.
    entry: String,
    /// The entry's DN at its last login.
    dn: String,
    /// The usernames that are bound to the entry, including former ones.
    names: Vec<String>,
    /// The alias names that are bound to the entry, including former ones.
    aliases: Vec<String>,
    /// The aliases of other entries that were shared with these usernames in release 0.6.0, in
    /// lowercase.
    shared_aliases: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
pub(crate) struct Listed {
    /// The bound names and aliases.
    keys: Vec<String>,
    /// The entry of each name.
    key_info: BTreeMap<String, ListedEntry>,
}

#[derive(JsonSchema, Serialize)]
struct ListedEntry {
    /// The entry's entryUUID, objectGUID or DN.
    entry: String,
    /// The entry's DN at its last login.
    dn: String,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Rebind {
    /// A name of the account whose entry was rebuilt.
    username: Option<String>,
    /// Whether the whole directory was rebuilt.
    #[serde(default)]
    all: bool,
}

/// Lists the bound login names and aliases, each with its entry.
pub(crate) async fn list(_: &LdapMethod, cx: Context<'_>, at: Paging) -> Result<Reply<Listed>> {
    let mut key_info = BTreeMap::new();
    let accounts = Records::new(cx.view).accounts().await?;

    // The login names are inserted last, so each replaces another entry's alias with the same text.
    let aliases = accounts.iter().map(|account| (account, &account.aliases));
    let login_names = accounts.iter().map(|account| (account, &account.names));
    for (account, names) in aliases.chain(login_names) {
        for name in names.iter().filter(|it| **it > at.after) {
            let entry = ListedEntry { entry: account.entry.clone(), dn: account.dn.clone() };
            key_info.insert(name.clone(), entry);
        }
    }

    while at.limit() > 0 && key_info.len() > at.limit() {
        key_info.pop_last();
    }
    if key_info.is_empty() {
        return Reply::found(None);
    }
    let keys = key_info.keys().cloned().collect();
    Reply::found(Some(Listed { keys, key_info }))
}

pub(crate) async fn read(_: &LdapMethod, cx: Context<'_>, at: Named) -> Result<Reply<Shown>> {
    let mut records = Records::new(cx.view);
    let Some(account) = records.account(Key::Name(&at.name)).await? else {
        return Reply::found(None);
    };

    let mut shared_aliases = Vec::new();
    for name in &account.names {
        for (alias, share) in records.shares(name).await?.aliases {
            // A share ends when the alias passes to another account.
            if records.holder_of_alias(&alias).await?.is_some_and(|it| it.id == share.owner) {
                shared_aliases.push(alias);
            }
        }
    }

    Reply::new(&Shown {
        entry: account.entry,
        dn: account.dn,
        names: account.names,
        aliases: account.aliases,
        shared_aliases,
    })
}

/// Frees a name, both as a login name and as an alias, for the next entry that logs in under it.
pub(crate) async fn release(_: &LdapMethod, cx: Context<'_>, at: Named) -> Result<Reply> {
    let mut records = Records::new(cx.view);
    let mut notice = UNBOUND_WARNING;
    for key in [Key::Name(&at.name), Key::Alias(&at.name)] {
        if let Some(mut account) = records.account(key).await? {
            account.release(&at.name);
            records.put_account(&account).await?;
            notice = RELEASED_WARNING;
        }
    }

    records.release(&at.name).await?;
    records.store().await?;
    Ok(Reply::none().with_warning(notice))
}

/// Lets a re-created entry take over one account, or all accounts, at its next login.
pub(crate) async fn rebind(_: &LdapMethod, cx: Context<'_>, input: Rebind) -> Result<Reply> {
    let mut records = Records::new(cx.view);
    let mut reply = Reply::none();
    match input.username.as_deref().map(str::trim) {
        None if input.all => {
            records.count_rebuild(cx.now).await?;
            reply = reply.with_warning(REBIND_ALL_WARNING);
        }
        Some(name) if !name.is_empty() && !input.all => {
            if let Some(mut account) = records.account(Key::Name(name)).await? {
                account.opened = Some(Opening { name: name.to_owned(), time: cx.now });
                records.put_account(&account).await?;
            } else {
                records.release(name).await?;
                reply = reply.with_warning(UNBOUND_WARNING);
            }
        }
        _ => {
            return Err(Error::invalid(
                "pass either username=NAME to rebind one account, or all=true to rebind all",
            ));
        }
    }

    records.store().await?;
    Ok(reply)
}
