//! Audit device that posts each entry to an HTTP server.

use std::{collections::BTreeMap, io, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri, header};
use logical::{Error, Result};
use outbound::{BoundedClient, Limits, Proxies};
use tls::Trust;
use tokio::sync::Semaphore;

use crate::{Device, DeviceRecord};

/// Maximum number of concurrent requests of one device, and thus of its connections.
const REQUESTS_MAX: usize = 64;
const HEADERS_MAX: usize = 64;

pub(super) struct HttpDevice {
    client: BoundedClient,
    uri: Uri,
    headers: HeaderMap,
    requests: Semaphore,
}

impl HttpDevice {
    pub(super) fn from_options(record: &DeviceRecord, timeout: Duration) -> Result<Self> {
        let uri = parse_uri(record.option("uri"))?;
        let ca_pem = record.option("ca_pem");
        let certificate = (!ca_pem.is_empty()).then_some("ca_pem");
        plugin_api::plaintext::check("uri", record.option("uri"), certificate)
            .map_err(Error::invalid)?;
        let trust = trust(ca_pem)?;

        // The caller's timeout must come first, because it pauses the device.
        let limits =
            Limits { connect_timeout: timeout * 2, timeout: timeout * 2, ..Limits::default() };
        let client = Proxies::from_environment(&|name| std::env::var(name).ok())
            .and_then(|proxies| BoundedClient::new(trust, None, proxies, limits))
            .map_err(|error| Error::invalid(error.message))?;

        let headers = headers(record.option("headers")).ok_or_else(|| {
            Error::invalid(format!(
                "headers must be a JSON object with at most {HEADERS_MAX} header values, such as \
                 {{\"Authorization\": [\"Bearer abc\"]}}, without Host, Content-Length and \
                 Transfer-Encoding"
            ))
        })?;

        Ok(Self { client, uri, headers, requests: Semaphore::new(REQUESTS_MAX) })
    }
}

fn parse_uri(text: &str) -> Result<Uri> {
    match text.parse::<Uri>() {
        Ok(uri) if matches!(uri.scheme_str(), Some("http" | "https")) => Ok(uri),
        Ok(_) | Err(_) => {
            Err(Error::invalid("uri must be a URL that begins with https:// or http://"))
        }
    }
}

/// Returns the certificates of the option `ca_pem`, or those of the system if it is empty.
fn trust(ca_pem: &str) -> Result<Trust> {
    if ca_pem.is_empty() {
        return Ok(Trust::system_on_demand());
    }

    Trust::from_pem(ca_pem.as_bytes())
        .map_err(|error| Error::invalid(format!("cannot use ca_pem: {error}")))
}

/// Parses the option `headers`. Returns `None` if it is invalid.
fn headers(text: &str) -> Option<HeaderMap> {
    const RESERVED: [HeaderName; 3] =
        [header::HOST, header::CONTENT_LENGTH, header::TRANSFER_ENCODING];

    let given: BTreeMap<String, Vec<String>> =
        if text.is_empty() { BTreeMap::new() } else { serde_json::from_str(text).ok()? };
    if given.values().map(Vec::len).sum::<usize>() > HEADERS_MAX {
        return None;
    }

    let mut headers = HeaderMap::new();
    for (name, values) in given {
        let name = name.parse::<HeaderName>().ok().filter(|name| !RESERVED.contains(name))?;
        for value in values {
            headers.append(&name, value.parse().ok()?);
        }
    }

    headers.entry(header::CONTENT_TYPE).or_insert(HeaderValue::from_static("application/json"));
    Some(headers)
}

#[async_trait]
impl Device for HttpDevice {
    async fn reach(&self) -> io::Result<()> {
        let mut request = Request::new(Bytes::new());
        *request.method_mut() = Method::HEAD;
        *request.uri_mut() = self.uri.clone();

        // Any status counts, because a receiver may accept only POST.
        self.client.send(request).await.map(drop).map_err(|error| io::Error::other(error.message))
    }

    async fn write(&self, entry: &[u8]) -> io::Result<()> {
        let _permit = self.requests.acquire().await.map_err(io::Error::other)?;

        let mut request = Request::new(Bytes::copy_from_slice(entry));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers.clone();

        let response = self.client.send(request).await;
        match response.map_err(|error| io::Error::other(error.message))?.status() {
            status if status.is_success() => Ok(()),
            status => Err(io::Error::other(format!("the response has the status {status}"))),
        }
    }
}
