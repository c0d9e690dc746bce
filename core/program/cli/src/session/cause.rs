//! Classifies the latest response, for a command that retries. A [`Failure`] has only a text.

use std::cell::Cell;

use client::{Reason, Reply, TransportKind};
use terminal::Failure;

thread_local! {
    static LATEST: Cell<Cause> = const { Cell::new(Cause::Local) };
}

/// The reason why a step of a command has failed.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Cause {
    /// The server is unreachable, sealed or overloaded, so the same request may succeed later.
    Outage,
    /// The token has expired or was revoked.
    InvalidToken,
    /// The server has given another answer.
    Rejected,
    /// The problem is on this machine, such as a missing file or an untrusted certificate.
    Local,
}

impl Cause {
    /// Returns the cause of a failure. This thread must not have sent a request since the failure.
    pub(crate) fn of(failure: &Failure) -> Self {
        if matches!(failure, Failure::Remote(_)) { LATEST.get() } else { Self::Local }
    }
}

/// Remembers the result of a request for [`Cause::of`].
pub(super) fn record(reply: &client::Result<Reply>) {
    let has_invalid_token =
        |reply: &Reply| reply.clone().check().is_err_and(|it| it.reason() == Reason::InvalidToken);

    LATEST.set(match reply {
        Ok(reply) => match reply.status.as_u16() {
            // A login that a failover has interrupted gets 409.
            409 | 412 | 429 | 500.. => Cause::Outage,
            403 if has_invalid_token(reply) => Cause::InvalidToken,
            _ => Cause::Rejected,
        },
        Err(error) => match error.transport_kind() {
            None | Some(TransportKind::Untrusted) => Cause::Local,
            Some(_) => Cause::Outage,
        },
    });
}
