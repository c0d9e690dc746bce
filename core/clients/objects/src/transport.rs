//! The HTTP client through which `object_store` calls a service.
//!
//! The errors of `object_store` hide the status of a response, and quote its body, which may repeat
//! credentials. So this client converts a refusal to a [`Failure`] before `object_store` sees it.
//! It does the same with each response that is not the service's own (`response.rs`).

use std::{fmt, sync::Arc, time::SystemTime};

use async_trait::async_trait;
use dial::http::{AbortingClient, SendError};
use futures_util::StreamExt;
use http::StatusCode;
use http_body_util::{BodyExt, Limited};
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
        HttpResponseBody, HttpService,
    },
};
use outbound::Pause;
use plugin_api::{Error, ErrorKind};
use reqwest::{Body, Url};

use crate::{
    failure::{self, Failure},
    response::{Expected, error_code, has_request_id},
};

/// Number of bytes of an error response in which the client looks for the error code.
const ERROR_BYTES_MAX: usize = 16 << 10;
/// Maximum size of a response that the client reads whole, such as a page of a listing.
const DOCUMENT_BYTES_MAX: usize = 64 << 20;
/// Sizes of a body and of a URL that every proxy accepts.
const SMALL_BODY_BYTES: usize = 64 << 10;
const SHORT_URL_BYTES: usize = 1024;

/// The time of a response by the clock of the service. It is an extension of the response.
#[derive(Clone, Copy)]
pub(crate) struct ServiceTime(pub(crate) SystemTime);

/// A response to a deletion that may be the service's or a proxy's. Only a read can tell.
#[derive(Debug, thiserror::Error)]
#[error("the service has not confirmed the deletion")]
pub(crate) struct UnconfirmedDeletion;

/// Callback for a response that rejects the credentials.
pub(crate) type OnRejection = Arc<dyn Fn() + Send + Sync>;

/// The HTTP client of one bucket.
#[derive(Clone)]
pub(crate) struct Transport {
    client: AbortingClient,
    pause: Arc<Pause>,
    on_rejection: OnRejection,
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}

impl Transport {
    pub(crate) fn new(
        client: AbortingClient,
        pause: Arc<Pause>,
        on_rejection: OnRejection,
    ) -> Self {
        Self { client, pause, on_rejection }
    }

    /// Sends a request, and returns any response.
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Error> {
        let url = Url::parse(&request.uri().to_string());
        let origin = url.map(|url| url.origin().ascii_serialization()).unwrap_or_default();

        let response = self.client.send(request.map(Body::wrap)).await.map_err(|error| {
            let context = format!("the request to {origin} failed");
            let maybe_applied = matches!(error, SendError::Unanswered(_));
            Error { maybe_applied, ..failure::of_connection(&context, &error) }
        })?;

        let header = |name: &'static str| response.headers().get(name)?.to_str().ok();
        self.pause.note(response.status().as_u16(), header);
        Ok(response.map(response_body))
    }

    /// Converts an error response to an error, unless it is an ordinary outcome of the service.
    /// `too_large` is the status with which a proxy may reject the request for its size.
    async fn check_refusal(
        &self,
        response: HttpResponse,
        too_large: Option<StatusCode>,
    ) -> Result<HttpResponse, Error> {
        let (parts, body) = response.into_parts();
        let code = error_code(&parts.headers, &start_of(body).await);

        // A status without a code cannot tell a missing object from a missing bucket.
        let is_own = code.is_some()
            || (has_request_id(&parts.headers) && parts.status != StatusCode::NOT_FOUND);
        let (status, code) = (parts.status.as_u16(), code.unwrap_or_default());
        if is_own && failure::is_ordinary_outcome(status, &code) {
            return Ok(HttpResponse::from_parts(parts, String::new().into()));
        }

        let error = if is_own || too_large == Some(parts.status) {
            failure::of_response(status, &code)
        } else {
            failure::of_foreign_response(status)
        };
        // Each rejection renews the credentials, because not every response names its cause.
        if matches!(status, 401 | 403)
            || matches!(error.kind, ErrorKind::Unauthenticated | ErrorKind::PermissionDenied)
        {
            (self.on_rejection)();
        }
        Err(error)
    }
}

fn response_body(body: Body) -> HttpResponseBody {
    HttpResponseBody::new(body.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error)))
}

/// Fails unless a response with a status of success is the service's own. Adds its [`ServiceTime`].
async fn check_success(response: HttpResponse, expected: Expected) -> Result<HttpResponse, Error> {
    let (mut parts, mut body) = response.into_parts();

    if !expected.is_in_headers(&parts.headers) {
        let content = Limited::new(body, DOCUMENT_BYTES_MAX).collect().await.map_err(|error| {
            failure::of_connection("the response is incomplete", &*error).maybe_applied()
        })?;
        let content = content.to_bytes();

        if !expected.is_in_body(&parts.headers, &content) {
            return Err(failure::of_foreign_response(parts.status.as_u16()));
        }
        body = content.into();
    }

    let date = parts.headers.get("date").and_then(|date| date.to_str().ok());
    if let Some(time) = date.and_then(|date| httpdate::parse_http_date(date).ok()) {
        parts.extensions.insert(ServiceTime(time));
    }
    Ok(HttpResponse::from_parts(parts, body))
}

/// Returns the start of the body of an error response.
async fn start_of(body: HttpResponseBody) -> Vec<u8> {
    let mut chunks = body.bytes_stream();
    let mut content = Vec::new();
    while content.len() < ERROR_BYTES_MAX
        && let Some(Ok(chunk)) = chunks.next().await
    {
        content.extend_from_slice(&chunk);
    }
    content
}

/// Returns the status with which a proxy may reject a request for its size. This is no outage,
/// because the request would fail for ever, and would delay all other writes.
fn size_refusal(request: &HttpRequest) -> Option<StatusCode> {
    if request.body().content_length() > SMALL_BODY_BYTES {
        return Some(StatusCode::PAYLOAD_TOO_LARGE);
    }
    (request.uri().path().len() > SHORT_URL_BYTES).then_some(StatusCode::URI_TOO_LONG)
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_write = !request.method().is_safe();
        let (expected, too_large) = (Expected::of(&request), size_refusal(&request));
        let failed = |error: Error| {
            let error = Error { maybe_applied: is_write && error.maybe_applied, ..error };
            HttpError::new(HttpErrorKind::Unknown, Failure(error))
        };

        let response = self.send(request).await.map_err(failed)?;
        if !response.status().is_success() {
            return self.check_refusal(response, too_large).await.map_err(failed);
        }

        if expected == Expected::Nothing && !expected.is_in_headers(response.headers()) {
            return Err(HttpError::new(HttpErrorKind::Unknown, UnconfirmedDeletion));
        }
        check_success(response, expected).await.map_err(failed)
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
