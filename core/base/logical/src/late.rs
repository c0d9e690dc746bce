//! Results that reach no client, because they come too late. The node revokes their secrets.

use std::{
    pin::Pin,
    sync::{Arc, Mutex},
};

use crate::{Data, Memo, Result};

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
    /// Passes a call that still runs to the caller, at most once for each type `T`. If a detached
    /// call fails, the node waits for its [`LateSecret`] and revokes it.
    pub fn set_late<T: 'static>(&self, result: Late<T>) {
        self.insert(LateKey, Arc::new(Mutex::new(Some(result))));
    }

    /// Takes the call that [`set_late`](Self::set_late) has passed on.
    pub fn take_late<T: 'static>(&self) -> Option<Late<T>> {
        let slot: Arc<Mutex<Option<Late<T>>>> = self.get(&LateKey)?;
        slot.lock().ok()?.take()
    }
}

/// Completes a request whose client has disconnected or has got a timeout.
pub fn without_client<F: Future>(request: F) -> impl Future<Output = F::Output> {
    WITHOUT_CLIENT.scope((), request)
}

/// Reports whether the calling task runs [`without_client`].
pub fn has_client_left() -> bool {
    WITHOUT_CLIENT.try_with(|()| ()).is_ok()
}
