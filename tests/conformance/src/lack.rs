//! What a skipped case lacks. The verdict of `plugin test` depends on it.
//!
//! The reason of a skip is the only record of this, so a report shows what the verdict uses.

use crate::{Case, CaseOutcome};

/// End of the reason for a skipped case that does not apply, or that protects no data.
pub(crate) const NOT_REQUIRED: &str = " (not required)";

/// What a run has lacked for a case that protects data.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Lack {
    /// A proxy between the provider and its service.
    Network,
    /// HTTP/1 without TLS, the only protocol into which the proxy can inject error responses.
    PlainHttp,
    /// A way to kill the provider's service.
    Crash,
    /// A way to rotate the key of a seal.
    Rotation,
    /// Calls of a seal that fail without its service.
    SealOutage,
    /// A second instance of a storage or an HA lock on the same data.
    SecondInstance,
    /// Anything else. The reason of the skip names it.
    Other,
}

impl Lack {
    const NAMED: [Self; 6] = [
        Self::Network,
        Self::PlainHttp,
        Self::Crash,
        Self::Rotation,
        Self::SealOutage,
        Self::SecondInstance,
    ];

    /// Returns the reason with which a case is skipped.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Network => {
                "the suite knows no service; if there is one, add -address-setting or implement \
                 Factory::network"
            }
            Self::PlainHttp => "the suite injects error responses only into HTTP/1 without TLS",
            Self::Crash => {
                "the service cannot be killed; add -kill-command and -start-command, or implement \
                 Environment::crash"
            }
            Self::Rotation => {
                "the key was not rotated; add -rotate-command, or implement Factory::rotate"
            }
            Self::SealOutage => "the seal wraps and unwraps without its service",
            Self::SecondInstance => {
                "no second instance shares the data; only a cluster needs one (Factory::second and \
                 Factory::reopen)"
            }
            Self::Other => "the case could not run",
        }
    }
}

impl Case {
    /// Returns what the run has lacked for this case, and the reason of the skip. Returns `None` if
    /// the case has run or is not required.
    pub fn lack(&self) -> Option<(Lack, &str)> {
        let CaseOutcome::Skip(why) = &self.outcome else { return None };
        let named = Lack::NAMED.into_iter().find(|lack| lack.reason() == why);
        (!why.ends_with(NOT_REQUIRED)).then(|| (named.unwrap_or(Lack::Other), why.as_str()))
    }
}
