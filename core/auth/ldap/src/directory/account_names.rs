//! Finds the login names in an entry. `userfilter` may accept several, such as an e-mail address.
//!
//! A name can pass from one entry to another, so only [`crate::bindings`] decides whose it is.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use ldap3::{ldap_escape, ldap_unescape};
use sdk::Result;

use super::{Directory, Found, NAMES_MAX, NameInDn, Person, Question, Rival};
use crate::{
    account,
    connection::{Connection, Entry},
    names,
    template::MARK,
};

/// A part of the filter that compares an attribute with the name. `(mail=x-NAME@example.org)` has
/// `x-` before the name, and `@example.org` after it. All texts are in lower case.
struct Comparison {
    attribute: String,
    before: String,
    after: String,
}

impl Comparison {
    /// Reads a part of a filter that has [`MARK`] in place of the name.
    fn parse(text: &str) -> Option<Self> {
        let (attribute, value) = text.split_once('=')?;
        let (before, after) = value.split('*').find_map(|part| part.split_once(MARK))?;
        let plain = |text: &str| ldap_unescape(text).ok().map(|it| it.to_ascii_lowercase());
        let attribute = attribute.split([':', '~', '<', '>']).next()?.to_ascii_lowercase();
        Some(Self { attribute, before: plain(before)?, after: plain(after)? })
    }

    /// Returns the part of an attribute's value between `before` and `after`.
    fn name_in<'v>(&self, value: &'v str) -> Option<&'v str> {
        let lower_case = value.to_ascii_lowercase();
        let start = lower_case.find(&self.before)? + self.before.len();
        value.get(start..lower_case.rfind(&self.after)?)
    }
}

impl Directory {
    /// Returns the comparisons of the filter, those of `userattr` first.
    fn comparisons(&self) -> Result<Vec<Comparison>> {
        let filter = self.filter(MARK)?;
        let mut all: Vec<_> = filter.split(['(', ')']).filter_map(Comparison::parse).collect();
        all.sort_by_key(|it| !it.attribute.eq_ignore_ascii_case(&self.config.userattr));
        Ok(all)
    }

    /// Describes the entry that `typed` has found. The order of its names does not depend on `typed`.
    pub(super) fn person(&self, entry: &Entry, typed: &str) -> Result<Person> {
        let mut all = Vec::new();
        for comparison in self.comparisons()? {
            all.extend(entry.texts(&comparison.attribute).filter_map(|it| comparison.name_in(it)));
        }
        // The filter compares an attribute that no entry shows, such as `anr` in Active Directory.
        if all.is_empty() {
            all.extend(entry.texts(&self.config.userattr));
        }

        let mut seen = BTreeSet::new();
        let all = all.into_iter().take(NAMES_MAX).chain([typed]).map(names::without_blanks);
        let all = all.filter(|name| is_storable(name) && seen.insert(names::lower_case(name)));
        Ok(Person {
            id: account::id(entry),
            dn: entry.dn.clone(),
            created: account::created(entry),
            possible_names: all.collect(),
            aliases: entry
                .texts(&self.config.userattr)
                .take(NAMES_MAX)
                .map(str::to_owned)
                .collect(),
        })
    }

    /// Returns the name in the first attribute that the filter compares. If the attribute has
    /// several values, only the one in the DN is primary: LDAP does not order them, and any may be
    /// inherited.
    pub(super) fn primary_name(&self, entry: &Entry) -> Result<Option<String>> {
        let comparisons = self.comparisons()?;
        let is_shown = comparisons.iter().any(|it| entry.texts(&it.attribute).next().is_some());
        let attribute = match comparisons.first() {
            Some(first) if is_shown => &first.attribute,
            _ => &self.config.userattr,
        };

        let mut values: Vec<_> = entry.texts(attribute).collect();
        if values.len() > 1 {
            let in_dn = self.name_in_dn(entry);
            values.retain(|value| names::has(in_dn.as_slice(), value));
        }
        let Some(&value) = values.first() else { return Ok(None) };

        let mut own = comparisons.iter().filter(|it| it.attribute == *attribute);
        let name = if is_shown { own.find_map(|it| it.name_in(value)) } else { Some(value) };
        Ok(name.map(names::without_blanks).filter(|it| is_storable(it)))
    }

