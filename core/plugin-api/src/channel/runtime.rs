//! The tokio runtime of a native plugin.

use tokio::runtime::{Handle, Runtime};

/// A runtime that any thread may drop. The provider, each instance and each call hold a reference,
/// so the threads of a replaced plugin end after its last call.
pub(crate) struct PluginRuntime {
    pub(crate) handle: Handle,
    runtime: Option<Runtime>,
}

impl PluginRuntime {
    pub(crate) fn new(runtime: Runtime) -> Self {
        Self { handle: runtime.handle().clone(), runtime: Some(runtime) }
    }
}

impl Drop for PluginRuntime {
    fn drop(&mut self) {
        // This may be a thread of the server, which must not wait for the tasks of a plugin.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
