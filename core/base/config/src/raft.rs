//! Keys of a clustered storage that concern joining a cluster. The provider gets the other keys.

use std::{fmt, path::PathBuf, sync::Arc};

use crate::{
    address,
    env::Environment,
    error::{Error, Location, Result},
    section::{Entry, Section, flag},
};

/// The error for a `retry_join` of another form, such as Consul's list of addresses.
const NOT_A_BLOCK: &str = "must be a block, or a string with a JSON list of objects; for each \
                           node, write retry_join { leader_api_addr = \"https://HOST:8200\" }";

/// The keys of a `retry_join` block.
const BLOCK_KEYS: &[&str] = &[
    "auto_join",
    "auto_join_port",
    "auto_join_scheme",
    "leader_api_addr",
    "leader_ca_cert",
    "leader_ca_cert_file",
    "leader_client_cert",
    "leader_client_cert_file",
    "leader_client_key",
    "leader_client_key_file",
    "leader_tls_servername",
];

/// Settings with which a node without data joins the cluster of a clustered storage, such as Raft.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct RaftJoin {
    /// Clusters to join. The node tries all of them, again and again, until one accepts it.
    pub retry_join: Vec<RetryJoin>,
    /// Whether the node joins the Raft cluster as a non-voter.
    pub retry_join_as_non_voter: bool,
}

/// A `retry_join` block.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct RetryJoin {
    /// Address of a node of the cluster to join.
    pub leader: JoinAddress,
    /// Name in the TLS certificate of the node to join, if it is not the host of its URL.
    pub leader_tls_servername: Option<String>,
    /// Certificate authorities of the other node. Default: those of the system.
    pub leader_ca_cert: Option<Pem>,
    /// Certificate that this node shows to the other one, and its private key.
    pub leader_client_cert: Option<(Pem, Pem)>,
    /// Position of the `retry_join` block in the configuration files.
    pub location: Location,
}

/// Address of a node of the cluster to join.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum JoinAddress {
    /// The `api_addr` of a node (`leader_api_addr`).
    Api(String),
    /// All nodes to whose addresses a host name resolves (`auto_join`).
    Host {
        /// Host name that resolves to the nodes of the cluster to join.
        name: String,
        /// URL scheme of the nodes to join: `https` or `http`.
        scheme: String,
        /// Port of the API of the nodes to join.
        port: u16,
    },
    /// All nodes that a search in the API of a cloud or of Kubernetes finds (`auto_join`).
    Search {
        /// The search, such as `provider=k8s namespace=secrets`. The crate `discovery` parses it.
        text: SearchText,
        /// URL scheme of the nodes to join: `https` or `http`.
        scheme: String,
        /// Port of the API of the nodes to join.
        port: u16,
    },
}

/// The value of `auto_join` for a search.
#[derive(Clone, Eq, PartialEq)]
pub struct SearchText(pub String);

/// Omits the search from debug output, because it may contain credentials.
impl fmt::Debug for SearchText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SearchText").finish_non_exhaustive()
    }
}

/// Certificates or a private key in the format PEM.
#[derive(Clone, Eq, PartialEq)]
pub enum Pem {
    /// Path of a PEM file with certificates or a private key.
    File(PathBuf),
    /// PEM text that the configuration contains directly.
    Text(String),
}

/// Omits the PEM text from debug output, because it may be a private key.
impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
            Self::Text(_) => f.debug_tuple("Text").finish_non_exhaustive(),
        }
    }
}

/// Default API port of the Raft nodes to join (`auto_join_port`).
const API_PORT: u16 = 8200;

impl RetryJoin {
    /// Reads a `retry_join` block from a JSON object with the same keys. The error names the
    /// invalid key.
    pub fn from_json(text: &str) -> Result<Self, String> {
        let file: Arc<str> = Arc::from("request");
        let body = hcl::parse_json(text).map_err(|error| error.to_string())?;
        let entries = body.items.iter().map(|item| Entry { file: &file, item }).collect();
        let mut section = Section::root(entries);
        let mut ignored = Vec::new();
        // A request is stricter than a file: the `ignored` mistakes are errors here.
        let join = read_block(&mut section, &mut ignored);
        let join = join.and_then(|join| ignored.pop().map_or(Ok(join), Err));
        join.map_err(|error| match error {
            Error::Setting { key, problem, .. } => format!("{key}: {problem}"),
            other => other.to_string(),
        })
    }
}

