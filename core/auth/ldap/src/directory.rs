//! Asks the directory whether a password is correct, at a login and again at each renewal.
//!
//! A login works in one of two ways. With `binddn` or `discoverdn`, it *searches first* for the
//! user's entry, and then binds as that DN. Otherwise it *binds first* with a name that it builds
//! from the configuration, and then searches as the user.
//!
//! Directories match many spellings of a name, also with other Unicode characters. A login counts
//! only if the entry has the name as it was typed, except for case and blanks.

mod account_names;
mod checks;
mod groups;
mod person;
mod recheck;

use std::sync::Arc;

use ldap3::{Scope, dn_escape, ldap_escape};
use sdk::{Error, Reply, Result, Sensitive, Warning};

pub(crate) use self::{
    person::{Member, NameInDn, Person, Rival, Secondary},
    recheck::{Recheck, RejectedPasswords},
};
use crate::{
    account,
    config::{Config, USER_FILTER},
    connection::{Connection, Entry, Search, failed},
    names,
    servers::{Encryption, Server, servers},
    template::Template,
};

/// The problem of a configuration that is not complete yet.
pub(crate) const NO_USERS: &str =
    "the mount cannot find users; set userdn or upndomain in its config";
/// Maximum size of the values of an entry in which a login looks for the name.
const NAMES_BYTES_MAX: usize = 64 << 10;
/// Maximum number of the names that a login takes from an entry.
const NAMES_MAX: usize = 32;

/// A configuration with its parsed filters and server addresses.
pub(crate) struct Directory {
    pub(crate) config: Config,
    pub(crate) group_filter: Template,
    user_filter: Template,
    servers: Vec<Server>,
    /// Attributes that can have the name with which a user logs in.
    name_attributes: Vec<String>,
}

/// The result of the check of a password.
pub(crate) enum Check {
    Correct(Box<Member>),
    /// The password is wrong, or the user is unknown. Has the entry if a search has found the user.
    Wrong(Option<Person>),
}

/// The input of a lookup of one user in the directory. Its methods make the lookups.
#[derive(Clone)]
pub(crate) struct Question {
    pub(crate) directory: Arc<Directory>,
    /// Name of the user, without needless blanks.
    pub(crate) name: String,
    /// The new password of an unfinished rotation, which the directory may already demand for
    /// `binddn`.
    pub(crate) next_bindpass: Option<Sensitive>,
}

/// The only entry that has a name.
struct Found {
    entry: Entry,
    /// The name, as the entry spells it.
    name: String,
}

impl TryFrom<Config> for Directory {
    type Error = Error;

    fn try_from(config: Config) -> Result<Self> {
        let text =
            if config.userfilter.trim().is_empty() { USER_FILTER } else { &config.userfilter };
        let user_filter = Template::parse("userfilter", text, ["UserAttr", "Username"])?;
        let group_filter =
            Template::parse("groupfilter", &config.groupfilter, ["UserDN", "Username"])?;

        for (field, name) in [("userattr", &config.userattr), ("groupattr", &config.groupattr)] {
            if !name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.;".contains(it)) {
                return Err(Error::invalid(format!("{field} must name one attribute, such as cn")));
            }
        }

        let mut name_attributes = user_filter.name_attributes(&config.userattr);
        if !config.upndomain.is_empty() {
            name_attributes.extend(["userprincipalname", "samaccountname"].map(str::to_owned));
        }
        name_attributes.push(config.userattr.clone());

        let servers = servers(&config, "url", &config.url)?;
        Ok(Self { config, group_filter, user_filter, servers, name_attributes })
    }
}

impl Directory {
    /// Fails if the configuration has a value that makes each login fail.
    pub(crate) fn check(&self) -> Result<()> {
        if self.servers.iter().all(|it| matches!(it.encryption, Encryption::Obsolete)) {
            return Err(Error::invalid(
                "TLS before 1.2 is never used; set tls_max_version to tls12 or tls13",
            ));
        }
        if self.config.uses_group_filter() {
            self.group_filter.render(&[("UserDN", "cn=name"), ("Username", "name")])?;
        }
        self.filter("name").map(drop)
    }

