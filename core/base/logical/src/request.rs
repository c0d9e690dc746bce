//! Types for client requests, independent of HTTP.

use std::{fmt, fs::File, net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use plugin_api::Secret;

use crate::{Data, Namespace, Operation, Result};

/// Header that external plugins get as a flag of their request.
pub const POLICY_OVERRIDE_HEADER: &str = "x-vault-policy-override";

/// A client request.
#[derive(Clone, Debug)]
pub struct Request {
    /// Request ID, a UUID that also appears in the response and in audit entries.
    pub id: String,
    /// The requested operation.
    pub operation: Operation,
    /// Path within the namespace, without a leading `/` or `v1/`. The path of a list ends in `/`.
    pub path: String,
    /// Namespace of the request. Before routing, this is the namespace that the header names, and
    /// `path` may begin with further namespaces.
    pub namespace: Namespace,
    /// Token that the client has sent.
    pub token: Option<Secret<String>>,
    /// Parameters from the request body or from the query string.
    pub data: Data,
    /// HTTP headers in their original order, with lower-case names.
    pub headers: Vec<(String, String)>,
    /// Options of the response wrapping, if the client has asked for it.
    pub wrap: Option<Wrap>,
    /// Details of the client that sent the request.
    pub peer: Peer,
    /// Body of a request to an endpoint that takes a large file. `data` is then empty.
    pub upload: Option<Arc<dyn Upload>>,
    /// Body of a request to an endpoint that takes a [`BinaryBody`](crate::BinaryBody).
    pub body: Option<Bytes>,
}

/// A request body that may be too large for the memory. The client sends it only when the handler
/// asks for it, so that the request is authorized before.
#[async_trait]
pub trait Upload: fmt::Debug + Send + Sync {
    /// Receives the request body and returns it as a file. A later call returns the same file.
    async fn file(&self) -> Result<Arc<File>>;
}

impl Request {
    /// Returns the first header with this name, which must be in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n == name).map(|(_, value)| value.as_str())
    }
}

/// The client end of a connection.
#[derive(Clone, Debug)]
pub struct Peer {
    /// IP address and port of the client.
    pub address: SocketAddr,
    /// Serial number of the client's TLS certificate, in the form `aa:bb:…`.
    pub certificate_serial: Option<String>,
    /// Certificates that the client has presented, in DER, its own first. The client has proved that
    /// it holds the key of the first one. The chain may be unverified.
    pub certificates: Arc<[Bytes]>,
    /// The TLS session; `None` without TLS, and for a request that another node has forwarded.
    pub tls: Option<Arc<TlsSession>>,
}

/// The negotiated parameters of a TLS connection.
#[derive(Clone, Debug, Default)]
pub struct TlsSession {
    /// Protocol version, such as `0x0304` for TLS 1.3.
    pub version: u16,
    /// IANA number of the cipher suite.
    pub cipher_suite: u16,
    /// Application protocol (ALPN), or empty.
    pub protocol: String,
    /// Host name that the client has asked for (SNI), or empty.
    pub server_name: String,
    /// Whether the client has resumed an earlier session.
    pub is_resumed: bool,
}

impl Default for Peer {
    fn default() -> Self {
        Self {
            address: SocketAddr::from(([0, 0, 0, 0], 0)),
            certificate_serial: None,
            certificates: Arc::default(),
            tls: None,
        }
    }
}

/// Options for response wrapping.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Wrap {
    /// TTL of the wrapping token.
    pub ttl: Duration,
    /// Format of the wrapping token.
    pub format: WrapFormat,
}

/// Format of a wrapping token.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum WrapFormat {
    /// The wrapping token is an ordinary token, not a JWT.
    #[default]
    Token,
    /// A signed JWT that contains the wrapping token.
    Jwt,
}
