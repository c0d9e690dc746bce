//! Logins with a JWT, and the renewal of the tokens of all logins.

use jose::Claims;
use sdk::{
    AuthMethod, Code, Context, Error, JsonSchema, LoginAttempt, LoginTerms, Renewal, Result,
    Sensitive, Verdict,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    JwtAuth, claims,
    config::CONFIG,
    prepared::Prepared,
    roles::{self, NamedRole, ROLES, Role},
};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Credentials {
    /// Name of the role; empty for the default role.
    role: String,
    /// The signed JWT.
    jwt: Sensitive,
    /// Access token for Microsoft Graph, if an Entra ID JWT does not contain the groups.
    distributed_claim_access_token: Sensitive,
}

/// The data that is stored with a token for its renewal.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) role: String,
}

/// A user whose token has a valid signature and valid standard claims.
pub(crate) struct Authenticated<'a> {
    pub(crate) claims: Claims,
    /// Access token with which Microsoft Graph returns the user's groups. It may be empty.
    pub(crate) access_token: &'a str,
}

impl Authenticated<'_> {
    /// Resolves the user's groups, checks `bound_claims`, and logs the user in. `name` is the name
    /// of `role`.
    pub(crate) async fn admit(
        mut self,
        cx: Context<'_>,
        prepared: &Prepared,
        name: String,
        role: &Role,
    ) -> Result<Verdict<Session>> {
        let groups = &role.rules.groups_claim;
        prepared.dialect.resolve_groups(cx, &mut self.claims, groups, self.access_token).await?;
        let subject = claims::subject(&self.claims, &role.rules, &name)?;
        claims::check_bound(&self.claims, &role.rules)?;
        Ok(role.token.accept(&cx, subject, Session { role: name }).case_sensitive())
    }
}

pub(crate) async fn login(
    _: &JwtAuth,
    cx: Context<'_>,
    given: Credentials,
) -> Result<Verdict<Session>> {
    let prepared = Prepared::load(cx.view).await?;
    let NamedRole { name, role } = roles::find(cx.view, &prepared.config, &given.role).await?;
    let rules = &role.rules;
    if rules.is_for_browsers() {
        return Err(Error::invalid("role with oidc role_type is not allowed"));
    }
    if given.jwt.expose().is_empty() {
        return Err(Error::invalid("missing token"));
    }

    let verified = prepared.keys.verify(cx, given.jwt.expose(), &prepared.algorithms).await;
    let claims = verified
        .map_err(|why| prefixed("error validating token: error verifying token signature:", why))?;
    claims::check_standard(&claims, &prepared.config, rules, cx.now)
        .map_err(|why| prefixed("error validating token:", why))?;

    // Otherwise, any service that receives a token for itself could log in with it.
    if rules.bound_audiences.as_ref().is_none_or(Vec::is_empty) && !claims.audiences().is_empty() {
        let text = "audience claim found in JWT but no audiences bound to the role";
        return Err(Error::invalid(text));
    }

    let access_token = given.distributed_claim_access_token.expose().trim();
    Authenticated { claims, access_token }.admit(cx, &prepared, name, &role).await
}

/// Returns the name of the role that a login with a JWT would use.
pub(crate) async fn role_of(attempt: LoginAttempt<'_>) -> Result<Option<String>> {
    let Some(prepared) = CONFIG.get_parsed::<Prepared>(attempt.view).await? else {
        return Ok(None);
    };

    // The login converts numbers and booleans to text, so a quota must do that too.
    let given = attempt.data.get("role").map(|role| logical::FieldType::String.convert(role));
    let given = given.and_then(Result::ok).unwrap_or(Value::Null);
    match roles::find(attempt.view, &prepared.config, given.as_str().unwrap_or_default()).await {
        Ok(found) => Ok(Some(found.name)),
        Err(error) if error.code == Code::InvalidRequest => Ok(None),
        Err(error) => Err(error),
    }
}

/// Puts `words` before the text of a refusal, because clients of Vault look for them. Leaves other
/// errors unchanged.
pub(crate) fn prefixed(words: &str, error: Error) -> Error {
    match error.code {
        Code::InvalidRequest | Code::Upstream => Error::new(error.code, format!("{words} {error}")),
        _ => error,
    }
}

impl AuthMethod for JwtAuth {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let Some(Role { token, .. }) = ROLES.get(cx.view, &session.role).await? else {
            let text = format!("role {} does not exist during renewal", session.role);
            return Err(Error::invalid(text));
        };
        token.renew(&cx, &[])
    }
}
