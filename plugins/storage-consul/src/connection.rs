//! Creates the HTTP client from the settings, with its certificates and its token.

use std::{io, ops::Deref, path::Path, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use dial::{Resolver, http::DialSettings};
use plugin_api::{Error, Result, text};
use reqwest::{
    Client,
    header::{AUTHORIZATION, HeaderMap, HeaderValue},
};
use tls::{Identity, Trust, Verification};
use watched::{Files, Watched};

use crate::config::{Config, Tls, Token};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates a client. Reads files, and so blocks the thread.
pub(crate) fn client(config: &Config) -> Result<Client> {
    let mut builder = outbound::builder(Trust::default(), None)?
        .dial_resolver(Resolver::ForProviders)
        .dial_timeout(CONNECT_TIMEOUT)
        // A busy agent still counts closed connections against its limit. So all connections of a
        // burst stay open for reuse.
        .pool_max_idle_per_host(config.max_parallel);

    if config.address.has_tls() {
        let settings = &config.tls;
        let verification = match settings.skips_verification {
            true => Verification::Off,
            false => Verification::Full(trust(settings)?),
        };
        let identity = settings
            .identity
            .clone()
            .map(|(chain, key)| Identity::watch(move |files| read_identity(files, &chain, &key)))
            .transpose()?;

        let tls_config = if settings.needs_version_1_3 {
            tls::tls13_client_config(verification, identity)
        } else {
            tls::client_config(verification, identity)
        };
        let tls_config = tls_config.map_err(|error| Error::config(error.to_string()))?;
        builder = builder.tls_backend_preconfigured(tls_config);
    }

    builder = match &config.address.socket {
        Some(path) => builder.unix_socket(path.as_path()),
        None => builder.proxy(config.proxies.clone().into_setting()),
    };
    builder.build().map_err(|error| Error::config(format!("cannot create an HTTP client: {error}")))
}

/// Returns the trusted authorities: those of `tls_ca_file`, or else of `CONSUL_CAPATH`, or else of
/// the system.
fn trust(settings: &Tls) -> Result<Trust> {
    let path = match &settings.ca_path {
        Some(path) if settings.ca_file.is_none() => path,
        _ => return outbound::trust(settings.ca_file.as_deref(), "tls_ca_file"),
    };

    // Only a missing or empty path is ignored. Other errors stay fatal, because the path may have
    // certificates that restrict the trust.
    let is_stale = match Files::default().list(path) {
        Ok(files) => files.is_empty(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    if is_stale {
        tracing::warn!(
            "CONSUL_CAPATH names {}, which is missing or empty, so connections to Consul trust the \
             certificate authorities of the system; correct or remove the variable",
            path.display()
        );
        return outbound::trust(None, "tls_ca_file");
    }
    Trust::from_path(path).map_err(|error| Error::config(format!("CONSUL_CAPATH: {error}")))
}

fn read_identity(files: &mut Files, chain: &Path, key: &Path) -> Result<Identity> {
    let chain = read_file(files, "tls_cert_file", chain)?;
    let key = read_file(files, "tls_key_file", key)?;
    Identity::from_pem(&chain, &key, None).map_err(|error| {
        Error::config(format!("cannot use tls_cert_file and tls_key_file: {error}"))
    })
}

/// Reads the file that a setting or a variable names.
fn read_file(
    files: &mut Files,
    setting: &str,
    path: &Path,
) -> Result<impl Deref<Target = Vec<u8>> + use<>> {
    tls::read_watched(files, path)
        .map_err(|error| Error::config(format!("{setting} names {}: {error}", path.display())))
}

/// Returns the headers that authenticate a request. They are rebuilt when the token's file changes.
/// Reads files, and so blocks the thread.
pub(crate) fn headers(config: Arc<Config>) -> Result<Watched<HeaderMap>> {
    Watched::new(move |files| read_headers(files, &config))
}

fn read_headers(files: &mut Files, config: &Config) -> Result<HeaderMap> {
    let mut headers = HeaderMap::new();

    let token = match &config.token {
        Token::None => None,
        Token::Text(credential) => Some(secret_header(credential.read(files).expose())?),
        Token::File(path) => {
            let token = files.text(path).map_err(|error| {
                Error::config(format!("CONSUL_HTTP_TOKEN_FILE names {}: {error}", path.display()))
            })?;
            Some(secret_header(token.expose())?)
        }
    };
    if let Some(token) = token {
        headers.insert("x-consul-token", token);
    }

    if let Some(login) = config.basic_auth.as_ref().map(|login| login.expose()) {
        let colon = if login.contains(':') { "" } else { ":" };
        let value = format!("Basic {}", STANDARD.encode(format!("{login}{colon}")));
        headers.insert(AUTHORIZATION, secret_header(&value)?);
    }
    Ok(headers)
}

/// Returns a header value that debug output hides.
fn secret_header(value: &str) -> Result<HeaderValue> {
    let header = HeaderValue::from_bytes(text::trim(value).as_bytes()).ok();
    let mut header = header.filter(|header| !header.is_empty()).ok_or_else(|| {
        Error::config(
            "the token for Consul is empty, has several lines or is not UTF-8; use the SecretID",
        )
    })?;

    header.set_sensitive(true);
    Ok(header)
}
