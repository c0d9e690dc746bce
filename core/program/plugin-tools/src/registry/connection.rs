//! The client of one OCI registry, and the explanation of its errors.

use std::{
    error::Error as _,
    iter,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use oci_client::{
    Client, Reference, RegistryOperation,
    client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol},
    errors::{OciDistributionError, OciErrorCode},
    secrets::RegistryAuth,
};
use outbound::Proxies;

use super::{login::Login, token};
use crate::error::{Error, Result};

/// Maximum time to connect to a registry, and to wait for its next bytes.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// The lowest speed at which a monolithic upload does not time out.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 64 << 10;
/// Maximum length of the text of a registry in an error, in characters.
const MESSAGE_CHARACTERS_MAX: usize = 500;

/// How to reach a registry.
#[derive(Clone, Debug, Default)]
pub struct RegistryOptions {
    /// PEM file with the trusted certificate authorities. The default is those of the system.
    pub ca_cert: Option<PathBuf>,
    /// Whether the registry has no TLS.
    pub plain_http: bool,
}

/// The purpose of a connection.
#[derive(Clone, Copy)]
pub(super) enum Transfer {
    Download,
    /// An upload of this many bytes in one request.
    MonolithicUpload(u64),
    ChunkedUpload,
}

/// A client for one transfer. Its access token can expire, so each transfer opens a new connection.
pub(super) struct Connection {
    pub(super) client: Client,
    pub(super) login: RegistryAuth,
    host: String,
    /// Advice for the case that the registry rejects the credentials.
    login_remedy: String,
}

/// Parses a reference. It must name its registry, so that nothing goes to a public one by default.
pub(super) fn reference(text: &str) -> Result<Reference> {
    let host = text.split_once('/').map(|(host, _)| host);
    let has_host = host.is_some_and(|host| host.contains(['.', ':']) || host == "localhost");
    text.parse().ok().filter(|_| has_host).ok_or_else(|| {
        Error::new(format!(
            "{text:?} is not a valid reference; write HOST/NAME:TAG or HOST/NAME@sha256:DIGEST, in lower case"
        ))
    })
}

/// Uploads a blob in one request, or in chunks if that fails.
///
/// Google Artifact Registry rejects chunks, and a proxy in front of a registry may reject large
/// requests. The protocol cannot tell a client which method works.
pub(super) async fn upload(
    target: &Reference,
    options: &RegistryOptions,
    login: &Login,
    blob: Bytes,
) -> Result<()> {
    let digest = super::digest_of(&blob);
    let size = blob.len() as u64;
    let whole = Connection::open(target, options, login, Transfer::MonolithicUpload(size)).await?;
    let Err(error) = whole.client.push_blob(target, blob.clone(), &digest).await else {
        return Ok(());
    };

    // Chunks cannot help if the connection or the login has failed.
    let is_final = match &error {
        OciDistributionError::RequestError(cause) => cause.is_connect(),
        other => matches!(other, OciDistributionError::ServerError { code: 401, .. }),
    };
    if is_final {
        return Err(whole.error(&error));
    }

    let chunked = Connection::open(target, options, login, Transfer::ChunkedUpload).await?;
    chunked.client.push_blob(target, blob, &digest).await.map(drop).map_err(|_| whole.error(&error))
}

