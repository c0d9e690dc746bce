//! The calls of a performance secondary to its primary, and their answers.
//!
//! A message is a version byte, followed by JSON. No message contains a token.

use std::{collections::BTreeMap, net::SocketAddr, num::NonZeroU32, time::Duration};

use access::RemoteCaller;
use bytes::Bytes;
use logical::{
    Code, Data, Error, Login, Namespace, Operation, Outcome, Peer, Raw, Request, Response, Result,
    WARNING_HEADER, Warnings, Wrap, WrapFormat,
};
use sdk::Base64;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

const VERSION: u8 = 1;

/// What a secondary asks its primary to do.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PrimaryCall {
    /// Run the handler of a request that writes shared data.
    Request(Box<SentRequest>, Box<Origin>),
    /// Create or update the entity of a login, in the namespace with this UUID.
    Link(String, identity::Change),
    /// Store the records of a login, given the UUID of its namespace and its mount's accessor.
    LoginRecords {
        /// UUID of the namespace of the auth method.
        namespace: String,
        /// Accessor of the auth method.
        accessor: String,
        /// The records to store.
        records: Vec<logical::LoginRecord>,
    },
}

/// What the secondary knows about a request, beyond what the client has sent.
#[derive(Deserialize, Serialize)]
pub struct Origin {
    /// The token of the request, as the secondary has checked it.
    pub caller: Option<RemoteCaller>,
    /// UUID of the mount that has the path on the secondary.
    pub mount: String,
    /// The parameter `mount_accessor`, if it names a local auth method of the secondary.
    pub local_accessor: Option<String>,
}

/// A [`Request`] without its token.
#[derive(Deserialize, Serialize)]
pub struct SentRequest {
    id: String,
    operation: Operation,
    namespace: String,
    path: String,
    data: Data,
    /// The HTTP headers of the request.
    pub headers: Vec<(String, String)>,
    /// Policies may demand a wrapping TTL. Only the secondary wraps the response.
    wrap_ttl: Option<Duration>,
    address: SocketAddr,
    certificate_serial: Option<String>,
    certificates: Vec<Base64>,
    body: Option<Base64>,
}

/// The primary's answer to a call.
#[derive(Deserialize, Serialize)]
pub struct PrimaryAnswer {
    /// Number of a commit of the primary that follows all writes of the call.
    pub number: u64,
    /// The response, or the code and the text of the error.
    pub result: Result<SentResponse, (Code, String)>,
    /// Code of the error's reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Faulty line of a text in the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<NonZeroU32>,
}

/// The members of a [`Response`] that the handler of a shared write may set.
#[derive(Default, Deserialize, Serialize)]
pub struct SentResponse {
    outcome: Outcome,
    data: Option<Data>,
    top_level_data: bool,
    only_data: bool,
    login: Option<Box<Login>>,
    data_accessor: Option<Box<str>>,
    /// The warnings of the body. The others are in `headers`.
    warnings: Vec<String>,
    warning_codes: Option<String>,
    /// The status, media type and body of a raw response.
    raw: Option<(u16, String, Base64)>,
    headers: BTreeMap<String, String>,
    #[serde(default)]
    is_unmatched: bool,
}

impl SentRequest {
    /// Copies a request that has reached its namespace, with the headers that its mount does not see.
    pub fn new(request: &Request, withheld_headers: &[(String, String)]) -> Self {
        let copy = |bytes: &Bytes| Base64(bytes.to_vec());
        Self {
            id: request.id.clone(),
            operation: request.operation,
            namespace: request.namespace.path.to_string(),
            path: request.path.clone(),
            data: request.data.clone(),
            headers: [&request.headers, withheld_headers].concat(),
            wrap_ttl: request.wrap.map(|wrap| wrap.ttl),
            address: request.peer.address,
            certificate_serial: request.peer.certificate_serial.clone(),
            certificates: request.peer.certificates.iter().map(copy).collect(),
            body: request.body.as_ref().map(copy),
        }
    }
}

impl From<SentRequest> for Request {
    fn from(sent: SentRequest) -> Self {
        let certificates = sent.certificates.into_iter().map(|it| Bytes::from(it.0)).collect();
        let peer = Peer {
            address: sent.address,
            certificate_serial: sent.certificate_serial,
            certificates,
            tls: None,
        };

        Self {
            id: sent.id,
            operation: sent.operation,
            path: sent.path,
            namespace: Namespace::named(&sent.namespace),
            token: None,
            data: sent.data,
            headers: sent.headers,
            wrap: sent.wrap_ttl.map(|ttl| Wrap { ttl, format: WrapFormat::Token }),
            peer,
            upload: None,
            body: sent.body.map(|body| body.0.into()),
        }
    }
}

impl From<Response> for SentResponse {
    /// Converts a response whose data is decoded.
    fn from(mut response: Response) -> Self {
        if let Some(text) = response.warnings.header() {
            response.headers.insert(WARNING_HEADER.to_owned(), text);
        }

        Self {
            outcome: response.outcome,
            data: response.data,
            top_level_data: response.top_level_data,
            only_data: response.only_data,
            login: response.login,
            data_accessor: response.data_accessor,
            warnings: response.warnings.body().into_iter().map(str::to_owned).collect(),
            warning_codes: response.warnings.codes(),
            raw: response.raw.map(|raw| (raw.status, raw.content_type, Base64(raw.body.into()))),
            headers: response.headers,
            is_unmatched: response.is_unmatched,
        }
    }
}

impl From<SentResponse> for Response {
    fn from(mut sent: SentResponse) -> Self {
        let header = sent.headers.remove(WARNING_HEADER);
        let raw = sent.raw.map(|(status, content_type, body)| {
            Box::new(Raw { status, content_type, body: body.0.into() })
        });

        Self {
            outcome: sent.outcome,
            data: sent.data,
            top_level_data: sent.top_level_data,
            only_data: sent.only_data,
            login: sent.login,
            data_accessor: sent.data_accessor,
            warnings: Warnings::received(sent.warnings, sent.warning_codes.as_deref(), header),
            raw,
            headers: sent.headers,
            is_unmatched: sent.is_unmatched,
            ..Self::default()
        }
    }
}

/// Serializes a message for the link.
pub fn encode(message: &impl Serialize) -> Result<Bytes> {
    let mut bytes = vec![VERSION];
    serde_json::to_writer(&mut bytes, message).map_err(Error::internal)?;
    Ok(bytes.into())
}

/// Decodes a message. The error does not quote it, because it has secrets.
pub fn decode<M: DeserializeOwned>(bytes: &[u8]) -> Result<M> {
    let json = bytes.strip_prefix(&[VERSION]);
    json.and_then(|json| serde_json::from_slice(json).ok()).ok_or_else(|| {
        let text = "the primary and this secondary cannot read each other's messages; upgrade both \
                    clusters to the same release";
        Error::new(Code::Upstream, text)
    })
}
