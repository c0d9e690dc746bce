//! Settings of a listener, and resources that all listeners share.

use std::{borrow::Cow, sync::Arc};

use config::{
    Address, Bind, CertificateHeader, ForwardedFor, HttpTimeouts, MetricsSettings, ProxyProtocol,
    Redaction, RequestLimits, ResponseHeaders, TlsSettings,
};

use crate::{Backlog, Connections, Forwarder, MemoryBudget, Relay};

/// Settings of one listener, taken from its stanza in the configuration.
#[derive(Clone, Debug, Eq, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own")]
pub struct ListenerSettings {
    /// TCP address or path of the Unix socket.
    pub bind: Bind,
    /// TLS settings of the listener. `None` means unencrypted HTTP.
    pub tls: Option<TlsSettings>,
    /// Maximum size and duration of a request.
    pub limits: RequestLimits,
    /// Timeouts for reading requests, writing responses and idle connections.
    pub timeouts: HttpTimeouts,
    /// Rules for taking the client address from `X-Forwarded-For`.
    pub forwarded_for: Option<ForwardedFor>,
    /// Rules for taking the client certificate from the header of a proxy.
    pub certificate_header: Option<CertificateHeader>,
    /// Rules for taking the client address from a header of the PROXY protocol.
    pub proxy_protocol: Option<ProxyProtocol>,
    /// Facts that the status endpoints hide.
    pub redaction: Redaction,
    /// Headers that the operator adds to responses.
    pub headers: Vec<ResponseHeaders>,
    /// Availability and path of the listener's metrics endpoint.
    pub metrics: MetricsSettings,
    /// Reject requests without the header `X-Vault-Request: true`.
    pub require_request_header: bool,
    /// Demand a token for `sys/rekey/*` and `sys/rekey-recovery-key/*`, which otherwise need only
    /// unseal keys or recovery keys.
    pub disable_rekey: bool,
    /// Demand a token for `sys/generate-root/*`, which otherwise needs only unseal keys or recovery
    /// keys.
    pub disable_generate_root: bool,
    /// Disable the status of replication, which names other clusters and needs no token.
    pub disable_replication_status: bool,
}

impl Default for ListenerSettings {
    /// Returns settings for unencrypted HTTP on 127.0.0.1:8200, without timeouts.
    fn default() -> Self {
        Self {
            bind: Bind::Tcp(Address { host: "127.0.0.1".to_owned(), port: 8200 }),
            tls: None,
            limits: RequestLimits::DEFAULT,
            timeouts: HttpTimeouts::NONE,
            forwarded_for: None,
            certificate_header: None,
            proxy_protocol: None,
            redaction: Redaction::default(),
            headers: Vec::new(),
            metrics: MetricsSettings::default(),
            require_request_header: false,
            disable_rekey: false,
            disable_generate_root: false,
            disable_replication_status: false,
        }
    }
}

impl From<&config::ListenerStanza> for ListenerSettings {
    fn from(listener: &config::ListenerStanza) -> Self {
        Self {
            bind: listener.bind.clone(),
            tls: listener.tls.clone(),
            limits: listener.limits,
            timeouts: listener.timeouts,
            forwarded_for: listener.forwarded_for.clone(),
            certificate_header: listener.certificate_header.clone(),
            proxy_protocol: listener.proxy_protocol.clone(),
            redaction: listener.redaction,
            headers: listener.response_headers.clone(),
            metrics: listener.metrics.clone(),
            require_request_header: listener.require_request_header,
            disable_rekey: listener.disable_unauthed_rekey_endpoints,
            disable_generate_root: listener.disable_unauthed_generate_root_endpoints,
            disable_replication_status: listener.disable_replication_status_endpoints,
        }
    }
}

/// Settings and resources that all listeners of a server share.
#[derive(Clone, Debug, Default)]
pub struct SharedState {
    /// Version of this build.
    pub build: BuildInfo,
    /// Value of the response header `X-Vault-Hostname`. `None` omits the header.
    pub hostname: Option<String>,
    /// Whether the listeners for clients serve the web UI.
    pub ui: bool,
    /// Open connections of all listeners.
    pub connections: Arc<Connections>,
    /// Memory budget for request bodies.
    pub memory: Arc<MemoryBudget>,
    /// Limits for unread responses and abandoned requests.
    pub backlog: Arc<Backlog>,
    /// Forwards requests to the active node while this node is a standby.
    pub forwarder: Arc<Forwarder>,
    /// Relays requests to the primary after this cluster has moved.
    pub relay: Arc<Relay>,
    /// Test hook that blocks requests until a test releases them.
    #[cfg(test)]
    pub(crate) blocker: Arc<crate::tests::Blocker>,
}

/// Version and dates of this build, as clients see them.
#[derive(Clone, Debug, Default)]
pub struct BuildInfo {
    /// Semantic version of the server. Clients use it to detect features.
    pub version: Cow<'static, str>,
    /// Time of the commit in RFC 3339 format, or empty.
    pub commit_date: Cow<'static, str>,
    /// Time of the build in RFC 3339 format, or empty.
    pub build_date: Cow<'static, str>,
}
