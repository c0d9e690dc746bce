//! The endpoint `oidc/callback`, which completes a browser login.

use jose::Claims;
use sdk::{Code, Context, Error, JsonSchema, LoginAttempt, Reply, Result, Sensitive, Verdict};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    exchange::{self, Tokens},
    pending::Pending,
    provider,
};
use crate::{
    JwtAuth, claims,
    login::{Authenticated, Session, prefixed},
    prepared::Prepared,
    roles::{self, NamedRole, Rules},
};

// The command line and the user interface of Vault look for these two texts.
const LOGIN_FAILED: &str = "Vault login failed.";
const VERIFICATION_FAILED: &str = "Token verification failed.";
/// Placeholder that the UI sends as `code` after a form post. It selects the code that
/// [`take_form`] has stored.
const POSTED_CODE: &str = "no_code";

const CODE_BYTES_MAX: usize = 8 << 10;
/// Maximum length of a posted ID token, which is stored before it is verified.
const POSTED_TOKEN_BYTES_MAX: usize = 16 << 10;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Callback {
    /// State that the provider returned.
    state: String,
    /// Authorization code that the provider returned.
    code: Sensitive,
    /// ID token that the provider posted.
    id_token: Sensitive,
    /// Value that the client sent to `oidc/auth_url`.
    client_nonce: Sensitive,
}

/// Logs the user in. Deletes the pending login even if the login fails, so that a state works only
/// once.
pub(crate) async fn complete(
    _: &JwtAuth,
    cx: Context<'_>,
    given: Callback,
) -> Result<Verdict<Session>> {
    let prepared = Prepared::load(cx.view).await.map_err(|why| prefixed(LOGIN_FAILED, why))?;
    let found = Pending::find(cx.view, &given.state).await?;
    let Some(login) = found.filter(|login| !login.is_expired(cx.now)) else {
        return Err(Error::invalid(format!("{LOGIN_FAILED} Expired or missing OAuth state.")));
    };

    login.delete(cx.view)?;
    match authenticate(cx, &prepared, &login, &given).await {
        Err(error) if matches!(error.code, Code::InvalidRequest | Code::Upstream) => {
            // A refusal, unlike an error, commits the deletion. Its status is below 500, so clients
            // do not retry with the deleted state.
            Ok(Verdict::refused(Code::InvalidRequest, error.public))
        }
        result => result,
    }
}

/// Gets the ID token of a pending login, verifies it, and checks its claims against the role.
async fn authenticate(
    cx: Context<'_>,
    prepared: &Prepared,
    login: &Pending,
    given: &Callback,
) -> Result<Verdict<Session>> {
    let expected = login.client_nonce.expose().as_bytes();
    if !expected.is_empty() && !crypto::ct_eq(expected, given.client_nonce.expose().as_bytes()) {
        return Err(Error::invalid("invalid client_nonce"));
    }

    let found = roles::find(cx.view, &prepared.config, &login.role).await;
    let NamedRole { name, role } = found.map_err(|why| prefixed(LOGIN_FAILED, why))?;

    let code = if given.code.expose() == POSTED_CODE { &login.code } else { &given.code };
    sdk::check_size("'code'", code.expose().len(), CODE_BYTES_MAX, "bytes")?;
    // An ID token from the browser counts only if the mount has asked the provider for one.
    let tokens = if prepared.config.is_implicit() && !login.id_token.expose().is_empty() {
        Tokens { id_token: login.id_token.clone(), access_token: Sensitive::default() }.into()
    } else if code.expose().is_empty() {
        return Err(Error::invalid(format!("{LOGIN_FAILED} No code or id_token received.")));
    } else {
        let redeeming = Box::pin(exchange::redeem(prepared, login, code.expose()));
        // The provider accepts a code only once. `once_at` keeps the result for a rerun of the
        // handler.
        let redeemed = cx.once_at("token", code.clone(), redeeming).await;
        let words = format!("{LOGIN_FAILED} Error exchanging oidc code:");
        redeemed.map_err(|why| prefixed(&words, why))?
    };

    let verified = verify(cx, prepared, login, &role.rules, tokens.id_token.expose()).await;
    let mut claims = verified.map_err(|why| prefixed(VERIFICATION_FAILED, why))?;
    let access_token = tokens.access_token.expose();
    if !access_token.is_empty() {
        add_user_info(cx, prepared, &mut claims, access_token).await;
    }

    if role.rules.verbose_oidc_logging {
        let mount = &cx.mount.path;
        let claims = json!(claims.0).to_string();
        tracing::debug!("the provider of {mount} has sent these claims: {claims}");
    }
    Authenticated { claims, access_token }.admit(cx, prepared, name, &role).await
}

