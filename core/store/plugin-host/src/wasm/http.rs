//! HTTP requests of a guest to the origins that it is granted.
//!
//! The host resolves names, does TLS and reuses connections. Redirects are returned to the guest
//! and not followed. Link-local addresses and metadata services are refused, even if the name of a
//! granted origin resolves to them. `grant_tls.rs` has the certificates of a grant.
//! A request for the name of a key grant goes to `key_grant.rs` instead.

mod origin;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use ::http::{Method, Request, Response, Uri, header::HOST};
use bytes::Bytes;
use dial::http::{AbortingClient, ClientOptions, SendError};
use http_body_util::{BodyExt, Full};
use parking_lot::Mutex;
use plugin_api::{Account, ErrorKind};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};
use tracing::Level;
use wasmtime_wasi_http::{Error, RequestOptions, WasiBody, WasiHttpHooks};

use self::origin::{Origin, origin_for_log};
use crate::{
    GrantTls, KeyGrant, PluginSpec, SandboxGrant,
    telemetry::PluginTelemetry,
    wasm::{
        addresses::resolve,
        component_error::ComponentError,
        grant_tls::{causes, client_config},
        key_grant::{GrantedKey, KeyFailure, KeyResponse},
    },
};

/// The largest body of a request or response, in bytes.
const BODY_BYTES_MAX: usize = 16 << 20;
/// Maximum number of a plugin's idle HTTP connections for each origin.
const IDLE_CONNECTIONS_MAX: usize = 8;
/// Maximum number of repetitions of a request that a service has refused without processing it.
const RESENDS_MAX: usize = 2;
/// Time after which a plugin's idle HTTP connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The HTTP origins that a plugin may reach and the connections to them, shared by the plugin's
/// instances.
pub(crate) struct HttpGrants {
    clients: Vec<GrantedClient>,
    keys: Vec<GrantedKey>,
    /// Time limit for a plugin's HTTP request.
    timeout: Duration,
    /// Memory budget for the HTTP bodies of all WASM instances of the plugin, in bytes.
    memory: Arc<Semaphore>,
    telemetry: Arc<PluginTelemetry>,
}

/// A complete HTTP body in one buffer, because many small chunks need more memory than their
/// content.
struct CollectedBody {
    bytes: Vec<u8>,
    /// The body's share of the plugin's memory budget. It is returned when the body is dropped.
    memory: Option<OwnedSemaphorePermit>,
}

/// The origins that one HTTP grant allows a plugin to reach, and the client that connects to them.
struct GrantedClient {
    origins: Vec<Origin>,
    client: AbortingClient,
}

/// The HTTP access of one WASM instance. Without a grant all requests are refused.
pub(crate) struct HttpHooks {
    http: Option<Arc<HttpGrants>>,
    /// Options of the request that the guest is sending. `linker.rs` puts them here, instead of
    /// passing them through wasmtime.
    pub(crate) options: Option<RequestOptions>,
    /// The deadline of the current call to the WASM plugin.
    pub(crate) deadline: Instant,
    /// Why the last request for a granted key has failed.
    key_failure: Arc<Mutex<Option<KeyFailure>>>,
}

// === impl HttpGrants ===

impl HttpGrants {
    /// Reads the grants "http" and the key grants of a `plugin` stanza. Returns `None` if there are none.
    pub(crate) fn new(
        spec: &PluginSpec,
        telemetry: Arc<PluginTelemetry>,
    ) -> Result<Option<Arc<Self>>, ComponentError> {
        let timeout = with_margin(spec.limits.call_time);
        let memory = usize::try_from(spec.limits.memory_bytes).unwrap_or(usize::MAX);
        let memory = Arc::new(Semaphore::new(memory.min(Semaphore::MAX_PERMITS)));

        let delay_max = super::grants::delay_max(spec);
        let mut clients = Vec::new();
        for grant in &spec.grants {
            let SandboxGrant::Http { name, origins, methods, tls } = grant else { continue };
            let client = GrantedClient::new(origins, methods, tls, delay_max);
            clients.push(client.map_err(|why| super::grants::refused("http", name, &why))?);
        }

        let keys = open_keys(spec)?;
        let has_grants = !clients.is_empty() || !keys.is_empty();
        Ok(has_grants.then(|| Arc::new(Self { clients, keys, timeout, memory, telemetry })))
    }