    /// Adds the problems of a new configuration to the reply to its write.
    pub(crate) fn warn(&self, mut reply: Reply) -> Reply {
        let config = &self.config;
        // With an empty `userattr`, these are the attributes that the filter names literally.
        let compared = self.user_filter.name_attributes("");

        if !self.user_filter.uses("UserAttr") && !compared.contains(&config.userattr) {
            // Vault has this text, and also sends it in a body.
            reply = reply.with_warning(Warning::in_body(
                "userfilter configured does not consider userattr and may result in colliding \
                 entity aliases on logins",
            ));
        }
        if let Err(error) = self.check() {
            reply = reply.with_warning(format!("logins will fail: {}", error.public));
        }
        if let Err(error) = self.rotation_servers() {
            reply = reply.with_warning(format!("rotate-root will fail: {}", error.public));
        }

        if !self.can_find_users() {
            reply = reply.with_warning(NO_USERS);
        }
        let has_only_principals = !config.upndomain.is_empty()
            && self.searches_first()
            && !config.enable_samaccountname_login;
        if has_only_principals && compared == ["samaccountname"] {
            reply = reply.with_warning(
                "userfilter compares sAMAccountName with NAME@upndomain, which finds nobody; set \
                 enable_samaccountname_login",
            );
        }
        reply
    }

    pub(crate) fn can_find_users(&self) -> bool {
        !self.config.userdn.is_empty() || !self.config.upndomain.is_empty() || self.searches_first()
    }

    /// Returns the filter that finds the user with this name.
    fn filter(&self, name: &str) -> Result<String> {
        let config = &self.config;
        if config.upndomain.is_empty() {
            return self.render_user_filter(&config.userattr, name);
        }

        let principal = format!("{name}@{}", config.upndomain);
        let mut alternatives = self.domain_filter("userPrincipalName", &principal, name)?;
        if config.enable_samaccountname_login {
            alternatives += &self.domain_filter("sAMAccountName", name, name)?;
        }
        Ok(format!("(|{alternatives})"))
    }

    /// Returns the filter that finds a user of `upndomain` by one attribute. `name` has no domain.
    fn domain_filter(&self, attribute: &str, value: &str, name: &str) -> Result<String> {
        let filter = self.render_user_filter(attribute, value)?;
        if self.searches_first() {
            return Ok(filter);
        }

        // The first comparison selects the entry whose password the bind has checked. `userfilter`
        // only restricts that entry, and may compare the name with or without its domain. With a
        // negation, every user would pass for one of the two forms, so only the full form counts.
        let without_domain = if self.user_filter.negates_name() {
            String::new()
        } else {
            self.render_user_filter(attribute, name)?
        };
        Ok(format!("(&({attribute}={})(|{filter}{without_domain}))", ldap_escape(value)))
    }

    fn render_user_filter(&self, attribute: &str, value: &str) -> Result<String> {
        self.user_filter.render(&[("UserAttr", attribute), ("Username", value)])
    }

    /// Returns the servers in `rotation_url`. An error in this field does not affect logins.
    pub(crate) fn rotation_servers(&self) -> Result<Vec<Server>> {
        match self.config.rotation_url.as_str() {
            "" => Ok(Vec::new()),
            urls => servers(&self.config, "rotation_url", urls),
        }
    }

    /// Connects to a server that takes the new password of `binddn`.
    pub(crate) async fn connect_for_rotation(&self) -> Result<Connection> {
        match self.rotation_servers()?.as_slice() {
            [] => self.connect().await,
            servers => Connection::open(servers, &self.config).await,
        }
    }

    pub(crate) async fn connect(&self) -> Result<Connection> {
        Connection::open(&self.servers, &self.config).await
    }

    /// Reports whether a login searches for the user before it binds.
    pub(crate) fn searches_first(&self) -> bool {
        self.config.discoverdn || self.config.has_account()
    }
}

/// A rerun of a handler reuses the directory's answer to an equal question.
impl PartialEq for Question {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.directory.config == other.directory.config
    }
}

impl Question {
    /// Checks a password, which must not be empty: directories accept that as an anonymous bind.
    pub(crate) async fn check_password(self, password: Sensitive) -> Result<Check> {
        let connection = self.directory.connect().await?;
        let check = self.check_on(&connection, password.expose()).await;
        connection.close().await;
        check
    }

    /// Checks a password on a connection. Sends the same requests for an unknown user as for a
    /// wrong password, so that the time does not reveal which users exist.
    async fn check_on(&self, connection: &Connection, password: &str) -> Result<Check> {
        if !self.directory.searches_first() {
            let is_correct = connection.bind(&self.bind_name(), password).await?;
            // The search also runs after a failed bind, although the server may refuse it.
            // Otherwise the time would confirm a correct password under a spelling that `find`
            // rejects.
            let found = self.find(connection).await;
            if is_correct && let Some(Found { entry, name }) = found? {
                return Ok(Check::Correct(Box::new(self.member(connection, &entry, name).await?)));
            }
            return Ok(Check::Wrong(None));
        }

        self.bind_account(connection).await?;
        let found = self.find(connection).await?;
        let dn = found.as_ref().map_or_else(|| self.absent_dn(), |it| it.entry.dn.clone());
        let is_correct = connection.bind(&dn, password).await?;
        match found {
            Some(Found { entry, name }) if is_correct => {
                self.bind_account(connection).await?;
                Ok(Check::Correct(Box::new(self.member(connection, &entry, name).await?)))
            }
            Some(Found { entry, name }) => {
                Ok(Check::Wrong(Some(self.directory.person(&entry, &name)?)))
            }
            None => Ok(Check::Wrong(None)),
        }
    }