/// Returns the claims of a valid ID token (OpenID Connect Core, section 3.1.3.7).
async fn verify(
    cx: Context<'_>,
    prepared: &Prepared,
    login: &Pending,
    rules: &Rules,
    id_token: &str,
) -> Result<Claims> {
    let mut claims = prepared.keys.verify(cx, id_token, &prepared.algorithms).await?;
    let discovery = cx.once((), provider(prepared)?.discovery()).await?;
    let nonce = claims.0.remove("nonce");

    let client = prepared.config.oidc_client_id.as_str();
    let is_for_client = match claims.text("azp") {
        Some(party) => party == client,
        None => claims.audiences() == [client],
    };

    let text = if claims.text("iss") != Some(&discovery.issuer) {
        "invalid issuer (iss) claim"
    } else if !is_for_client {
        "the ID token was issued to another client (claims aud and azp)"
    } else if nonce.as_ref().and_then(Value::as_str) != Some(&login.nonce) {
        "the ID token belongs to another login (claim nonce)"
    } else if claims.time("exp")?.is_none() || claims.text("sub").is_none_or(str::is_empty) {
        "the ID token lacks the claim exp or sub"
    } else {
        claims::check_standard(&claims, &prepared.config, rules, cx.now)?;
        return Ok(claims);
    };
    Err(Error::invalid(text))
}

/// Adds the claims of the provider's `userinfo` endpoint. As in Vault, a failure does not fail the
/// login.
async fn add_user_info(cx: Context<'_>, prepared: &Prepared, claims: &mut Claims, token: &str) {
    let fetched = cx.once_at("userinfo", (), Box::pin(exchange::user_info(prepared, token))).await;
    let cause = match fetched.as_deref() {
        Ok(None) => return,
        Ok(Some(info)) if info.text("sub") == claims.text("sub") => {
            return claims.0.extend(info.0.clone());
        }
        Ok(Some(_)) => "it describes another user",
        Err(error) => &*error.public,
    };
    tracing::warn!("a login at {} ignores the userinfo of the provider: {cause}", cx.mount.path);
}

/// Stores the response that the provider has posted as a form, and returns an HTML page for the
/// browser. The page contains no text from the request.
pub(crate) async fn take_form(_: &JwtAuth, cx: Context<'_>, given: Callback) -> Result<Reply> {
    let prepared = Prepared::load(cx.view).await.map_err(|why| prefixed(LOGIN_FAILED, why))?;
    if !prepared.config.uses_form_post() {
        let text = "this endpoint takes a form only if 'oidc_response_mode' is 'form_post'";
        return Err(Error::new(Code::UnsupportedOperation, text));
    }

    sdk::check_size("'code'", given.code.expose().len(), CODE_BYTES_MAX, "bytes")?;
    sdk::check_size("'id_token'", given.id_token.expose().len(), POSTED_TOKEN_BYTES_MAX, "bytes")?;
    let found = Pending::find(cx.view, &given.state).await?;
    let Some(login) = found.filter(|login| !login.is_expired(cx.now)) else {
        return Ok(page(400, "<p>The login has expired. Close this window and log in again.</p>"));
    };
    let login = Pending { code: given.code, id_token: given.id_token, ..login };
    login.put(cx.view)?;

    // The window of the user interface waits for this message, and then completes the login.
    let path = cx.mount.path.strip_prefix("auth/").unwrap_or(&cx.mount.path).trim_end_matches('/');
    let message =
        json!({"source": "oidc-callback", "path": path, "code": POSTED_CODE, "state": login.state});
    let message = message.to_string().replace('<', "\\u003c");
    let script = format!("<script>window.opener.postMessage({message}, window.origin);</script>");
    Ok(page(200, &format!("<p>Completing the login.</p>{script}")))
}

fn page(status: u16, content: &str) -> Reply {
    let html =
        format!("<!DOCTYPE html><html lang=\"en\"><title>Strongroom</title>{content}</html>");
    Reply::raw(status, "text/html", html)
}

/// Returns the name of the role with which a pending login has begun.
pub(crate) async fn role_of(attempt: LoginAttempt<'_>) -> Result<Option<String>> {
    let state = attempt.data.get("state").and_then(Value::as_str).unwrap_or_default();
    Ok(Pending::find(attempt.view, state).await?.map(|login| login.role))
}