    /// Returns the account behind the granted key, or `None` if no key is granted.
    pub(crate) fn key_account(&self) -> Option<plugin_api::Result<Option<Account>>> {
        match self.keys.as_slice() {
            [] => None,
            [key] => Some(key.account()),
            _ => Some(Err(plugin_api::Error::unsupported("reporting the account of several keys"))),
        }
    }

    /// Sends a request for a granted key, and records in `failure` why it has failed.
    async fn send_for_key(
        &self,
        key: &GrantedKey,
        request: Request<WasiBody>,
        time_limit: Duration,
        failure: &Mutex<Option<KeyFailure>>,
    ) -> Result<Response<WasiBody>, Error> {
        let (parts, body) = request.into_parts();
        let body = self.collect(body, Error::HttpRequestBodySize, |error| error).await?;

        let sent = key.send(&Request::from_parts(parts, body), time_limit).await;
        let KeyResponse { response, reason } = sent.map_err(|error| {
            let code = key_error_for_guest(error.kind);
            *failure.lock() = Some(KeyFailure::Unanswered(error));
            code
        })?;
        *failure.lock() = reason.map(KeyFailure::Rejected);

        // The response counts toward the plugin's memory for as long as the guest keeps it.
        let (parts, body) = response.into_parts();
        let body = Full::new(body);
        let body = self.collect(body, Error::HttpResponseBodySize, |never| match never {}).await?;
        Ok(Response::from_parts(parts, guest_body(body)))
    }

    /// Returns the time limit of a request. `left` is the time until the deadline of the guest's
    /// call. The request ends earlier, so that the guest can still handle a timeout. The result is
    /// nine tenths of the shortest of `left`, `call_time`, and the timeout that the guest has asked
    /// for.
    fn time_limit(&self, options: Option<RequestOptions>, left: Duration) -> Duration {
        let most = with_margin(left).min(self.timeout);
        let requested = options.and_then(|it| it.first_byte_timeout).map_or(most, with_margin);
        requested.min(most)
    }

    /// Sends a request if a grant "http" allows it, and reads the whole response. `deadline` is that
    /// of the guest's call.
    async fn send(
        &self,
        request: Request<WasiBody>,
        time_limit: Duration,
        deadline: Instant,
    ) -> Result<Response<WasiBody>, Error> {
        let (parts, body) = request.into_parts();
        let client = self.granted_client(&parts.method, &parts.uri)?;
        let body = self.collect(body, Error::HttpRequestBodySize, |error| error).await?;

        let mut request = Request::new(body);
        *request.method_mut() = parts.method;
        *request.uri_mut() = parts.uri;
        *request.headers_mut() = parts.headers;
        // The client sets this header itself, as HTTP/1 and HTTP/2 require.
        request.headers_mut().remove(HOST);

        // Waiting for the request body may have used up part of the call's time.
        let time_limit = time_limit.min(deadline.saturating_duration_since(Instant::now()));
        if time_limit.is_zero() {
            return Err(self.timed_out());
        }

        let exchanged = timeout(time_limit, self.exchange(client, request)).await;
        exchanged.unwrap_or_else(|_elapsed| Err(self.timed_out()))
    }

