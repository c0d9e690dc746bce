//! Tells the responses of a service from those of a proxy in front of it.
//!
//! A status proves nothing, because a proxy sends any status while its service is down. The proof
//! is the document that the API defines for the request, an ETag, or the service's request ID. Some
//! services with the API of S3 send no request ID, so no request depends on it alone.

use http::{
    HeaderMap, Method,
    header::{CONTENT_TYPE, ETAG, LAST_MODIFIED},
};
use object_store::client::HttpRequest;

/// The headers with the ID that S3, Azure and GCS give to each request. The load balancers of these
/// clouds use other names.
const REQUEST_IDS: [&str; 3] = ["x-amz-request-id", "x-ms-request-id", "x-guploader-uploadid"];
/// Starts of the root elements of listings, and of the responses that begin or complete an upload.
const DOCUMENTS: [&str; 4] = ["List", "Enumeration", "Initiate", "Complete"];
const CODE_BYTES_MAX: usize = 64;
/// Number of hexadecimal digits of an MD5 digest, with which the ETags of S3 begin.
const DIGEST_DIGITS: usize = 32;

/// The content with which a service confirms a request.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Expected {
    /// An XML document, such as a listing.
    Document,
    /// An object, or only its headers.
    Object,
    /// The ETag of the written object or part.
    Tag,
    /// Nothing, as for a deletion.
    Nothing,
}

impl Expected {
    pub(crate) fn of(request: &HttpRequest) -> Self {
        let mut query = request.uri().query().unwrap_or_default().split('&');
        let is_listing =
            query.any(|pair| matches!(pair, "list-type=2" | "comp=list" | "versions="));

        match *request.method() {
            Method::PUT => Self::Tag,
            Method::DELETE => Self::Nothing,
            Method::POST => Self::Document,
            _ if is_listing => Self::Document,
            _ => Self::Object,
        }
    }

    /// Reports whether the headers show that a response with a status of success is the service's.
    pub(crate) fn is_in_headers(self, headers: &HeaderMap) -> bool {
        match self {
            Self::Document => false,
            Self::Object => has_request_id(headers) || describes_object(headers),
            Self::Tag | Self::Nothing => has_request_id(headers),
        }
    }

    /// Reports whether the body shows what [`is_in_headers`](Self::is_in_headers) has left open.
    pub(crate) fn is_in_body(self, headers: &HeaderMap, body: &[u8]) -> bool {
        match self {
            Self::Document => root_element(body)
                .is_some_and(|root| DOCUMENTS.iter().any(|start| root.starts_with(start))),
            Self::Tag => headers.contains_key(ETAG) && body.is_empty(),
            Self::Object | Self::Nothing => false,
        }
    }
}

pub(crate) fn has_request_id(headers: &HeaderMap) -> bool {
    REQUEST_IDS.iter().any(|name| headers.contains_key(*name))
}

/// Reports whether the headers are those of an object. A web server's static page also has an ETag
/// and a date, but its ETag is no digest.
fn describes_object(headers: &HeaderMap) -> bool {
    let Some(etag) = headers.get(ETAG).and_then(|etag| etag.to_str().ok()) else { return false };
    let digits = etag.trim_matches('"').bytes().take_while(u8::is_ascii_hexdigit).count();
    let is_html =
        headers.get(CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"text/html"));

    headers.contains_key(LAST_MODIFIED) && (!is_html || digits >= DIGEST_DIGITS)
}

/// Returns the code of a service's error. All three services use the element `Code`, and Azure also
/// has a header.
pub(crate) fn error_code(headers: &HeaderMap, body: &[u8]) -> Option<String> {
    let is_error = root_element(body).is_some_and(|root| root.starts_with("Error"));
    let text = String::from_utf8_lossy(if is_error { body } else { &[] });

    let element = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once("</Code>"));
    let header = || headers.get("x-ms-error-code")?.to_str().ok();
    element.map(|(code, _)| code).or_else(header).filter(|it| is_code(it)).map(str::to_owned)
}

/// Reports whether a text has the form of an error code, so that a message may quote it.
fn is_code(text: &str) -> bool {
    (1..=CODE_BYTES_MAX).contains(&text.len())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '.')
}

/// Returns the name of the first element of an XML document, without its namespace.
fn root_element(body: &[u8]) -> Option<&str> {
    let mut tags = body.split(|&byte| byte == b'<').skip(1);
    let tag = tags.find(|tag| !matches!(tag.first(), Some(b'?' | b'!')))?;

    let name = tag.split(|byte| byte.is_ascii_whitespace() || b"/>".contains(byte)).next()?;
    str::from_utf8(name).ok()?.rsplit(':').next()
}
