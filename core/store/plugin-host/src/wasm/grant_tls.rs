//! The certificate authorities and the client certificate of a grant "http" or "tcp".

use std::{error::Error, path::Path};

use rustls::ClientConfig;
use tls::{Files, Identity, Trust, Verification};

use crate::GrantTls;

/// Reads the files of a plugin's grant, and returns the settings of a TLS client. An error names the
/// file and the reason.
pub(crate) fn client_config(grant: &GrantTls) -> Result<ClientConfig, String> {
    let trust = match &grant.ca_file {
        Some(path) => Trust::from_file(path).map_err(|error| unusable("ca_file", path, &error))?,
        // The system's authorities are read only for the first TLS connection. So a grant with
        // plain HTTP origins also works on a system that has none.
        None => Trust::system_on_demand(),
    };
    // `watch` reads the client certificate again whenever one of its files changes.
    let identity = grant.client.clone().map(|(certificate, key)| {
        Identity::watch(move |files| read_identity(files, &certificate, &key))
    });

    let config = tls::client_config(Verification::Full(trust), identity.transpose()?);
    config.map_err(|error| error.to_string())
}

/// Reads a client certificate and its key. `files` records the paths, so that changes are noticed.
fn read_identity(files: &mut Files, certificate: &Path, key: &Path) -> Result<Identity, String> {
    let chain = load(files, "client_cert_file", certificate, tls::certificates)?;
    let private = load(files, "client_key_file", key, |pem| tls::private_key(pem, None))?;

    Identity::new(chain, &private).map_err(|error| {
        let certificate = certificate.display();
        format!("client_cert_file: {certificate}: with the key of {}: {error}", key.display())
    })
}

/// Reads and parses one watched file. The error names the setting and the path.
fn load<T>(
    files: &mut Files,
    setting: &str,
    path: &Path,
    parse: impl FnOnce(&[u8]) -> tls::Result<T>,
) -> Result<T, String> {
    let parsed = tls::read_watched(files, path).and_then(|content| parse(&content));
    parsed.map_err(|error| unusable(setting, path, &error))
}

fn unusable(setting: &str, path: &Path, error: &tls::Error) -> String {
    format!("{setting}: {}: {error}", path.display())
}

/// Returns an error with its causes, in one line.
pub(crate) fn causes(error: &(dyn Error + 'static)) -> String {
    let mut line = error.to_string();
    if let Some(explanation) = tls::explain(error) {
        return format!("{line}: {explanation}");
    }

    let mut source = error.source();
    while let Some(cause) = source {
        line.push_str(&format!(": {cause}"));
        source = cause.source();
    }
    line
}