    /// Sends a request, and reads its response. Resends a request that the service has refused
    /// without processing it. If the request is abandoned, the client resets its connection.
    async fn exchange(
        &self,
        client: &AbortingClient,
        request: Request<Bytes>,
    ) -> Result<Response<WasiBody>, Error> {
        let send = || client.send(request.clone().map(reqwest::Body::from));

        let mut sent = send().await;
        for _ in 0..RESENDS_MAX {
            if matches!(sent, Err(SendError::Refused(_))) {
                sent = send().await;
            }
        }

        let response = sent.map_err(|error| match error {
            SendError::NotSent(_) | SendError::Refused(_) => {
                self.failed(&error, Error::ConnectionRefused)
            }
            SendError::Unanswered(_) => self.failed(&error, Error::HttpProtocolError),
        })?;

        let (parts, body) = response.into_parts();
        let incomplete = |error: reqwest::Error| self.failed(&error, Error::HttpProtocolError);
        let body = self.collect(body, Error::HttpResponseBodySize, incomplete).await?;
        Ok(Response::from_parts(parts, guest_body(body)))
    }

    /// Returns the client of the first grant that allows a request. Logs a refusal.
    fn granted_client(&self, method: &Method, uri: &Uri) -> Result<&AbortingClient, Error> {
        if let Some(granted) = self.clients.iter().find(|granted| granted.allows(method, uri)) {
            return Ok(&granted.client);
        }

        let origin = origin_for_log(uri);
        self.warn(&format!("{method} {origin} is not granted: a grant \"http\" may add it"));
        Err(Error::HttpRequestDenied)
    }

    /// Reads a complete HTTP body into memory, and counts it against the plugin's memory budget.
    ///
    /// `too_large` builds the error for a body that exceeds a limit, and `failed` converts a read
    /// error.
    async fn collect<B: BodyExt<Data = Bytes> + Unpin>(
        &self,
        mut body: B,
        too_large: fn(Option<u64>) -> Error,
        failed: impl Fn(B::Error) -> Error,
    ) -> Result<Bytes, Error> {
        let mut collected = CollectedBody { bytes: Vec::new(), memory: None };
        while let Some(frame) = body.frame().await {
            let Ok(data) = frame.map_err(&failed)?.into_data() else { continue };
            let Some(memory) = self.reserve(collected.bytes.len(), data.len()) else {
                let line = "an HTTP body was refused: it has more than 16 MiB, or the bodies that \
                            the plugin keeps exceed its limit \"memory\"";
                self.warn(line);
                return Err(too_large(None));
            };

            match &mut collected.memory {
                Some(all) => all.merge(memory),
                none => *none = Some(memory),
            }
            collected.bytes.extend_from_slice(&data);
        }
        Ok(Bytes::from_owner(collected))
    }

    /// Reserves memory for `more` bytes of a body that already has `before` bytes.
    fn reserve(&self, before: usize, more: usize) -> Option<OwnedSemaphorePermit> {
        let more = u32::try_from(more).ok()?;
        if before + more as usize > BODY_BYTES_MAX {
            return None;
        }
        Arc::clone(&self.memory).try_acquire_many_owned(more).ok()
    }

