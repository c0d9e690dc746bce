//! Logins, and the renewal of their tokens. The password is not stored with a token.

use std::collections::BTreeSet;

use jiff::Timestamp;
use logical::{Call, PeekView};
use sdk::{
    Alias, AuthMethod, Code, Context, Error, JsonSchema, Lockout, LoginTerms, Renewal, Result,
    Sensitive, Subject, Verdict, View,
};
use serde::{Deserialize, Serialize};

use crate::{
    LdapMethod, account,
    config::{CONFIG, Config},
    connection::isolated,
    directory::{Check, Directory, Member, NO_USERS, Question},
    known::{self, KNOWN, Known},
    mappings::{self, Rights},
    names, rotation,
};

const PASSWORD_BYTES_MAX: usize = 4096;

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
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) username: String,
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
        self.imported.is_some() || member.dn.eq_ignore_ascii_case(&self.dn)
    }

    fn has_same_groups(&self, member: &Member, rights: &Rights) -> bool {
        match &self.imported {
            Some(login) => login
                .groups
                .is_subset(&rights.groups.iter().map(|it| names::lower_case(it)).collect()),
            None => hash(&member.groups) == self.groups_hash,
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
    let key = names::key(&lower_case)?;
    check_length(&given.password)?;
    let question = question(cx.view, name).await?;
    let stored = KNOWN.get(&cx.view.local(), &key).await?;
    let is_known = mappings::has_user(cx.view, &key).await? || stored.is_some();
    let stored = stored.unwrap_or_default().names;
    if Lockout::read(&cx, stored.first().unwrap_or(&lower_case), is_known).await?.is_locked() {
        return Ok(Verdict::denied());
    }
    let checking = isolated(question.clone().check_password(given.password.clone(), cx.now));
    let check = cx.once(question.clone(), checking).await?;
    let (Check::Correct(Member { names: found, .. }) | Check::Wrong(found)) = &*check;
    let found: Vec<_> = found.iter().map(|it| names::lower_case(it)).collect();
    let all = match &*check {
        Check::Correct(_) => {
            let mut under = vec![lower_case.clone()];
            under.extend_from_slice(&found);
            known::store(cx.view, &under, &found).await?;
            found
        }
        // Unconfirmed names only choose the counter of a failure, and replace no confirmed ones.
        Check::Wrong(_) if stored.is_empty() && !found.is_empty() => {
            KNOWN.put(&cx.view.local(), &key, &Known::unconfirmed(found.clone()))?;
            found
        }
        Check::Wrong(_) => stored,
    };
    let canonical = all.first().unwrap_or(&lower_case);
    let lockout = Lockout::read(&cx, canonical, is_known || !all.is_empty()).await?;
    // The name may be new, or other logins may have failed while the directory checked the password.
    if lockout.is_locked() || is_any_locked(&cx, all.get(1..).unwrap_or_default()).await? {
        return Ok(Verdict::denied());
    }
    let Check::Correct(member) = &*check else {
        lockout.count_failure()?;
        return Ok(Verdict::refused(Code::InvalidRequest, REFUSAL));
    };
    lockout.reset()?;
    accept(cx, &question.directory.config, member).await
}

/// Reports whether one of these names is locked out, as after an import or an upgrade.
async fn is_any_locked(call: &Call<'_>, names: &[String]) -> Result<bool> {
    let view = PeekView(call.view);
    let call = Call { view: &view, ..*call };
    for name in names {
        if Lockout::read(&call, name, true).await?.is_locked() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn check_length(password: &Sensitive) -> Result<()> {
    match password.expose().len() {
        // Vault's text. A directory accepts an empty password for every name.
        0 => Err(Error::invalid(
            "password cannot be of zero length when passwordless binds are being denied",
        )),
        1..=PASSWORD_BYTES_MAX => Ok(()),
        _ => Err(Error::invalid(format!("password can have at most {PASSWORD_BYTES_MAX} bytes"))),
    }
}

pub(crate) async fn question(view: &dyn View, name: String) -> Result<Question> {
    let directory = CONFIG.get_parsed::<Directory>(view).await?;
    let directory = directory
        .ok_or_else(|| Error::invalid("ldap backend not configured; write its config first"))?;
    if !directory.can_find_users() {
        return Err(Error::invalid(NO_USERS));
    }
    Ok(Question { next_bindpass: rotation::next_password(view).await?, directory, name })
}

async fn accept(cx: Context<'_>, config: &Config, member: &Member) -> Result<Verdict<Session>> {
    let typed = mappings::folded(config, &member.name);
    let username = mappings::folded(config, member.names.first().unwrap_or(&member.name));
    let alias =
        if config.username_as_alias { Some(username.clone()) } else { member.alias.clone() };
    let Some(alias) = alias.filter(|name| !name.is_empty()) else {
        let text = "missing entity alias attribute value; set userattr to an attribute that the \
                    user has, or set username_as_alias";
        return Ok(Verdict::refused(Code::InvalidRequest, text));
    };
    let rights = mappings::rights(cx.view, config, member).await?;
    let subject = Subject {
        alias: user_alias(&alias, &typed),
        display_name: username.clone(),
        metadata: [("username".to_owned(), username.clone())].into(),
        groups: aliases(rights.groups),
        policies: rights.policies,
    };
    let session = Session {
        username: typed.clone(),
        dn: member.dn.clone(),
        password_changed: member.password_changed.clone(),
        groups_hash: hash(&member.groups),
        imported: None,
    };
    let mut verdict = config.token.accept(&cx, subject, session);
    if let Verdict::Accepted(accepted) = &mut verdict {
        accepted.login.renewable = member.is_renewable;
        let path = format!("login/{}", names::lower_case(&username));
        accepted.login.path = logical::path::check("path", &path).is_ok().then_some(path);
        if config.username_as_alias && member.names.len() > 1 {
            let all =
                member.names.iter().map(|it| user_alias(&mappings::folded(config, it), &typed));
            accepted.login.alias_candidates = all.collect();
            accepted.login.alias_candidates.sort_by_key(|it| it.name != typed);
        }
    }
    Ok(verdict)
}

/// Returns an alias with Vault's metadata. Policy templates may use these values, so `typed` must be
/// in the spelling of the directory.
fn user_alias(name: &str, typed: &str) -> Alias {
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
            Some(member) => Some((member, mappings::rights(cx.view, config, member).await?)),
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
