//! The clouds, and what the creation of their clients has in common.

#[cfg(feature = "azure")]
pub(crate) mod azure;
#[cfg(feature = "gcs")]
pub(crate) mod gcs;
#[cfg(feature = "s3")]
pub(crate) mod s3;
#[cfg(feature = "s3")]
mod s3_versions;
mod tokens;

use std::{path::Path, sync::Arc, time::Duration};

use cloud::Http;
use dial::http::{AbortingClient, ClientOptions};
use object_store::RetryConfig;
use outbound::{Pause, Proxies, Resolver};
use plugin_api::{
    EnvironmentLookup, Error, Result, Settings,
    settings::{invalid, with_default_host},
};
use reqwest::Url;
use tls::{Trust, Verification};
use watched::Credential;

use crate::{failure::Failure, transport::Transport};

/// Maximum length of the name of a bucket, an account or a region. GCS allows 222 bytes.
const NAME_BYTES_MAX: usize = 222;
/// Time for which an unused connection stays open. The client must close it before the service
/// does, because a write on a closing connection has an unknown outcome.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// The API of an object storage.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Cloud {
    /// Amazon S3, or a service with its API.
    S3,
    /// Azure Blob Storage.
    Azure,
    /// Google Cloud Storage.
    Gcs,
}

impl Cloud {
    /// Returns the name of the cloud's storage provider and cargo feature.
    pub fn name(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Azure => "azure",
            Self::Gcs => "gcs",
        }
    }
}

/// The inputs of a client that do not depend on its cloud.
pub(crate) struct Context {
    pub(crate) environment: EnvironmentLookup,
    pub(crate) ca_file: Option<String>,
    pub(crate) resolver: Resolver,
    /// Time after which the operating system gives up data that the service has not acknowledged.
    pub(crate) send_timeout: Duration,
    pub(crate) pause: Arc<Pause>,
}

/// The trusted authorities and the proxies of a client.
struct Network {
    trust: Trust,
    proxies: Proxies,
}

impl Context {
    /// Returns an environment variable, unless it is empty. Trims even the values that the server
    /// passes on unchanged, such as the password of a certificate.
    fn variable(&self, name: &str) -> Option<String> {
        (self.environment)(name).map(|it| it.trim().to_owned()).filter(|it| !it.is_empty())
    }

    fn secret(&self, settings: &mut Settings, name: &str) -> Result<Option<Credential>> {
        Credential::take(settings, name, &*self.environment)
    }

    /// Reads the trusted authorities and the proxies. `ca_variable` names a file that `tls_ca_file`
    /// overrides.
    fn network(&self, ca_variable: Option<&str>) -> Result<Network> {
        let trust = if let Some(file) = &self.ca_file {
            outbound::trust(Some(Path::new(file)), "the setting \"tls_ca_file\"")?
        } else if let Some(name) = ca_variable
            && let Some(file) = self.variable(name)
        {
            outbound::trust(Some(Path::new(&file)), &format!("the variable {name}"))?
        } else {
            outbound::trust(None, "")?
        };

        Ok(Network { trust, proxies: Proxies::from_environment(&*self.environment)? })
    }

    /// Fails if the service's URL has no TLS, although `tls_ca_file` is set. Callers skip this check
    /// if the CA may serve their login.
    fn check_encryption(&self, url: &Url) -> Result<()> {
        let certificate = self.ca_file.as_ref().map(|_| "tls_ca_file");
        plugin_api::plaintext::check("endpoint", url.as_str(), certificate)
            .map_err(plugin_api::Error::config)
    }

    /// Creates the HTTP client for the requests that get credentials.
    fn login_client(&self, network: &Network) -> Result<Http> {
        Http::with_resolver(self.resolver, network.trust.clone(), network.proxies.clone())
    }

    /// Creates the HTTP client for the service. `on_rejection` runs if it rejects the credentials.
    fn transport(
        &self,
        Network { trust, proxies }: Network,
        on_rejection: impl Fn() + Send + Sync + 'static,
    ) -> Result<Transport> {
        // Without ALPN, the client uses HTTP/1.1. Resetting a connection then aborts only one
        // request.
        let tls = tls::client_config(Verification::Full(trust), None)
            .map_err(|error| Error::config(format!("cannot create an HTTP client: {error}")))?;

        let resolver = self.resolver;
        let client = AbortingClient::new(ClientOptions {
            addresses: Box::new(move |host| {
                Box::pin(async move { resolver.lookup(&host, 0).await })
            }),
            proxy: Box::new(move |url| proxies.for_url(url).cloned()),
            tls: Arc::new(tls),
            delay_max: self.send_timeout,
            idle_timeout: IDLE_TIMEOUT,
            idle_max: usize::MAX,
        });
        Ok(Transport::new(client, self.pause.clone(), Arc::new(on_rejection)))
    }
}

/// Returns the rule that no request is repeated. A repeated conditional write would conflict with
/// its own first attempt.
fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

/// Returns the error with which `object_store` passes on a failed request for credentials.
fn login_error(error: Error) -> object_store::Error {
    let message = format!("the request for credentials failed: {}", error.message);
    let source = Box::new(Failure(Error { message, maybe_applied: false, ..error }));
    object_store::Error::Generic { store: "credentials", source }
}

/// Removes a mandatory setting that becomes part of a URL.
fn take_name(settings: &mut Settings, setting: &str) -> Result<String> {
    checked_name(setting, &settings.require_filled(setting)?)
}

fn checked_name(setting: &str, name: &str) -> Result<String> {
    let name = name.trim();
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));

    if is_valid {
        return Ok(name.to_owned());
    }
    invalid(setting, "must be a name of letters, digits, '-', '.' and '_', not a URL or a path")
}

/// Parses the URL of a service. `scheme` applies if the text has none.
fn parse_endpoint(text: &str, scheme: &str) -> Result<Url> {
    let text = text.trim().trim_end_matches('/');
    let full = if text.contains("://") { text.to_owned() } else { format!("{scheme}://{text}") };

    match Url::parse(&with_default_host(&full)).ok().filter(is_plain_url) {
        Some(url) => Ok(url),
        None => invalid(
            "endpoint",
            "must be a URL such as https://storage.example.com:9000, without a user or a query",
        ),
    }
}

/// Reports whether a URL uses HTTP or HTTPS, and has no user, query or fragment.
fn is_plain_url(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
        && url.username().is_empty()
        && url.password().is_none()
        && url.query().is_none()
        && url.fragment().is_none()
        // `object_store` panics if this second parser refuses a URL.
        && url.as_str().parse::<http::Uri>().is_ok()
}

/// Returns a URL in the form to which `object_store` appends a slash and a name.
fn base(url: &Url) -> &str {
    url.as_str().trim_end_matches('/')
}

/// Checks a value that becomes part of a header, because `object_store` panics on other values.
fn header_value(source: &str, value: &str) -> Result<String> {
    let value = value.trim();
    if value.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(value.to_owned());
    }
    Err(Error::config(format!("{source} has a blank or a character that is not ASCII; correct it")))
}
