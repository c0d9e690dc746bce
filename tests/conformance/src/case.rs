//! The result of a conformance case, and the assertions that cases use.

use std::fmt::Debug;

use plugin_api::{Error, ErrorKind, Result};
use tokio::task::{JoinError, JoinSet};

use crate::{Direction, Lack, Proxy, lack::NOT_REQUIRED};

/// The reason why a conformance case ended early.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The conformance case does not apply to this provider, or the run lacks something for it.
    Skip(String),
    /// The provider violates the contract.
    Fail(String),
}

/// The result of a conformance case.
pub(crate) type Verdict<T = ()> = Result<T, Stop>;

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Fail(format!("unexpected error {:?}: {error}", error.kind))
    }
}

/// Reason to skip a case that needs the proxy.
pub(crate) const NO_NETWORK: &str = Lack::Network.reason();

/// Reason to skip a case that cancels calls.
pub(crate) const NOT_CANCELLED: &str = "each call has ended before it could be cancelled";

/// Skips a conformance case that protects data. The provider then cannot get the verdict "yes".
pub(crate) fn skip<T>(why: &str) -> Verdict<T> {
    Err(Stop::Skip(why.to_owned()))
}

/// Skips a case that does not apply to this provider, or that protects no data. The verdict ignores it.
pub(crate) fn not_required<T>(why: &str) -> Verdict<T> {
    skip(&format!("{why}{NOT_REQUIRED}"))
}

/// Skips the case unless the proxy has injected a fault. Call it last, so that a failure comes first.
pub(crate) fn needs_fault(proxy: &Proxy) -> Verdict {
    needs_traffic(proxy)?;
    if proxy.has_injected() { Ok(()) } else { skip("the tested calls send nothing to interrupt") }
}

/// Skips the case if the provider has bypassed the proxy.
pub(crate) fn needs_traffic(proxy: &Proxy) -> Verdict {
    if proxy.received(Direction::Up) > 0 {
        return Ok(());
    }
    skip(
        "no data has passed the proxy; check that the provider uses the address of -address-setting",
    )
}

/// Fails the conformance case.
pub(crate) fn fail<T>(why: impl Into<String>) -> Verdict<T> {
    Err(Stop::Fail(why.into()))
}

/// Fails the conformance case if a condition is false.
pub(crate) fn ensure(holds: bool, why: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { fail(why()) }
}

/// Fails the conformance case if two values differ.
pub(crate) fn equal<T: Debug + PartialEq>(what: &str, got: T, want: T) -> Verdict {
    ensure(got == want, || {
        format!("{what}: got {}, want {}", abbreviated(&got), abbreviated(&want))
    })
}

/// Fails the conformance case if a call did not return an error of this kind.
pub(crate) fn refused<T: Debug>(what: &str, result: Result<T>, kind: ErrorKind) -> Verdict {
    match result {
        Ok(value) => fail(format!("{what}: got {}, want the error {kind:?}", abbreviated(&value))),
        Err(error) if error.kind != kind => {
            fail(format!("{what}: got the error {:?} ({error}), want {kind:?}", error.kind))
        }
        Err(error) if error.maybe_applied => {
            fail(format!("{what}: a refusal ({kind:?}) must not be marked maybe_applied"))
        }
        Err(_) => Ok(()),
    }
}

/// Fails the test case unless a storage batch was refused with a conflict that names a failed
/// check. `holds` contains the expected result of each check.
pub(crate) fn refused_check<T: Debug>(what: &str, result: Result<T>, holds: &[bool]) -> Verdict {
    let named = result.as_ref().err().and_then(|error| error.failed_check);
    refused(what, result, ErrorKind::Conflict)?;
    let named_holds = named.and_then(|index| holds.get(index as usize));
    ensure(named_holds == Some(&false), || {
        format!("{what}: the error names check {named:?}, which has not failed")
    })
}

/// Name of a setting that no provider knows.
pub(crate) const UNKNOWN_SETTING: &str = "no_such_setting";

/// Fails the conformance case unless opening a provider with [`UNKNOWN_SETTING`] failed with an
/// error that names the setting.
pub(crate) fn refused_setting<T>(opened: Result<T>) -> Verdict {
    let Err(error) = opened else { return fail("an unknown setting was accepted") };
    let kind = error.kind;
    ensure(kind == ErrorKind::ConfigInvalid && error.message.contains(UNKNOWN_SETTING), || {
        format!("got {kind:?} ({error}), want config_invalid with the name {UNKNOWN_SETTING}")
    })
}

/// Waits for all tasks. Fails the conformance case if a task fails.
pub(crate) async fn join_all(mut tasks: JoinSet<Verdict>) -> Verdict {
    while let Some(ended) = tasks.join_next().await {
        task_result(ended)?;
    }
    Ok(())
}

/// Returns the result of a finished task. A panic in the task fails the conformance case.
pub(crate) fn task_result<T>(ended: Result<Verdict<T>, JoinError>) -> Verdict<T> {
    ended.unwrap_or_else(|error| fail(format!("a client panicked: {error}")))
}

/// Formats a value for a failure message. Truncates long values.
pub(crate) fn abbreviated(value: &impl Debug) -> String {
    const SHOWN_MAX: usize = 300;
    let text = format!("{value:?}");
    match text.char_indices().nth(SHOWN_MAX) {
        None => text,
        Some((end, _)) => format!("{}… ({} bytes)", text.get(..end).unwrap_or(""), text.len()),
    }
}

/// Converts an error of the conformance suite itself, or of the system, to a test case failure.
pub(crate) fn suite_error(error: impl std::fmt::Display) -> Stop {
    Stop::Fail(format!("the suite itself failed: {error}"))
}
