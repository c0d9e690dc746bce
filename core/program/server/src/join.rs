//! Client for the nodes of a Raft cluster that this server can join.

use std::{sync::Arc, time::Duration};

use client::{
    ApiRequest, Client, ClientIdentity, ClientSettings, ProxyChoice, Reply, TransportKind,
};
use config::{Config, JoinAddress, Pem, RetryJoin};
use discovery::{Search, SearchError};
use logical::{Code, Data, Error, Result};
use node::{ClusterContact, JOIN_ANSWER, JoinRequest, JoinSettings, JoinTarget};
use outlined::outlined;
use plugin_api::{Candidate, async_trait, variables};
use serde_json::Value;
use tokio::time::timeout;

use crate::self_init::address_of;

/// Time limit of a join request to another node.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Time limit of the request that adds this node, in which the leader connects to it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(45);
/// Time in which a server accepts a connection, and in which a load balancer without nodes closes it.
const PROBE_TIME: Duration = Duration::from_secs(2);

/// JSON fields of a join request that have the same meaning as the key in a `retry_join` block. A
/// request cannot name files of this server.
const REQUEST_KEYS: [&str; 6] = [
    "leader_api_addr",
    "auto_join",
    "leader_tls_servername",
    "leader_ca_cert",
    "leader_client_cert",
    "leader_client_key",
];
/// JSON fields of a join request that clients always send, although they have a meaning only with
/// `auto_join`.
const AUTO_JOIN_KEYS: [&str; 2] = ["auto_join_scheme", "auto_join_port"];

/// Returns the settings with which this server joins a cluster. Fails if the cloud search in an
/// `auto_join` setting is invalid.
pub fn settings(config: &Config) -> Result<JoinSettings, crate::Error> {
    let ha_storage_kind = config.ha_storage.as_ref().map(|stanza| stanza.label.clone());
    let mut settings =
        JoinSettings { requested: requested_target, ha_storage_kind, ..JoinSettings::default() };

    settings.targets.extend(crate::peer::contact::target(config));
    if let Some(raft) = &config.raft {
        for block in &raft.retry_join {
            let contact = Contact { search: parse_search(block)?, block: block.clone() };
            settings.targets.push(target(contact, raft.retry_join_as_non_voter));
        }
    }
    Ok(settings)
}

/// Parses the cloud search in the `auto_join` setting of a `retry_join` block, if there is one.
fn parse_search(block: &RetryJoin) -> Result<Option<Search>, crate::Error> {
    let RetryJoin { leader: JoinAddress::Search { text, .. }, location, .. } = block else {
        return Ok(None);
    };
    let search = Search::parse(&text.0, variables::all().collect())
        .map_err(|error| crate::Error::at(location, format!("auto_join: {}", error.message)))?;
    if let Some(key) = search.unknown_keys().first() {
        let problem = format!("auto_join: {key} is not a key of this search; correct or remove it");
        return Err(crate::Error::at(location, problem));
    }
    Ok(Some(search))
}

/// Returns the cluster to join, as a client's join request describes it.
fn requested_target(request: &JoinRequest) -> Result<JoinTarget> {
    let host = request.cluster.get("auto_join").and_then(Value::as_str).unwrap_or_default();
    let auto_join_keys: &[&str] = if host.is_empty() { &[] } else { &AUTO_JOIN_KEYS };
    let member = |key: &&str| Some(((*key).to_owned(), request.cluster.get(*key)?.clone()));
    let block: Data = REQUEST_KEYS.iter().chain(auto_join_keys).filter_map(member).collect();
    let block = RetryJoin::from_json(&Value::Object(block).to_string()).map_err(Error::invalid)?;

    // The request needs no token, and could send the server's cloud credentials to any endpoint
    // (CVE-2026-92735).
    if matches!(block.leader, JoinAddress::Search { .. }) {
        return Err(Error::invalid(
            "auto_join: a join request cannot search with provider=…, because the search uses the \
             credentials of the server; put it in a retry_join block of the configuration",
        ));
    }
    Ok(target(Contact { block, search: None }, request.non_voter))
}

fn target(contact: Contact, non_voter: bool) -> JoinTarget {
    let candidate = if non_voter { Candidate::NonVoter } else { Candidate::Voter };
    JoinTarget { contact: Arc::new(contact), candidate }
}

/// The nodes that a `retry_join` block names.
struct Contact {
    block: RetryJoin,
    /// The parsed search of the block, if it has one.
    search: Option<Search>,
}

