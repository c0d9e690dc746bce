//! Converts HTTP requests to [`logical::Request`].

use std::time::Duration;

use bytes::Bytes;
use config::RequestLimits;
use crypto::Secret;
use http::{
    HeaderMap, HeaderName, HeaderValue, StatusCode,
    header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, ORIGIN, USER_AGENT},
    request::Parts,
};
use logical::{
    BARE_MARKER, Code, Data, Error, Namespace, Operation, Peer, QUERY_MARKER, REPEATED_MARKER,
    Request, Wrap, WrapFormat, duration, is_padding,
};

use crate::{
    client_header::CLIENT, json, memory::Reservation, query::Query, response::HttpResponse,
};

// Constants avoid parsing the header names for each request.
pub(crate) const TOKEN: HeaderName = HeaderName::from_static("x-vault-token");
pub(crate) const NAMESPACE: HeaderName = HeaderName::from_static("x-vault-namespace");
const WRAP_TTL: HeaderName = HeaderName::from_static("x-vault-wrap-ttl");
const WRAP_FORMAT: HeaderName = HeaderName::from_static("x-vault-wrap-format");
pub(crate) const FORM: &str = "application/x-www-form-urlencoded";
const MERGE_PATCH: &str = "application/merge-patch+json";

/// Name of the expected type in the error for a body that is not a JSON object. Clients know this
/// text.
const OBJECT: &str = "map[string]interface {}";

/// HTTP method of the API. POST and PUT mean the same.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Method {
    Get,
    Head,
    Write,
    Patch,
    Delete,
    List,
    Scan,
    Help,
    Options,
}

impl Method {
    pub(crate) fn of(method: &http::Method) -> Option<Self> {
        Some(match method.as_str() {
            "GET" => Self::Get,
            "HEAD" => Self::Head,
            "POST" | "PUT" => Self::Write,
            "PATCH" => Self::Patch,
            "DELETE" => Self::Delete,
            "LIST" => Self::List,
            "SCAN" => Self::Scan,
            "HELP" => Self::Help,
            "OPTIONS" => Self::Options,
            _ => return None,
        })
    }

    /// Reports whether requests with this method send data, which may be long.
    pub(crate) const fn has_body(self) -> bool {
        matches!(self, Self::Write | Self::Patch)
    }

    /// Reports whether a request with this method only reads, so that it can be repeated. The body of
    /// such a request is ignored, even if it is malformed.
    pub(crate) const fn reads(self) -> bool {
        !matches!(self, Self::Write | Self::Patch | Self::Delete)
    }
}

/// A request without its body, which may not have arrived yet.
pub(crate) struct RequestHead<'a> {
    pub(crate) parts: &'a Parts,
    /// Decoded path below `/v1/`.
    pub(crate) path: &'a str,
    pub(crate) method: Method,
    pub(crate) peer: Peer,
}

