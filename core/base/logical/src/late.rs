//! Handling of requests whose client has left, or whose result comes after a timeout.
//!
//! A *late* call continues after its request has failed, and may still create a secret. No client
//! gets that secret, so the node revokes it.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::time::sleep;

use crate::{Data, Error, Memo, Result};

/// Time for which a step may still wait after its client has left. A cancelled storage call can cost
/// a connection, so clients must not be able to cancel the calls to a healthy storage backend.
const ABANDONED_WAIT_MAX: Duration = Duration::from_millis(500);

/// The result of a call that continues after its request has failed.
pub type Late<T> = Pin<Box<dyn Future<Output = Result<T>> + Send>>;

/// The internal data with which a backend revokes the secret of a failed request. It is `None` if
/// the request has created no secret.
pub type LateSecret = Option<Data>;

/// The key of late results in a memo.
#[derive(PartialEq)]
struct LateKey;

tokio::task_local! {
    /// Set in the task that completes a request for which no client waits.
    static WITHOUT_CLIENT: ();
}

impl Memo {
    /// Stores a call that still runs, so that the caller of the handler can [take](Self::take_late)
    /// it. Call this at most once for each type `T`.
    ///
    /// If a [detached](Self::is_detached) call fails, the node waits for its [`LateSecret`] and
    /// revokes it.
    pub fn set_late<T: 'static>(&self, result: Late<T>) {
        self.insert(LateKey, Arc::new(Mutex::new(Some(result))));
    }

    /// Takes the call that [`set_late`](Self::set_late) has passed on.
    pub fn take_late<T: 'static>(&self) -> Option<Late<T>> {
        let slot: Arc<Mutex<Option<Late<T>>>> = self.get(&LateKey)?;
        slot.lock().ok()?.take()
    }
}

/// Wraps the rest of a request whose client has disconnected or has got a timeout. Inside the
/// returned future, [`has_client_left`] is true.
pub fn without_client<F: Future>(request: F) -> impl Future<Output = F::Output> {
    WITHOUT_CLIENT.scope((), request)
}

/// Reports whether the calling task runs [`without_client`].
pub fn has_client_left() -> bool {
    WITHOUT_CLIENT.try_with(|()| ()).is_ok()
}

/// Returns the error of a request that ends early, because no client waits for its response.
pub fn client_left() -> Error {
    Error::invalid("the request was cancelled, because its client no longer waits")
}

/// Awaits a step of a request. If `may_cancel` is set, fails soon after the client has left. The
/// request then takes its usual path for errors, which counts the token use and completes the audit
/// trail.
///
/// No waker is needed, because [`without_client`] polls the request again. The step is pinned by the
/// caller, so that the future of the request contains it only once.
pub fn unless_abandoned<T, E: From<Error>, F: Future<Output = Result<T, E>>>(
    may_cancel: bool,
    mut step: Pin<&mut F>,
) -> impl Future<Output = Result<T, E>> {
    let mut timer = None;
    poll_fn(move |context| {
        let polled = step.as_mut().poll(context);
        if polled.is_ready() || !may_cancel || !has_client_left() {
            return polled;
        }
        let timer = timer.get_or_insert_with(|| Box::pin(sleep(ABANDONED_WAIT_MAX)));
        timer.as_mut().poll(context).map(|()| Err(client_left().into()))
    })
}
