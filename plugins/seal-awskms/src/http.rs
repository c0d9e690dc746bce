//! The HTTP client through which the AWS SDK calls KMS and the sources of credentials.
//!
//! The SDK's own client trusts only the authorities of the system, and has other rules for
//! `NO_PROXY` than Vault.

use std::{collections::HashMap, fmt::Display, path::Path, sync::Arc};

use ::http::{Request, Response};
use aws_smithy_runtime_api::{
    box_error::BoxError,
    client::orchestrator::{HttpRequest, HttpResponse},
};
use aws_smithy_types::body::SdkBody;
use bytes::Bytes;
use cloud::aws::SdkSender;
use outbound::{Pause, Proxies};
use plugin_api::{EnvironmentLookup, Error, Result};
use tls::{Identity, Trust};
use watched::Files;

use crate::{config::Config, environment::variables};

/// Maximum size of a response, in bytes. Real responses have a few KiB.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Variables with the files of a client certificate and its key. Vault reads them, too.
const IDENTITY_VARIABLES: [&str; 2] = ["AWS_SDK_GO_CLIENT_TLS_CERT", "AWS_SDK_GO_CLIENT_TLS_KEY"];

/// HTTP client of one seal.
#[derive(Clone, Debug)]
pub(crate) struct Http {
    client: reqwest::Client,
    /// Pause that a response of AWS has requested.
    pub(crate) pause: Arc<Pause>,
}

impl Http {
    /// Creates the client. Reads the files with certificates, but sends no request.
    pub(crate) async fn new(config: &Config, environment: &EnvironmentLookup) -> Result<Self> {
        let trust = trust(config, variables(config, environment)).await?;
        let proxies = Proxies::from_environment(&**environment)?;
        let client = outbound::client(trust, identity(environment)?, proxies)?;
        Ok(Self { client, pause: Arc::default() })
    }

    /// Sends a request once, and reads its whole response.
    pub(crate) async fn send(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Response<Bytes>, BoxError> {
        let mut received = self.client.execute(request.try_into()?).await.map_err(without_path)?;
        let header = |name| received.headers().get(name)?.to_str().ok();
        self.pause.note(received.status().as_u16(), header);

        let mut body = Vec::new();
        while let Some(chunk) = received.chunk().await? {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(format!("the response exceeds {RESPONSE_BYTES_MAX} bytes").into());
            }
            body.extend_from_slice(&chunk);
        }

        let mut response = Response::new(Bytes::from(body));
        *response.status_mut() = received.status();
        *response.headers_mut() = std::mem::take(received.headers_mut());
        Ok(response)
    }
}

impl SdkSender for Http {
    async fn send_for_sdk(&self, request: HttpRequest) -> Result<HttpResponse, BoxError> {
        let request = request.try_into_http1x()?;
        // The requests of KMS, STS and SSO have no streamed bodies.
        let request = request.map(|body| body.bytes().unwrap_or_default().to_vec());
        let response = self.send(request).await?;

        // At the level `trace`, the SDK logs a body that is not a stream. It may contain a key.
        let response = response.map(|body| SdkBody::from_body_1_x(reqwest::Body::from(body)));
        Ok(response.try_into()?)
    }
}

/// Removes the path and the query from the URL of an error. They are secret in the URL of a
/// container's credentials.
fn without_path(mut error: reqwest::Error) -> reqwest::Error {
    if let Some(url) = error.url_mut() {
        url.set_path("");
        url.set_query(None);
    }
    error
}

/// Reads the trusted authorities: the file of the setting, of the variable or of the profile.
async fn trust(config: &Config, variables: HashMap<String, String>) -> Result<Trust> {
    if let Some(file) = &config.ca_file {
        return outbound::trust(Some(Path::new(file)), "the setting \"tls_ca_file\"");
    }

    let source = if variables.contains_key("AWS_CA_BUNDLE") {
        "the variable AWS_CA_BUNDLE"
    } else {
        "\"ca_bundle\" of the AWS profile"
    };
    let file = cloud::aws::ca_file(&variables).await;
    outbound::trust(file.as_deref().map(Path::new), source)
}

/// Reads the client certificate, for a proxy or gateway that asks for one.
fn identity(environment: &EnvironmentLookup) -> Result<Option<Identity>> {
    match IDENTITY_VARIABLES.map(|name| environment(name).filter(|path| !path.is_empty())) {
        [Some(certificate), Some(key)] => {
            Identity::watch(move |files| read_identity(files, &certificate, &key)).map(Some)
        }
        [None, None] => Ok(None),
        _ => Err(invalid_identity("only one is set; set both")),
    }
}

/// Reads a client certificate and its key from the files with these paths.
fn read_identity(files: &mut Files, certificate: &str, key: &str) -> Result<Identity> {
    let mut read = |path: &str| {
        tls::read_watched(files, Path::new(path))
            .map_err(|error| invalid_identity(format!("{path}: {error}")))
    };
    Identity::from_pem(&read(certificate)?, &read(key)?, None).map_err(invalid_identity)
}

fn invalid_identity(problem: impl Display) -> Error {
    let [certificate_variable, key_variable] = IDENTITY_VARIABLES;
    Error::config(format!("the variables {certificate_variable} and {key_variable}: {problem}"))
}
