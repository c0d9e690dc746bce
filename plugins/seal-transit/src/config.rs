//! The settings of the stanza `seal "transit" { … }`. They have the names that Vault uses.
//!
//! The server has already replaced settings by their environment variables.

use http::HeaderValue;
use plugin_api::{
    Declaration, Result, Setting, Settings,
    settings::{asked, invalid, optional, required},
};

use crate::{
    address::Address,
    token::{self, Token},
    transport::Transport,
};

/// Maximum length of `mount_path`, `key_name` and `namespace`.
const PATH_BYTES_MAX: usize = 1024;

pub(crate) const DECLARATION: Declaration =
    Declaration::new("A transit key in Vault or OpenBao unseals the server.", SETTINGS);

const SETTINGS: &[Setting] = &[
    required("address", "The URL of the transit server or an agent, or unix://PATH."),
    asked("token", "A periodic token, or env://NAME or file://PATH; an agent needs none.").secret(),
    required("mount_path", "The path of the transit secrets engine, such as transit/."),
    required("key_name", "The name of the transit key."),
    asked("namespace", "The namespace of the secrets engine and the token, if any."),
    asked("tls_ca_cert", "A CA file to use instead of the system trust store."),
    optional("tls_ca_cert_bytes", "The CA certificates as a string, if `tls_ca_cert` is not set."),
    optional("tls_ca_path", "A CA file or directory, if neither of the other CA settings is set."),
    optional("tls_client_cert", "A client certificate file."),
    optional("tls_client_cert_bytes", "The client certificate as a string.").secret(),
    optional("tls_client_key", "The client certificate's key file.").secret(),
    optional("tls_client_key_bytes", "The client certificate's key as a string.").secret(),
    optional("tls_server_name", "The name in the server's certificate, if it is not the host."),
    optional(
        "tls_skip_verify",
        "Accepts any certificate, so anyone on the network can intercept the traffic.",
    )
    .or("false"),
    optional(
        "disable_renewal",
        "Leaves token renewal to another process, and silences its warnings.",
    )
    .or("false"),
    optional(
        "key_id_prefix",
        "The prefix of stored key IDs, as in `transit/v1`. Give each seal its own.",
    )
    .or("transit"),
];

/// The settings of the `transit` seal.
pub(crate) struct Config {
    pub(crate) address: Address,
    pub(crate) transport: Transport,
    /// Without a token, an agent at the address must add one.
    pub(crate) token: Option<Token>,
    pub(crate) namespace: Option<HeaderValue>,
    /// Path of the transit engine, without slashes at its ends.
    pub(crate) mount_path: String,
    pub(crate) key_name: String,
    /// Text before the key's version in a key ID. It ends with a slash.
    pub(crate) key_id_prefix: String,
    pub(crate) disable_renewal: bool,
}

impl Config {
    /// Reads the seal's settings and their files. Fails if one is missing, unknown or invalid.
    pub(crate) fn from_settings(
        mut settings: Settings,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        settings.declare(SETTINGS);
        let address = Address::take(&mut settings)?;

        let mount_path = settings.require_with("mount_path", take_path)?;
        let key_name = take_path(&mut settings, "key_name")?;
        let Some(key_name) = key_name.filter(|name| !name.contains('/')) else {
            return invalid("key_name", "must be the name of a key in the transit engine; set it");
        };
        let namespace = take_path(&mut settings, "namespace")?;
        let prefix = settings.require("key_id_prefix")?;

        let config = Self {
            transport: Transport::take(&mut settings, &address, environment)?,
            token: token::take(&mut settings, environment)?,
            // The path has no control characters, so it is a valid header.
            namespace: namespace.and_then(|path| HeaderValue::try_from(path).ok()),
            key_id_prefix: if prefix.ends_with('/') { prefix } else { format!("{prefix}/") },
            disable_renewal: settings.require_bool("disable_renewal")?,
            address,
            mount_path,
            key_name,
        };
        settings.finish()?;
        Ok(config)
    }
}

/// Removes a setting that is a path of the API. Returns it without empty segments.
fn take_path(settings: &mut Settings, name: &str) -> Result<Option<String>> {
    let text = settings.take(name).unwrap_or_default();
    let segments: Vec<_> = text.trim().split('/').filter(|segment| !segment.is_empty()).collect();
    let is_invalid = |it: &&str| matches!(*it, "." | "..") || it.contains(char::is_control);
    if text.len() > PATH_BYTES_MAX || segments.iter().any(is_invalid) {
        let problem = format!(
            "must have at most {PATH_BYTES_MAX} bytes, no control characters, and no part \".\" \
             or \"..\""
        );
        return invalid(name, &problem);
    }
    Ok(Some(segments.join("/")).filter(|path| !path.is_empty()))
}
