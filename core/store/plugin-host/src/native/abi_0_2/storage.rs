//! Calls of the storage functions of ABI 0.2.

use std::ptr;

use plugin_api::{
    Check, Write,
    abi::{SrStorage, struct_size},
};

use crate::{
    LoadError,
    native::{
        abi_0_2::StorageTable,
        arguments::{Arguments, bytes_of},
        tables::refused,
    },
};

impl StorageTable {
    /// Returns the functions that the current ABI calls in the same way. Fails if a mandatory
    /// function is missing.
    pub(in crate::native) fn unchanged_functions(&self) -> Result<SrStorage, LoadError> {
        let Self { get, put, delete, list, health, .. } = *self;
        if get.is_none() || put.is_none() || delete.is_none() || list.is_none() {
            return Err(refused(
                "its storage lacks the function \"get\", \"put\", \"delete\" or \"list\"",
            ));
        }

        let struct_size = struct_size::<SrStorage>();
        Ok(SrStorage { struct_size, reserved: 0, get, list, apply: None, changes: None, health })
    }

    /// Sends the batch of `arguments` to the plugin. A single write without checks uses `put` or
    /// `delete`, because `apply` is optional. Returns `false` if the plugin lacks the needed
    /// function.
    pub(in crate::native) fn send_batch(
        &self,
        arguments: &Arguments,
        checks: &[Check],
        writes: &[Write],
    ) -> bool {
        let handle = arguments.handle.0;
        let context = ptr::from_ref(&arguments.context);
        let text = |text: &String| bytes_of(text.as_bytes());
        // ABI 0.2 takes a fencing token with each write. The adapter never sends one.
        let no_fence = ptr::null();

        // SAFETY: the arguments have the types of the header. `arguments` owns them until the
        // function has returned and the call is completed (R3).
        let called = unsafe {
            match (checks, writes) {
                ([], [Write::Put(key, value)]) => {
                    self.put.map(|put| put(handle, text(key), bytes_of(value), no_fence, context))
                }
                ([], [Write::Delete(key)]) => {
                    self.delete.map(|delete| delete(handle, text(key), no_fence, context))
                }
                _ => self.apply.map(|apply| apply(handle, &raw const arguments.batch_0_2, context)),
            }
        };
        called.is_some()
    }
}
