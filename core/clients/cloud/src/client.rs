//! The HTTP client for the APIs of AWS and Azure.

use std::{
    fmt,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response, Uri};
use outbound::{BoundedClient, Limits, Pause, Proxies, Resolver, Retries};
use plugin_api::{Error, Op, Result, settings::with_default_host};
use tls::Trust;

use crate::{Variables, failed};

/// Maximum size of a response, in bytes. A page of Azure has up to 1000 network interfaces.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// Time limit for a response. The AWS SDK gives a source of credentials this time, by the
/// documentation of its `LazyCacheBuilder::load_timeout`.
pub(crate) const RESPONSE_TIME_MAX: Duration = Duration::from_secs(22);
/// Maximum length of a service's text in an error, in characters.
const REASON_CHARS_MAX: usize = 500;

/// An HTTP client that follows no redirect. Clones share the connections.
#[derive(Clone)]
pub struct Http {
    client: BoundedClient,
    pause: Option<Arc<Pause>>,
    retries: Retries,
    /// Whether the last request was refused in a way that a repetition does not change.
    is_refused: Arc<AtomicBool>,
}

impl Http {
    /// Creates a client that trusts the authorities in `ca_file`, or else those of the system.
    pub async fn new(ca_file: Option<String>, variables: &Variables) -> Result<Self> {
        let proxies = Proxies::from_environment(&|name: &str| variables.get(name).cloned())?;

        let file = ca_file.map(PathBuf::from);
        let read = move || outbound::trust(file.as_deref(), "the CA setting");
        let trust = tokio::task::spawn_blocking(read).await;
        let trust = trust.map_err(|error| failed(error.to_string()))??;

        Self::with_resolver(Resolver::Standard, trust, proxies)
    }

    /// Creates the client of a storage backend or a seal, with authorities that the caller has read.
    pub fn with_trust(trust: Trust, proxies: Proxies) -> Result<Self> {
        Self::with_resolver(Resolver::ForProviders, trust, proxies)
    }

    /// Creates a client that looks up names with this resolver.
    pub fn with_resolver(resolver: Resolver, trust: Trust, proxies: Proxies) -> Result<Self> {
        let limits = Limits {
            timeout: RESPONSE_TIME_MAX,
            response_bytes_max: RESPONSE_BYTES_MAX,
            ..Limits::default()
        };
        let retries = Retries { count: 0, ..Retries::default() };

        let client = BoundedClient::with_resolver(resolver, trust, None, proxies, limits)?;
        Ok(Self { client, pause: None, retries, is_refused: Arc::default() })
    }

    /// Returns a client that sends nothing while the service has asked for a pause.
    #[must_use]
    pub fn with_pause(self, pause: Arc<Pause>) -> Self {
        Self { pause: Some(pause), ..self }
    }

    /// Returns a client that repeats its requests, also those for credentials.
    #[must_use]
    pub fn with_retries(&self, retries: Retries) -> Self {
        Self { retries, ..self.clone() }
    }

    /// Sends a request, and returns the response, whatever its status is.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        self.is_refused.store(false, Relaxed);
        let result = self.retries.run(|| Box::pin(self.send_once(request.clone()))).await;
        self.is_refused.store(result.as_ref().is_ok_and(is_final_refusal), Relaxed);
        result
    }

    /// Reports whether a source of credentials has refused the last request of this client or its
    /// clones, and will refuse it again. The errors of the SDKs do not tell.
    pub fn is_refused(&self) -> bool {
        self.is_refused.load(Relaxed)
    }

    async fn send_once(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let Some(pause) = &self.pause else { return self.client.send(request).await };

        // With no time left, this fails at once during a pause.
        pause.wait(Op::within(Duration::ZERO), "the service").await?;
        let response = self.client.send(request).await?;

        let header = |name| response.headers().get(name)?.to_str().ok();
        pause.note(response.status().as_u16(), header);
        Ok(response)
    }
}

impl fmt::Debug for Http {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Http").finish_non_exhaustive()
    }
}

/// Reports whether a response is an error that a retry does not change.
fn is_final_refusal(response: &Response<Bytes>) -> bool {
    // AWS STS sends these two codes with status 400.
    let has_temporary_code = || {
        let body = String::from_utf8_lossy(response.body());
        ["<Code>Throttling<", "<Code>IDPCommunicationError<"].iter().any(|code| body.contains(code))
    };
    // 408, 429 and 5xx are temporary. Azure's metadata service also answers 410 during its updates.
    !matches!(response.status().as_u16(), ..300 | 408 | 410 | 429 | 500..) && !has_temporary_code()
}

/// Checks the URL of a service, and removes a trailing slash. `source` names its key or variable.
pub fn endpoint(text: &str, source: &str, schemes: &[&str]) -> Result<String> {
    let text = with_default_host(text);
    let url = if text.contains("://") { text } else { format!("https://{text}") };
    let is_valid = url.parse::<Uri>().is_ok_and(|uri| {
        uri.scheme_str().is_some_and(|scheme| schemes.contains(&scheme))
            && !url.contains(['@', '?', '#'])
    });

    if is_valid {
        Ok(url.trim_end_matches('/').to_owned())
    } else {
        Err(Error::config(format!("{source} must be a URL such as https://host:port")))
    }
}

/// Returns the first line of a service's error text, without the parts that vary. Further lines may
/// repeat the request's headers, and a trace ID would make each repeated error look new in the log.
pub fn reason(text: &str) -> String {
    let line = text.split(char::is_control).next().unwrap_or_default();
    let line = line.split("Trace ID").next().unwrap_or_default();
    let line = line.split("Encoded authorization").next().unwrap_or_default();
    line.trim_end_matches([' ', '.']).chars().take(REASON_CHARS_MAX).collect()
}
