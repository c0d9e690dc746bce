//! The cluster of a mount: its parsed configuration, and the client of its API server.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use http::Uri;
use jose::PublicKey;
use parking_lot::Mutex;
use sdk::{Dependency, Error, MountInfo, Result, View};
use watched::{Files, Watched};

use crate::{
    api::Api,
    config::{CONFIG, Config},
};

/// Maximum number of `pem_keys`. A login may try each of them.
const KEYS_MAX: usize = 32;

/// The parsed configuration, with the client of its API server.
pub(crate) struct Cluster {
    pub(crate) config: Config,
    pub(crate) keys: Vec<PublicKey>,
    url: String,
    /// The client, once a request has needed it. It is created again when the files of the server's
    /// pod change.
    api: Mutex<Option<Watched<Api>>>,
}

impl TryFrom<Config> for Cluster {
    type Error = Error;

    fn try_from(config: Config) -> Result<Self> {
        sdk::check_size("pem_keys", config.pem_keys.len(), KEYS_MAX, "keys")?;
        let keys = config.pem_keys.iter().map(|pem| public_key(pem)).collect::<Result<_>>()?;
        Ok(Self { url: url(&config.kubernetes_host)?, keys, config, api: Mutex::default() })
    }
}

impl Cluster {
    /// Checks a new configuration, without the files of the server's pod.
    pub(crate) fn checked(mut config: Config) -> Result<Self> {
        let reviewer = sdk::trim(config.token_reviewer_jwt.expose());
        if !reviewer.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Error::invalid(
                "token_reviewer_jwt must be one token, without blanks inside",
            ));
        }
        config.token_reviewer_jwt = reviewer.to_owned().into();
        Self::try_from(config)
    }

    /// Returns the cluster of a mount.
    pub(crate) async fn of(view: &dyn View) -> Result<Arc<Self>> {
        CONFIG.get_parsed(view).await?.ok_or_else(|| {
            Error::invalid("the auth method is not configured; write kubernetes_host to config")
        })
    }

    /// Returns the issuer that tokens must have, if the server checks it.
    pub(crate) fn issuer(&self) -> Option<&str> {
        if self.config.checks_issuer() { Some(&self.config.issuer) } else { None }
    }

    /// Returns the client of the API server. Fails if it would use the token of the server's pod,
    /// and the operator forbids that for this mount.
    pub(crate) async fn api(&self, mount: &MountInfo) -> Result<Arc<Api>> {
        let api = self.cached_api().await?;
        if api.has_reviewer() && self.config.token_reviewer_jwt.expose().is_empty() {
            mount.check_server_identity(
                "set token_reviewer_jwt or disable_local_ca_jwt at config",
            )?;
        }
        Ok(api)
    }

    /// Returns the client, and creates it on the first call.
    async fn cached_api(&self) -> Result<Arc<Api>> {
        let kept = self.api.lock().clone();
        if let Some(api) = kept {
            return Ok(api.get());
        }

        let url = self.url.clone();
        let config = self.config.clone();
        let had_token = AtomicBool::new(false);
        let load = move |files: &mut Files| {
            let api = Api::new(url.clone(), &config, files)?;
            // A reload that has lost the pod's token fails, so that the previous client stays in
            // use.
            if had_token.fetch_or(api.has_reviewer(), Relaxed) && !api.has_reviewer() {
                return Err(Error::invalid("the token of the server's pod is missing or empty"));
            }
            Ok(api)
        };

        let loaded = tokio::task::spawn_blocking(|| Watched::new(load)).await;
        let api = loaded.map_err(Error::internal)??;
        Ok(self.api.lock().insert(api).cached())
    }
}

fn public_key(pem: &str) -> Result<PublicKey> {
    jose::public_key_from_pem(pem).map_err(|it| Error::invalid(format!("pem_keys: {it}")))
}

/// Returns the readiness check of the pod's CA certificate and token, if a configuration uses one
/// of them.
pub(crate) fn pod_files_dependency(config: Config) -> Option<Dependency> {
    let needs_certificate = config.kubernetes_ca_cert.trim().is_empty();
    let needs_token = config.token_reviewer_jwt.expose().is_empty();
    if config.disable_local_ca_jwt || !(needs_certificate || needs_token) {
        return None;
    }

    Some(Dependency::Resource {
        kind: sdk::ProbeKind::File,
        path: "config".to_owned(),
        settings: format!("{needs_certificate} {needs_token}"),
        check: Box::pin(check_files(config)),
    })
}

async fn check_files(config: Config) -> Result<()> {
    let cluster = Cluster::try_from(config)?;
    if cluster.cached_api().await?.has_reviewer() {
        return Ok(());
    }
    Err(Error::invalid("this node has no service account token; set token_reviewer_jwt"))
}

/// Returns the URL of the API server, without a slash at its end.
fn url(host: &str) -> Result<String> {
    let url = match host.trim() {
        "" => return Err(Error::invalid("no host provided; set kubernetes_host")),
        url if url.contains("://") => url.to_owned(),
        host => format!("https://{host}"),
    };

    let has_scheme = |uri: Uri| matches!(uri.scheme_str(), Some("http" | "https"));
    if !url.parse().is_ok_and(has_scheme) || url.contains(['@', '?', '#']) {
        return Err(Error::invalid("kubernetes_host must be a URL such as https://host:6443"));
    }
    Ok(url.trim_end_matches('/').to_owned())
}
