//! A small HTTP client on `wasi:http`. The server opens the connection, with TLS, if a grant
//! permits the request.

use plugin_api::{Error, ErrorKind, Op, Result};
use wasip2::{
    http::{
        outgoing_handler::{RequestOptions, handle},
        types::{
            ErrorCode, Fields, IncomingBody, IncomingResponse, Method as WasiMethod, OutgoingBody,
            OutgoingRequest, Scheme,
        },
    },
    io::streams::StreamError,
};

/// Maximum size of a response body, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of bytes per read or write on a WASI stream.
const CHUNK_BYTES: usize = 4096;

/// HTTP methods that this plugin uses.
#[derive(Clone, Copy)]
pub(crate) enum Method {
    Get,
    Post,
}

/// A complete HTTP response.
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
}

/// Sends a request. Returns the response, whatever its status is.
pub(crate) fn request(
    op: Op,
    method: Method,
    url: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Result<Response> {
    let request = new_request(method, url, headers)?;
    let outgoing = request.body().map_err(|()| internal("the request has no body"))?;

    let options = RequestOptions::new();
    // If the timeout cannot be set, the server still ends the call at its deadline.
    options.set_first_byte_timeout(u64::try_from(op.remaining().as_nanos()).ok()).ok();

    let response = handle(request, Some(options)).map_err(|why| failed(&why))?;
    match send(&outgoing, body) {
        Ok(()) => OutgoingBody::finish(outgoing, None).map_err(|why| failed(&why))?,
        // The service does not read the body. Its response may say why.
        Err(_closed) => drop(outgoing),
    }

    response.subscribe().block();
    match response.get() {
        // A server has responded, so a sealed server must wait longer before it retries.
        Some(Ok(Ok(response))) => receive(response).map_err(Error::maybe_applied),
        Some(Ok(Err(why))) => Err(failed(&why)),
        Some(Err(())) | None => Err(internal("the response is missing")),
    }
}

/// Creates a request without its body. A URL without a scheme uses HTTPS.
fn new_request(method: Method, url: &str, headers: &[(&str, &str)]) -> Result<OutgoingRequest> {
    let request = OutgoingRequest::new(fields(headers)?);

    let (scheme, rest) = match url.strip_prefix("http://") {
        Some(rest) => (Scheme::Http, rest),
        None => (Scheme::Https, url.trim_start_matches("https://")),
    };
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let method = match method {
        Method::Get => WasiMethod::Get,
        Method::Post => WasiMethod::Post,
    };

    let unusable = |()| Error::new(ErrorKind::ConfigInvalid, "the address cannot be used");
    request.set_method(&method).map_err(unusable)?;
    request.set_scheme(Some(&scheme)).map_err(unusable)?;
    request.set_authority(Some(authority)).map_err(unusable)?;
    request.set_path_with_query(Some(&format!("/{path}"))).map_err(unusable)?;
    Ok(request)
}

fn fields(headers: &[(&str, &str)]) -> Result<Fields> {
    let headers: Vec<_> = headers
        .iter()
        .map(|(name, value)| ((*name).to_owned(), value.as_bytes().to_vec()))
        .collect();
    Fields::from_list(&headers).map_err(|_bad| {
        Error::new(ErrorKind::ConfigInvalid, "the token cannot be the value of a header")
    })
}

fn send(outgoing: &OutgoingBody, body: &[u8]) -> Result<()> {
    let stream = outgoing.write().map_err(|()| internal("the request cannot be written"))?;
    for chunk in body.chunks(CHUNK_BYTES) {
        let written = stream.blocking_write_and_flush(chunk);
        written.map_err(|_closed| unavailable("the KMS closed the connection"))?;
    }
    Ok(())
}

fn receive(response: IncomingResponse) -> Result<Response> {
    let status = response.status();
    let body: IncomingBody =
        response.consume().map_err(|()| internal("the response has no body"))?;
    let stream = body.stream().map_err(|()| internal("the response cannot be read"))?;

    let mut content = Vec::new();
    loop {
        match stream.blocking_read(CHUNK_BYTES as u64) {
            Ok(chunk) => content.extend(chunk),
            Err(StreamError::Closed) => return Ok(Response { status, body: content }),
            Err(StreamError::LastOperationFailed(_why)) => {
                return Err(unavailable("the KMS closed the connection during its response"));
            }
        }
        if content.len() > RESPONSE_BYTES_MAX {
            return Err(unavailable("the response is too long to be from the KMS"));
        }
    }
}

fn failed(why: &ErrorCode) -> Error {
    match why {
        ErrorCode::HttpRequestDenied => {
            let message = "the server does not grant this request; see its grant \"http\"";
            Error::new(ErrorKind::PermissionDenied, message)
        }
        ErrorCode::HttpResponseTimeout | ErrorCode::ConnectionReadTimeout => {
            Error::new(ErrorKind::Timeout, "the KMS did not answer in time")
        }
        other => unavailable(&format!("the KMS cannot be reached: {other:?}")),
    }
}

fn unavailable(message: &str) -> Error {
    Error::new(ErrorKind::Unavailable, message)
}

fn internal(message: &str) -> Error {
    Error::new(ErrorKind::Internal, message)
}
