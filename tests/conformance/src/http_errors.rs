//! What the cases of all three contracts expect if the service responds with an HTTP error.

use std::time::Duration;

use plugin_api::{Error, ErrorKind, Op, Result};

use crate::{
    Lack, Proxy,
    case::{Verdict, ensure, fail, skip},
};

/// The statuses that the proxy injects.
pub(crate) const STATUSES: [u16; 4] = [503, 500, 429, 401];
/// The statuses that every service uses only for temporary failures.
pub(crate) const TEMPORARY: [u16; 2] = [503, 429];

/// Skips the case unless the proxy can respond in place of the service.
pub(crate) fn needs_http(proxy: &Proxy) -> Verdict {
    if proxy.is_http() { Ok(()) } else { skip(Lack::PlainHttp.reason()) }
}

/// Returns the context for a call that must fail. A provider may retry until the deadline.
pub(crate) fn op() -> Op {
    Op::within(Duration::from_secs(1))
}

/// Returns the error of a call. Fails the case if the result makes a claim about the stored data.
pub(crate) fn failed<T>(what: &str, status: u16, result: Result<T>) -> Verdict<Error> {
    let Err(error) = result else {
        return fail(format!("{what} returned no error for HTTP {status}"));
    };

    match error.kind {
        ErrorKind::Conflict | ErrorKind::Corrupt | ErrorKind::Panicked => {
            fail(format!("{what} returned {:?} for HTTP {status}", error.kind))
        }
        _ => Ok(error),
    }
}

/// Checks like [`failed`], and also that the error for a temporary failure is retryable.
pub(crate) fn failed_read<T>(what: &str, status: u16, result: Result<T>) -> Verdict<Error> {
    let error = failed(what, status, result)?;
    ensure(error.retryable || !TEMPORARY.contains(&status), || {
        format!("{what} returned {:?} for HTTP {status}, want a retryable error", error.kind)
    })?;
    Ok(error)
}
