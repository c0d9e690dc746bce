//! The configuration of a mount: the cluster, and the checks of tokens before their review.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use http::Uri;
use jose::PublicKey;
use parking_lot::Mutex;
use sdk::{
    Context, Data, Dependency, Error, Item, JsonSchema, MountInfo, Nothing, Reply, Result,
    Sensitive, View,
};
use serde::{Deserialize, Serialize};
use watched::{Files, Watched};

use crate::{Kubernetes, api::Api};

pub(crate) const CONFIG: Item<Config> = Item::new("config");
/// Maximum number of `pem_keys`. A login may try each of them.
const KEYS_MAX: usize = 32;

#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
pub(crate) struct Config {
    /// URL of the API server, or its host and port.
    #[serde(default)]
    pub(crate) kubernetes_host: String,
    /// CA certificates for the Kubernetes API server, in PEM format.
    #[serde(default)]
    pub(crate) kubernetes_ca_cert: String,
    /// Service account JWT for the TokenReview API. Defaults to the server pod's token, or else the
    /// JWT used to log in.
    #[serde(default)]
    pub(crate) token_reviewer_jwt: Sensitive,
    /// Public keys or certificates in PEM format. If set, a token must be signed by one of them.
    #[serde(default)]
    pem_keys: Vec<String>,
    /// Issuer that tokens must have, if `disable_iss_validation` is false.
    #[serde(default)]
    issuer: String,
    /// Leaves issuer validation to the API server.
    #[serde(default = "yes")]
    disable_iss_validation: bool,
    /// Disables use of the local pod's CA certificate and service account token.
    #[serde(default)]
    pub(crate) disable_local_ca_jwt: bool,
    /// Copies the service account's `vault.hashicorp.com/alias-metadata-*` annotations to its
    /// alias.
    #[serde(default)]
    pub(crate) use_annotations_as_alias_metadata: bool,
}

const fn yes() -> bool {
    true
}

#[derive(JsonSchema, Serialize)]
pub(crate) struct Shown {
    #[serde(flatten)]
    config: Config,
    /// Whether `token_reviewer_jwt` is set.
    token_reviewer_jwt_set: bool,
}

/// The parsed configuration, with the client of its API server.
pub(crate) struct Cluster {
    pub(crate) config: Config,
    pub(crate) keys: Vec<PublicKey>,
    url: String,
    /// The client, which follows the files of the server's pod.
    api: Mutex<Option<Watched<Api>>>,
}

impl TryFrom<Config> for Cluster {
    type Error = Error;

    fn try_from(config: Config) -> Result<Self> {
        sdk::check_size("pem_keys", config.pem_keys.len(), KEYS_MAX, "keys")?;
        let key = |pem: &String| {
            jose::public_key_from_pem(pem).map_err(|it| Error::invalid(format!("pem_keys: {it}")))
        };
        let keys = config.pem_keys.iter().map(key).collect::<Result<_>>()?;
        Ok(Self { url: url(&config.kubernetes_host)?, keys, config, api: Mutex::default() })
    }
}

impl Cluster {
    /// Checks a new configuration, without the files of the server's pod.
    pub(crate) fn checked(mut config: Config) -> Result<Self> {
        let reviewer = config.token_reviewer_jwt.expose().trim_start_matches('\u{feff}').trim();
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
        let Config { issuer, disable_iss_validation, .. } = &self.config;
        (!disable_iss_validation && !issuer.is_empty()).then_some(issuer)
    }

    /// Returns the client of the API server, if the mount may use its token.
    pub(crate) async fn api(&self, mount: &MountInfo) -> Result<Arc<Api>> {
        let api = self.cached_api().await?;
        if api.has_reviewer() && self.config.token_reviewer_jwt.expose().is_empty() {
            mount.check_server_identity(
                "set token_reviewer_jwt or disable_local_ca_jwt at config",
            )?;
        }
        Ok(api)
    }

    async fn cached_api(&self) -> Result<Arc<Api>> {
        let kept = self.api.lock().clone();
        if let Some(api) = kept {
            return Ok(api.get());
        }
        let (url, config) = (self.url.clone(), self.config.clone());
        let had_token = AtomicBool::new(false);
        let load = move |files: &mut Files| {
            let api = Api::new(url.clone(), &config, files)?;
            if had_token.fetch_or(api.has_reviewer(), Relaxed) && !api.has_reviewer() {
                return Err(Error::invalid("the token of the server's pod is missing or empty"));
            }
            Ok(api)
        };
        let api = tokio::task::spawn_blocking(|| Watched::new(load)).await;
        Ok(self.api.lock().insert(api.map_err(Error::internal)??).cached())
    }
}

/// Returns the check of the files of the server's pod, if a configuration uses them.
pub(crate) fn pod_files(config: Config) -> Option<Dependency> {
    let needs_certificate = config.kubernetes_ca_cert.trim().is_empty();
    let needs_token = config.token_reviewer_jwt.expose().is_empty();
    if config.disable_local_ca_jwt || !(needs_certificate || needs_token) {
        return None;
    }
    let (path, settings) = ("config".to_owned(), format!("{needs_certificate} {needs_token}"));
    Some(Dependency::Resource {
        kind: sdk::ProbeKind::File,
        path,
        settings,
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
    match url.parse().is_ok_and(has_scheme) && !url.contains(['@', '?', '#']) {
        true => Ok(url.trim_end_matches('/').to_owned()),
        false => Err(Error::invalid("kubernetes_host must be a URL such as https://host:6443")),
    }
}

pub(crate) async fn read(_: &Kubernetes, cx: Context<'_>, _: Nothing) -> Result<Reply<Shown>> {
    Reply::found(CONFIG.get(cx.view).await?.map(|config| Shown {
        token_reviewer_jwt_set: !config.token_reviewer_jwt.expose().is_empty(),
        config,
    }))
}

pub(crate) async fn write(_: &Kubernetes, cx: Context<'_>, config: Config) -> Result<Reply> {
    let cluster = Cluster::checked(config)?;
    // This checks the certificates, and asks no other system.
    cluster.api(cx.mount).await?;
    // A write must be able to replace a damaged record.
    let before = CONFIG.get(cx.view).await.ok().flatten();
    let lifted = before.and_then(|old| lifted_restrictions(&old, &cx.request.data));
    CONFIG.put(cx.view, &cluster.config)?;
    let Config { issuer, disable_iss_validation, .. } = &cluster.config;
    let reply: Reply = match *disable_iss_validation && !issuer.is_empty() {
        true => Reply::warning("issuer has no effect until disable_iss_validation is false"),
        false => Reply::none(),
    };
    Ok(reply.with_warnings(lifted))
}

/// Returns a warning with the restrictions that a write has reset by omitting them.
fn lifted_restrictions(old: &Config, given: &Data) -> Option<String> {
    let checks_issuer = !old.disable_iss_validation && !old.issuer.is_empty();
    let set = [
        ("pem_keys", !old.pem_keys.is_empty()),
        ("issuer", checks_issuer),
        ("disable_iss_validation", checks_issuer),
        ("kubernetes_ca_cert", !old.kubernetes_ca_cert.is_empty()),
        ("disable_local_ca_jwt", old.disable_local_ca_jwt),
    ];
    sdk::reset_warning(given, set)
}