impl RequestHead<'_> {
    pub(crate) fn query(&self) -> Result<Query, Error> {
        Query::parse(self.parts.uri.query())
    }

    /// Reports whether the request asks for the help of its path.
    pub(crate) fn asks_for_help(&self) -> bool {
        self.method == Method::Help
            || self.query().is_ok_and(|query| !query.first("help").is_empty())
    }

    /// Reports whether the request is a list or a scan.
    pub(crate) fn lists(&self) -> bool {
        let Ok(mut query) = self.query() else { return false };
        operation(self.method, &mut query).is_ok_and(|operation| operation.lists())
    }

    /// Rejects a token that is longer than the listener's `max_token_header_size`.
    pub(crate) fn check_token_size(&self, bytes_max: u64) -> Result<(), Error> {
        let is_too_long = |token: Secret<String>| token.expose().len() as u64 > bytes_max;
        if bytes_max < u64::MAX && token(&self.parts.headers).is_some_and(is_too_long) {
            return Err(Error::invalid(format!(
                "the token is too long; max_token_header_size of the listener is {bytes_max} bytes"
            )));
        }
        Ok(())
    }

    /// Checks the content type of a patch before its body is read.
    pub(crate) fn check_content_type(&self) -> Result<(), Error> {
        if self.method != Method::Patch {
            return Ok(());
        }
        match media_type(&self.parts.headers) {
            "" => Err(Error::invalid("mime: no media type")),
            kind if kind.eq_ignore_ascii_case(MERGE_PATCH) => Ok(()),
            other => Err(Error::new(
                Code::UnsupportedMediaType,
                format!("PATCH requires Content-Type of {MERGE_PATCH}, provided {other}"),
            )),
        }
    }

    /// Returns the namespace that the header names.
    pub(crate) fn namespace(&self) -> Namespace {
        Namespace::named(namespace_name(&self.parts.headers))
    }

    /// Returns the estimated memory size of the path and headers in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        let headers = self.parts.headers.iter();
        let headers = headers.map(|(name, value)| name.as_str().len() + value.len());
        (self.path.len() + headers.sum::<usize>()) as u64
    }

    /// Decodes the query and body and returns the complete request. Adds the size of the decoded
    /// values to the memory reservation of the request.
    pub(crate) fn request(
        &self,
        body: &Bytes,
        limits: &RequestLimits,
        reservation: &mut Reservation,
    ) -> Result<Request, HttpResponse> {
        let headers = &self.parts.headers;
        let mut query = self.query()?;
        let operation = operation(self.method, &mut query)?;

        let mut path = self.path.to_owned();
        if operation.lists() && !path.is_empty() && !path.ends_with('/') {
            path.push('/');
        }
        if operation.writes() && path.ends_with('/') {
            return Err(Error::invalid("cannot write to a path ending in '/'").into());
        }

        let has_body = operation.writes() || (operation == Operation::Delete && !body.is_empty());
        let body = json::decode(if has_body { body.as_ref() } else { &[] }, reservation)?;
        let mut node_headers = headers_for_node(headers);
        let mut data = if !has_body {
            Data::new()
        } else if is_form(headers, body.as_bytes()) {
            node_headers.push((node::FORM_MARKER.to_owned(), String::new()));
            let form = form_data(&body, reservation)?;
            node_headers.extend(bare_markers(&body));
            form
        } else {
            let object = json::object_within_budget(&body, limits, OBJECT, reservation)?;
            let repeated = object.repeated.into_iter();
            node_headers.extend(repeated.map(|name| (REPEATED_MARKER.to_owned(), name)));
            object.data
        };

        if operation == Operation::Delete {
            node_headers.extend(bare_markers(self.parts.uri.query().unwrap_or_default()));
        }

        let query = query.into_data();
        if operation.writes() {
            let unused = unused_names(query, &data, &path);
            node_headers.extend(unused.map(|name| (QUERY_MARKER.to_owned(), name)));
        } else if has_body {
            add_query(&mut data, query)?;
        } else {
            data = query;
        }

        Ok(Request {
            id: crypto::random::request_id(),
            operation,
            path,
            namespace: self.namespace(),
            token: token(headers),
            data,
            headers: node_headers,
            wrap: wrap(headers)?,
            peer: self.peer.clone(),
            upload: None,
            body: None,
        })
    }

    /// Returns a request whose body is a file or has a binary format. Its parameters come from the
    /// query.
    pub(crate) fn request_from_query(
        &self,
        limits: &RequestLimits,
    ) -> Result<Request, HttpResponse> {
        let mut request = self.request(&Bytes::new(), limits, &mut Reservation::default())?;
        request.headers.retain(|(name, _)| name != QUERY_MARKER);
        request.data = self.query()?.into_data();
        Ok(request)
    }
}

