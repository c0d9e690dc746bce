//! Binds names to directory entries.
//!
//! 1. An entry is recognized by its ID, or by its DN if the ID is no evidence against it.
//! 2. A name belongs to the first entry that logs in under it, and is lost only by a release or a
//!    rebind. A login fails if its typed or primary name is another entry's.
//! 3. A login gets what Vault gives under the bound names that the entry has now.
//! 4. The entry's other names grant nothing, but a login fails if it would evade their restrictions.
//! 5. A renamed user keeps her entity until its alias is changed.
//!
//! This module has the first two rules, and [`crate::grants`] the others.

pub(crate) mod endpoints;
mod records;

use jiff::Timestamp;
use logical::LoginRecord;
use sdk::{Result, View};

pub(crate) use self::records::{Account, Key, Records};
use crate::{config::Config, directory::Member, names};

/// Maximum number of the names of an account, and of its aliases.
pub(crate) const NAMES_MAX: usize = 64;

/// The names of a login.
pub(crate) struct Binding {
    /// The account, as it is after the login.
    pub(crate) account: Account,
    /// The name that the token shows.
    pub(crate) username: String,
    /// The alias of a new entity.
    pub(crate) alias: String,
    /// The login names in the entry that no entry owns.
    pub(crate) unbound: Vec<String>,
    /// The writes that store the account.
    pub(crate) records: Vec<LoginRecord>,
}

/// Why an entry cannot log in.
pub(crate) enum Obstacle {
    /// The typed or the primary name is another entry's. Without its records, a rebuilt entry would
    /// lose its restrictions.
    Taken { name: String, owner_dn: String, may_rebind: bool },
    /// The account would have over [`NAMES_MAX`] names. The entry no longer has the name `unused`.
    TooManyNames { unused: Option<String> },
}

/// Whose a name is, from the view of one entry.
#[derive(PartialEq)]
enum Owner {
    This,
    Other,
    Nobody,
}

/// The work on the binding of one login.
struct Binder<'a> {
    records: Records<'a>,
    member: &'a Member,
    account: Account,
}

impl Binding {
    /// Works out the names of a user, and writes nothing.
    pub(crate) async fn of(
        view: &dyn View,
        config: &Config,
        member: &Member,
        now: Timestamp,
    ) -> Result<Result<Self, Obstacle>> {
        let mut records = Records::new(view);
        let rebuild = records.rebuild().await?;
        let found = match records.account_of(&member.person).await? {
            Some(account) => Some(account),
            None => records.take_over(member, &rebuild, now).await?,
        };

        let has_account = found.is_some();
        let mut account = found.unwrap_or_else(Account::new);
        account.assign_to(&member.person, &rebuild, now);
        let mut binder = Binder { records, member, account };

        for name in member.primary.iter().chain([&member.typed]) {
            if binder.claim(name).await? {
                continue;
            }

            let owner = binder.records.account(Key::Name(name)).await?.unwrap_or_default();
            if !owner.may_join(&member.person, now) {
                let may_rebind = !has_account || owner.has_dn(&member.person);
                let name = name.clone();
                return Ok(Err(Obstacle::Taken { name, owner_dn: owner.dn, may_rebind }));
            }

            binder.records.join(&mut binder.account, owner).await?;
            binder.claim(name).await?;
        }
        if let Some(in_dn) = member.name_in_dn.as_ref().filter(|it| it.is_unique) {
            binder.claim(&in_dn.name).await?;
        }
        let unbound = binder.unbound_names().await?;

        let is_current = |name: &&String| names::has(&member.person.possible_names, name);
        let oldest = binder.account.names.iter().find(is_current);
        let username = member.primary.as_ref().or(oldest).unwrap_or(&member.typed).clone();

        let alias = match config.username_as_alias {
            true => binder.alias_from_names(),
            false => binder.alias_from_userattr().await?,
        };
        let alias = alias.unwrap_or_else(|| username.clone());
        binder.records.bind(Key::Name(&alias), &binder.account).await?;
        add(&mut binder.account.aliases, &alias);

        let Binder { mut records, account, .. } = binder;
        if let Some(all) = [&account.names, &account.aliases].iter().find(|it| it.len() > NAMES_MAX)
        {
            let unused = all.iter().find(|name| !member.person.has(name)).cloned();
            return Ok(Err(Obstacle::TooManyNames { unused }));
        }

        records.bind(Key::Entry(&account.entry), &account).await?;
        records.put_account(&account).await?;
        Ok(Ok(Self { account, username, alias, unbound, records: records.into_writes() }))
    }

    /// Reports whether the record in `users/` and the groups of a name are this account's.
    pub(crate) fn has(&self, name: &str) -> bool {
        names::has(&self.account.names, name)
    }
}

impl Binder<'_> {
    async fn owner(&mut self, name: &str) -> Result<Owner> {
        if names::has(&self.account.names, name) || names::has(&self.account.aliases, name) {
            return Ok(Owner::This);
        }

        Ok(match self.records.account(Key::Name(name)).await? {
            Some(account) if account.id == self.account.id => Owner::This,
            Some(_) => Owner::Other,
            None => Owner::Nobody,
        })
    }

    /// Binds a name to the account. Returns `false` if the name is another entry's.
    async fn claim(&mut self, name: &str) -> Result<bool> {
        if self.owner(name).await? == Owner::Other {
            return Ok(false);
        }

        add(&mut self.account.names, name);
        self.records.bind(Key::Name(name), &self.account).await?;
        Ok(true)
    }

    async fn unbound_names(&mut self) -> Result<Vec<String>> {
        let mut unbound = Vec::new();
        for name in self.member.secondary.iter().map(|it| &it.name) {
            if !names::has(&self.account.names, name) && self.owner(name).await? != Owner::Other {
                unbound.push(name.clone());
                add(&mut self.account.seen_names, name);
            }
        }

        self.account.seen_names.truncate(NAMES_MAX);
        Ok(unbound)
    }

    /// Returns the name in the DN if it is the account's. If the DN has none, Vault names an alias
    /// after the typed name, so each name of the account may be an alias.
    fn alias_from_names(&mut self) -> Option<String> {
        let Some(in_dn) = &self.member.name_in_dn else {
            for name in &self.account.names {
                add(&mut self.account.aliases, name);
            }
            return None;
        };

        names::has(&self.account.names, &in_dn.name).then(|| in_dn.name.clone())
    }

    /// Returns the first value of `userattr` that the account may use. An account that has an alias
    /// in these values takes no further one, and one of several login names may be inherited.
    async fn alias_from_userattr(&mut self) -> Result<Option<String>> {
        let values = &self.member.person.aliases;
        let has_alias = values.iter().any(|it| names::has(&self.account.aliases, it));

        for value in values {
            let is_secondary =
                values.len() > 1 && self.member.secondary.iter().any(|it| it.name == *value);
            match self.owner(value).await? {
                Owner::This => return Ok(Some(value.clone())),
                Owner::Nobody if !has_alias && !is_secondary => return Ok(Some(value.clone())),
                Owner::Nobody | Owner::Other => {}
            }
        }
        Ok(None)
    }
}

fn add(list: &mut Vec<String>, name: &str) {
    if !list.iter().any(|it| it == name) {
        list.push(name.to_owned());
    }
}
