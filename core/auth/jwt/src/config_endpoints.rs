//! The endpoints that read and write the configuration of a mount.

use sdk::{Context, Data, Nothing, Reply, Result};

use crate::{
    JwtAuth,
    config::{CONFIG, Config},
    prepared::Prepared,
};

pub(crate) async fn read(_: &JwtAuth, cx: Context<'_>, _: Nothing) -> Result<Reply<Config>> {
    Reply::found(CONFIG.get(cx.view).await?)
}

/// Replaces the configuration. As in Vault, omitted parameters are reset, except
/// `namespace_in_state`.
pub(crate) async fn write(_: &JwtAuth, cx: Context<'_>, mut config: Config) -> Result<Reply> {
    let before = CONFIG.get_or_default(cx.view).await?;
    config.namespace_in_state =
        config.namespace_in_state.or(before.namespace_in_state).or(Some(true));
    let prepared = Prepared::checked(config)?;
    prepared.refuse_unused()?;

    // An unreachable key set or discovery document is an error. Missing keys behind a discovery
    // document only cause a warning, because a new issuer may publish them later.
    cx.once_at(cx.path, prepared.config.clone(), prepared.keys.check()).await?;

    let mut reply = Reply::none();
    let discovered =
        cx.once_at(cx.path, prepared.config.clone(), prepared.keys.check_discovered()).await;
    if let Err(why) = discovered {
        reply =
            reply.with_warning(format!("nobody can log in until the keys can be fetched: {why}"));
    }
    if let Some(text) = lifted_restrictions(&before, &prepared.config, &cx.request.data) {
        reply = reply.with_warning(text);
    }

    CONFIG.put(cx.view, &prepared.config)?;
    Ok(reply)
}

/// Returns a warning with the restrictions that a write has reset by omitting them.
fn lifted_restrictions(old: &Config, new: &Config, given: &Data) -> Option<String> {
    let has_discovery = !new.oidc_discovery_url.is_empty();
    let set = [
        ("bound_issuer", !old.bound_issuer.is_empty()),
        ("jwt_supported_algs", !old.jwt_supported_algs.is_empty()),
        ("jwks_ca_pem", !old.jwks_ca_pem.is_empty() && !new.jwks_url.is_empty()),
        ("oidc_discovery_ca_pem", !old.oidc_discovery_ca_pem.is_empty() && has_discovery),
    ];
    sdk::reset_warning(given, set)
}
