//! Requests to the APIs of AWS and Azure.

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response, Uri};
use outbound::{BoundedClient, Limits, Pause, Proxies};
use plugin_api::{Error, Op, Result};

use crate::provider::{Variables, blocking, failed, invalid};

/// Maximum number of pages of one list.
pub(crate) const PAGES_MAX: usize = 200;
/// Maximum size of a page, in bytes. A page of Azure has up to 1000 network interfaces.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// Maximum length of a service's text in an error, in characters.
const REASON_CHARS_MAX: usize = 500;

/// An HTTP client that sends nothing while the service has asked for a pause.
#[derive(Clone)]
pub(crate) struct Http {
    client: BoundedClient,
    pause: Arc<Pause>,
}

impl Http {
    /// Creates a client that trusts the authorities in `ca_file`, or else those of the system.
    pub(crate) async fn new(
        ca_file: Option<String>,
        variables: &Variables,
        pause: Arc<Pause>,
    ) -> Result<Self> {
        let proxies = Proxies::from_environment(&|name: &str| variables.get(name).cloned())?;
        let file = ca_file.map(PathBuf::from);
        let trust = blocking(move || outbound::trust(file.as_deref(), "the CA setting")).await?;
        let limits = Limits { response_bytes_max: RESPONSE_BYTES_MAX, ..Limits::default() };
        Ok(Self { client: BoundedClient::new(trust, None, proxies, limits)?, pause })
    }

    pub(crate) async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        self.pause.wait(Op::within(Duration::ZERO), "the service").await?;
        let response = self.client.send(request).await?;
        let header = |name| response.headers().get(name)?.to_str().ok();
        self.pause.note(response.status().as_u16(), header);
        Ok(response)
    }
}

impl fmt::Debug for Http {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Http").finish_non_exhaustive()
    }
}

/// Checks the URL of a service, and removes a trailing slash. `source` names its key or variable.
pub(crate) fn endpoint(text: &str, source: &str, schemes: &[&str]) -> Result<String> {
    let url = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    let is_valid = url.parse::<Uri>().is_ok_and(|uri| {
        uri.scheme_str().is_some_and(|scheme| schemes.contains(&scheme))
            && !url.contains(['@', '?', '#'])
    });
    match is_valid {
        true => Ok(url.trim_end_matches('/').to_owned()),
        false => Err(invalid(format!("{source} must be a URL such as https://host:port"))),
    }
}

/// Returns the beginning of a service's explanation. Its further lines may repeat the headers of
/// the request. Its trace ID would make each repeated error look new in the log.
pub(crate) fn reason(text: &str) -> String {
    let line = text.split(char::is_control).next().unwrap_or_default();
    let line = line.split("Trace ID").next().unwrap_or_default();
    let line = line.split("Encoded authorization").next().unwrap_or_default();
    line.trim_end_matches([' ', '.']).chars().take(REASON_CHARS_MAX).collect()
}

/// Returns the error for a call that a service has answered with an error status.
pub(crate) fn refused(call: &str, status: u16, explanation: &str, permission: &str) -> Error {
    let remedy = match status {
        429 | 500.. => "the service is busy or out of order".to_owned(),
        _ => {
            format!("check the keys of auto_join, the credentials, and the permission {permission}")
        }
    };
    failed(format!("{call} failed with status {status} ({}); {remedy}", reason(explanation)))
}

pub(crate) fn unexpected(call: &str) -> Error {
    failed(format!("the response to {call} has an unknown form; check the endpoint and the proxy"))
}

pub(crate) fn too_many_pages(call: &str) -> Error {
    failed(format!("{call} returns more than {PAGES_MAX} pages; narrow the search"))
}