/// Returns the names of the parameters in the query of a write that ask for more than its `body`.
pub(crate) fn unused_names(query: Data, body: &Data, path: &str) -> impl Iterator<Item = String> {
    query.into_iter().filter_map(move |(name, value)| {
        (body.get(&name) != Some(&value) && !is_padding(&name, &value, path)).then_some(name)
    })
}

/// Returns a header for each name without `=` in a form or query. A quoted empty object is no name.
fn bare_markers(form: &str) -> impl Iterator<Item = (String, String)> {
    let is_bare = |field: &&str| !field.contains('=');
    let fields =
        form.split('&').filter(is_bare).flat_map(|it| form_urlencoded::parse(it.as_bytes()));
    fields
        .filter(|(name, _)| name.contains(|it: char| !it.is_whitespace() && !"{}'\"".contains(it)))
        .map(|(name, _)| (BARE_MARKER.to_owned(), name.into_owned()))
}

/// Adds the query of a deletion to the parameters of its body.
fn add_query(data: &mut Data, query: Data) -> Result<(), Error> {
    for (name, value) in query {
        if data.insert(name, value.clone()).is_some_and(|other| other != value) {
            let text = "the query and the body give one parameter different values; send it once";
            return Err(Error::invalid(text));
        }
    }
    Ok(())
}

/// Returns the name of the namespace in the header, which is empty for the root. A value that is not
/// ASCII names no namespace, and must not select the root.
pub(crate) fn namespace_name(headers: &HeaderMap) -> &str {
    let name = header(headers, &NAMESPACE).map_or("", |value| value.to_str().unwrap_or("?"));
    let name = name.trim().trim_matches('/');
    if name == "root" { "" } else { name }
}

fn operation(method: Method, query: &mut Query) -> Result<Operation, HttpResponse> {
    let operation = match method {
        _ if !query.first("help").is_empty() => Operation::Help,
        Method::Help => Operation::Help,
        Method::Get => return read_or_list(query),
        Method::Head => Operation::Header,
        Method::Write => Operation::Update,
        Method::Patch => Operation::Patch,
        Method::Delete => Operation::Delete,
        Method::List => Operation::List,
        Method::Scan => Operation::Scan,
        Method::Options => {
            return Err(Error::invalid("cannot handle internal-only request operation").into());
        }
    };
    Ok(operation)
}

/// Returns the operation of a GET request. Clients that cannot send the methods LIST or SCAN set
/// the query parameter `list` or `scan` instead.
fn read_or_list(query: &mut Query) -> Result<Operation, HttpResponse> {
    let operation = match (query.flag("list")?, query.flag("scan")?) {
        (Some(true), Some(true)) => return Err(HttpResponse::empty_error(StatusCode::BAD_REQUEST)),
        (Some(true), _) => Operation::List,
        (_, Some(true)) => Operation::Scan,
        _ => return Ok(Operation::Read),
    };
    query.remove(if operation == Operation::List { "list" } else { "scan" });
    Ok(operation)
}

/// Reports whether a body is read as a form. `curl --data` labels every body as one, even JSON.
fn is_form(headers: &HeaderMap, body: &[u8]) -> bool {
    let looks_like_json = matches!(body.trim_ascii_start().first(), Some(b'{' | b'['));
    !looks_like_json && media_type(headers).eq_ignore_ascii_case(FORM)
}

/// Reports whether a form starts with a document, such as JSON, YAML or PEM, instead of a name.
fn starts_with_document(form: &[u8]) -> bool {
    let name = form.split(|byte| b"=&".contains(byte)).next().unwrap_or_default().trim_ascii();

    // A brace alone is not enough. An empty object such as `'{}'` has no parameters to lose, so it
    // is accepted.
    (name.contains(&b'{') && name.contains(&b':'))
        || name.iter().any(|byte| b"\n\0".contains(byte))
        || name.windows(2).any(|pair| pair == b": ")
        || name.starts_with(b"---")
}

