//! Adds the parts of a request that only some endpoints take: a binary body, and the headers that a
//! mount names in `passthrough_request_headers`.
//!
//! The node is asked about the endpoint only if the request has an unusual media type or header.

use bytes::Bytes;
use http::{
    HeaderMap, HeaderName, StatusCode,
    header::{ACCEPT_ENCODING, CONNECTION, CONTENT_LENGTH, EXPECT, HOST, TE, TRANSFER_ENCODING},
};
use logical::{Code, Error, Operation, Request};
use node::ExpectedInput;

use crate::{
    client_header::CLIENT,
    decode::{self, FORM, Method, RequestHead, TOKEN},
    json::LARGE_BYTES,
    memory::Reservation,
    response::HttpResponse,
    router::Router,
    run::offload,
};

const JSON: &str = "application/json";

impl Router {
    /// Returns the complete request for the node.
    pub(crate) async fn decode(
        &self,
        head: &RequestHead<'_>,
        body: &Bytes,
        reservation: &mut Reservation,
    ) -> Result<Request, HttpResponse> {
        let headers = &head.parts.headers;
        let unusual_type = unusual_media_type(head);
        let expected = if unusual_type.is_some() || headers.keys().any(needs_passthrough) {
            Box::pin(self.expected_input(head)).await.unwrap_or_default()
        } else {
            ExpectedInput::default()
        };
        let is_binary = unusual_type.is_some_and(|media_type| takes_binary(&expected, media_type));

        let permit = if body.len() >= LARGE_BYTES {
            Box::pin(offload::parsing_permit(head)).await
        } else {
            None
        };
        let mut request = if is_binary {
            self.with_binary_body(head, body)?
        } else {
            match head.request(body, &self.request_limits(head), reservation) {
                Err(error) if head.method == Method::Write => {
                    drop(permit);
                    Box::pin(self.retry_as_binary(error, head, body)).await?
                }
                decoded => decoded?,
            }
        };

        add_named_headers(&mut request, headers, &expected.headers);
        Ok(request)
    }

    async fn expected_input(&self, head: &RequestHead<'_>) -> Option<ExpectedInput> {
        // No engine of the nodes in this crate's tests takes a binary body.
        #[cfg(test)]
        if head.path == crate::tests::BINARY_PATH && self.node.is_initialized() {
            return Some(crate::tests::binary_endpoint());
        }
        self.node.expected_input(&head.namespace(), head.path).await
    }

    /// Returns a request with a binary body. Its parameters come from the query.
    fn with_binary_body(
        &self,
        head: &RequestHead<'_>,
        body: &Bytes,
    ) -> Result<Request, HttpResponse> {
        let mut request = head.request_from_query(&self.settings.limits)?;
        if request.operation == Operation::Update {
            request.body = Some(body.clone());
        }
        Ok(request)
    }

    /// Handles a write that cannot be decoded, because its body may be binary. Returns the request
    /// with a binary body, a more exact error, or the original `error`.
    async fn retry_as_binary(
        &self,
        error: HttpResponse,
        head: &RequestHead<'_>,
        body: &Bytes,
    ) -> Result<Request, HttpResponse> {
        // Other errors are not caused by the format of the body.
        let request = self.with_binary_body(head, body);
        let (StatusCode::BAD_REQUEST, Ok(request)) = (error.status, request) else {
            return Err(error);
        };

        match self.expected_input(head).await.map(|expected| expected.body) {
            // `None` means that the node does not know its mounts, because it is sealed or a
            // standby. The request goes on, so that the client gets that error instead.
            None if unusual_media_type(head).is_some() => Ok(request),
            // The endpoint takes a binary body, but the request does not have its media type.
            Some(Some(rule)) => {
                let text = format!("this endpoint requires Content-Type of {}", rule.media_type);
                Err(Error::new(Code::UnsupportedMediaType, text).into())
            }
            None | Some(None) => Err(error),
        }
    }
}

/// Returns the media type of a write, if it names one other than JSON or a form.
fn unusual_media_type<'a>(head: &RequestHead<'a>) -> Option<&'a str> {
    if head.method != Method::Write {
        return None;
    }

    let media_type = decode::media_type(&head.parts.headers);
    let is_usual = ["", JSON, FORM].iter().any(|it| it.eq_ignore_ascii_case(media_type));
    if is_usual { None } else { Some(media_type) }
}

/// Reports whether an endpoint takes a binary body of this media type.
fn takes_binary(expected: &ExpectedInput, media_type: &str) -> bool {
    expected.body.is_some_and(|rule| rule.media_type.eq_ignore_ascii_case(media_type))
}

/// Reports whether the node gets a header only if the mount names it. The token and the headers of
/// the connection never reach the node.
fn needs_passthrough(name: &HeaderName) -> bool {
    let is_transport = matches!(
        *name,
        ACCEPT_ENCODING | CONNECTION | CONTENT_LENGTH | EXPECT | HOST | TE | TRANSFER_ENCODING
    );
    !is_transport && name != TOKEN && name != CLIENT && !decode::is_for_node(name)
}

/// Adds the headers that the mount has `named`. A header that contains the client's token is left
/// out.
fn add_named_headers(request: &mut Request, headers: &HeaderMap, named: &[String]) {
    if named.is_empty() {
        return;
    }

    let token = request.token.as_ref().map(|token| token.expose().as_bytes());
    for (name, value) in headers {
        let is_named = named.iter().any(|it| it.eq_ignore_ascii_case(name.as_str()));
        let has_token = token.is_some() && decode::bearer(value) == token;
        if is_named
            && needs_passthrough(name)
            && !has_token
            && let Ok(value) = value.to_str()
        {
            request.headers.push((name.as_str().to_owned(), value.to_owned()));
        }
    }
}
