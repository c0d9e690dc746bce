//! Logins, and the renewal of their tokens. The password is not stored with a token.

use std::collections::BTreeSet;

use jiff::Timestamp;
use logical::{Login, UnboundName};
use sdk::{
    Alias, AuthMethod, Code, Context, Error, JsonSchema, Lockout, LoginTerms, Renewal, Result,
    Sensitive, Subject, Verdict, View,
};
use serde::{Deserialize, Serialize};

use crate::{
    LdapMethod, account,
    bindings::{self, Binding},
    config::{CONFIG, Config},
    connection::isolated,
    directory::{Check, Directory, Member, NO_USERS, Question, Secondary},
    lockout,
    mappings::{self, Rights},
    names, rotation,
};

const PASSWORD_BYTES_MAX: usize = 4096;
/// Number of names with which a user can bind: the principal name and the account name.
const BIND_NAMES_MAX: usize = 2;

/// Vault's text for an unknown user and for a wrong password.
const REFUSAL: &str = "invalid credentials";

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Credentials {
    /// LDAP username.
    username: String,
    /// The user's password.
    #[serde(default)]
    password: Sensitive,
}

/// What is stored with a token.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) username: String,
    /// See [`account::id`]. Tokens of releases up to 0.3.0 have only the DN.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) entry: Option<String>,
    pub(crate) dn: String,
    pub(crate) password_changed: String,
    /// Hash of the groups that the directory has shown.
    pub(crate) groups_hash: String,
    /// What an imported token has in place of `dn`, `password_changed` and `groups_hash`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) imported: Option<Imported>,
}

/// What is known about the login of an imported token.
#[derive(Deserialize, Serialize)]
pub(crate) struct Imported {
    pub(crate) time: Timestamp,
    /// The groups that have made the user a member of an external group, in lower case.
    pub(crate) groups: BTreeSet<String>,
}

impl Session {
    fn is_of(&self, member: &Member) -> bool {
        match &self.entry {
            Some(entry) => *entry == member.person.id,
            None => self.imported.is_some() || member.person.dn.eq_ignore_ascii_case(&self.dn),
        }
    }

    fn has_same_groups(&self, member: &Member, rights: &Rights) -> bool {
        match &self.imported {
            Some(login) => login
                .groups
                .is_subset(&rights.groups.iter().map(|it| names::lower_case(it)).collect()),
            None => hash(&member.all_groups()) == self.groups_hash,
        }
    }

    fn has_same_password(&self, member: &Member) -> bool {
        match &self.imported {
            Some(login) => account::was_set_until(&member.password_changed, login.time),
            None => member.password_changed == self.password_changed,
        }
    }
}

pub(crate) async fn login(
    _: &LdapMethod,
    cx: Context<'_>,
    given: Credentials,
) -> Result<Verdict<Session>> {
    let name = names::without_blanks(&given.username);
    let lower_case = names::lower_case(&name);
    let mut counter = lockout::of_name(&cx, &lower_case).await?;

    let length = given.password.expose().len();
    if length == 0 {
        // Vault's text. A directory accepts an empty password for every name.
        let text = "password cannot be of zero length when passwordless binds are being denied";
        return Err(Error::invalid(text));
    }
    sdk::check_size("password", length, PASSWORD_BYTES_MAX, "bytes")?;

    let question = question(cx.view, name).await?;
    if counter.is_locked() {
        return Ok(Verdict::denied());
    }

    let checking = isolated(question.clone().check_password(given.password.clone(), cx.now));
    let check = cx.once(question.clone(), checking).await?;

    // The entry may have another counter than the name. The commit checks that neither has changed
    // while the directory checked the password.
    let counters = match &*check {
        Check::Correct(member) => lockout::names(&cx, &member.person).await?,
        Check::Wrong(Some(person)) => lockout::names(&cx, person).await?,
        Check::Wrong(None) => Vec::new(),
    };
    if let Some(first) = counters.first() {
        counter = Lockout::read(&cx, first, true).await?;
    }
    let is_locked = lockout::is_any_locked(&cx, &counters).await?;

    if let (Check::Correct(member), false) = (&*check, is_locked) {
        counter.reset()?;
        return accept(cx, &question.directory.config, member).await;
    }
    if let Some(first) = counters.first() {
        lockout::remember(&cx, &lower_case, first).await?;
    }
    if is_locked {
        return Ok(Verdict::denied());
    }
    counter.count_failure()?;
    Ok(Verdict::refused(Code::InvalidRequest, REFUSAL))
}