/// Reads the settings for joining a cluster. Returns `None` unless the storage is clustered.
pub(crate) fn read(
    storage: &mut Section<'_>,
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Result<Option<RaftJoin>> {
    if !env.is_clustered(&storage.label(0)) {
        return Ok(None);
    }

    let entry = storage.entry("retry_join");
    let retry_join = match entry.zip(entry.and_then(|it| it.item.value.scalar())) {
        Some((entry, text)) => read_blocks_from_json(entry, text, warnings)?,
        None => read_blocks(storage, warnings)?,
    };

    let non_voter = storage.flag("retry_join_as_non_voter")?;
    let non_voter = env.parsed("RAFT_RETRY_JOIN_AS_NON_VOTER", flag)?.or(non_voter);
    let retry_join_as_non_voter = non_voter.unwrap_or(false);
    if retry_join_as_non_voter && retry_join.is_empty() {
        let problem = "has no effect without a retry_join block: add one, or remove this key";
        return Err(storage.error("retry_join_as_non_voter", problem));
    }
    Ok(Some(RaftJoin { retry_join, retry_join_as_non_voter }))
}

/// Reads `retry_join` in the form of a string with a JSON list, which Vault accepts too.
fn read_blocks_from_json(
    entry: Entry<'_>,
    text: &str,
    warnings: &mut Vec<String>,
) -> Result<Vec<RetryJoin>> {
    let body = hcl::parse_json(&format!("{{\"retry_join\": {text}}}"))
        .map_err(|_| entry.error(NOT_A_BLOCK))?;
    read_blocks(&mut Section::of_object(entry, &body), warnings)
}

/// Reads the `retry_join` blocks of a storage stanza.
fn read_blocks(storage: &mut Section<'_>, warnings: &mut Vec<String>) -> Result<Vec<RetryJoin>> {
    let sections = storage.sections("retry_join", 0);
    let sections = sections.map_err(|_| storage.error("retry_join", NOT_A_BLOCK))?;

    let mut joins = Vec::new();
    let mut ignored = Vec::new();
    for mut section in sections {
        joins.push(read_block(&mut section, &mut ignored)?);
    }
    warnings.extend(ignored.iter().map(Error::to_string));
    Ok(joins)
}

/// Reads a `retry_join` block. `ignored` receives the mistakes that only cause a warning in a file.
fn read_block(block: &mut Section<'_>, ignored: &mut Vec<Error>) -> Result<RetryJoin> {
    if let Some(entry) = block.entry("auto_join_plugin") {
        return Err(entry.error("is not supported; write the search in auto_join"));
    }
    // Unknown keys come first, because a misspelled key would otherwise count as missing.
    block.allow(BLOCK_KEYS);
    block.refuse_unknown()?;

    let leader = read_join_address(block, ignored)?;
    let leader_tls_servername = block.text("leader_tls_servername")?;
    let leader_ca_cert = read_pem(block, "leader_ca_cert", "leader_ca_cert_file", ignored)?;

    let certificate = read_pem(block, "leader_client_cert", "leader_client_cert_file", ignored)?;
    let key = read_pem(block, "leader_client_key", "leader_client_key_file", ignored)?;
    let leader_client_cert = match (certificate, key) {
        (Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None) => None,
        (Some(_), None) => {
            let problem = "needs its private key: set leader_client_key_file";
            return Err(block.error("leader_client_cert", problem));
        }
        (None, Some(_)) => {
            let problem = "needs its certificate: set leader_client_cert_file";
            return Err(block.error("leader_client_key", problem));
        }
    };

    if let JoinAddress::Api(url) = &leader {
        let certificate = match &leader_ca_cert {
            Some(_) => Some("the CA certificate"),
            None => leader_client_cert.as_ref().map(|_| "the client certificate"),
        };
        plugin_api::plaintext::check("the address", url, certificate)
            .map_err(|problem| block.error("leader_api_addr", problem))?;
    }

    let location = block.location();
    Ok(RetryJoin { leader, leader_tls_servername, leader_ca_cert, leader_client_cert, location })
}

/// Reads where a `retry_join` block looks for the cluster: `leader_api_addr` or `auto_join`.
fn read_join_address(block: &mut Section<'_>, ignored: &mut Vec<Error>) -> Result<JoinAddress> {
    let api = read_leader_url(block, ignored)?;
    let name = block.parsed("auto_join", host_name_or_search)?;
    let scheme = block.parsed("auto_join_scheme", |scheme| match scheme {
        "http" | "https" => Ok(scheme.to_owned()),
        other => Err(format!("must be https or http, not \"{other}\"")),
    })?;
    let port = block.parsed("auto_join_port", |port| match port.parse::<u16>() {
        Ok(0) => Ok(API_PORT),
        Ok(port) => Ok(port),
        Err(_) => Err(format!("must be a port from 1 to 65535, not \"{port}\"")),
    })?;

    match (api, name) {
        (None, Some(name)) => {
            let scheme = scheme.unwrap_or_else(|| "https".to_owned());
            let port = port.unwrap_or(API_PORT);
            Ok(match is_search(&name) {
                true => JoinAddress::Search { text: SearchText(name), scheme, port },
                false => JoinAddress::Host { name, scheme, port },
            })
        }
        (Some(api), None) if scheme.is_none() && port.is_none() => Ok(JoinAddress::Api(api)),
        (Some(api), None) => {
            let key = if scheme.is_some() { "auto_join_scheme" } else { "auto_join_port" };
            let problem = "has no effect with leader_api_addr, which is a complete URL";
            ignored.push(block.error(key, problem));
            Ok(JoinAddress::Api(api))
        }
        (Some(_), Some(_)) => {
            let problem =
                "cannot be set together with leader_api_addr: write two retry_join blocks";
            Err(block.error("auto_join", problem))
        }
        (None, None) => {
            let problem = "set leader_api_addr to the api_addr of a node of the cluster, or set \
                           auto_join";
            Err(block.error("retry_join", problem))
        }
    }
}

/// Reads `leader_api_addr`. Vault also accepts `host:port` without a scheme. Here that means HTTPS,
/// and adds a mistake to `ignored`.
fn read_leader_url(block: &mut Section<'_>, ignored: &mut Vec<Error>) -> Result<Option<String>> {
    let Some((entry, text)) = block.scalar("leader_api_addr")? else { return Ok(None) };

    let mut url = text.trim().to_owned();
    if address::Address::parse(&url).is_ok() {
        ignored.push(entry.error(format!(
            "the scheme is missing; write https://{url} (the default in a configuration file), or \
             http://{url} for a node without TLS"
        )));
        url.insert_str(0, "https://");
    }

    address::api_addr(&url).map(Some).map_err(|problem| entry.error(problem))
}

/// Reports whether `auto_join` is a search such as `provider=k8s`, instead of a host name.
fn is_search(auto_join: &str) -> bool {
    auto_join.contains('=')
}

/// Checks the value of `auto_join`. The error omits the value, which may contain credentials.
fn host_name_or_search(text: &str) -> Result<String, String> {
    if !is_search(text) && text.contains(|c: char| c.is_whitespace() || matches!(c, '/' | ':')) {
        return Err(
            "must be a host name that resolves to the addresses of the nodes, or a search \
                    such as \"provider=k8s\"; for a URL, use leader_api_addr"
                .to_owned(),
        );
    }
    Ok(text.to_owned())
}

/// Reads a setting that is given as PEM text under the key `text`, or as a path under the key
/// `file`. If both keys are set, the file wins.
fn read_pem(
    block: &mut Section<'_>,
    text: &'static str,
    file: &'static str,
    ignored: &mut Vec<Error>,
) -> Result<Option<Pem>> {
    let content = block.text(text)?;
    let path = block.text(file)?;
    if content.is_some() && path.is_some() {
        ignored.push(block.error(text, format!("has no effect with {file}: remove one of them")));
    }
    Ok(path.map(|path| Pem::File(path.into())).or(content.map(Pem::Text)))
}
