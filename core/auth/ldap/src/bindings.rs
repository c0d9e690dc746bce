//! Binds names to directory entries, so that a person who inherits a name does not inherit its
//! rights.
//!
//! An *entry* is a user in the directory. An *account* is this mount's record of one entry, with
//! the login names and entity aliases that are *bound* to it. The *typed* name is the one in the
//! login request. The *primary* name is the entry's value of the first attribute that `userfilter`
//! compares.
//!
//! 1. An entry is recognized only by its ID, which keeps its account until an operator rebinds it.
//! 2. A login name or an alias belongs to the first entry that logs in under it, until an operator
//!    releases or rebinds it. A login fails if its typed name, its primary name or its alias is
//!    another entry's.
//! 3. A login gets what Vault gives under the bound names that the entry has now.
//! 4. The entry's other names grant nothing, but a login fails if it would evade their
//!    restrictions.
//! 5. A renamed user keeps her entity, until an operator changes its alias or assigns the new name.
//!
//! This module has the first two rules, and [`crate::grants`] the others. `disable_name_bindings`
//! turns all of them off.

mod accounts;
mod aliases;
pub(crate) mod endpoints;
mod records;
mod shares;

use jiff::Timestamp;
use logical::LoginRecord;
use sdk::{Result, View};

pub(crate) use self::{
    accounts::Account,
    aliases::{BoundAlias, Standing},
    records::{Key, Records},
};
use crate::{
    config::Config,
    directory::{Member, Rival},
    names,
};

/// Maximum number of the names of an account, and of its aliases.
pub(crate) const NAMES_MAX: usize = 64;

/// The names that a login may use, and the writes that bind them.
pub(crate) struct Binding {
    /// The account, as it is after the login.
    pub(crate) account: Account,
    /// The name that the token shows.
    pub(crate) username: String,
    /// The entity alias of the login, unless the user has an entity under another of her aliases.
    pub(crate) alias: BoundAlias,
    /// The login names in the entry that no entry owns.
    pub(crate) unbound: Vec<String>,
    /// The writes that store the account.
    pub(crate) records: Vec<LoginRecord>,
}

/// Why an entry cannot log in.
pub(crate) enum Obstacle {
    /// The typed or the primary name is bound to another entry. The login cannot go on without the
    /// name: a re-created entry would evade the restrictions in its `users/` record.
    Taken { name: String, owner_dn: String, may_rebind: bool },
    /// The alias is bound to another entry. With a second entity, the user would keep access after
    /// an operator has disabled the first one.
    AliasTaken { alias: String, owner_dn: String },
    /// The account would have over [`NAMES_MAX`] names. `unused` is a bound name that the entry no
    /// longer has, which an operator could release.
    TooManyNames { unused: Option<String> },
}

/// The state of [`Binding::of`] while it binds the names of one login.
struct Binder<'a> {
    records: Records<'a>,
    config: &'a Config,
    member: &'a Member,
    account: Account,
}

