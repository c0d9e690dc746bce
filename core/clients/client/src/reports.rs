//! Reads a response in which the server reports the progress of a running request.
//!
//! The body has one JSON object per line. Each has a `progress` text or a `warning`, except the
//! last one, which has the status, the headers and the body of the real response.

use std::{fmt, sync::Arc};

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use serde_json::Value;

use crate::{reply::REPLY_BYTES_MAX, transport};

/// Request header that asks for reports.
pub(crate) const PROGRESS_HEADER: &str = "x-strongroom-progress";
/// Media type of a response with reports.
pub(crate) const PROGRESS_MEDIA_TYPE: &str = "application/vnd.strongroom.progress+ndjson";

/// A message of the server about a running request.
#[derive(Clone, Copy, Debug)]
pub enum Report<'t> {
    /// How far the work is.
    Progress(&'t str),
    /// A warning, which the reply does not repeat.
    Warning(&'t str),
}

/// The status, the headers and the body of a response.
pub(crate) struct Parts {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) text: String,
}

/// The function that gets the reports.
#[derive(Clone)]
pub(crate) struct Listener(pub(crate) Arc<dyn Fn(Report<'_>) + Send + Sync>);

impl fmt::Debug for Listener {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Listener")
    }
}

impl Listener {
    /// Passes on each report, and returns the response in the last line.
    pub(crate) async fn read(&self, mut response: reqwest::Response) -> Result<Parts, String> {
        let interrupted = |cause: &str| {
            format!("{cause}; the server may still complete the request, so check its log")
        };

        let mut unread = Vec::new();
        while unread.len() <= REPLY_BYTES_MAX {
            let chunk =
                response.chunk().await.map_err(|it| interrupted(&transport::reason(&it)))?;
            unread.extend(chunk.ok_or_else(|| interrupted("the response ends too early"))?);

            while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
                // Empty lines keep the connection open, and later releases may add other lines.
                let line = serde_json::from_slice(unread.drain(..=end).as_slice());
                let line: Value = line.unwrap_or_default();
                let text = |name: &str| line.get(name)?.as_str();
                if let Some(text) = text("progress") {
                    (self.0)(Report::Progress(text));
                } else if let Some(text) = text("warning") {
                    (self.0)(Report::Warning(text));
                } else if let Some(parts) = final_response(&line) {
                    return Ok(parts);
                }
            }
        }
        Err(interrupted("a line of the response is too long"))
    }
}

/// Returns the real response if `line` is the last line.
fn final_response(line: &Value) -> Option<Parts> {
    let status = u16::try_from(line.get("status")?.as_u64()?).ok()?;
    let body = line.get("body")?.as_str()?;
    let headers = line.get("headers")?.as_object()?.iter().filter_map(|(name, value)| {
        name.parse::<HeaderName>().ok().zip(value.as_str()?.parse::<HeaderValue>().ok())
    });

    Some(Parts {
        status: StatusCode::from_u16(status).ok()?,
        headers: headers.collect(),
        text: body.to_owned(),
    })
}
