//! Issues the token of a login that an auth method has accepted, unless it needs a second factor.

use access::LoginContext;
use activation::limits;
use identity::mfa::{Codes, PendingLogin};
use logical::{Login, Memo, Reason, Response, Result, TokenType, View, Warning};
use mount::{IssuedTokens, Mount};
use serde_json::Value;

use crate::{
    login_names,
    stages::{Authorized, Routed, Target},
};

const MFA_HEADER: &str = "x-vault-mfa";

/// Adds the token of a login to its response, or else the demand for a second factor.
pub(super) async fn issue_token(
    authorized: &Authorized<'_>,
    view: &dyn View,
    memo: &Memo,
    mut login: Login,
    response: &mut Response,
) -> Result<()> {
    let Authorized { identified, target, .. } = authorized;
    let mount = &target.mount;
    let access = &identified.namespace().access;
    let now = identified.now;

    // A login can take long. Nothing would revoke its token if the mount was disabled meanwhile.
    if !mount.is_enabled(view).await? {
        return Err(mount::conflict());
    }

    login.token_type = Some(token_type(mount, login.token_type));
    prefix_display_name(mount, &mut login);
    let canonical = take_canonical_path(target, &mut login);
    let path = canonical.as_deref().unwrap_or(&identified.routed.request.path);

    response.unlocks_secret = login.renewal_secret.is_some();
    let codes = mfa_codes(&identified.routed);
    let mut pending = PendingLogin::new(login, path, &mount.info.accessor, &mount.record.kind);
    pending.namespace_flag = identified.namespace().namespace.flag();
    if !pending.login.alias_candidates.is_empty() {
        Box::pin(login_names::choose_entity(authorized, view, &mut pending)).await?;
    }

    let requirement = access.identities.admit_login(view, memo, &mut pending, &codes, now).await?;
    if let Some(requirement) = requirement {
        demand_mfa(response, requirement);
        return Ok(());
    }

    let context = LoginContext { path, limits: limits(mount), now };
    let (auth, warnings) = access.tokens.login(view, &pending.login, context).await?;
    response.auth = Some(Box::new(auth));
    response.warn_all(warnings);
    Ok(())
}

/// Returns the type of a login's token. The setting of the mount either replaces the type that the
/// auth method has `chosen`, or is its default.
fn token_type(mount: &Mount, chosen: Option<TokenType>) -> TokenType {
    match mount.record.config.token_type.unwrap_or_default() {
        IssuedTokens::DefaultService => chosen.unwrap_or(TokenType::Service),
        IssuedTokens::DefaultBatch => chosen.unwrap_or(TokenType::Batch),
        IssuedTokens::Service => TokenType::Service,
        IssuedTokens::Batch => TokenType::Batch,
    }
}

/// Puts the path of the mount before the display name, as in `userpass-alice`.
fn prefix_display_name(mount: &Mount, login: &mut Login) {
    let name = format!("{}{}", mount.record.path.replace('/', "-"), login.display_name);
    name.strip_suffix('-').unwrap_or(&name).clone_into(&mut login.display_name);
}

/// Returns the path to record instead of the one that the client has sent, if there is one. Another
/// spelling of a user's name must not evade a revocation by prefix.
fn take_canonical_path(target: &Target<'_>, login: &mut Login) -> Option<String> {
    match login.path.take() {
        Some(path) => Some(format!("{}{path}", target.mount.path())),
        None => target.path_in_lower_case(),
    }
}

/// Returns the MFA codes in the headers of a request.
fn mfa_codes(routed: &Routed<'_>) -> Codes {
    let mfa_headers = routed.all_headers().filter(|(name, _)| name == MFA_HEADER);
    Codes::of_headers(mfa_headers.map(|(_, value)| value.as_str()))
}

/// Replaces the content of a login's response by the demand for a second factor.
fn demand_mfa(response: &mut Response, requirement: Value) {
    response.mfa_requirement = Some(Box::new(requirement));
    let text = "This login requires MFA. Send the passcode to sys/mfa/validate.";
    response.warn(Warning::from(text).with_reason(Reason::MfaRequired));

    // A plugin's data is meant for a client that has logged in.
    response.data = None;
    response.encoded_data = None;
    response.raw = None;
}