    /// Returns the first value in the DN of an entry, if its type is `userattr`.
    fn name_in_dn(&self, entry: &Entry) -> Option<String> {
        let first = names::first_component(&entry.dn)?;
        let is_userattr = first.kind.eq_ignore_ascii_case(&self.config.userattr);
        if is_userattr && is_storable(&first.value) { Some(first.value) } else { None }
    }
}

impl Question {
    /// Returns the names that find this entry and no other. `typed` has found it.
    pub(super) async fn login_names(
        &self,
        connection: &Connection,
        entry: &Entry,
        person: &Person,
        typed: &str,
    ) -> Result<Vec<String>> {
        let mut checks = Vec::new();
        for name in &person.possible_names {
            checks.push(async move {
                if names::lower_case(name) == names::lower_case(typed) {
                    return Ok::<_, sdk::Error>(Some(typed.to_owned()));
                }
                let question = Self { name: name.clone(), ..self.clone() };
                let found = question.find(connection).await?;
                Ok(found.filter(|it| it.entry.dn == entry.dn).map(|it| it.name))
            });
        }
        Ok(try_join_all(checks).await?.into_iter().flatten().collect())
    }

    /// Returns the name in the DN, and who else has that name. With `username_as_alias`, Vault 2
    /// uses it for the alias and for `users/`, even if the filter does not accept it.
    pub(super) async fn name_in_dn(
        &self,
        connection: &Connection,
        entry: &Entry,
        login_names: &[String],
    ) -> Result<Option<NameInDn>> {
        let directory = &*self.directory;
        let Some(name) = directory.name_in_dn(entry) else { return Ok(None) };
        if names::has(login_names, &name) {
            return Ok(Some(NameInDn { name, rival: Rival::Nobody }));
        }

        let attribute = &directory.config.userattr;
        let value = ldap_escape(name.as_str());
        // These searches use only the filter's comparisons of the name. Its other conditions would
        // hide a namesake who cannot log in at present.
        let marked = directory.filter(MARK)?;
        let comparisons: Vec<_> = marked.split(['(', ')']).filter(|it| it.contains(MARK)).collect();
        let any_of = |parts: &[&str]| format!("(|({}))", parts.join(")(").replace(MARK, &value));

        // The name has no rival if only this entry has it, in `userattr` or in a compared
        // attribute.
        let own = format!("{attribute}={MARK}");
        let anywhere = any_of(&[&[own.as_str()], comparisons.as_slice()].concat());
        if self.only_entry(connection, &anywhere).await?.is_some_and(|it| it.dn == entry.dn) {
            return Ok(Some(NameInDn { name, rival: Rival::Nobody }));
        }

        // It is another user's login name if the comparisons alone find exactly one other entry.
        let rival = match self.only_entry(connection, &any_of(&comparisons)).await? {
            Some(user) if user.dn != entry.dn => Rival::User,
            _ => Rival::Namesake,
        };
        Ok(Some(NameInDn { name, rival }))
    }

    /// Looks up a user for a revocation or an unlock, even a disabled one. The result's
    /// `possible_names` are only the names that find no other entry.
    pub(crate) async fn person(self) -> Result<Option<Person>> {
        let connection = self.directory.connect().await?;
        self.bind_account(&connection).await?;
        let Some(Found { entry, name: typed }) = self.find(&connection).await? else {
            connection.close().await;
            return Ok(None);
        };

        let mut person = self.directory.person(&entry, &typed)?;
        let mut confirmed = self.login_names(&connection, &entry, &person, &typed).await?;
        let in_dn = self.name_in_dn(&connection, &entry, &confirmed).await?;
        confirmed.extend(in_dn.filter(|it| it.rival == Rival::Nobody).map(|it| it.name));
        person.possible_names = confirmed;

        connection.close().await;
        Ok(Some(person))
    }
}

/// Reports whether a name can be a storage key, both as it is and in lower case.
fn is_storable(name: &str) -> bool {
    names::key(name).is_ok() && names::key(&names::lower_case(name)).is_ok()
}