pub(crate) async fn question(view: &dyn View, name: String) -> Result<Question> {
    let directory = CONFIG.get_parsed::<Directory>(view).await?;
    let directory = directory
        .ok_or_else(|| Error::invalid("ldap backend not configured; write its config first"))?;
    if !directory.can_find_users() {
        return Err(Error::invalid(NO_USERS));
    }
    Ok(Question { next_bindpass: rotation::NEXT.get(view).await?, directory, name })
}

async fn accept(cx: Context<'_>, config: &Config, member: &Member) -> Result<Verdict<Session>> {
    if !config.username_as_alias && member.aliases.first().is_none_or(String::is_empty) {
        let text = "missing entity alias attribute value; set userattr to an attribute that the \
                    user has, or set username_as_alias";
        return Ok(Verdict::refused(Code::InvalidRequest, text));
    }

    let binding = Binding::of(cx.view, cx.mount, config, member, cx.now).await?;
    note_names(&cx, member, &binding).await?;

    let rights = rights(cx.view, config, member, &binding).await?;
    let typed = mappings::folded(config, &member.typed);
    let username = mappings::folded(config, &binding.username);
    let subject = Subject {
        alias: user_alias(config, &binding.alias, &typed),
        display_name: username.clone(),
        metadata: [("username".to_owned(), username.clone())].into(),
        groups: aliases(rights.groups),
        policies: rights.policies,
    };
    let session = Session {
        username: typed.clone(),
        entry: Some(member.person.id.clone()),
        dn: member.person.dn.clone(),
        password_changed: member.password_changed.clone(),
        groups_hash: hash(&member.all_groups()),
        imported: None,
    };

    let mut verdict = config.token.accept(&cx, subject, session);
    if let Verdict::Accepted(accepted) = &mut verdict {
        accepted.login.renewable = member.is_renewable;
        let path = format!("login/{}", names::lower_case(&username));
        accepted.login.path = logical::path::check("path", &path).is_ok().then_some(path);
        add_unbound_names(&cx, config, member, &binding, &mut accepted.login).await?;

        let mut candidates = binding.account.aliases;
        if config.username_as_alias {
            candidates.sort_by_key(|name| *name != member.typed);
        }
        let candidates = candidates.iter().map(|name| user_alias(config, name, &typed));
        accepted.login.alias_candidates = candidates.collect();

        accepted.login.records = binding.records;
    }
    Ok(verdict)
}

/// Logs the names that an account keeps from 0.3.0, and notes the counter of its unbound names. A
/// mount that binds first does not see the entry after a wrong password.
async fn note_names(cx: &Context<'_>, member: &Member, binding: &Binding) -> Result<()> {
    if !binding.carried.is_empty() {
        tracing::info!(
            mount = cx.mount.path,
            dn = ?member.person.dn,
            names = ?binding.carried,
            "an LDAP account keeps its secondary names from 0.3.0; release any that it has inherited"
        );
    }

    if let Some(counter) = binding.account.names.first() {
        for name in binding.unbound.iter().take(BIND_NAMES_MAX) {
            lockout::remember(cx, name, counter).await?;
        }
    }
    Ok(())
}

/// Returns the rights of an account under all its names, so that no name evades a policy that denies.
async fn rights(
    view: &dyn View,
    config: &Config,
    member: &Member,
    binding: &Binding,
) -> Result<Rights> {
    let bound = &binding.account.names;
    mappings::rights(view, config, member.groups_with(|it| names::has(bound, it)), bound).await
}

