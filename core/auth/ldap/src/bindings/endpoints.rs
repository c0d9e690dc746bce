//! The endpoints that list, show, release and rebind names.

use std::collections::BTreeMap;

use sdk::{Context, Error, JsonSchema, Paging, Reply, Result};
use serde::{Deserialize, Serialize};

use super::{Key, Records, records::Opening};
use crate::LdapMethod;

const UNBOUND: &str = "No entry is bound to this name. The next one that logs in under it gets it.";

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

pub(crate) async fn list(_: &LdapMethod, cx: Context<'_>, at: Paging) -> Result<Reply<Listed>> {
    let mut key_info = BTreeMap::new();
    for account in Records::new(cx.view).accounts().await? {
        for name in account.names.iter().chain(&account.aliases).filter(|it| **it > at.after) {
            let entry = ListedEntry { entry: account.entry.clone(), dn: account.dn.clone() };
            key_info.insert(name.clone(), entry);
        }
    }

    while at.limit() > 0 && key_info.len() > at.limit() {
        key_info.pop_last();
    }
    let keys: Vec<_> = key_info.keys().cloned().collect();
    Reply::found((!keys.is_empty()).then_some(Listed { keys, key_info }))
}

pub(crate) async fn read(_: &LdapMethod, cx: Context<'_>, at: Named) -> Result<Reply<Shown>> {
    let account = Records::new(cx.view).account(Key::Name(&at.name)).await?;
    Reply::found(account.map(|it| Shown {
        entry: it.entry,
        dn: it.dn,
        names: it.names,
        aliases: it.aliases,
    }))
}

pub(crate) async fn release(_: &LdapMethod, cx: Context<'_>, at: Named) -> Result<Reply> {
    let mut records = Records::new(cx.view);
    let mut notice = UNBOUND;
    if let Some(mut account) = records.account(Key::Name(&at.name)).await? {
        let key = Key::Name(&at.name).text();
        account.names.retain(|it| Key::Name(it).text() != key);
        account.aliases.retain(|it| Key::Name(it).text() != key);
        account.forget_other_ids();
        records.put_account(&account).await?;
        notice = "The next entry that logs in under this name gets its entity alias and its record \
                  in users/. Delete them unless that is intended.";
    }

    records.release(&at.name).await?;
    records.store().await?;
    Ok(Reply::none().with_warning(notice))
}

pub(crate) async fn rebind(_: &LdapMethod, cx: Context<'_>, input: Rebind) -> Result<Reply> {
    let mut records = Records::new(cx.view);
    let mut reply = Reply::none();
    match input.username.as_deref().map(str::trim) {
        None if input.all => records.count_rebuild(cx.now).await?,
        Some(name) if !name.is_empty() && !input.all => {
            if let Some(mut account) = records.account(Key::Name(name)).await? {
                account.opened = Some(Opening { name: name.to_owned(), time: cx.now });
                records.put_account(&account).await?;
            } else {
                records.release(name).await?;
                reply = reply.with_warning(UNBOUND);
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
