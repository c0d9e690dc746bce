//! The endpoints that read and write the configuration of a mount.

use std::collections::BTreeSet;

use sdk::{Context, Nothing, Reply, Result};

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
    check_omissions(&cx, &before, &prepared.config)?;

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

    CONFIG.put(cx.view, &prepared.config)?;
    Ok(reply)
}

/// Fails if a write that replaces the configuration `old` with `new` omits one of its restrictions.
fn check_omissions(cx: &Context<'_>, old: &Config, new: &Config) -> Result<()> {
    // A URL keeps its CA, also if it moves into `jwks_pairs` or out of them.
    let pairs = old.jwks_pairs.iter().map(|it| (&it.jwks_url, &it.jwks_ca_pem));
    let sources = pairs.chain([(&old.jwks_url, &old.jwks_ca_pem)]);
    let pinned: BTreeSet<&String> =
        sources.filter_map(|(url, ca)| (!ca.is_empty()).then_some(url)).collect();
    let pinned_pairs: Vec<String> = (new.jwks_pairs.iter().enumerate())
        .filter(|(_, pair)| pinned.contains(&pair.jwks_url))
        .map(|(index, _)| format!("jwks_pairs/{index}/jwks_ca_pem"))
        .collect();

    let had_ca = !old.jwks_ca_pem.is_empty() || pinned.contains(&new.jwks_url);
    let has_discovery = !new.oidc_discovery_url.is_empty();
    let restrictions = [
        ("bound_issuer", !old.bound_issuer.is_empty()),
        ("jwt_supported_algs", !old.jwt_supported_algs.is_empty()),
        ("jwks_ca_pem", had_ca && !new.jwks_url.is_empty()),
        ("oidc_discovery_ca_pem", !old.oidc_discovery_ca_pem.is_empty() && has_discovery),
        // Without it, users lose their groups, and with them each `deny` of those groups.
        ("provider_config", !old.provider_config.is_empty()),
    ];
    let of_pairs = pinned_pairs.iter().map(|name| (name.as_str(), true));
    cx.check_omissions(new, restrictions.into_iter().chain(of_pairs))
}
