//! An opened instance of a plugin. It is closed exactly once, after its last call has ended.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::{
    sync::{OwnedRwLockReadGuard, RwLock},
    time::timeout,
};

use crate::native::{
    call::{NativeCall, Output},
    library::Library,
    tables::Handle,
};

/// The longest time that closing a plugin instance waits for running calls. A server that stops
/// must not wait long for a call that never ends.
const RUNNING_CALLS_MAX: Duration = Duration::from_secs(10);

/// An opened native plugin instance. The last clone closes it.
#[derive(Clone)]
pub(super) struct Instance {
    pub(super) library: &'static Library,
    /// The open plugin instance, or `None` once it is closed. Each call holds a read lock until it
    /// has been completed and its function has returned.
    state: Arc<RwLock<Option<OwnedHandle>>>,
}

/// A read lock that keeps a native plugin instance open during a call.
pub(super) type InstanceGuard = OwnedRwLockReadGuard<Option<OwnedHandle>, OwnedHandle>;

/// The handle of an open instance of a native plugin. Dropping this value closes the instance.
pub(super) struct OwnedHandle {
    library: &'static Library,
    handle: Handle,
}

impl Instance {
    pub(super) fn new(library: &'static Library, handle: Handle) -> Self {
        library.open.fetch_add(1, Ordering::Relaxed);
        Self { library, state: Arc::new(RwLock::new(Some(OwnedHandle { library, handle }))) }
    }

    /// Calls a function of the native plugin instance.
    pub(super) async fn call(&self, op: Op, call: NativeCall) -> Result<Output> {
        let Some(open) = self.keep_open() else {
            let message = format!("the instance of the plugin {} is closed", self.library.name);
            return Err(Error::new(ErrorKind::Cancelled, message));
        };
        self.library.call(op, Some(open), call).await
    }

    /// Returns a guard that keeps the instance open, or `None` if it is closing or closed.
    fn keep_open(&self) -> Option<InstanceGuard> {
        // Only `close` takes the write lock, so there is no reason to wait for the read lock.
        let state = Arc::clone(&self.state).try_read_owned().ok()?;
        OwnedRwLockReadGuard::try_map(state, Option::as_ref).ok()
    }

    /// Closes the native plugin instance after its running calls. New calls fail from now on. If a
    /// running call does not end, the instance stays open.
    pub(super) async fn close(&self) -> Result<()> {
        let call_time = self.library.call_time;
        let wait_max = call_time.min(RUNNING_CALLS_MAX);
        let Ok(mut state) = timeout(wait_max, self.state.write()).await else {
            return Err(self.close_timeout("a call did not end", wait_max));
        };
        let Some(open) = state.take() else { return Ok(()) };

        self.library.check_enabled()?;
        let answer = self.library.close(open.handle);
        // Dropping the handle would close the instance a second time.
        std::mem::forget(open);

        match timeout(call_time, answer).await {
            Ok(Ok(answer)) => answer.map(drop),
            _ => Err(self.close_timeout("it did not answer", call_time)),
        }
    }

    fn close_timeout(&self, reason: &str, time: Duration) -> Error {
        let plugin = &self.library.name;
        let message = format!("the plugin {plugin} was not closed: {reason} within {time:?}");
        Error::new(ErrorKind::Timeout, message)
    }
}

impl OwnedHandle {
    pub(super) const fn handle(&self) -> Handle {
        self.handle
    }
}

impl Drop for OwnedHandle {
    fn drop(&mut self) {
        // Nobody waits for the answer. A disabled plugin is not called any more.
        if self.library.check_enabled().is_ok() {
            drop(self.library.close(self.handle));
        }
    }
}
