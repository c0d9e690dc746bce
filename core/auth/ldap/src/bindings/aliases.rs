//! Chooses and binds the entity alias of a login.
//!
//! If a user's alias belonged to another entry, releases up to 0.5.0 gave her a *substitute*: an
//! alias with another of her names. An account keeps a substitute that it has. It gets no new one,
//! so its login fails.

use sdk::Result;

use super::{Account, Binder, push_unique};
use crate::directory::Rival;

/// The alias of a login.
pub(crate) struct BoundAlias {
    pub(crate) name: String,
    pub(crate) standing: Standing,
}

/// The right of an account to an alias.
pub(crate) enum Standing {
    /// The alias is bound to this account.
    Own,
    /// The alias is another account's, and a [stored share](super::shares) admits this account to
    /// its entity. After a rename, that entity is still under one of the `owner_aliases`.
    Shared { owner_id: String, owner_aliases: Vec<String> },
    /// The alias is another entry's.
    Taken { owner_dn: String },
}

impl Binder<'_> {
    /// Returns the alias of the login, and binds it unless it is another entry's.
    pub(super) async fn claim_alias(&mut self, username: &str) -> Result<BoundAlias> {
        let usable = if self.config.username_as_alias {
            self.alias_from_names(username).await?
        } else {
            self.alias_from_userattr(username).await?
        };
        let name = usable.unwrap_or_else(|| username.to_owned());
        let is_new = !self.account.has_alias(&name);

        // Two aliases can be another entry's: the one that Vault would use, and the chosen one. If
        // Vault's is taken, `name` is a substitute, and only an account that has it already may use
        // it.
        for wanted in [self.member.vault_alias(self.config), &name] {
            let Some(owner) = self.other_owner(wanted).await? else { continue };

            let name = wanted.to_owned();
            let shared_at = self.records.shared_at(&self.account, &owner, wanted).await?;
            if shared_at.is_some_and(|it| self.member.person.has_existed_at(it)) {
                let standing =
                    Standing::Shared { owner_id: owner.id, owner_aliases: owner.aliases };
                return Ok(BoundAlias { name, standing });
            }

            // A share that exists here does not apply, because the entry was created after it. The
            // login then fails, so that the user does not get a substitute's entity unnoticed.
            if is_new || shared_at.is_some() {
                return Ok(BoundAlias { name, standing: Standing::Taken { owner_dn: owner.dn } });
            }
        }

        self.records.bind_alias(&name, &self.account).await?;
        push_unique(&mut self.account.aliases, &name);
        if is_new {
            self.account.newest_alias = Some(name.clone());
        }
        Ok(BoundAlias { name, standing: Standing::Own })
    }

    /// Returns the owner of an alias, unless that is this account.
    async fn other_owner(&mut self, alias: &str) -> Result<Option<Account>> {
        if self.account.has_alias(alias) {
            return Ok(None);
        }

        let owner = if self.config.username_as_alias && !self.account.has_name(alias) {
            self.records.holder_of_alias(alias).await?
        } else {
            self.records.owner_of_alias(alias).await?
        };
        Ok(owner.filter(|it| it.id != self.account.id))
    }

    /// Chooses the alias with `username_as_alias`. Returns `None` if the username is the alias.
    ///
    /// The alias is the name in the DN, unless the account has a substitute or another user logs in
    /// with that name. If the DN has no name, Vault uses the typed name. So this adds each login
    /// name of the account to its aliases, unless it is another entry's.
    async fn alias_from_names(&mut self, username: &str) -> Result<Option<String>> {
        let Some(in_dn) = &self.member.name_in_dn else {
            for name in self.account.names.clone() {
                if self.other_owner(&name).await?.is_none() {
                    push_unique(&mut self.account.aliases, &name);
                }
            }
            return Ok(None);
        };

        let has_substitute = self.account.has_alias(username);
        let is_usable = self.account.has_name(&in_dn.name)
            || (!has_substitute
                && (in_dn.rival != Rival::User || self.account.has_alias(&in_dn.name)));
        Ok(if is_usable { Some(in_dn.name.clone()) } else { None })
    }

    /// Chooses the alias without `username_as_alias`: the first value of `userattr` that the
    /// account may use. Returns `None` if there is none.
    ///
    /// A value that is not bound to the account yet is skipped if another value is already its
    /// alias. It is also skipped if it is a secondary name among several values, because it may be
    /// inherited.
    async fn alias_from_userattr(&mut self, username: &str) -> Result<Option<String>> {
        let member = self.member;
        let values = &member.person.aliases;
        let has_alias = values.iter().any(|it| self.account.has_alias(it));

        for value in values {
            if self.other_owner(value).await?.is_some() {
                continue;
            }
            if self.account.has_alias(value) || self.account.has_name(value) {
                return Ok(Some(value.clone()));
            }

            let is_secondary =
                values.len() > 1 && member.secondary.iter().any(|it| it.name == *value);
            // Releases up to 0.5.0 also gave a substitute for another entry's login name.
            let has_substitute = self.account.has_alias(username) && self.is_taken(value).await?;
            if !has_alias && !is_secondary && !has_substitute {
                return Ok(Some(value.clone()));
            }
        }
        Ok(None)
    }
}