impl Binding {
    /// Returns the names of a login, or the obstacle that refuses it. Writes nothing: the caller
    /// passes on `records`. The outer error is a failure of the storage.
    pub(crate) async fn of(
        view: &dyn View,
        config: &Config,
        member: &Member,
        now: Timestamp,
    ) -> Result<Result<Self, Obstacle>> {
        if config.disable_name_bindings {
            return Ok(Ok(Self::as_in_vault(config, member)));
        }

        // The account is the entry's own, or one that a rebind has opened for it, or a new one.
        let mut records = Records::new(view);
        let rebuild = records.rebuild().await?;
        let found = match records.account_of(&member.person).await? {
            Some(account) => Some(account),
            None => records.account_to_take_over(member, &rebuild, now).await?,
        };

        let has_account = found.is_some();
        let mut account = found.unwrap_or_else(Account::new);
        account.assign_to(&member.person, &rebuild);
        let mut binder = Binder { records, config, member, account };

        // The primary and the typed name must belong to the account.
        for name in member.primary.iter().chain([&member.typed]) {
            if !binder.claim(name).await? {
                let owner = binder.records.account(Key::Name(name)).await?.unwrap_or_default();
                let (name, owner_dn) = (name.clone(), owner.dn);
                return Ok(Err(Obstacle::Taken { name, owner_dn, may_rebind: !has_account }));
            }
        }
        // Without `username_as_alias`, the name in the DN is only an alias, and may be another
        // user's login name.
        if config.username_as_alias
            && let Some(in_dn) = member.name_in_dn.as_ref().filter(|it| it.rival == Rival::Nobody)
        {
            binder.claim(&in_dn.name).await?;
        }
        let unbound = binder.unbound_names().await?;

        // The token shows the primary name, or else the oldest bound name that the entry still has.
        let is_current = |name: &&String| names::has(&member.person.possible_names, name);
        let oldest = binder.account.names.iter().find(is_current);
        let username = member.primary.as_ref().or(oldest).unwrap_or(&member.typed).clone();
        let alias = binder.claim_alias(&username).await?;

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

    /// Returns the names that Vault uses, whoever has had them before. No account is read or stored.
    fn as_in_vault(config: &Config, member: &Member) -> Self {
        let mut account = Account::default();
        account.names.push(member.typed.clone());
        account.names.extend(member.name_in_dn.iter().map(|it| it.name.clone()));

        let name = member.vault_alias(config).to_owned();
        Self {
            account,
            username: member.typed.clone(),
            alias: BoundAlias { name, standing: Standing::Own },
            unbound: Vec::new(),
            records: Vec::new(),
        }
    }

    /// Reports whether a name is bound to the account, so that its `users/` record and its groups
    /// apply.
    pub(crate) fn has(&self, name: &str) -> bool {
        names::has(&self.account.names, name)
    }

    /// Returns an obstacle if the alias of the login is another entry's.
    pub(crate) fn alias_obstacle(&self) -> Option<Obstacle> {
        let Standing::Taken { owner_dn } = &self.alias.standing else { return None };

        Some(Obstacle::AliasTaken { alias: self.alias.name.clone(), owner_dn: owner_dn.clone() })
    }
}

impl Binder<'_> {
    /// Reports whether a login name is another entry's. With `username_as_alias`, a login name leads
    /// to the alias with the same text, so the two have one owner.
    async fn is_taken(&mut self, name: &str) -> Result<bool> {
        if self.account.has_name(name) {
            return Ok(false);
        }

        let owner = if self.config.username_as_alias {
            self.records.account(Key::Name(name)).await?
        } else {
            self.records.owner_of_name(name).await?
        };
        Ok(owner.is_some_and(|it| it.id != self.account.id))
    }

    /// Binds a name to the account. Returns `false` if the name is another entry's.
    async fn claim(&mut self, name: &str) -> Result<bool> {
        if self.is_taken(name).await? {
            return Ok(false);
        }

        push_unique(&mut self.account.names, name);
        self.records.bind_name(name, &self.account).await?;
        Ok(true)
    }

    /// Returns the entry's secondary names that no account owns, and adds them to `seen_names`.
    async fn unbound_names(&mut self) -> Result<Vec<String>> {
        let mut unbound = Vec::new();
        for name in self.member.secondary.iter().map(|it| &it.name) {
            if !names::has(&self.account.names, name) && !self.is_taken(name).await? {
                unbound.push(name.clone());
                push_unique(&mut self.account.seen_names, name);
            }
        }

        self.account.seen_names.truncate(NAMES_MAX);
        Ok(unbound)
    }
}

/// Appends a name unless the list has it in the same spelling.
fn push_unique(list: &mut Vec<String>, name: &str) {
    if !list.iter().any(|it| it == name) {
        list.push(name.to_owned());
    }
}
