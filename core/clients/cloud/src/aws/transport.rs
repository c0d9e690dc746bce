//! The adapter through which the AWS SDK uses our HTTP clients.

use std::{fmt::Debug, time::Duration};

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
use aws_smithy_types::body::SdkBody;
use bytes::Bytes;
use tokio::time::timeout;

use crate::Http;

/// An HTTP client that can send the requests of the AWS SDK.
pub trait SdkSender: Clone + Debug + Send + Sync + 'static {
    /// Sends a request, and reads its whole response.
    fn send_for_sdk(
        &self,
        request: HttpRequest,
    ) -> impl Future<Output = Result<HttpResponse, BoxError>> + Send;
}

#[derive(Debug)]
pub(super) struct Transport<S> {
    pub(super) http: S,
    /// The SDK has short time limits for metadata services, which most machines do not have.
    pub(super) time_limit: Option<Duration>,
}

impl SdkSender for Http {
    async fn send_for_sdk(&self, request: HttpRequest) -> Result<HttpResponse, BoxError> {
        let request = request.try_into_http1x()?;
        let request = request.map(|body| Bytes::copy_from_slice(body.bytes().unwrap_or_default()));
        Ok(self.send(request).await?.map(SdkBody::from).try_into()?)
    }
}

impl<S: SdkSender> HttpClient for Transport<S> {
    fn http_connector(
        &self,
        settings: &HttpConnectorSettings,
        _: &RuntimeComponents,
    ) -> SharedHttpConnector {
        let time_limit = settings.read_timeout();
        SharedHttpConnector::new(Self { http: self.http.clone(), time_limit })
    }
}

impl<S: SdkSender> HttpConnector for Transport<S> {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let http = self.http.clone();
        let time_limit = self.time_limit.unwrap_or(Duration::MAX);
        HttpConnectorFuture::new(async move {
            let sent = timeout(time_limit, http.send_for_sdk(request)).await;
            sent.map_err(|error| ConnectorError::timeout(error.into()))?.map_err(ConnectorError::io)
        })
    }
}
