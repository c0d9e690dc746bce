//! The endpoints that read and write the configuration of a mount.

use sdk::{Context, JsonSchema, Nothing, Reply, Result};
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
    if let Ok(Some(before)) = CONFIG.get(cx.view).await {
        check_omissions(&cx, &before, &cluster.config)?;
    }
    CONFIG.put(cx.view, &cluster.config)?;

    let Config { issuer, disable_iss_validation, .. } = &cluster.config;
    Ok(if *disable_iss_validation && !issuer.is_empty() {
        Reply::warning("issuer has no effect until disable_iss_validation is false")
    } else {
        Reply::none()
    })
}

/// Fails if a write that replaces the configuration `old` with `new` omits one of its restrictions.
fn check_omissions(cx: &Context<'_>, old: &Config, new: &Config) -> Result<()> {
    let turns_check_off =
        new.disable_iss_validation && !sdk::is_omitted(&cx.request.data, "disable_iss_validation");
    let restrictions = [
        ("pem_keys", !old.pem_keys.is_empty()),
        ("issuer", old.checks_issuer() && !turns_check_off),
        ("disable_iss_validation", old.checks_issuer() && new.disable_iss_validation),
        ("kubernetes_ca_cert", !old.kubernetes_ca_cert.is_empty()),
        ("disable_local_ca_jwt", old.disable_local_ca_jwt),
    ];
    cx.check_omissions(new, restrictions)
}