    /// Binds as `binddn`, if the mount has an account.
    async fn bind_account(&self, connection: &Connection) -> Result<()> {
        let config = &self.directory.config;
        if !config.has_account() {
            return Ok(());
        }
        for password in [Some(&config.bindpass), self.next_bindpass.as_ref()].into_iter().flatten()
        {
            if connection.bind(&config.binddn, password.expose()).await? {
                return Ok(());
            }
        }
        Err(failed("the server refused the account of the mount; check binddn and bindpass"))
    }

    /// Returns the name with which the user binds if no search comes first.
    fn bind_name(&self) -> String {
        let Config { upndomain, userattr, userdn, .. } = &self.directory.config;
        match upndomain.as_str() {
            "" => format!("{userattr}={},{userdn}", dn_escape(self.name.as_str())),
            domain => format!("{}@{domain}", dn_escape(self.name.as_str())),
        }
    }

    /// Returns a DN that no entry has, for the bind of an unknown user.
    fn absent_dn(&self) -> String {
        let name = hex::encode(crypto::random::bytes::<16>());
        format!("cn={name},{}", self.directory.config.userdn).trim_end_matches(',').to_owned()
    }

    /// Returns the entry of a user that matches a filter, unless there are several.
    async fn only_entry(&self, connection: &Connection, filter: &str) -> Result<Option<Entry>> {
        let directory = &*self.directory;
        let is_dn_known = !directory.searches_first() && directory.config.upndomain.is_empty();
        let base = if is_dn_known { self.bind_name() } else { directory.config.userdn.clone() };
        let scope = if is_dn_known { Scope::Base } else { Scope::Subtree };

        let mut attributes = directory.name_attributes.clone();
        attributes.extend(account::ATTRIBUTES.map(str::to_owned));
        attributes.sort();
        attributes.dedup();
        let fields = "userdn, userfilter and binddn";
        let search = Search { fields, base: &base, scope, filter, attributes, page_size: 0 };
        connection.search_one(search).await
    }

    /// Returns the only entry that matches the name and `userfilter`, and its spelling of the name.
    async fn find(&self, connection: &Connection) -> Result<Option<Found>> {
        let directory = &*self.directory;
        let Some(entry) = self.only_entry(connection, &directory.filter(&self.name)?).await? else {
            return Ok(None);
        };

        let mut values: Vec<_> =
            directory.name_attributes.iter().flat_map(|name| entry.texts(name)).collect();
        // The name may be a part of a value, as in `(mail={{.Username}}@example.org)`. A value that
        // is the name alone comes first.
        values.sort_by_key(|value| value.len());
        let mut bytes = 0;
        values.retain(|value| {
            bytes += value.len();
            bytes <= NAMES_BYTES_MAX
        });

        match values.into_iter().find_map(|value| names::spelling(value, &self.name)) {
            Some(name) if !entry.dn.is_empty() => Ok(Some(Found { entry, name })),
            _ => Ok(None),
        }
    }

    /// Collects the names and groups of the entry that the typed `name` has found.
    async fn member(&self, connection: &Connection, entry: &Entry, name: String) -> Result<Member> {
        let config = &self.directory.config;
        let person = self.directory.person(entry, &name)?;
        let login_names = if config.disable_name_bindings {
            vec![name.clone()]
        } else {
            self.login_names(connection, entry, &person, &name).await?
        };
        let name_in_dn = self.name_in_dn(connection, entry, &login_names).await?;

        let primary = self.directory.primary_name(entry)?;
        let primary = login_names.iter().find(|it| names::has(primary.as_slice(), it)).cloned();
        let used: Vec<_> = primary.iter().chain([&name]).cloned().collect();
        let others: Vec<_> = login_names.into_iter().filter(|it| !used.contains(it)).collect();

        if config.anonymous_group_search && !connection.bind("", "").await? {
            return Err(failed(
                "the server refused an anonymous bind; unset anonymous_group_search",
            ));
        }
        let groups = groups::of_user(&self.directory, connection, &entry.dn, &used).await?;
        let added =
            groups::added_by(&self.directory, connection, &entry.dn, &others, &groups).await?;

        let secondary =
            others.into_iter().zip(added).map(|(name, groups)| Secondary { name, groups });
        Ok(Member {
            person,
            typed: name,
            primary,
            name_in_dn,
            secondary: secondary.collect(),
            groups,
        })
    }
}
