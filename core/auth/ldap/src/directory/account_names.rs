//! The names of one account: `userfilter` may accept several, such as an e-mail address.
//!
//! Users can often edit their own entry. So a value gives rights as a name only after a search has
//! shown that it finds this entry and no other.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use ldap3::{ldap_escape, ldap_unescape};
use sdk::Result;

use super::{Directory, Question};
use crate::{
    connection::{Connection, Entry},
    names,
    template::MARK,
};

/// Maximum number of the names that a login takes from an entry. Each needs a search.
const NAMES_MAX: usize = 32;

impl Directory {
    /// Returns the texts of an entry that the filter compares with a name, and then `typed`. Their
    /// order does not depend on `typed`: values of `userattr` come first, led by that in the DN.
    pub(super) fn possible_names(&self, entry: &Entry, typed: &str) -> Result<Vec<String>> {
        let (filter, userattr) = (self.filter(MARK)?, &self.config.userattr);
        let mut comparisons: Vec<_> = filter.split(['(', ')']).filter_map(comparison).collect();
        comparisons.sort_by_key(|(attribute, ..)| !attribute.eq_ignore_ascii_case(userattr));
        let in_dn = self.name_in_dn(entry);
        let mut all = Vec::new();
        for (attribute, before, after) in &comparisons {
            let mut values: Vec<_> = entry.texts(attribute).collect();
            values.sort_by_key(|value| (Some(*value) != in_dn.as_deref(), *value));
            all.extend(values.into_iter().filter_map(|value| between(value, before, after)));
        }
        // The filter compares an attribute that no entry shows, such as `anr` in Active Directory.
        if all.is_empty() {
            all.extend(entry.texts(userattr));
        }
        let mut seen = BTreeSet::new();
        let all = all.into_iter().take(NAMES_MAX).chain([typed]).map(names::without_blanks);
        let is_new = |name: &String| {
            let lower_case = names::lower_case(name);
            names::key(name).is_ok() && names::key(&lower_case).is_ok() && seen.insert(lower_case)
        };
        Ok(all.filter(is_new).collect())
    }

    /// Returns the first value in the DN of an entry, if its type is `userattr`.
    fn name_in_dn(&self, entry: &Entry) -> Option<String> {
        let (kind, name) = names::components(&entry.dn)?.into_iter().next()?;
        let is_valid = names::key(&name).is_ok() && names::key(&names::lower_case(&name)).is_ok();
        (is_valid && kind.eq_ignore_ascii_case(&self.config.userattr)).then_some(name)
    }
}

impl Question {
    /// Returns the names with which the user of an entry can log in. `typed` has found the entry.
    pub(super) async fn login_names(
        &self,
        connection: &Connection,
        entry: &Entry,
        typed: &str,
    ) -> Result<Vec<String>> {
        let mut checks = Vec::new();
        for name in self.directory.possible_names(entry, typed)? {
            checks.push(Self { name, ..self.clone() }.confirm(connection, entry, typed));
        }
        Ok(try_join_all(checks).await?.into_iter().flatten().collect())
    }

    /// Returns the name of this question in the spelling of the directory, if it finds the entry.
    async fn confirm(
        self,
        connection: &Connection,
        entry: &Entry,
        typed: &str,
    ) -> Result<Option<String>> {
        if names::lower_case(&self.name) == names::lower_case(typed) {
            return Ok(Some(typed.to_owned()));
        }
        Ok(self.find(connection).await?.filter(|it| it.0.dn == entry.dn).map(|it| it.1))
    }

    /// Adds the name in the DN to the login names of an entry, unless another entry has it too.
    /// Vault 2 uses this name for the alias and for `users/`, even if the filter does not accept it.
    pub(super) async fn with_name_in_dn(
        &self,
        connection: &Connection,
        entry: &Entry,
        mut all: Vec<String>,
    ) -> Result<Vec<String>> {
        let directory = &*self.directory;
        let Some(name) = directory.name_in_dn(entry) else { return Ok(all) };
        if all.iter().any(|it| names::lower_case(it) == names::lower_case(&name)) {
            return Ok(all);
        }
        let (attribute, value) = (&directory.config.userattr, ldap_escape(name.as_str()));
        // The other conditions of the filter would hide a namesake who cannot log in at present.
        let marked = directory.filter(MARK)?;
        let comparisons: Vec<_> = marked.split(['(', ')']).filter(|it| it.contains(MARK)).collect();
        let own = format!("{attribute}={MARK}");
        let alternatives = [vec![own.as_str()], comparisons].concat().join(")(");
        let filter = format!("(|({}))", alternatives.replace(MARK, &value));
        if self.only_entry(connection, &filter).await?.is_some_and(|it| it.dn == entry.dn) {
            all.push(name);
        }
        Ok(all)
    }

    /// Returns all names of the user, also if the account is closed, or none for an unknown user.
    pub(crate) async fn all_names(self) -> Result<Vec<String>> {
        let connection = self.directory.connect().await?;
        self.bind_account(&connection).await?;
        let mut all = Vec::new();
        if let Some((entry, name)) = self.find(&connection).await? {
            all = self.login_names(&connection, &entry, &name).await?;
            all = self.with_name_in_dn(&connection, &entry, all).await?;
        }
        connection.close().await;
        Ok(all)
    }
}

/// Returns the attribute of a comparison with [`MARK`], and the texts before and after the name.
fn comparison(text: &str) -> Option<(&str, String, String)> {
    let (attribute, value) = text.split_once('=')?;
    let (before, after) = value.split('*').find_map(|part| part.split_once(MARK))?;
    let plain = |text: &str| ldap_unescape(text).ok().map(|it| it.to_ascii_lowercase());
    Some((attribute.split([':', '~', '<', '>']).next()?, plain(before)?, plain(after)?))
}

/// Returns the part of a value between two texts, whose ASCII letters are in lower case.
fn between<'v>(value: &'v str, before: &str, after: &str) -> Option<&'v str> {
    let lower_case = value.to_ascii_lowercase();
    value.get(lower_case.find(before)? + before.len()..lower_case.rfind(after)?)
}
