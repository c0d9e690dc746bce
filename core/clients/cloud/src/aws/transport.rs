//! The adapter through which the AWS SDK uses our HTTP clients.

use std::{fmt::Debug, num::NonZeroU32, time::Duration};

use aws_smithy_runtime_api::{
    box_error::BoxError,
    client::{
        http::{
            HttpClient, HttpConnector, HttpConnectorFuture, HttpConnectorSettings,
            SharedHttpConnector,
        },
        orchestrator::{HttpRequest, HttpResponse},
        result::ConnectorError,
        runtime_components::RuntimeComponents,
    },
};
use aws_smithy_types::{body::SdkBody, byte_stream::ByteStream};
use bytes::Bytes;
use http::Uri;
use tokio::time::timeout;

use crate::Http;

/// Headers of which each request to the instance metadata service has one.
const METADATA_HEADERS: [&str; 2] =
    ["x-aws-ec2-metadata-token", "x-aws-ec2-metadata-token-ttl-seconds"];
/// Maximum number of attempts for one request to the instance metadata service.
const METADATA_ATTEMPTS_MAX: u32 = 10;

/// An HTTP client that can send the requests of the AWS SDK.
pub trait SdkSender: Clone + Debug + Send + Sync + 'static {
    /// Sends a request, and reads its whole response.
    fn send_for_sdk(
        &self,
        request: HttpRequest,
    ) -> impl Future<Output = Result<HttpResponse, BoxError>> + Send;
}

/// The settings for the instance metadata service that AWS documents for its SDKs. The SDK for Rust
/// does not read them, and ends each query after 10 s in any case.
#[derive(Clone, Copy, Debug)]
pub(super) struct MetadataLimits {
    /// Time for the connection, and again for the response.
    pub(super) seconds: Option<NonZeroU32>,
    /// Number of attempts for a request that gets no response.
    pub(super) attempts: Option<NonZeroU32>,
}

/// The HTTP client of the SDK. It applies time limits, and sends the requests with `S`.
#[derive(Clone, Debug)]
pub(super) struct Transport<S> {
    http: S,
    metadata: MetadataLimits,
    /// Time limit for one request, from the SDK's settings. It is short for metadata services,
    /// which most machines do not have.
    time_limit: Duration,
}

impl SdkSender for Http {
    async fn send_for_sdk(&self, request: HttpRequest) -> Result<HttpResponse, BoxError> {
        let request = request.try_into_http1x()?;
        let request = request.map(|body| Bytes::copy_from_slice(body.bytes().unwrap_or_default()));
        Ok(self.send(request).await?.map(SdkBody::from).try_into()?)
    }
}

impl<S: SdkSender> Transport<S> {
    pub(super) fn new(http: S, metadata: MetadataLimits) -> Self {
        Self { http, metadata, time_limit: Duration::MAX }
    }

    async fn send(self, mut request: HttpRequest) -> Result<HttpResponse, ConnectorError> {
        // The body must be read as a stream. If it is only copied, the SDK takes the upload for
        // stalled, and gives up after 5 s.
        let body = ByteStream::new(request.take_body()).collect().await;
        let body = body.map_err(|error| ConnectorError::user(error.into()))?;
        *request.body_mut() = SdkBody::from(body.into_bytes());

        let is_for_metadata =
            METADATA_HEADERS.iter().any(|name| request.headers().contains_key(*name));
        if !is_for_metadata {
            return self.send_once(request, self.time_limit).await;
        }

        // The setting applies once to the connection, and once more to the response.
        let configured = self.metadata.seconds.map(|it| 2 * Duration::from_secs(it.get().into()));
        let time_limit = configured.unwrap_or(self.time_limit);
        let attempts = self.metadata.attempts.map_or(1, NonZeroU32::get).min(METADATA_ATTEMPTS_MAX);

        // The last attempt follows the loop, and only its error is returned.
        for _ in 1..attempts {
            let Some(copy) = request.try_clone() else { break };
            if let Ok(response) = self.send_once(copy, time_limit).await {
                return Ok(response);
            }
        }
        self.send_once(request, time_limit).await
    }

    async fn send_once(
        &self,
        request: HttpRequest,
        time_limit: Duration,
    ) -> Result<HttpResponse, ConnectorError> {
        let url: Uri = request.uri().parse().unwrap_or_default();
        match timeout(time_limit, self.http.send_for_sdk(request)).await {
            Ok(sent) => sent.map_err(ConnectorError::io),
            Err(_elapsed) => {
                let host = url.host().unwrap_or_default();
                let text = format!("{host} did not answer within {time_limit:?}");
                Err(ConnectorError::timeout(text.into()))
            }
        }
    }
}

impl<S: SdkSender> HttpClient for Transport<S> {
    fn http_connector(
        &self,
        settings: &HttpConnectorSettings,
        _: &RuntimeComponents,
    ) -> SharedHttpConnector {
        let for_connection = settings.connect_timeout().unwrap_or_default();
        let for_response = settings.read_timeout().unwrap_or(Duration::MAX);
        let time_limit = for_connection.saturating_add(for_response);
        SharedHttpConnector::new(Self { time_limit, ..self.clone() })
    }
}

impl<S: SdkSender> HttpConnector for Transport<S> {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        HttpConnectorFuture::new(self.clone().send(request))
    }
}
