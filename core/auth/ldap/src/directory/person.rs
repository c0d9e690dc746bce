//! What the directory has shown about a user.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::{account, config::Config, names};

/// The identity and the names of a directory entry. It is known even after a wrong password.
pub(crate) struct Person {
    /// See [`account::id`].
    pub(crate) id: String,
    pub(crate) dn: String,
    /// See [`account::created`].
    pub(crate) created: String,
    /// The names in the attributes that `userfilter` compares. Other entries may have them too.
    pub(crate) possible_names: Vec<String>,
    /// Values of `userattr`.
    pub(crate) aliases: Vec<String>,
}

/// A user with the checked login names and the groups, as a successful login or a renewal finds
/// them.
pub(crate) struct Member {
    pub(crate) person: Person,
    /// Name of the login, in the spelling of the directory.
    pub(crate) typed: String,
    /// The primary login name, if the entry has one.
    pub(crate) primary: Option<String>,
    pub(crate) name_in_dn: Option<NameInDn>,
    /// The login names besides the typed and the primary one.
    pub(crate) secondary: Vec<Secondary>,
    /// The groups of the DN, the typed name and the primary name.
    pub(crate) groups: BTreeSet<String>,
}

/// A further name with which a user could log in.
pub(crate) struct Secondary {
    pub(crate) name: String,
    /// The groups that this name would add.
    pub(crate) groups: BTreeSet<String>,
}

/// The first value in a DN that begins with `userattr`.
pub(crate) struct NameInDn {
    pub(crate) name: String,
    pub(crate) rival: Rival,
}

/// Who else has the name in a DN.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Rival {
    Nobody,
    /// Other entries have the name too, but it is the login name of none of them.
    Namesake,
    /// The name is the login name of another entry.
    User,
}

impl Person {
    /// Returns each text of the entry that may be bound to an account.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &String> {
        self.possible_names.iter().chain(&self.aliases)
    }

    /// Reports whether the entry has a name as a possible login name or as a value of `userattr`.
    pub(crate) fn has(&self, name: &str) -> bool {
        names::has(&self.possible_names, name) || names::has(&self.aliases, name)
    }

    /// Reports whether the entry was created until `time`, or shows no time of its creation. An
    /// invalid time counts as later.
    pub(crate) fn has_existed_at(&self, time: Timestamp) -> bool {
        let created = account::generalized_time(&self.created);
        self.created.is_empty() || created.is_some_and(|it| it.as_second() <= time.as_second())
    }
}

impl Member {
    /// Returns the groups, with those of the secondary names that `counts` selects.
    pub(crate) fn groups_with(&self, counts: impl Fn(&str) -> bool) -> BTreeSet<String> {
        let further = self.secondary.iter().filter(|it| counts(&it.name)).flat_map(|it| &it.groups);
        self.groups.iter().chain(further).cloned().collect()
    }

    /// Returns the name of the entity alias that Vault 2 gives to this login. It is empty if the entry
    /// lacks `userattr`.
    pub(crate) fn vault_alias(&self, config: &Config) -> &str {
        if config.username_as_alias {
            self.name_in_dn.as_ref().map_or(&self.typed, |it| &it.name)
        } else {
            self.person.aliases.first().map_or("", String::as_str)
        }
    }
}
