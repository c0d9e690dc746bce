//! Requests to the API server, and the explanation of its refusals.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use http::{Method, Request, Response, Uri, header};
use outbound::{BoundedClient, Limits, Pause, Proxies, Resolver};
use plugin_api::{Error, ErrorKind, Op, Result};
use serde::{Deserialize, de::IgnoredAny};
use watched::{Files, Watched};

use crate::{
    in_cluster, kubeconfig,
    settings::{Environment, Settings},
};

/// Maximum size of a response, which is at most one page of pods.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// Maximum number of characters that an error quotes from the API server.
const QUOTED_CHARACTERS_MAX: usize = 400;
const LIMITS: Limits = Limits {
    connect_timeout: Duration::from_secs(10),
    timeout: Duration::from_secs(20),
    response_bytes_max: RESPONSE_BYTES_MAX,
    redirects_max: 0,
};

/// A client of one API server. Clones share the connections.
#[derive(Clone)]
pub struct Client {
    pub(crate) connection: Watched<Connection>,
    server: String,
    namespace: Option<String>,
    /// The pause that the API server has requested.
    pause: Arc<Pause>,
}

/// An HTTP client with one version of the credentials. Changed files replace the whole client: the
/// API server checks the certificate for each request, so a connection with an expired one would
/// fail.
pub(crate) struct Connection {
    http: BoundedClient,
    pub(crate) settings: Settings,
}

/// A type of objects in a namespace.
#[derive(Clone, Copy)]
pub(crate) struct Resource {
    /// Path of the API group with its version.
    pub(crate) group: &'static str,
    /// Plural name, as in URLs and RBAC rules.
    pub(crate) name: &'static str,
}

/// A request about the objects of a namespace.
pub(crate) struct ApiRequest<'a> {
    pub(crate) resource: Resource,
    pub(crate) method: Method,
    /// The verb that RBAC must allow.
    pub(crate) verb: &'static str,
    pub(crate) namespace: &'a str,
    /// The end of the URL after the name of the resource.
    pub(crate) suffix: String,
    /// JSON, which is a merge patch for the method `PATCH`, or nothing.
    pub(crate) body: Bytes,
}

/// The fields that identify a result or a refusal of the API server.
#[derive(Deserialize)]
struct TypeMeta {
    #[serde(rename = "apiVersion")]
    _api_version: IgnoredAny,
    #[serde(rename = "kind")]
    _kind: IgnoredAny,
}

/// The body of a refusal.
#[derive(Deserialize)]
struct Status {
    message: String,
}

impl Client {
    /// Creates a client with the service account of the pod in which this process runs. Reads
    /// files, and so blocks the thread.
    pub fn in_cluster(resolver: Resolver, environment: Environment<'_>) -> Result<Self> {
        let server = in_cluster::server(environment)?;
        let directory = in_cluster::service_account_directory(environment);
        Self::new(resolver, environment, move |files| {
            in_cluster::settings(files, &server, &directory)
        })
    }

    /// Creates a client for the current context of a kubeconfig file. Reads files, and so blocks
    /// the thread.
    pub fn from_kubeconfig(
        resolver: Resolver,
        path: &Path,
        environment: Environment<'_>,
    ) -> Result<Self> {
        let path = path.to_owned();
        Self::new(resolver, environment, move |files| kubeconfig::settings(files, &path))
    }

    /// Creates a client. `read` loads the settings, and runs again whenever one of its files
    /// changes.
    fn new(
        resolver: Resolver,
        environment: Environment<'_>,
        read: impl Fn(&mut Files) -> Result<Settings> + Send + Sync + 'static,
    ) -> Result<Self> {
        let proxies = Proxies::from_environment(environment);
        let first = OnceLock::new();
        let connection = Watched::new(move |files| {
            let settings = read(files)?;
            check_reload(&settings, first.get_or_init(|| settings.clone()))?;

            let proxies = settings.proxy.clone().map_or_else(|| proxies.clone(), Ok)?;
            let trust = settings.trust.clone();
            let identity = settings.identity.clone();
            let http = BoundedClient::with_resolver(resolver, trust, identity, proxies, LIMITS)?;
            Ok(Connection { http, settings })
        })?;

        let settings = &connection.cached().settings;
        let server = settings.server.clone();
        let namespace = settings.namespace.clone();
        check_server(&server)?;
        Ok(Self { connection, server, namespace, pause: Arc::default() })
    }

    /// Returns the namespace of the service account, or of the context in the kubeconfig file.
    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Sends a request once, and returns the body of a successful response.
    pub(crate) async fn send(&self, call: &ApiRequest<'_>) -> Result<Bytes> {
        let response = self.exchange(Op::within(LIMITS.timeout), call).await?;
        if !response.status().is_success() {
            return Err(self.refusal(call, &response));
        }
        Ok(response.into_body())
    }

