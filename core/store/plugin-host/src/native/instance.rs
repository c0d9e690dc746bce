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
        let state = Arc::clone(&self.state).try_read_owned().ok();
        let open = state.and_then(|it| OwnedRwLockReadGuard::try_map(it, Option::as_ref).ok());
        let Some(open) = open else {
            let message = format!("the instance of the plugin {} is closed", self.library.name);
            return Err(Error::new(ErrorKind::Cancelled, message));
        };
        self.library.call(op, Some(open), call).await
    }

    /// Closes the native plugin instance after its running calls. New calls fail from now on. If a
    /// running call does not end, the instance stays open.
    pub(super) async fn close(&self) -> Result<()> {
        let (plugin, call_time) = (&self.library.name, self.library.call_time);
        let not_closed = |reason: &str, time: Duration| {
            let message = format!("the plugin {plugin} was not closed: {reason} within {time:?}");
            Err(Error::new(ErrorKind::Timeout, message))
        };
        let wait_max = call_time.min(RUNNING_CALLS_MAX);
        let Ok(mut state) = timeout(wait_max, self.state.write()).await else {
            return not_closed("a call did not end", wait_max);
        };
        let Some(open) = state.take() else { return Ok(()) };
        self.library.check_enabled()?;
        let answer = self.library.close(open.handle);
        std::mem::forget(open);
        match timeout(call_time, answer).await {
            Ok(Ok(answer)) => answer.map(drop),
            _ => not_closed("it did not answer", call_time),
        }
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
