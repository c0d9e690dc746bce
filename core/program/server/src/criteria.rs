//! Thresholds and helpers that the checks of a running server (`conditions.rs`) share with the
//! offline checks of a configuration.

use std::{path::Path, time::Duration};

use config::{Address, Bind, Config, ListenerStanza, Stanza};
use plugin_api::Properties;
use tls::Trust;

/// Free space below which a disk counts as nearly full.
pub const FREE_BYTES_MIN: u64 = 1 << 30;

/// Remaining validity below which a certificate should be renewed.
pub const VALIDITY_MIN: Duration = Duration::from_secs(14 * 24 * 3600);

/// Returns the host of `api_addr` if this URL leads to the listener: by its port, or because there
/// is no other listener.
pub fn advertised_host(config: &Config, stanza: &ListenerStanza) -> Option<String> {
    let authority = config.api_addr.as_deref()?.strip_prefix("https://")?;
    let url = Address::parse(authority).or_else(|_| Address::parse(&format!("{authority}:443")));
    let (Ok(url), Bind::Tcp(own)) = (url, &stanza.bind) else { return None };
    (url.port == own.port || config.listeners.len() == 1).then_some(url.host)
}

/// Reads a file with trusted certificates.
pub fn authorities(path: &Path) -> Result<Trust, String> {
    tls::read(path)
        .and_then(|pem| Trust::from_pem(&pem))
        .map_err(|error| format!("cannot use the CA file {}: {error}", path.display()))
}

/// Returns the folder of a storage that keeps its data on this machine.
pub fn local_folder(stanza: &Stanza, properties: Properties) -> Option<&Path> {
    stanza.settings.get(properties.directory_setting?).map(Path::new)
}
