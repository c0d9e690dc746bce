//! Encodes responses as JSON: the envelope with its fixed order of members.
//!
//! Each value is serialized directly into one buffer, which becomes the body without a copy.

use fair::Tenant;
use http::{HeaderValue, StatusCode};
use logical::{Data, Envelope, Operation, Outcome, Raw, Request, Response, budget};

use crate::{
    archive,
    json_writer::{BODY_BYTES, escape_from, write_unescaped},
    response::HttpResponse,
    run::offload,
};

/// Size of a usual response body without its data.
const ENVELOPE_BYTES: usize = 256;
/// Maximum unused capacity of a response body.
const SPARE_BYTES_MAX: usize = 16 << 10;
const BEFORE_DATA: &[u8] = br#","lease_id":"","renewable":false,"lease_duration":0,"data":"#;
const AFTER_DATA: &[u8] = br#","wrap_info":null,"warnings":null,"auth":null,"mount_type":"#;

/// Parts of a request that are needed to encode its response.
#[derive(Clone, Debug)]
pub(crate) struct RequestInfo {
    pub(crate) id: String,
    operation: Operation,
}

impl RequestInfo {
    pub(crate) fn of(request: &Request) -> Self {
        Self { id: request.id.clone(), operation: request.operation }
    }
}

/// Reports whether the encoding of a response would delay other requests.
pub(crate) fn is_large(response: &Response) -> bool {
    let units = match &response.data {
        Some(data) => budget::of_data(data),
        None => budget::of_bytes(encoded_bytes(response)),
    };
    units >= budget::LARGE
}

/// Encodes a response on the threads for large requests.
pub(crate) fn large_response(
    large: Response,
    info: RequestInfo,
    tenant: Tenant,
) -> impl Future<Output = HttpResponse> {
    let encoding = offload::request(Box::pin(async move { Ok(response(large, &info)) }), tenant);
    async { encoding.await.unwrap_or_else(HttpResponse::from) }
}

/// Returns the size of the data that the backend has encoded itself.
fn encoded_bytes(response: &Response) -> usize {
    response.encoded_data.as_ref().map_or(0, |text| text.get().len())
}

/// Encodes the response to a request.
pub(crate) fn response(mut response: Response, info: &RequestInfo) -> HttpResponse {
    let mut headers = std::mem::take(&mut response.headers);
    if response.is_unmatched {
        headers.insert(logical::UNMATCHED_HEADER.to_owned(), "true".to_owned());
    }

    let mut encoded = match (response.archive.take(), response.raw.take()) {
        (Some(archive), _) => archive::response(&archive),
        (None, Some(body)) => raw(*body),
        (None, None) if is_missing(&response, info.operation) => {
            HttpResponse::empty_error(StatusCode::NOT_FOUND)
        }
        (None, None) if response.is_empty() => HttpResponse::no_content(),
        (None, None) => HttpResponse::json(status(response.outcome), envelope(&response, info)),
    };

    encoded.is_repeatable = response.is_repeatable;
    encoded.add_headers(&headers);
    if !response.warnings.is_empty() {
        encoded.add_warning_headers(&response.warnings);
    }
    encoded
}

fn status(outcome: Outcome) -> StatusCode {
    match outcome {
        Outcome::Done | Outcome::Found => StatusCode::OK,
        Outcome::Accepted => StatusCode::ACCEPTED,
        Outcome::NotFound => StatusCode::NOT_FOUND,
        Outcome::FailedItems(code) => StatusCode::from_u16(code).unwrap_or(StatusCode::BAD_REQUEST),
    }
}

/// Reports whether the requested object does not exist and the response contains nothing else, such
/// as a warning.
fn is_missing(response: &Response, operation: Operation) -> bool {
    if matches!(response.outcome, Outcome::Found | Outcome::NotFound) {
        return response.is_empty();
    }
    match operation {
        Operation::Read | Operation::Help | Operation::Header | Operation::Scan => {
            response.is_empty()
        }
        Operation::List => {
            !response.warnings.has_body()
                && response.auth.is_none()
                && response.wrap_info.is_none()
                && response.data.as_ref().is_none_or(has_no_keys)
        }
        Operation::Create | Operation::Update | Operation::Patch | Operation::Delete => false,
    }
}

fn has_no_keys(data: &Data) -> bool {
    data.get("keys").and_then(|keys| keys.as_array()).is_none_or(Vec::is_empty)
}

/// Builds the HTTP response for a raw body, which has its own content type and no JSON envelope.
pub(crate) fn raw(raw: Raw) -> HttpResponse {
    // An invalid or informational status is a bug of the engine, so the client gets status 500.
    let status = StatusCode::from_u16(raw.status)
        .ok()
        .filter(|status| !status.is_informational())
        .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut encoded = HttpResponse::json(status, raw.body);
    encoded.content_type = HeaderValue::from_str(&raw.content_type).ok().filter(|v| !v.is_empty());
    encoded
}

fn envelope(response: &Response, info: &RequestInfo) -> Vec<u8> {
    // The allocator wipes the whole buffer when it is freed, so it is not larger than needed.
    let mut out = Vec::with_capacity(BODY_BYTES.max(ENVELOPE_BYTES + encoded_bytes(response)));

    // The ID of the request is part of the wrapped response instead.
    let request_id = if response.wrap_info.is_some() { "" } else { &info.id };
    match (&response.encoded_data, &response.mount_type) {
        // The most frequent responses are mostly fixed text, which needs no search for escapes.
        (Some(data), Some(mount_type)) if has_only_encoded_data(response) => {
            out.extend_from_slice(br#"{"request_id":"#);
            write_unescaped(&mut out, request_id);
            out.extend_from_slice(BEFORE_DATA);
            write_unescaped(&mut out, &**data);
            out.extend_from_slice(AFTER_DATA);
            write_unescaped(&mut out, &**mount_type);
            out.push(b'}');
        }
        _ => write_unescaped(&mut out, &Envelope { request_id, response }),
    }
    escape_from(&mut out, 0);

    // Recorded responses of OpenBao end without a newline if they are unwrapped or have a status
    // other than 200.
    if matches!(response.outcome, Outcome::Done | Outcome::Found) && !response.unwrapped {
        out.push(b'\n');
    }

    // The budget for unread responses counts only the length.
    if out.capacity() - out.len() > SPARE_BYTES_MAX {
        out.shrink_to_fit();
    }
    out
}

/// Reports whether the other members of a response are as in [`BEFORE_DATA`] and [`AFTER_DATA`].
fn has_only_encoded_data(response: &Response) -> bool {
    !(response.only_data || response.top_level_data)
        && response.data.is_none()
        && response.lease.is_none()
        && response.lease_id.is_empty()
        && response.wrap_info.is_none()
        && response.warnings.is_empty()
        && response.auth.is_none()
        && response.mfa_requirement.is_none()
}

#[cfg(test)]
mod tests;
