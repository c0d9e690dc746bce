//! The endpoints that read and write the configuration of a mount.

use sdk::{Context, Data, JsonSchema, Nothing, Reply, Result};
use serde::Serialize;

use crate::{
    Kubernetes,
    cluster::Cluster,
    config::{CONFIG, Config},
};

#[derive(JsonSchema, Serialize)]
pub(crate) struct Shown {
    #[serde(flatten)]
    config: Config,
    /// Whether `token_reviewer_jwt` is set.
    token_reviewer_jwt_set: bool,
}

pub(crate) async fn read(_: &Kubernetes, cx: Context<'_>, _: Nothing) -> Result<Reply<Shown>> {
    Reply::found(CONFIG.get(cx.view).await?.map(|config| Shown {
        token_reviewer_jwt_set: !config.token_reviewer_jwt.expose().is_empty(),
        config,
    }))
}

pub(crate) async fn write(_: &Kubernetes, cx: Context<'_>, config: Config) -> Result<Reply> {
    let cluster = Cluster::checked(config)?;
    // Creating the client validates the certificates, and sends no request.
    cluster.api(cx.mount).await?;

    // A write must be able to replace a damaged record.
    let before = CONFIG.get(cx.view).await.ok().flatten();
    let lifted = before.and_then(|old| lifted_restrictions(&old, &cx.request.data));
    CONFIG.put(cx.view, &cluster.config)?;

    let Config { issuer, disable_iss_validation, .. } = &cluster.config;
    let reply: Reply = if *disable_iss_validation && !issuer.is_empty() {
        Reply::warning("issuer has no effect until disable_iss_validation is false")
    } else {
        Reply::none()
    };
    Ok(reply.with_warnings(lifted))
}

/// Returns a warning with the restrictions that a write has reset by omitting them.
fn lifted_restrictions(old: &Config, given: &Data) -> Option<String> {
    let checks_issuer = old.checks_issuer();
    let set = [
        ("pem_keys", !old.pem_keys.is_empty()),
        ("issuer", checks_issuer),
        ("disable_iss_validation", checks_issuer),
        ("kubernetes_ca_cert", !old.kubernetes_ca_cert.is_empty()),
        ("disable_local_ca_jwt", old.disable_local_ca_jwt),
    ];
    sdk::reset_warning(given, set)
}