/// Fails if a token of an earlier release would lose the groups of an unbound name, which may deny.
async fn check_unbound_groups(
    view: &dyn View,
    config: &Config,
    member: &Member,
    binding: &Binding,
    granted: &Rights,
) -> Result<()> {
    let groups = member.groups_with(|it| names::has(&binding.unbound, it));
    let unbound = mappings::rights(view, config, groups, &binding.unbound).await?;
    if unbound.groups.is_subset(&granted.groups) {
        return Ok(());
    }
    Err(Error::invalid(
        "an unbound name of the user has further groups, not renewing; log in again",
    ))
}

/// Tells the node what each unbound name would add to a login.
async fn add_unbound_names(
    cx: &Context<'_>,
    config: &Config,
    member: &Member,
    binding: &Binding,
    login: &mut Login,
) -> Result<()> {
    for Secondary { name, groups, .. } in
        member.secondary.iter().filter(|it| binding.unbound.contains(&it.name))
    {
        let only = std::slice::from_ref(name);
        let mut added = mappings::rights(cx.view, config, groups.clone(), only).await?;
        added.policies.retain(|policy| !login.policies.contains(policy));
        added.groups.retain(|group| {
            login.groups.iter().all(|it| mappings::folded(config, &it.name) != *group)
        });

        login.unbound_names.push(UnboundName {
            alias: binding.unbound_aliases.contains(name).then(|| mappings::folded(config, name)),
            policies: added.policies,
            groups: Vec::from_iter(added.groups),
            refusal: bindings::unbound_refusal(cx.mount, name),
        });
    }
    Ok(())
}

/// Returns an alias with Vault's metadata. Policy templates may use these values, so `typed` must be
/// in the spelling of the directory.
fn user_alias(config: &Config, name: &str, typed: &str) -> Alias {
    let name = if config.username_as_alias { &mappings::folded(config, name) } else { name };
    let metadata = [("name", typed), ("rawUsername", typed), ("effectiveUsername", name)];
    let metadata = metadata.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    Alias { name: name.to_owned(), metadata }
}

fn aliases(groups: BTreeSet<String>) -> Vec<Alias> {
    groups.into_iter().map(|name| Alias { name, ..Alias::default() }).collect()
}

fn hash(groups: &BTreeSet<String>) -> String {
    let joined: String = groups.iter().flat_map(|name| [name.as_str(), "\0"]).collect();
    hex::encode(crypto::hash::sha256(joined.as_bytes()))
}

impl AuthMethod for LdapMethod {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let question = question(cx.view, session.username.clone()).await?;
        let config = &question.directory.config;
        let found = cx.once(question.clone(), isolated(question.clone().look_up(cx.now))).await?;
        let member = match Option::as_ref(&found).filter(|it| session.is_of(it)) {
            Some(member) => {
                let binding = Binding::of(cx.view, cx.mount, config, member, cx.now).await?;
                let rights = rights(cx.view, config, member, &binding).await?;
                if session.entry.is_none() {
                    check_unbound_groups(cx.view, config, member, &binding, &rights).await?;
                }
                Some((member, rights))
            }
            None => None,
        };
        let has_same_groups =
            member.as_ref().is_some_and(|it| session.has_same_groups(it.0, &it.1));
        let refusal = match member {
            // Anonymous searches may see less than the user did. A missing group could drop a policy
            // that denies something.
            _ if !config.has_account() && !has_same_groups => {
                "an anonymous search does not show the user with the groups of the login, not \
                 renewing; log in again, or set binddn and bindpass"
            }
            None => "the user is deleted or disabled, or does not match userfilter, not renewing",
            Some((member, _)) if !session.has_same_password(member) => {
                "the password of the user has changed, not renewing; log in again"
            }
            Some((_, rights)) => {
                let terms = config.token.renew(&cx, &rights.policies)?;
                return Ok(LoginTerms { groups: Some(aliases(rights.groups)), ..terms });
            }
        };
        Err(Error::invalid(refusal))
    }
}