    /// Sends a request once, after a requested pause, and returns the response with any status.
    /// Fails if the response is not from the API server, unless its status reports an outage.
    pub(crate) async fn exchange(&self, op: Op, call: &ApiRequest<'_>) -> Result<Response<Bytes>> {
        let ApiRequest {
            resource: Resource { group, name },
            method,
            verb,
            namespace,
            suffix,
            body,
        } = call;
        check_name("namespace", namespace)?;

        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}/{group}/namespaces/{namespace}/{name}{suffix}", self.server))
            .header(header::ACCEPT, "application/json");
        if !body.is_empty() {
            let format = if *method == Method::PATCH { "merge-patch+json" } else { "json" };
            request = request.header(header::CONTENT_TYPE, format!("application/{format}"));
        }

        let connection = self.connection.get();
        if let Some(token) = &connection.settings.token {
            request = request.header(header::AUTHORIZATION, token.get().as_ref().clone()?);
        }
        let request = request.body(body.clone()).map_err(|error| {
            Error::config(format!("cannot create the request to {verb} {name}: {error}"))
        })?;

        self.pause.wait(op, "the Kubernetes API server").await?;
        let response = connection.http.send(request).await?;
        let header = |name| response.headers().get(name)?.to_str().ok();
        let status = response.status().as_u16();
        self.pause.note(status, header);

        // The API server reports an overload in plain text. These statuses are an outage anyway.
        let is_outage = matches!(status, 429 | 500..);
        if !is_outage && serde_json::from_slice::<TypeMeta>(response.body()).is_err() {
            let service = format!("the Kubernetes API server {}", self.server);
            return Err(outbound::foreign_response(&service, status));
        }
        Ok(response)
    }

    /// Returns the error for a response that is no success.
    pub(crate) fn refusal(&self, call: &ApiRequest<'_>, response: &Response<Bytes>) -> Error {
        let ApiRequest { resource: Resource { name, .. }, verb, namespace, .. } = call;
        let status = response.status();
        let reason = match serde_json::from_slice::<Status>(response.body()) {
            Ok(Status { message }) => {
                message.chars().filter(|c| !c.is_control()).take(QUOTED_CHARACTERS_MAX).collect()
            }
            Err(_) => format!("status {status}"),
        };

        let (kind, remedy) = match status.as_u16() {
            401 => (ErrorKind::Unauthenticated, "check that the credentials are valid".to_owned()),
            403 => (
                ErrorKind::PermissionDenied,
                format!("bind a Role that allows the verb \"{verb}\" on {name} to this account"),
            ),
            // 410 means that a list has taken too long and must begin again.
            408..=410 | 429 | 500.. => (ErrorKind::Unavailable, "try again later".to_owned()),
            _ => (ErrorKind::ConfigInvalid, "check the address, names and selectors".to_owned()),
        };

        let text = format!(
            "the Kubernetes API server {} refused to {verb} {name} in the namespace {namespace}: \
             {reason}; {remedy}",
            self.server
        );
        // After a timeout or a failure of its own, the API server may still complete a write.
        let maybe_applied = call.method != Method::GET && status.is_server_error();
        Error { maybe_applied, ..Error::new(kind, text) }
    }
}

/// Fails unless the address of the API server is a plain HTTP URL.
fn check_server(server: &str) -> Result<()> {
    let is_url = server.parse::<Uri>().is_ok_and(|url| {
        matches!(url.scheme_str(), Some("http" | "https")) && url.query().is_none()
    });

    // Errors name the server, so its URL must not contain a password.
    if !is_url || server.contains('@') {
        return Err(Error::config(
            "the address of the Kubernetes API server must have the form https://HOST:PORT",
        ));
    }
    Ok(())
}

/// Fails if reloaded settings name another API server than the `first` ones, or have lost their
/// credentials or CA. An HA lock in another Kubernetes cluster would permit two active nodes.
fn check_reload(settings: &Settings, first: &Settings) -> Result<()> {
    if settings.server != first.server {
        return Err(Error::config(
            "it names another API server; restart the server to use that one",
        ));
    }

    let is_anonymous = |it: &Settings| it.token.is_none() && it.identity.is_none();
    let has_lost_credentials = is_anonymous(settings) && !is_anonymous(first);
    let has_lost_authority = settings.trusts_system && !first.trusts_system;
    if has_lost_credentials || has_lost_authority {
        return Err(Error::config(
            "it has lost its credentials or its certificate-authority; add them",
        ));
    }
    Ok(())
}

/// Fails unless `name` can be the name of a Kubernetes object, which makes it safe in a URL.
pub(crate) fn check_name(kind: &str, name: &str) -> Result<()> {
    const NAME_BYTES_MAX: usize = 253;
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.starts_with(is_plain)
        && name.chars().all(|c| is_plain(c) || c == '-' || c == '.');
    if is_valid {
        return Ok(());
    }

    Err(Error::config(format!(
        "{name:?} is not the name of a Kubernetes {kind}; use at most {NAME_BYTES_MAX} \
         lower-case letters, digits, \"-\" and \".\""
    )))
}
