//! Turns the names of a login into its groups, its policies and its candidates for an entity.
//!
//! Vault reads the groups and the `users/` record of the typed name, and takes the first value of
//! `userattr` as the alias. With `username_as_alias`, the name in the DN, or else the typed name,
//! selects both the record and the alias. This module does the same for all bound names of the
//! entry (rules 3 to 5 in [`crate::bindings`]).

use std::collections::BTreeSet;

use logical::{Login, UnboundName};
use sdk::{Alias, Result, View};

use crate::{
    bindings::{Binding, Standing},
    config::Config,
    directory::Member,
    mappings::{self, Rights},
    names,
    remedy::Remedies,
};

/// The inputs from which the rights of one login follow.
pub(crate) struct Grants<'a> {
    pub(crate) config: &'a Config,
    pub(crate) member: &'a Member,
    pub(crate) binding: &'a Binding,
}

/// Returns the names of groups as group aliases.
pub(crate) fn group_aliases(groups: BTreeSet<String>) -> Vec<Alias> {
    groups.into_iter().map(|name| Alias { name, ..Alias::default() }).collect()
}

impl Grants<'_> {
    /// Returns the rights of an account under all its names, so that no name evades a policy that denies.
    pub(crate) async fn rights(&self, view: &dyn View) -> Result<Rights> {
        let groups = self.member.groups_with(|it| self.binding.has(it));
        mappings::rights(view, self.config, groups, &self.record_names()).await
    }

    /// Returns an alias with Vault's metadata. Policy templates may use these values, so they have
    /// the spelling of the directory.
    pub(crate) fn alias(&self, name: &str) -> Alias {
        let name = self.alias_name(name);
        let typed = mappings::folded(self.config, &self.member.typed);
        let metadata = [("name", &typed), ("rawUsername", &typed), ("effectiveUsername", &name)];
        let metadata = metadata.map(|(key, value)| (key.to_owned(), value.clone())).into();
        Alias { name, metadata }
    }

    /// Lists the aliases under which the user may have an entity, the preferred one first. The node
    /// uses the first of them that exists.
    pub(crate) fn add_aliases(&self, login: &mut Login) {
        let alias = &self.binding.alias;
        // `current` has the aliases that a login under the entry's present names would create.
        let mut current = vec![alias.name.clone()];
        if self.config.username_as_alias && self.member.name_in_dn.is_none() {
            current = self.record_names();
        }

        // `false` sorts first: names that the entry no longer has, so that a renamed user keeps her
        // entity, and then the current aliases.
        let mut candidates = self.binding.account.aliases.clone();
        candidates.sort_by_key(|name| (self.member.person.has(name), !names::has(&current, name)));

        if let Standing::Shared { owner_aliases, .. } = &alias.standing {
            // The user gets the owner's entity, preferably under the owner's other aliases. Her own
            // entities grant nothing, but their restrictions still count.
            login.unbound_names.extend(candidates.iter().map(|name| self.entity_only_name(name)));
            current = vec![alias.name.clone()];
            candidates.clone_from(owner_aliases);
            if !names::has(&candidates, &alias.name) {
                candidates.push(alias.name.clone());
            }
            candidates.sort_by_key(|name| names::is_same_alias(name, &alias.name));
        }

        if self.config.username_as_alias
            && let Some(first) = current.first()
        {
            candidates.sort_by_key(|name| !names::is_same_alias(name, first));
        }

        // The node uses a candidate that is not current only if a login has used that alias, and
        // nobody has changed it since.
        let kept = candidates.iter().filter(|name| !names::has(&current, name));
        login.kept_aliases = kept.map(|name| self.alias_name(name)).collect();
        login.alias_candidates = candidates.iter().map(|name| self.alias(name)).collect();

        let newest = self.binding.account.newest_alias.as_slice();
        login.has_older_binding = !names::has(newest, &alias.name);
    }

    /// Returns an unbound name without policies and groups, so that the node checks only its
    /// entity.
    fn entity_only_name(&self, name: &str) -> UnboundName {
        UnboundName {
            alias: Some(self.alias_name(name)),
            policies: Vec::new(),
            groups: Vec::new(),
            refusal: String::new(),
        }
    }

    /// Lists the entry's names that grant nothing, each with the alias, policies and groups that it
    /// would add. The node refuses the login if it would evade a restriction in these.
    pub(crate) async fn add_unbound_names(
        &self,
        view: &dyn View,
        remedies: &Remedies,
        login: &mut Login,
    ) -> Result<()> {
        let Self { config, member, binding } = *self;
        let used = self.record_names();
        let vault_alias = if config.username_as_alias {
            member.name_in_dn.as_ref().map(|it| &it.name)
        } else {
            member.person.aliases.first()
        };

        // These are the unbound login names, and the bound names and Vault's alias if `used` lacks
        // them.
        let mut others = binding.unbound.clone();
        let in_dn = member.name_in_dn.iter().map(|it| &it.name);
        let bound = self.login_names().chain(in_dn).filter(|it| binding.has(it));
        for name in bound.chain(vault_alias) {
            if !names::has(&used, name) && !names::has(&others, name) {
                others.push(name.clone());
            }
        }

        for name in others {
            let is_unbound = binding.unbound.contains(&name);
            // Vault reads no record for a value of `userattr`, which may be another entry's name.
            let has_record = is_unbound || binding.has(&name) || config.username_as_alias;
            let records = if has_record { std::slice::from_ref(&name) } else { &[] };
            let unused_record = remedies.unused_record(&name, used.first());

            let is_alias = config.username_as_alias
                || vault_alias.is_some_and(|it| names::lower_case(it) == names::lower_case(&name));
            let alias = is_alias.then(|| self.alias_name(&name));

            if !is_unbound {
                let added = self.additional_rights(view, login, BTreeSet::new(), records).await?;
                login.unbound_names.push(UnboundName { alias, refusal: unused_record, ..added });
                continue;
            }

            // A login under an unbound name would get its groups, but its record only if Vault
            // reads that. An unread record is listed separately, because its refusal has another
            // remedy.
            let is_record_read = !config.username_as_alias || member.name_in_dn.is_none();
            let secondary = member.secondary.iter().find(|it| it.name == name);
            let groups = secondary.map(|it| it.groups.clone()).unwrap_or_default();
            let added = self
                .additional_rights(view, login, groups, if is_record_read { records } else { &[] })
                .await?;
            let refusal = remedies.unbound_name(&name);
            login.unbound_names.push(UnboundName { alias, refusal, ..added });

            if !is_record_read {
                let added = self.additional_rights(view, login, BTreeSet::new(), records).await?;
                login.unbound_names.push(UnboundName { refusal: unused_record, ..added });
            }
        }
        Ok(())
    }

    /// Returns the policies and groups that further groups and records would add to a login.
    async fn additional_rights(
        &self,
        view: &dyn View,
        login: &Login,
        groups: BTreeSet<String>,
        records: &[String],
    ) -> Result<UnboundName> {
        let Rights { mut policies, mut groups } =
            mappings::rights(view, self.config, groups, records).await?;
        policies.retain(|policy| !login.policies.contains(policy));
        groups.retain(|group| {
            login.groups.iter().all(|it| mappings::folded(self.config, &it.name) != *group)
        });

        let groups = Vec::from_iter(groups);
        Ok(UnboundName { alias: None, policies, groups, refusal: String::new() })
    }

    /// Returns the bound names whose records in `users/` Vault would read, the typed one first.
    fn record_names(&self) -> Vec<String> {
        let mut all: Vec<String> = match &self.member.name_in_dn {
            Some(in_dn) if self.config.username_as_alias => vec![in_dn.name.clone()],
            _ => self.login_names().cloned().collect(),
        };
        all.retain(|name| self.binding.has(name));
        all.dedup();
        all
    }

    fn login_names(&self) -> impl Iterator<Item = &String> {
        let secondary = self.member.secondary.iter().map(|it| &it.name);
        [&self.member.typed].into_iter().chain(&self.member.primary).chain(secondary)
    }

    fn alias_name(&self, name: &str) -> String {
        if self.config.username_as_alias {
            mappings::folded(self.config, name)
        } else {
            name.to_owned()
        }
    }
}
