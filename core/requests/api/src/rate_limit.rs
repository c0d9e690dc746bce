//! Applies rate-limit quotas before the body of a request is parsed.
//!
//! Only the active node counts. A standby forwards each request to which a limit applies, with the
//! client's address.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, header::RETRY_AFTER};
use logical::{Code, Error, Request};
use node::{RateOutcome, Unparsed};

use crate::{decode::RequestHead, memory::Reservation, response::HttpResponse, router::Router};

const LIMIT: HeaderName = HeaderName::from_static("x-ratelimit-limit");
const REMAINING: HeaderName = HeaderName::from_static("x-ratelimit-remaining");
const RESET: HeaderName = HeaderName::from_static("x-ratelimit-reset");

/// Maximum size of a request whose quota depends on its body: on the role of a login, or on the
/// namespace of a token. Such a request is parsed before it is counted.
const PARSED_BYTES_MAX: usize = 256 << 10;

/// Headers that are added to a response, whatever its status is.
pub(crate) type AddedHeaders = Vec<(HeaderName, HeaderValue)>;

impl Router {
    /// Counts a request, and fails if its client has exceeded a rate limit.
    pub(crate) async fn limit_rate(
        &self,
        head: &RequestHead<'_>,
        body: &Bytes,
        headers: &mut AddedHeaders,
    ) -> Result<(), HttpResponse> {
        let decode = |with_body: bool| {
            self.decode_for_quota(head, if with_body { body.clone() } else { Bytes::new() })
        };
        let namespace = head.namespace();
        let request = Unparsed {
            namespace: &namespace,
            path: head.path,
            lists: head.lists(),
            client: head.peer.address.ip(),
            decode: &decode,
        };
        let Some(RateOutcome { shown, refusal }) = self.node.limit_rate(request).await? else {
            return Ok(());
        };

        if let Some(rate) = shown {
            headers.push((LIMIT, rate.limit.into()));
            headers.push((REMAINING, rate.remaining.into()));
            headers.push((RESET, seconds_rounded_up(rate.reset).into()));
            if let Some(wait) = rate.retry_after {
                headers.push((RETRY_AFTER, seconds_rounded_up(wait).into()));
            }
        }

        match refusal {
            Some(error) => Err(error.into()),
            None => Ok(()),
        }
    }

    /// Decodes a request so that the node can find its quota. Returns `None` if it is invalid.
    fn decode_for_quota(
        &self,
        head: &RequestHead<'_>,
        body: Bytes,
    ) -> Result<Option<Request>, Error> {
        if body.len() > PARSED_BYTES_MAX {
            let text = format!("this request has at most {PARSED_BYTES_MAX} bytes; send less data");
            return Err(Error::new(Code::TooLarge, text));
        }
        Ok(head.request(&body, &self.request_limits(head), &mut Reservation::default()).ok())
    }
}

fn seconds_rounded_up(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}
