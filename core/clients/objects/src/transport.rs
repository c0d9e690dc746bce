//! The HTTP client through which `object_store` calls a service.
//!
//! The errors of `object_store` hide the status of a response, and quote its body, which may repeat
//! credentials. So this client converts a refusal to a [`Failure`] before `object_store` sees it.

use std::{fmt, sync::Arc, time::SystemTime};

use async_trait::async_trait;
use dial::http::{AbortingClient, SendError};
use futures_util::StreamExt;
use http_body_util::BodyExt;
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

use crate::failure::{self, Failure};

/// Number of bytes of an error response in which the client looks for the error code.
const ERROR_BYTES_MAX: usize = 16 << 10;
const CODE_BYTES_MAX: usize = 64;

/// The time of a response by the clock of the service. It is an extension of the response.
#[derive(Clone, Copy)]
pub(crate) struct ServiceTime(pub(crate) SystemTime);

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

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Error> {
        let url = Url::parse(&request.uri().to_string());
        let origin = url.map(|url| url.origin().ascii_serialization()).unwrap_or_default();
        let is_write = !request.method().is_safe();

        let response = self.client.send(request.map(Body::wrap)).await.map_err(|error| {
            let context = format!("the request to {origin} failed");
            let maybe_applied = is_write && matches!(error, SendError::Unanswered(_));
            Error { maybe_applied, ..failure::of_connection(&context, &error) }
        })?;
        let mut response = response.map(response_body);

        let header = |name: &'static str| response.headers().get(name)?.to_str().ok();
        let status = response.status().as_u16();
        self.pause.note(status, header);

        if response.status().is_success() {
            if let Some(time) = header("date").and_then(|it| httpdate::parse_http_date(it).ok()) {
                response.extensions_mut().insert(ServiceTime(time));
            }
            return Ok(response);
        }

        let code = header("x-ms-error-code").map(str::to_owned);
        let (parts, body) = response.into_parts();
        let code = error_code(body).await.or(code).filter(|it| is_code(it)).unwrap_or_default();
        if failure::is_ordinary_outcome(status, &code) {
            return Ok(HttpResponse::from_parts(parts, String::new().into()));
        }

        let error = failure::of_response(status, &code);
        // Both kinds renew the credentials, because a response to `HEAD` has no code that tells
        // them apart.
        if matches!(error.kind, ErrorKind::Unauthenticated | ErrorKind::PermissionDenied) {
            (self.on_rejection)();
        }
        Err(Error { maybe_applied: is_write && error.maybe_applied, ..error })
    }
}

fn response_body(body: Body) -> HttpResponseBody {
    HttpResponseBody::new(body.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error)))
}

/// Returns the text of the element `Code`, which all three services use.
async fn error_code(body: HttpResponseBody) -> Option<String> {
    let mut chunks = body.bytes_stream();
    let mut content = Vec::new();
    while content.len() < ERROR_BYTES_MAX
        && let Some(Ok(chunk)) = chunks.next().await
    {
        content.extend_from_slice(&chunk);
    }

    let text = String::from_utf8_lossy(&content);
    let (_, rest) = text.split_once("<Code>")?;
    let (code, _) = rest.split_once("</Code>")?;
    Some(code.to_owned())
}

/// Reports whether a text has the form of an error code, so that a message may quote it.
fn is_code(text: &str) -> bool {
    text.len() <= CODE_BYTES_MAX && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '.')
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let sent = self.send(request).await;
        sent.map_err(|error| HttpError::new(HttpErrorKind::Unknown, Failure(error)))
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
