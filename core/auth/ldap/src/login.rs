//! Logins, and the renewal of their tokens. The password is not stored with a token.

use std::collections::BTreeSet;

use jiff::Timestamp;
use sdk::{
    Alias, AuthMethod, Code, Context, Error, JsonSchema, Lockout, LoginTerms, Renewal, Result,
    Sensitive, Subject, Verdict, View,
};
use serde::{Deserialize, Serialize};

use crate::{
    LdapMethod, account,
    bindings::{Binding, Records, Standing},
    config::{CONFIG, Config},
    connection::isolated,
    directory::{Check, Directory, Member, NO_USERS, Person, Question},
    grants::Grants,
    lockout,
    mappings::{self, Rights},
    migration, names,
    remedy::Remedies,
    rotation,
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
    /// Only a login without bindings has this, because no account knows the other IDs of its entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<Origin>,
    /// The alias of another entry, whose entity the login has got through a share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shared_alias: Option<String>,
    /// The ID of the account that had `shared_alias` at the login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) alias_owner: Option<String>,
    /// What an imported token has in place of `dn`, `password_changed` and `groups_hash`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) imported: Option<Imported>,
}

/// The server that has checked the password of a login, and the time.
#[derive(Deserialize, Serialize)]
pub(crate) struct Origin {
    server: String,
    time: Timestamp,
}

/// What is known about the login of an imported token.
#[derive(Deserialize, Serialize)]
pub(crate) struct Imported {
    pub(crate) time: Timestamp,
    /// The groups that have made the user a member of an external group, in lower case.
    pub(crate) groups: BTreeSet<String>,
}

impl Origin {
    fn of(person: &Person, time: Timestamp) -> Self {
        Self { server: person.server.clone(), time }
    }

    /// Reports whether an entry may be a copy of the login's entry, on another server.
    fn may_have_copy(&self, person: &Person) -> bool {
        person.server != self.server && person.is_older_than(self.time)
    }
}

impl Session {
    /// Reports whether the account still has the right to the alias of the token.
    fn may_keep_entity(&self, config: &Config, binding: &Binding) -> bool {
        // Before there were bindings, a login could have the alias of another entry.
        if self.entry.is_none() {
            return true;
        }

        let Some(shared) = &self.shared_alias else { return binding.alias_obstacle().is_none() };
        let is_current = names::is_same_alias(shared, &binding.alias.name);

        match &binding.alias.standing {
            // The owner keeps her entity when she gets a new alias. The alias of the login must
            // still be shared and have the same owner: another share may lead to another entity.
            Standing::Shared(sharing) => {
                let has_same_owner = self.alias_owner.as_ref() == Some(&sharing.owner_id);
                let is_still_hers = is_current || names::has(&sharing.owner_aliases, shared);
                has_same_owner && is_still_hers && sharing.includes(shared)
            }
            Standing::Own => is_current && config.disable_name_bindings,
            Standing::Taken { .. } => false,
        }
    }

