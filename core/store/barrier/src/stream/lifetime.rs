//! The end of a stream.

use tokio::sync::SetOnce;

use crate::{Error, Result};

/// The reason why a stream has ended.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Ending {
    /// The node has stopped the stream.
    Stopped,
    /// The storage may differ from the stream: a commit has an unknown outcome, or the storage has
    /// lost commits. The node needs a new activation.
    Outdated,
    /// Another activation has replaced the claim.
    Deposed,
}

/// Whether a stream has ended, and why.
#[derive(Default)]
pub(super) struct Lifetime(SetOnce<Ending>);

impl Ending {
    /// Returns the ending that this error of a commit causes, if any.
    pub(super) const fn after(error: &Error) -> Option<Self> {
        match error {
            Error::Storage(cause) if cause.maybe_applied => Some(Self::Outdated),
            Error::Deposed => Some(Self::Deposed),
            _ => None,
        }
    }
}

impl Lifetime {
    /// Ends the stream. Only the first reason is kept.
    pub(super) fn end(&self, ending: Ending) {
        let _ = self.0.set(ending);
    }

    pub(super) fn check(&self) -> Result<()> {
        self.0.get().map_or(Ok(()), |_| Err(Error::StreamEnded))
    }

    pub(super) async fn ended(&self) -> Ending {
        *self.0.wait().await
    }
}