    /// Logs the cause of a failed HTTP request, and returns `code` for the WASM guest.
    fn failed(&self, error: &(dyn std::error::Error + 'static), code: Error) -> Error {
        self.warn(&format!("an HTTP request failed: {}", causes(error)));
        code
    }

    fn timed_out(&self) -> Error {
        self.warn("an HTTP request failed: the operation timed out");
        Error::HttpResponseTimeout
    }

    fn warn(&self, line: &str) {
        self.telemetry.log(Level::WARN, line, &[]);
    }
}

/// Returns the error that a guest gets if its request for a key has no response.
fn key_error_for_guest(kind: ErrorKind) -> Error {
    match kind {
        ErrorKind::PermissionDenied => Error::HttpRequestDenied,
        ErrorKind::Timeout => Error::HttpResponseTimeout,
        _ => Error::DestinationUnavailable,
    }
}

/// Opens the keys that a `plugin` stanza grants.
fn open_keys(spec: &PluginSpec) -> Result<Vec<GrantedKey>, ComponentError> {
    let mut keys = Vec::new();
    let mut names = Vec::new();

    for grant in &spec.grants {
        let SandboxGrant::Key(grant @ KeyGrant { name, service, .. }) = grant else { continue };
        let refused = |why: &str| super::grants::refused(service.word(), name, why);
        if names.contains(&name) {
            return Err(refused("another key has this name; give each key its own"));
        }

        names.push(name);
        keys.push(GrantedKey::open(grant).map_err(|why| refused(&why))?);
    }
    Ok(keys)
}

fn guest_body(bytes: Bytes) -> WasiBody {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

impl AsRef<[u8]> for CollectedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

// === impl GrantedClient ===

impl GrantedClient {
    fn new(
        origins: &[String],
        methods: &[String],
        tls: &GrantTls,
        delay_max: Duration,
    ) -> Result<Self, String> {
        let origins = origins.iter().map(|text| Origin::parse(text, methods));
        let origins = origins.collect::<Result<_, _>>()?;

        let mut tls = client_config(tls)?;
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];

        let client = AbortingClient::new(ClientOptions {
            // `resolve` filters out the addresses that no plugin may reach.
            addresses: Box::new(|host| Box::pin(resolve(host))),
            proxy: Box::new(|_| None),
            tls: Arc::new(tls),
            delay_max,
            idle_timeout: IDLE_TIMEOUT,
            idle_max: IDLE_CONNECTIONS_MAX,
        });
        Ok(Self { origins, client })
    }

    fn allows(&self, method: &Method, uri: &Uri) -> bool {
        self.origins.iter().any(|origin| origin.allows(method, uri))
    }
}

/// Returns nine tenths of a time limit, so that the WASM guest can still handle a timeout.
fn with_margin(time: Duration) -> Duration {
    time / 10 * 9
}

// === impl HttpHooks ===

/// The response to a guest's request, and the future with which wasmtime would drive its connection
/// until the body has been read.
type ResponseWithDriver = (Response<WasiBody>, Box<dyn Future<Output = Result<(), Error>> + Send>);

impl HttpHooks {
    pub(crate) fn new(http: Option<Arc<HttpGrants>>, deadline: Instant) -> Self {
        Self { http, options: None, deadline, key_failure: Arc::default() }
    }

    /// Returns why the last request for a granted key has failed, and forgets it.
    pub(crate) fn take_key_failure(&self) -> Option<KeyFailure> {
        self.key_failure.lock().take()
    }
}

impl WasiHttpHooks for HttpHooks {
    fn send_request(
        &mut self,
        request: Request<WasiBody>,
        _options: Option<RequestOptions>,
        _processed: Box<dyn Future<Output = Result<(), Error>> + Send>,
    ) -> Box<dyn Future<Output = Result<ResponseWithDriver, Error>> + Send> {
        let http = self.http.clone();
        let options = self.options.take();
        let deadline = self.deadline;
        let left = deadline.saturating_duration_since(Instant::now());
        let key_failure = Arc::clone(&self.key_failure);

        Box::new(async move {
            let http = http.ok_or(Error::HttpRequestDenied)?;
            let time_limit = http.time_limit(options, left);
            let response = match http.keys.iter().find(|key| key.is_target_of(request.uri())) {
                Some(key) => http.send_for_key(key, request, time_limit, &key_failure).await?,
                None => http.send(request, time_limit, deadline).await?,
            };

            // The body is already complete, so the driver has nothing to do.
            let driver: Box<dyn Future<Output = Result<(), Error>> + Send> =
                Box::new(async { Ok(()) });
            Ok((response, driver))
        })
    }

    /// Returns the chunk size of request bodies, which the server buffers for the plugin.
    fn p2_outgoing_body_chunk_size(&mut self) -> usize {
        64 << 10
    }
}

#[cfg(test)]
mod tests;
