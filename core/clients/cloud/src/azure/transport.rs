//! The HTTP clients through which the Azure SDK asks for access tokens.

use std::sync::Arc;

use async_trait::async_trait;
use azure_core::{
    error::ErrorKind as SdkErrorKind,
    http::{AsyncRawResponse, HttpClient, Request, Url, headers::Headers},
};
use bytes::Bytes;
use plugin_api::{Error, Result};
use serde_json::Value;

use crate::Http;

/// Variable with a URL that replaces the address of the managed-identity endpoint.
pub(super) const IDENTITY_HOST: &str = "AZURE_POD_IDENTITY_AUTHORITY_HOST";
/// Address of the managed-identity endpoint of virtual machines.
pub(super) const METADATA_HOST: &str = "169.254.169.254";

/// Client for the managed-identity endpoint.
///
/// The SDK repeats failed requests to this endpoint for more than a minute, and has no option to
/// change that. So this client returns all failures as errors that the SDK does not repeat.
#[derive(Debug)]
pub struct IdentityClient {
    pub(super) client: Arc<dyn HttpClient>,
    /// URL that replaces the address of the managed-identity endpoint.
    pub(super) endpoint: Option<Url>,
    /// Whether `endpoint` also replaces the path.
    pub(super) replaces_path: bool,
}

impl IdentityClient {
    /// Creates the client. `host` is the value of the variable `AZURE_POD_IDENTITY_AUTHORITY_HOST`.
    pub fn new(client: Arc<dyn HttpClient>, host: Option<&str>) -> Result<Self> {
        let endpoint = host.map(|host| variable_url(IDENTITY_HOST, host)).transpose()?;
        Ok(Self { client, endpoint, replaces_path: false })
    }

    /// Changes a request for the metadata service so that it goes to the configured endpoint.
    fn redirect(&self, request: &mut Request) {
        let Some(endpoint) = &self.endpoint else { return };
        if request.url().host_str() != Some(METADATA_HOST) {
            return;
        }

        let mut url = endpoint.clone();
        if !self.replaces_path {
            url.set_path(request.url().path());
        }
        url.set_query(request.url().query());
        *request.url_mut() = url;
    }
}

#[async_trait]
impl HttpClient for IdentityClient {
    async fn execute_request(&self, request: &Request) -> azure_core::Result<AsyncRawResponse> {
        let mut request = request.clone();
        self.redirect(&mut request);

        let response = self.client.execute_request(&request).await.map_err(|error| {
            azure_core::Error::with_error(SdkErrorKind::Other, error, "no response")
        })?;
        if response.status().is_success() {
            return Ok(response);
        }

        let response = response.try_into_raw_response().await?;
        let json: Option<Value> = serde_json::from_slice(response.body()).ok();
        let reason = json.as_ref().and_then(|json| json.get("error_description")?.as_str());
        let reason = reason.unwrap_or("the request was refused").to_owned();

        let kind = SdkErrorKind::HttpResponse {
            status: response.status(),
            error_code: None,
            raw_response: Some(Box::new(response)),
        };
        Err(azure_core::Error::with_message(kind, reason))
    }
}

#[async_trait]
impl HttpClient for Http {
    async fn execute_request(&self, request: &Request) -> azure_core::Result<AsyncRawResponse> {
        let failed = |text: String| azure_core::Error::with_message(SdkErrorKind::Other, text);

        let mut builder =
            http::Request::builder().method(request.method().as_str()).uri(request.url().as_str());
        for (name, value) in request.headers().iter() {
            builder = builder.header(name.as_str(), value.as_str());
        }
        let sent =
            builder.body(Bytes::from(request.body())).map_err(|it| failed(it.to_string()))?;

        let (response, body) = self.send(sent).await.map_err(|it| failed(it.message))?.into_parts();

        let mut headers = Headers::new();
        for (name, value) in &response.headers {
            headers.insert(name.to_string(), value.to_str().unwrap_or_default().to_owned());
        }
        Ok(AsyncRawResponse::from_bytes(response.status.as_u16().into(), headers, body))
    }
}

/// Parses the URL in the environment variable `name`.
pub(super) fn variable_url(name: &str, value: &str) -> Result<Url> {
    Url::parse(value).map_err(|_| Error::config(format!("the variable {name} is not a URL")))
}