    /// Reports whether the token is that of an entry, which may have another ID on another server.
    async fn is_of(&self, view: &dyn View, member: &Member) -> Result<bool> {
        let person = &member.person;
        let has_same_dn = person.dn.eq_ignore_ascii_case(&self.dn);
        let is_copy =
            has_same_dn && self.origin.as_ref().is_some_and(|it| it.may_have_copy(person));

        Ok(match &self.entry {
            Some(id) if *id == person.id || is_copy => true,
            Some(id) => {
                Records::new(view).account_of(person).await?.is_some_and(|it| it.has_id(id))
            }
            None => self.imported.is_some() || has_same_dn,
        })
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
    names::key(&lower_case)?;

    let length = given.password.expose().len();
    if length == 0 {
        // Vault's text. A directory accepts an empty password for every name.
        let text = "password cannot be of zero length when passwordless binds are being denied";
        return Err(Error::invalid(text));
    }
    sdk::check_size("password", length, PASSWORD_BYTES_MAX, "bytes")?;

    let question = question(cx.view, name).await?;
    let config = &question.directory.config;
    let mut counter = lockout::of_name(&cx, config, &lower_case).await?;
    if counter.is_locked() {
        return Ok(Verdict::denied());
    }

    let checking = isolated(question.clone().check_password(given.password.clone(), cx.now));
    let check = cx.once(question.clone(), checking).await?;

    // The entry may have another counter than the name. The commit checks that neither has changed
    // while the directory checked the password.
    let counters = match &*check {
        Check::Wrong(None) => Vec::new(),
        _ if config.disable_name_bindings => vec![lower_case.clone()],
        Check::Correct(member) => lockout::names(&cx, &member.person).await?,
        Check::Wrong(Some(person)) => lockout::names(&cx, person).await?,
    };
    if let Some(first) = counters.first() {
        counter = Lockout::read(&cx, first, true).await?;
    }
    let is_locked = lockout::is_any_locked(&cx, &counters).await?;

    if !is_locked && let Check::Correct(member) = &*check {
        counter.reset()?;
        return accept(cx, config, member).await;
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
    if member.vault_alias(config).is_empty() {
        let text = "missing entity alias attribute value; set userattr to an attribute that the \
                    user has, or set username_as_alias";
        return Ok(Verdict::refused(Code::InvalidRequest, text));
    }

    let remedies = Remedies::new(&cx.request.namespace, cx.mount);
    let binding = Binding::of(cx.view, config, member, cx.now).await?;
    let binding = binding.map_err(|obstacle| remedies.refuse(&member.person, obstacle))?;
    if let Some(obstacle) = binding.alias_obstacle() {
        return Err(remedies.refuse(&member.person, obstacle));
    }
    note_counter(&cx, config, &binding).await?;

    let grants = Grants { config, member, binding: &binding };
    let rights = grants.rights(cx.view).await?;
    let typed = mappings::folded(config, &member.typed);
    let username = mappings::folded(config, &binding.username);
    let subject = Subject {
        alias: grants.alias(&binding.alias.name),
        display_name: username.clone(),
        metadata: [("username".to_owned(), username.clone())].into(),
        groups: aliases(rights.groups),
        policies: rights.policies,
    };

    let alias_owner = match &binding.alias.standing {
        Standing::Shared(sharing) => Some(sharing.owner_id.clone()),
        Standing::Own | Standing::Taken { .. } => None,
    };
    let session = Session {
        username: typed,
        entry: Some(member.person.id.clone()),
        dn: member.person.dn.clone(),
        password_changed: member.password_changed.clone(),
        groups_hash: hash(&member.all_groups()),
        origin: config.disable_name_bindings.then(|| Origin::of(&member.person, cx.now)),
        shared_alias: alias_owner.is_some().then(|| binding.alias.name.clone()),
        alias_owner,
        imported: None,
    };

    let mut verdict = config.token.accept(&cx, subject, session);
    if let Verdict::Accepted(accepted) = &mut verdict {
        accepted.login.renewable = member.is_renewable;
        let path = format!("login/{}", names::lower_case(&username));
        accepted.login.path = logical::path::check("path", &path).is_ok().then_some(path);

        if !config.disable_name_bindings {
            grants.add_aliases(&mut accepted.login);
            grants.add_unbound_names(cx.view, &remedies, &mut accepted.login).await?;
            accepted.login.records = binding.records;
        }
    }
    Ok(verdict)
}

/// Notes the counter of an account's unbound names. A mount that binds first does not see the entry
/// after a wrong password.
async fn note_counter(cx: &Context<'_>, config: &Config, binding: &Binding) -> Result<()> {
    if config.disable_name_bindings {
        return lockout::remember(cx, &binding.username, &binding.username).await;
    }

    if let Some(counter) = binding.account.names.first() {
        for name in binding.unbound.iter().take(BIND_NAMES_MAX) {
            lockout::remember(cx, name, counter).await?;
        }
    }
    Ok(())
}

fn aliases(groups: BTreeSet<String>) -> Vec<Alias> {
    groups.into_iter().map(|name| Alias { name, ..Alias::default() }).collect()
}

fn hash(groups: &BTreeSet<String>) -> String {
    let joined: String = groups.iter().flat_map(|name| [name.as_str(), "\0"]).collect();
    hex::encode(crypto::hash::sha256(joined.as_bytes()))
}

/// The user of a token, as a renewal finds them in the directory.
struct CurrentUser<'a> {
    member: &'a Member,
    rights: Rights,
}

/// Returns the rights that the user of a token has now. Fails if the bindings refuse the user.
async fn current_rights(
    cx: &Renewal<'_>,
    config: &Config,
    session: &Session,
    member: &Member,
) -> Result<Rights> {
    let binding = match Binding::of(cx.view, config, member, cx.now).await? {
        Ok(binding) if session.may_keep_entity(config, &binding) => binding,
        Ok(_) | Err(_) => {
            let text = "permission denied: a name of the user cannot be bound to the directory \
                        entry, not renewing; log in again to see the remedy";
            return Err(Error::new(Code::PermissionDenied, text));
        }
    };

    let rights = Grants { config, member, binding: &binding }.rights(cx.view).await?;
    if session.entry.is_none() {
        migration::check_unbound_groups(cx.view, config, member, &binding, &rights).await?;
    }
    Ok(rights)
}

impl AuthMethod for LdapMethod {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let question = question(cx.view, session.username.clone()).await?;
        let config = &question.directory.config;
        let found = cx.once(question.clone(), isolated(question.clone().look_up(cx.now))).await?;
        let user = match &*found {
            Some(member) if session.is_of(cx.view, member).await? => {
                let rights = current_rights(&cx, config, &session, member).await?;
                Some(CurrentUser { member, rights })
            }
            _ => None,
        };

        let has_same_groups =
            user.as_ref().is_some_and(|it| session.has_same_groups(it.member, &it.rights));
        let refusal = match user {
            // Anonymous searches may see less than the user did. A missing group could drop a policy
            // that denies something.
            _ if !config.has_account() && !has_same_groups => {
                "an anonymous search does not show the user with the groups of the login, not \
                 renewing; log in again, or set binddn and bindpass"
            }
            None => "the user is deleted or disabled, or does not match userfilter, not renewing",
            Some(user) if !session.has_same_password(user.member) => {
                "the password of the user has changed, not renewing; log in again"
            }
            Some(CurrentUser { rights, .. }) => {
                let terms = config.token.renew(&cx, &rights.policies)?;
                return Ok(LoginTerms { groups: Some(aliases(rights.groups)), ..terms });
            }
        };
        Err(Error::invalid(refusal))
    }
}
