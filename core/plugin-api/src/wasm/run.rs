//! A minimal executor for the single thread of a component instance.

use std::{
    future::Future,
    pin::pin,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

use crate::{Error, ErrorKind, Result};

/// Whether the running future was woken after its last poll.
static WOKEN: AtomicBool = AtomicBool::new(false);
/// The waker of all futures in a WASM plugin. A component instance runs only one call at a time.
static WAKER: LazyLock<Waker> = LazyLock::new(|| Arc::new(FlagWaker).into());

/// A waker that sets the flag [`WOKEN`].
struct FlagWaker;

impl Wake for FlagWaker {
    fn wake(self: Arc<Self>) {
        WOKEN.store(true, Ordering::Relaxed);
    }
}

/// Runs a future to its end.
///
/// No other code runs in the meantime. A future that is pending and was not woken would therefore
/// wait forever, so it fails with an error.
pub(crate) fn run<T>(call: impl Future<Output = Result<T>>) -> Result<T> {
    let mut context = Context::from_waker(&WAKER);
    let mut call = pin!(call);
    loop {
        match call.as_mut().poll(&mut context) {
            Poll::Ready(result) => return result,
            Poll::Pending if WOKEN.swap(false, Ordering::Relaxed) => (),
            Poll::Pending => {
                let message = "the provider waits for a timer or another task, which nothing in a \
                               component wakes";
                return Err(Error::new(ErrorKind::Internal, message));
            }
        }
    }
}