/// Returns a client with the trusted authorities, the proxies and the time limits of a transfer.
fn client(reference: &Reference, options: &RegistryOptions, transfer: Transfer) -> Result<Client> {
    let upload_seconds = match transfer {
        Transfer::MonolithicUpload(size) => size / UPLOAD_BYTES_PER_SECOND_MIN,
        Transfer::Download | Transfer::ChunkedUpload => 0,
    };

    let default_port = if options.plain_http { 80 } else { 443 };
    let port = reference.resolve_registry().rsplit_once(':').and_then(|it| it.1.parse().ok());
    let proxies = Proxies::of_process().into_plain(port.unwrap_or(default_port));

    let config = ClientConfig {
        protocol: if options.plain_http { ClientProtocol::Http } else { ClientProtocol::Https },
        tls_certs_only: options
            .ca_cert
            .as_deref()
            .map(read_authorities)
            .into_iter()
            .collect::<Result<_>>()?,
        connect_timeout: Some(TIMEOUT),
        // This timeout also runs while the request is sent.
        read_timeout: Some(TIMEOUT + Duration::from_secs(upload_seconds)),
        use_monolithic_push: matches!(transfer, Transfer::MonolithicUpload(_)),
        https_proxy: proxies.https,
        http_proxy: proxies.http,
        no_proxy: Some(proxies.no_proxy),
        ..ClientConfig::default()
    };
    Client::try_from(config)
        .map_err(|error| Error::new(format!("cannot set up TLS; check -ca-cert: {error}")))
}

fn read_authorities(path: &Path) -> Result<Certificate> {
    let pem = tls::read(path).and_then(|content| tls::certificates_pem(&content));
    let pem = pem.map_err(|error| Error::new(format!("-ca-cert={}: {error}", path.display())))?;
    Ok(Certificate { encoding: CertificateEncoding::Pem, data: pem.into_bytes() })
}

impl Connection {
    /// Creates a client, and chooses its credentials. An identity token is first exchanged for an
    /// access token.
    pub(super) async fn open(
        reference: &Reference,
        options: &RegistryOptions,
        login: &Login,
        transfer: Transfer,
    ) -> Result<Self> {
        let client = client(reference, options, transfer)?;
        let operation = match transfer {
            Transfer::Download => RegistryOperation::Pull,
            Transfer::MonolithicUpload(_) | Transfer::ChunkedUpload => RegistryOperation::Push,
        };

        let mut auth = login.direct.clone();
        let login_remedy = login.remedy();
        if let Some(identity) = &login.identity_token {
            match token::exchange(identity, reference, operation, options, &login_remedy).await {
                Ok(Some(access_token)) => auth = Some(RegistryAuth::Bearer(access_token)),
                Err(error) if auth.is_none() => return Err(error),
                // The password may still work, or the registry needs no login.
                Ok(None) | Err(_) => {}
            }
        }

        let login = auth.unwrap_or(RegistryAuth::Anonymous);
        client.store_auth_if_needed(reference.resolve_registry(), &login).await;
        Ok(Self { client, login, host: reference.registry().to_owned(), login_remedy })
    }

    /// Returns an error of the client as one line, with its causes and the usual remedy.
    pub(super) fn error(&self, error: &OciDistributionError) -> Error {
        let causes = iter::successors(error.source(), |cause| (*cause).source());
        let text = causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"));
        let text: String =
            text.chars().filter(|it| !it.is_control()).take(MESSAGE_CHARACTERS_MAX).collect();

        let remedy = self.remedy(error);
        Error::new(format!("the registry {} failed: {text}; {remedy}", self.host))
    }

    fn remedy(&self, error: &OciDistributionError) -> &str {
        use OciDistributionError as Oci;
        let refuses =
            |code: &OciErrorCode| matches!(code, OciErrorCode::Unauthorized | OciErrorCode::Denied);

        match error {
            Oci::AuthenticationFailure(_)
            | Oci::UnauthorizedError { .. }
            | Oci::ServerError { code: 401 | 403, .. } => self.login_remedy.as_str(),
            Oci::RegistryError { envelope, .. }
                if envelope.errors.iter().any(|it| refuses(&it.code)) =>
            {
                self.login_remedy.as_str()
            }
            Oci::RequestError(_) => {
                "check its address, and whether it needs -ca-cert or -plain-http"
            }
            Oci::ServerError { code: 413, .. } => {
                "raise the size limit of the registry or its proxy"
            }
            Oci::ServerError { code: 429 | 500.., .. } => "try again later",
            _ => "check the reference, and that the repository exists",
        }
    }
}
