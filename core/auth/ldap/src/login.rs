//! Logins with a name and a password.

use sdk::{Code, Context, Error, JsonSchema, Lockout, Result, Sensitive, Subject, Verdict, View};
use serde::Deserialize;

use crate::{
    LdapMethod,
    bindings::Binding,
    config::{CONFIG, Config},
    connection::isolated,
    directory::{Check, Directory, Member, NO_USERS, Question},
    grants::{Grants, group_aliases},
    lockout, mappings, names,
    remedy::Remedies,
    renewal::Session,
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

pub(crate) async fn login(
    method: &LdapMethod,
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

    let checking = isolated(question.clone().check_password(given.password.clone()));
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
        method.rejected_at_renewals.accept(&member.typed, &given.password);
        return accept(cx, config, member, &given.password).await;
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

async fn accept(
    cx: Context<'_>,
    config: &Config,
    member: &Member,
    password: &Sensitive,
) -> Result<Verdict<Session>> {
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
    let username = mappings::folded(config, &binding.username);
    let subject = Subject {
        alias: grants.alias(&binding.alias.name),
        display_name: username.clone(),
        metadata: [("username".to_owned(), username.clone())].into(),
        groups: group_aliases(rights.groups),
        policies: rights.policies,
    };

    let session = Session::of(config, member, &binding);
    let mut verdict = config.token.accept(&cx, subject, session);
    if let Verdict::Accepted(accepted) = &mut verdict {
        accepted.login.renewal_secret = Some(password.expose().to_owned().into());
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