fn form_data(body: &str, reservation: &mut Reservation) -> Result<Data, Error> {
    if starts_with_document(body.as_bytes()) {
        let text = "the request body must be a JSON object, or a form such as name=value";
        return Err(json::with_likely_cause(Error::invalid(text), body.as_bytes()));
    }

    reservation.grow(body.len() as u64)?;
    Ok(Query::parse(Some(body))?.into_fields())
}

/// Returns the media type in `Content-Type` without its parameters.
pub(crate) fn media_type(headers: &HeaderMap) -> &str {
    text(headers, &CONTENT_TYPE).split(';').next().unwrap_or_default().trim()
}

pub(crate) fn token(headers: &HeaderMap) -> Option<Secret<String>> {
    let own = header(headers, &TOKEN).map(|value| value.as_bytes().trim_ascii());
    // A proxy may add a header with another scheme.
    let bearer = || headers.get_all(AUTHORIZATION).iter().find_map(bearer);
    let token = own.filter(|token| !token.is_empty()).or_else(bearer)?;

    let token = match str::from_utf8(token) {
        Ok(valid) => valid.to_owned(),
        Err(_) => String::from_utf8_lossy(token).into_owned(),
    };
    if token.is_empty() { None } else { Some(Secret::new(token)) }
}

/// Returns the credentials in a header value with the scheme `Bearer`.
pub(crate) fn bearer(value: &HeaderValue) -> Option<&[u8]> {
    let (scheme, token) = value.as_bytes().trim_ascii().split_at_checked("Bearer".len())?;
    // The name of the scheme may have any case (RFC 9110, section 11.1).
    let is_bearer = scheme.eq_ignore_ascii_case(b"Bearer");
    if is_bearer && token.first()?.is_ascii_whitespace() { Some(token.trim_ascii()) } else { None }
}

fn wrap(headers: &HeaderMap) -> Result<Option<Wrap>, Error> {
    let ttl = text(headers, &WRAP_TTL);
    if ttl.is_empty() {
        return Ok(None);
    }

    let seconds = duration::seconds(ttl).map_err(|why| invalid_wrap_ttl(&why))?;
    let seconds = u64::try_from(seconds)
        .map_err(|_| invalid_wrap_ttl("requested wrap ttl cannot be negative"))?;
    if seconds == 0 {
        return Ok(None);
    }

    let format = match text(headers, &WRAP_FORMAT) {
        "jwt" => WrapFormat::Jwt,
        _ => WrapFormat::Token,
    };
    Ok(Some(Wrap { ttl: Duration::from_secs(seconds), format }))
}

fn invalid_wrap_ttl(why: &str) -> Error {
    Error::invalid(format!("error parsing X-Vault-Wrap-TTL header: {why}"))
}

/// Returns the first value of a header. A request has few headers, so comparing their names is faster
/// than hashing this one.
pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a HeaderValue> {
    headers.iter().find_map(|(own, value)| (own == name).then_some(value))
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a str {
    header(headers, name).and_then(|value| value.to_str().ok()).unwrap_or_default().trim()
}

/// Returns the headers that audit devices and mounts can use.
///
/// Copying all headers would cost more than the rest of the decoding. The result contains the
/// headers that start with `x-`, which operators can configure, and a few others that audit entries
/// and engines use. It never contains the token, or the header that only the cluster port reads.
fn headers_for_node(headers: &HeaderMap) -> Vec<(String, String)> {
    headers
        .iter()
        .filter(|(name, _)| is_for_node(name))
        .filter_map(|(name, value)| {
            Some((name.as_str().to_owned(), value.to_str().ok()?.to_owned()))
        })
        .collect()
}

/// Reports whether the node gets a header of every request.
pub(crate) fn is_for_node(name: &HeaderName) -> bool {
    (name.as_str().starts_with("x-") && name != TOKEN && name != CLIENT)
        || matches!(*name, ACCEPT | CONTENT_TYPE | ORIGIN | USER_AGENT)
        || name == "traceparent"
}

#[cfg(test)]
mod tests;
