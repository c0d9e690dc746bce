//! Development server: in memory, initialized, unsealed, with a secrets engine at `secret/`.

mod certificate;
pub(crate) mod cluster;
mod plugins;

use std::{
    io::Write,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use config::{Config, Error as ConfigError, LoadedConfig};
use logical::{Namespace, Operation, Peer, Request};
use node::{HealthState, InitRequest, Node, UnsealRequest};
use plugin_api::Secret;
use plugin_host::Catalog;
use serde_json::{Map, Value, json};

use crate::{
    dev::certificate::Certificate,
    error::{Error, Result},
    options::{DevKv, DevOptions},
    web_ui,
};

/// Time limit for acquiring the HA lock of a configured storage backend.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two checks whether the node is active.
const ACTIVATION_PERIOD: Duration = Duration::from_millis(20);

/// Address and keys of a development server that is ready for requests.
pub struct DevServer {
    /// URL of the development server's HTTP API.
    pub url: String,
    /// PEM file of the certificate authority that clients must trust; `None` without TLS.
    pub ca_file: Option<PathBuf>,
    /// Whether the storage keeps its data only in memory.
    pub is_in_memory: bool,
    /// Whether the configuration has a seal for auto-unseal.
    pub has_auto_unseal: bool,
    /// The only unseal key of the development server, or its recovery key with auto-unseal.
    pub unseal_key: Secret<Vec<u8>>,
    /// The root token of the development server.
    pub root_token: Secret<String>,
}

/// Generated configuration of a development server, with the files of its operator.
pub(crate) struct DevConfig {
    pub(crate) loaded: LoadedConfig,
    certificate: Option<Certificate>,
    providers: Catalog,
}

impl DevConfig {
    /// Generates the configuration, and a certificate if the options ask for TLS.
    pub(crate) fn generate(options: &DevOptions, providers: Catalog) -> Result<Self> {
        let certificate =
            Certificate::issue(&options.tls, &options.listen_address, &options.tls_names)?;
        let loaded = web_ui::for_development(load(options, certificate.as_ref(), &providers)?);
        Ok(Self { loaded, certificate, providers })
    }

    /// Reads the files of the operator again.
    pub(crate) fn reload(&self, options: &DevOptions) -> Result<LoadedConfig> {
        load(options, self.certificate.as_ref(), &self.providers).map(web_ui::for_development)
    }

    /// Returns the file of the certificate authority, for clients.
    pub(crate) fn ca_file(&self) -> Option<PathBuf> {
        self.certificate.as_ref().map(|certificate| certificate.ca.clone())
    }
}

/// Loads the generated configuration from a temporary file, so that it is checked like any other.
/// The files of the operator take precedence.
fn load(
    options: &DevOptions,
    certificate: Option<&Certificate>,
    providers: &Catalog,
) -> Result<LoadedConfig> {
    let settings = generated_settings(options, certificate)?;
    let file = temporary_file(&settings)?;

    let env = plugin_api::variables::get;
    let paths = [&[file.path().to_owned()], options.config.as_slice()].concat();
    let loaded = Config::load_for(&paths, &env, address_template::expand, providers);
    let mut loaded = loaded.map_err(|error| {
        // The operator does not know the temporary file, and only the address comes from the
        // operator.
        let of_address = error.problems().iter().find_map(|problem| match problem {
            ConfigError::Setting { problem, location, .. }
                if *location.file == *file.path().to_string_lossy() =>
            {
                Some(format!("-dev-listen-address: {problem}"))
            }
            _ => None,
        });
        Error::new(of_address.unwrap_or_else(|| error.to_string()))
    })?;

    plugins::prefer_configured(&mut loaded.config, &file.path().to_string_lossy());
    crate::registration::check(loaded)
}

/// Returns the content of the generated configuration.
fn generated_settings(options: &DevOptions, certificate: Option<&Certificate>) -> Result<Value> {
    let address = &options.listen_address;
    let mut settings = Map::from_iter([
        ("disable_mlock".to_owned(), json!(true)),
        ("listener".to_owned(), json!({ "tcp": listener(address, certificate) })),
        ("api_addr".to_owned(), json!(url(address, certificate.is_some()))),
    ]);

    if lacks_storage(&options.config) {
        settings.insert("storage".to_owned(), json!({ "inmem": {} }));
    }
    if let Some(folder) = &options.plugin_dir {
        plugins::add_settings(folder, &mut settings)?;
    }
    Ok(Value::Object(settings))
}

/// Writes settings to a JSON file, which is removed on drop.
fn temporary_file(settings: &Value) -> Result<tempfile::NamedTempFile> {
    let mut file = tempfile::Builder::new()
        .prefix("dev-")
        .suffix(".json")
        .tempfile()
        .map_err(|error| Error::new(format!("cannot create temporary config file: {error}")))?;
    file.write_all(settings.to_string().as_bytes())
        .map_err(|error| Error::new(format!("cannot write a temporary config file: {error}")))?;
    Ok(file)
}

/// Reports whether configuration files name no storage. The entry points of container images always
/// pass a folder, even an empty one.
fn lacks_storage(paths: &[PathBuf]) -> bool {
    matches!(
        Config::load(paths, &|_| None),
        Err(ConfigError::NoPaths | ConfigError::NoFiles(_) | ConfigError::NoStorage(_))
    )
}

/// Returns the settings of a listener stanza.
fn listener(address: &str, certificate: Option<&Certificate>) -> Map<String, Value> {
    let mut listener = Map::from_iter([
        ("address".to_owned(), json!(address)),
        ("disable_unauthed_rekey_endpoints".to_owned(), json!(false)),
        ("disable_unauthed_generate_root_endpoints".to_owned(), json!(false)),
    ]);
    match certificate {
        None => listener.extend([("tls_disable".to_owned(), json!(true))]),
        Some(files) => listener.extend([
            ("tls_cert_file".to_owned(), json!(files.cert.to_string_lossy())),
            ("tls_key_file".to_owned(), json!(files.key.to_string_lossy())),
        ]),
    }
    listener
}

/// Returns the URL of a listener's address. An address without a host gives the loopback address.
fn url(address: &str, has_tls: bool) -> String {
    let scheme = if has_tls { "https" } else { "http" };
    let host = if address.starts_with(':') { "127.0.0.1" } else { "" };
    format!("{scheme}://{host}{address}")
}

/// Initializes and unseals the node, creates the root token, and mounts `secret/`.
pub(crate) async fn prepare(
    node: &Arc<Node>,
    options: &DevOptions,
    config: &Config,
    ca_file: Option<PathBuf>,
) -> Result<DevServer> {
    if node.is_initialized() {
        return Err(Error::new(
            "cannot prepare the development server: its storage is already initialized; start the \
             server without -dev, or give it an empty storage",
        ));
    }

    let has_auto_unseal = node.seal_status().recovery_seal;
    // One key share is enough for development.
    let one = Some(1);
    let request = match has_auto_unseal {
        true => InitRequest { recovery_shares: one, recovery_threshold: one, ..<_>::default() },
        false => InitRequest { secret_shares: one, secret_threshold: one, ..<_>::default() },
    };
    let initialized = node.initialize(request).await.map_err(failed)?;

    let keys = initialized.recovery_keys.unwrap_or(initialized.unseal_keys);
    let unseal_key = keys.into_iter().next().unwrap_or_else(|| Secret::new(Vec::new()));
    if !has_auto_unseal {
        let unseal = UnsealRequest::Key { key: unseal_key.clone(), migrate: false, seal: None };
        node.unseal(unseal).await.map_err(failed)?;
    }
    await_activation(node).await;

    let mut root_token = initialized.root_token;
    // Initialization returns a random root token. A token with the requested ID replaces it.
    if let Some(id) = &options.root_token {
        write(node, &root_token, "auth/token/create", root_token_request(id)).await?;
        write(node, &root_token, "auth/token/revoke-self", json!({})).await?;
        root_token = Secret::new(id.clone());
    }

    if let Some(data) = mount_request(options.kv) {
        write(node, &root_token, "sys/mounts/secret", data).await?;
    }
    if let Some(folder) = &options.plugin_dir {
        plugins::register(node, &root_token, config, folder).await?;
    }

    let url = url(&options.listen_address, ca_file.is_some());
    let is_in_memory = node.settings().storage_placement == plugin_api::Placement::Memory;
    Ok(DevServer { url, ca_file, is_in_memory, has_auto_unseal, unseal_key, root_token })
}

/// Waits until a node with an HA lock is active. If the time limit ends first, the caller's
/// next request fails with the cause.
async fn await_activation(node: &Node) {
    let start = Instant::now();
    while node.health_state() == HealthState::Standby && start.elapsed() < ACTIVATION_TIMEOUT {
        tokio::time::sleep(ACTIVATION_PERIOD).await;
    }
}

/// Returns the body of the request that creates a root token with this ID.
fn root_token_request(id: &str) -> Value {
    json!({ "id": id, "policies": ["root"], "no_parent": true, "no_default_policy": true })
}

/// Returns the body of the request that mounts `secret/`, unless nothing is mounted there.
fn mount_request(kv: DevKv) -> Option<Value> {
    let version = match kv {
        DevKv::None => return None,
        DevKv::Version1 => "1",
        DevKv::Version2 => "2",
    };
    Some(json!({ "type": "kv", "description": "key/value secret storage",
                 "options": { "version": version } }))
}

/// Sends a write request to the node.
async fn write(node: &Node, token: &Secret<String>, path: &str, data: Value) -> Result {
    send(node, token, path, data).await.map_err(failed)
}

/// Like [`write()`], but returns the error of the node.
async fn send(node: &Node, token: &Secret<String>, path: &str, data: Value) -> logical::Result<()> {
    let Value::Object(data) = data else { return Ok(()) };
    let request = Request {
        id: crypto::random::uuid(),
        operation: Operation::Update,
        path: path.to_owned(),
        namespace: Namespace::root(),
        token: Some(token.clone()),
        data,
        headers: Vec::new(),
        wrap: None,
        peer: Peer::default(),
        upload: None,
        body: None,
    };
    node.handle(request).await.map(drop)
}

fn failed(error: logical::Error) -> Error {
    Error::new(format!("cannot prepare the development server: {error}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_url_of_an_address_without_host_is_local() {
        assert_eq!(super::url(":8200", false), "http://127.0.0.1:8200");
        assert_eq!(super::url("[::1]:8200", true), "https://[::1]:8200");
    }
}
