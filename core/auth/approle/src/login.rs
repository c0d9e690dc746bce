//! Logins, and the renewal of their tokens.
//!
//! A successful login writes only if its secret ID has a limited number of uses. All other
//! successful logins therefore never conflict with each other.

use std::{net::IpAddr, sync::Arc};

use logical::{FieldType, Login};
use sdk::{
    Accepted, Alias, AuthMethod, Code, Context, Error, JsonSchema, Lockout, LoginAttempt,
    LoginTerms, Renewal, Result, Sensitive, Subject, TokenParams, Verdict,
};
use serde::{Deserialize, Serialize};

use crate::{
    AppRole,
    network::{self, Network},
    role::{self, PreparedRole, Role, checked_id},
    secret::{Secret, Secrets},
};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Credentials {
    /// Role ID.
    role_id: String,
    /// Secret ID, if the role requires one.
    #[serde(default)]
    secret_id: Sensitive,
}

/// The data that is stored with a token for its renewal.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) role_name: String,
}

/// Checks a role ID and a secret ID, and counts a failure towards the lockout of the role ID.
pub(crate) async fn login(
    approle: &AppRole,
    cx: Context<'_>,
    given: Credentials,
) -> Result<Verdict<Session>> {
    let role_id = checked_id("role_id", &given.role_id)?;
    let prepared = match role::name_of(cx.view, role_id).await? {
        Some(name) => PreparedRole::get(cx.view, &name).await?,
        None => None,
    };
    if let Some(prepared) = &prepared
        && !prepared.role.settings.bind_secret_id
    {
        let login = admit(&cx, &prepared.role, None)?;
        return Ok(accepted(&prepared.role, login));
    }

    // From here on, an unknown role ID gets the same answers as a wrong secret ID.
    let secret_id = checked_id("secret_id", given.secret_id.expose())?;
    // `read_secret` keeps the role ID out of the storage keys, which are not encrypted.
    let lockout = Lockout::read_secret(&cx, role_id, prepared.is_some()).await?;
    if lockout.is_locked() {
        return Ok(Verdict::denied());
    }

    let mut is_stored = false;
    if let Some(prepared) = &prepared {
        let secrets = Secrets::of(cx.view, prepared);
        let hash = prepared.hash(secret_id);
        let stored = secrets.get_cached(&hash).await?;
        is_stored = stored.is_some();

        if let Some(mut secret) = stored.filter(|it| it.is_live(cx.now)) {
            let mut login = admit(&cx, &prepared.role, Some(&secret))?;
            secrets.count_use(&hash, &mut secret, cx.now)?;
            lockout.reset_with(&mut login)?;
            return Ok(accepted(&prepared.role, login));
        }
    }

    // An expired secret ID that is still stored never counts. It is registered anyway, so that it
    // does not count as a guess after its record is deleted.
    let counts_for_lockout = approle.failures.register(cx.view, role_id, secret_id);
    if counts_for_lockout && !is_stored {
        lockout.logged_as(prepared.map(|it| it.role.name.clone())).count_failure()?;
    }
    Ok(Verdict::refused(Code::InvalidRequest, "invalid role or secret ID"))
}

/// Returns the login of a client with correct credentials, unless it is in the wrong network.
fn admit(cx: &Context<'_>, role: &Role, secret: Option<&Secret>) -> Result<Login> {
    let address = cx.request.peer.address.ip().to_canonical();
    if secret.is_some_and(|secret| !network::allows(&secret.cidr_list, address)) {
        return Err(unauthorized(address, "through CIDR restrictions on the secret ID"));
    }
    if !network::allows(role.settings.networks(), address) {
        return Err(unauthorized(address, "by CIDR restrictions on the role"));
    }

    let mut metadata = secret.map(|secret| secret.metadata.clone()).unwrap_or_default();
    metadata.insert("role_name".to_owned(), role.name.clone());
    let alias = Alias { name: role.role_id.clone(), metadata: metadata.clone() };
    let token = &role.settings.token;
    // As in Vault, a client outside `token_bound_cidrs` may log in for another one.
    let mut login = token.login(cx, Subject { alias, metadata, ..Subject::default() });

    if let Some(secret) = secret {
        restrict_token(&mut login, &secret.token_bound_cidrs, token, address)?;
    }
    Ok(login)
}

/// Restricts the token of a login to the `token_bound_cidrs` of its secret ID. With
/// `token_strictly_bind_ip`, only checks that they contain the client's `address`.
fn restrict_token(
    login: &mut Login,
    secret_networks: &[Network],
    token: &TokenParams,
    address: IpAddr,
) -> Result<()> {
    if secret_networks.is_empty() {
        return Ok(());
    }
    if token.token_strictly_bind_ip {
        if !network::allows(secret_networks, address) {
            return Err(unauthorized(address, "by token_bound_cidrs of the secret ID"));
        }
        return Ok(());
    }

    // The networks of the role may have shrunk since the secret ID was created.
    let common = network::intersection(secret_networks, &token.token_bound_cidrs);
    if common.is_empty() {
        return Err(Error::invalid(
            "token_bound_cidrs of the secret ID and of the role have no address in common; \
             create a new secret ID",
        ));
    }
    login.bound_cidrs = common.iter().map(ToString::to_string).collect();
    Ok(())
}

fn unauthorized(address: IpAddr, reason: &str) -> Error {
    Error::invalid(format!("source address \"{address}\" unauthorized {reason}"))
}

fn accepted(role: &Role, login: Login) -> Verdict<Session> {
    let session = Session { role_name: role.name.clone() };
    Verdict::Accepted(Box::new(Accepted { login, session }))
}

/// Returns the name of the role of a login that has not run yet, for quotas. Converts the role ID
/// as the login does, so that no other spelling evades a quota.
pub(crate) async fn role_name(attempt: LoginAttempt<'_>) -> Result<Option<String>> {
    if attempt.path != "login" {
        return Ok(None);
    }

    let given = attempt.data.get("role_id");
    let given = given.and_then(|value| FieldType::String.convert(value).ok());
    let Some(role_id) = given.as_ref().and_then(|value| value.as_str()) else { return Ok(None) };

    let name = role::name_of(attempt.view, role::trim(role_id)).await?;
    Ok(name.map(Arc::unwrap_or_clone))
}

impl AuthMethod for AppRole {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let name = session.role_name;
        match PreparedRole::get(cx.view, &name).await? {
            Some(prepared) => prepared.role.settings.token.renew(&cx, &[]),
            None => Err(Error::invalid(format!("role {name:?} does not exist during renewal"))),
        }
    }
}