impl Contact {
    /// Returns an API client for one node of the cluster to join. The `path` of the planned request
    /// selects the time limit.
    ///
    /// Each call reads the certificates again, because they may have been replaced.
    fn client(&self, node: &str, path: &str) -> Result<Client> {
        let RetryJoin { leader, leader_tls_servername, leader_ca_cert, leader_client_cert, .. } =
            &self.block;
        // `nodes` turns a host name into IP addresses, but the certificate still has the name.
        let server_name = match (leader_tls_servername, leader) {
            (Some(name), _) | (None, JoinAddress::Host { name, .. }) => name.clone(),
            (None, JoinAddress::Api(_) | JoinAddress::Search { .. }) => String::new(),
        };
        let mut settings = ClientSettings {
            tls_server_name: server_name,
            timeout: if path == JOIN_ANSWER { ANSWER_TIMEOUT } else { TIMEOUT },
            max_retries: 0,
            ..ClientSettings::at(node)
        };

        if let JoinAddress::Host { name, scheme, port } = leader {
            settings.proxy = ProxyChoice::for_addresses_of(&format!("{scheme}://{name}:{port}"));
        }

        match leader_ca_cert {
            Some(Pem::File(path)) => settings.ca_cert = Some(path.clone()),
            Some(Pem::Text(text)) => settings.ca_cert_pem = Some(text.clone()),
            None => {}
        }
        match leader_client_cert {
            Some((Pem::File(certificate), Pem::File(key))) => {
                settings.client_cert = Some(certificate.clone());
                settings.client_key = Some(key.clone());
            }
            Some((certificate, key)) => {
                let certificate = pem_text(certificate, tls::certificates_pem)?;
                let key = pem_text(key, |pem| Ok(tls::private_key_pem(pem, None)?.to_string()))?;
                settings.client_identity = Some(ClientIdentity::new(&certificate, &key));
            }
            None => {}
        }

        Client::from_settings(settings).map_err(|error| failed(node, &error))
    }
}

#[async_trait]
#[outlined]
impl ClusterContact for Contact {
    async fn nodes(&self) -> Result<Vec<String>> {
        match &self.block.leader {
            JoinAddress::Api(url) => Ok(vec![url.clone()]),
            JoinAddress::Host { name, scheme, port } => {
                let found = dial::lookup_fresh(name, *port).await.map_err(|error| {
                    Error::new(Code::Upstream, format!("cannot resolve the host {name}: {error}"))
                })?;
                Ok(found.iter().map(|address| format!("{scheme}://{address}")).collect())
            }
            JoinAddress::Search { scheme, port, .. } => {
                let Some(search) = &self.search else { return Ok(Vec::new()) };
                let found = search.addresses(*port).await.map_err(|error| match error {
                    SearchError::NoNode(text) => Error::new(Code::Upstream, text),
                    SearchError::Failed(text) => Error::new(Code::Internal, text),
                })?;
                Ok(found.iter().map(|address| format!("{scheme}://{address}")).collect())
            }
        }
    }

    async fn send(&self, node: &str, path: &str, body: Option<Value>) -> Result<Value> {
        let request = match body {
            Some(body) => ApiRequest::put(path, body),
            None => ApiRequest::get(path),
        };
        let reply = self.client(node, path)?.send(&request).await.and_then(Reply::check);
        let reply = reply.map_err(|error| match error.status().map(u16::from) {
            Some(400) if path == JOIN_ANSWER => {
                Error { code: Code::PreconditionFailed, ..failed(node, &error) }
            }
            _ => failed(node, &error),
        })?;
        Ok(reply.data().cloned().unwrap_or_default())
    }

    /// Probes a node with a TCP connection. A server waits for the request, so the read times out.
    /// A load balancer without nodes closes the connection instead.
    async fn is_listening(&self, node: &str) -> bool {
        let Some(address) = address_of(node) else { return false };
        let connected = dial::timeout(PROBE_TIME, dial::connect(&address.host, address.port)).await;
        let Ok(Ok(stream)) = connected else { return false };
        let mut byte = [0];
        timeout(PROBE_TIME, stream.peek(&mut byte)).await.is_err()
    }
}

/// Returns PEM text. `convert` turns the content of a file into this text.
fn pem_text(pem: &Pem, convert: fn(&[u8]) -> tls::Result<String>) -> Result<String> {
    match pem {
        Pem::Text(text) => Ok(text.clone()),
        Pem::File(path) => tls::read(path).and_then(|content| convert(&content)).map_err(|error| {
            Error::new(Code::Internal, format!("cannot read TLS file {}: {error}", path.display()))
        }),
    }
}

/// Converts the error of a request to another node.
///
/// The codes `Sealed` and `NotFound` tell the caller that no working node is at the address, which
/// can let this node create a new cluster. So every doubtful error must get the code `Upstream`.
fn failed(node: &str, error: &client::Error) -> Error {
    let is_absent =
        matches!(error.transport_kind(), Some(TransportKind::Refused | TransportKind::Closed));
    let code = match error.status().map(u16::from) {
        Some(503) => Code::Sealed,
        Some(502 | 504) => Code::NotFound,
        None if is_absent => Code::NotFound,
        _ => Code::Upstream,
    };
    Error::new(code, format!("{node}: {}", error.summary()))
}
