//! The function tables of a native plugin.
//!
//! Rules such as R2 are those of the C header, `core/plugin-api/include/strongroom_plugin.h`.

use std::{
    ffi::{CStr, c_void},
    mem::MaybeUninit,
    ptr,
};

use plugin_api::{
    Manifest, Result,
    abi::{self, SrBytes, SrChannel, SrHaLock, SrPlugin, SrSeal, SrStorage},
    channel::Channel,
};

use crate::{
    LoadError, ProviderKind,
    check::{self, violation},
    native::{
        arguments::{Arguments, array_pointer, bytes_of, pointer},
        call::NativeCall,
    },
};

/// The longest slice in a native plugin's answer, in bytes.
const SLICE_BYTES_MAX: usize = 64 << 20;

/// A native plugin's function tables, limited to the functions that both the plugin and this server
/// know.
pub(super) struct Tables {
    plugin: SrPlugin,
    pub(super) storage: Option<SrStorage>,
    ha_lock: Option<SrHaLock>,
    seal: Option<SrSeal>,
    channel: Option<SrChannel>,
}

// SAFETY: the tables contain constants and functions that any thread may call (R2 of the header).
unsafe impl Send for Tables {}
// SAFETY: as above.
unsafe impl Sync for Tables {}

/// The plugin's pointer to one of its instances.
#[derive(Clone, Copy)]
pub(super) struct Handle(pub(super) *mut c_void);

impl Handle {
    pub(super) const NULL: Self = Self(ptr::null_mut());
}

// SAFETY: the server only passes the pointer back to the plugin, from any thread (rule R2).
unsafe impl Send for Handle {}
// SAFETY: as above.
unsafe impl Sync for Handle {}

// SAFETY: the pointers lead to memory that the arguments own and that nobody changes.
unsafe impl Send for Arguments {}
// SAFETY: as above.
unsafe impl Sync for Arguments {}

impl Tables {
    /// Reads the function tables of a native plugin, and checks that the tables required for its
    /// provider kind are present.
    ///
    /// # Safety
    ///
    /// `plugin` is the result of the entry point of a plugin of this server's ABI.
    pub(super) unsafe fn read(
        plugin: *const SrPlugin,
        kind: ProviderKind,
    ) -> Result<Self, LoadError> {
        // SAFETY: the caller's promise.
        let plugin = unsafe { read(plugin) }
            .ok_or_else(|| refused("its entry point returned no function table"))?;

        if (plugin.abi_major, plugin.abi_minor) != (abi::ABI_MAJOR, abi::ABI_MINOR) {
            return Err(refused("its function table has another ABI version than its manifest"));
        }
        let query = plugin.query.ok_or_else(|| refused("it has no function \"query\""))?;
        if plugin.open.is_none() || plugin.close.is_none() {
            return Err(refused("it has no function \"open\" or \"close\""));
        }

        let table = |name: &CStr| {
            // SAFETY: the plugin's function, with a name that ends in NUL.
            unsafe { query(name.as_ptr(), abi::ABI_MAJOR.into()) }
        };
        let mut tables = Self { plugin, storage: None, ha_lock: None, seal: None, channel: None };

        // SAFETY: the plugin returns tables of these types for these names, or null.
        unsafe {
            tables.seal = read(table(c"seal").cast());
            tables.storage = read(table(c"storage").cast());
            tables.ha_lock = read(table(c"ha-lock").cast());

            // Only the flag shows that the plugin has this table. A plugin may return some other
            // table for a name that it does not know.
            if tables.plugin.flags & abi::HAS_CHANNEL != 0 {
                tables.channel = read(table(c"channel").cast());
            }
        }

        tables.check(kind)?;
        Ok(tables)
    }

    /// Checks that the plugin has the functions that its provider kind requires.
    fn check(&self, kind: ProviderKind) -> Result<(), LoadError> {
        let has_table = match kind {
            ProviderKind::Storage => self.storage.is_some(),
            ProviderKind::HaLock => self.ha_lock.is_some(),
            ProviderKind::Seal => self.seal.is_some(),
        };
        if !has_table {
            return Err(refused("it has no function table for its kind"));
        }

        let is_incomplete = |table: &SrStorage| {
            table.get.is_none() || table.list.is_none() || table.apply.is_none()
        };
        if self.storage.as_ref().is_some_and(is_incomplete) {
            return Err(refused("its storage lacks the function \"get\", \"list\" or \"apply\""));
        }
        Ok(())
    }

    /// Reports whether the plugin's function table has the same manifest as the plugin file.
    pub(super) fn has_manifest(&self, file: &Manifest) -> bool {
        // SAFETY: a text of the plugin that is never freed.
        let text = unsafe { slice(self.plugin.manifest) };
        text.is_ok_and(|text| Manifest::parse(text).is_ok_and(|manifest| manifest == *file))
    }

    /// Connects a new channel to the plugin, if it has that table. Must be called only once.
    pub(super) fn connect(&self) -> Result<Option<&'static Channel>, LoadError> {
        let Some(connect) = self.channel.and_then(|table| table.connect) else { return Ok(None) };
        // `check::message` shortens the plugin's error texts, and removes secrets from them.
        let channel = Channel::of_server(check::message);

        // SAFETY: the plugin's function. Both ports stay valid until the process ends.
        let is_connected = unsafe { channel.connect(connect(channel.port())) };
        if !is_connected {
            return Err(refused("its function \"connect\" returned no port"));
        }
        Ok(Some(channel))
    }

    /// Reports whether the plugin promises that its functions never block.
    pub(super) const fn is_nonblocking(&self) -> bool {
        self.plugin.flags & abi::NONBLOCKING != 0
    }

    /// Tells the plugin that nobody waits for a call any more.
    pub(super) fn cancel(&self, arguments: &Arguments) {
        if let Some(cancel) = self.plugin.cancel {
            // SAFETY: the arguments keep the instance open.
            unsafe { cancel(arguments.handle.0, arguments.context.op_id) };
        }
    }

    /// Calls the plugin's function. Returns `false` if the plugin does not have it.
    pub(super) fn call(&self, arguments: &Arguments) -> bool {
        /// Calls a plugin function if the plugin's function table has it.
        macro_rules! call {
            ($table:expr, $function:ident, $($argument:expr),*) => {
                match $table.as_ref().and_then(|table| table.$function) {
                    // SAFETY: the arguments have the types of the header. They stay valid until the
                    // function has returned and the call is completed, because `PendingCalls` and
                    // the caller each own a reference to them (R3).
                    Some(function) => { unsafe { function($($argument),*) }; true }
                    None => false,
                }
            };
        }

        let Self { plugin, storage, ha_lock, seal, channel } = self;
        let handle = arguments.handle.0;
        let context = ptr::from_ref(&arguments.context);
        let text = |text: &String| bytes_of(text.as_bytes());

        match &arguments.call {
            NativeCall::Open { .. } => {
                let settings = &arguments.settings;
                call!(Some(plugin), open, array_pointer(settings), settings.len(), context)
            }
            NativeCall::OpenObject { object } => {
                call!(channel, open_object, object.number(), context)
            }
            NativeCall::Close => call!(Some(plugin), close, handle, context),

            NativeCall::Get { key } => call!(storage, get, handle, text(key), context),
            NativeCall::List { prefix, after, limit } => {
                let limit = u32::try_from(*limit).unwrap_or(u32::MAX);
                call!(storage, list, handle, text(prefix), text(after), limit, context)
            }
            NativeCall::Apply { .. } => {
                call!(storage, apply, handle, &raw const arguments.batch, context)
            }
            NativeCall::Health => call!(storage, health, handle, context),

            NativeCall::Acquire { key, owner, ttl_ms } => {
                call!(ha_lock, acquire, handle, text(key), text(owner), *ttl_ms, context)
            }
            NativeCall::Renew { key, owner, ttl_ms } => {
                call!(ha_lock, renew, handle, text(key), text(owner), *ttl_ms, context)
            }
            NativeCall::Release { key, owner } => {
                call!(ha_lock, release, handle, text(key), text(owner), context)
            }

            NativeCall::Status => call!(seal, status, handle, context),
            NativeCall::Wrap { plaintext, aad } => {
                call!(seal, wrap, handle, bytes_of(plaintext.expose()), bytes_of(aad), context)
            }
            NativeCall::Unwrap { aad, .. } => {
                let blob = pointer(arguments.blob.as_ref());
                call!(seal, unwrap, handle, blob, bytes_of(aad), context)
            }
        }
    }
}

/// Copies a struct of the C ABI. Fields that the plugin does not know become zero.
///
/// # Safety
///
/// `from` is null or points to a `T` of the header that begins with a correct `struct_size`. A `T`
/// of zeros must be valid.
pub(super) unsafe fn read<T: Copy>(from: *const T) -> Option<T> {
    if from.is_null() {
        return None;
    }

    let mut to = MaybeUninit::<T>::zeroed();
    // SAFETY: the caller's promise. At most `struct_size` bytes are read.
    unsafe {
        let known = (from.cast::<u32>().read() as usize).min(size_of::<T>());
        ptr::copy_nonoverlapping(from.cast::<u8>(), to.as_mut_ptr().cast::<u8>(), known);
        Some(to.assume_init())
    }
}

/// Borrows bytes that a plugin has returned.
///
/// # Safety
///
/// `bytes` is a slice of the plugin that is valid during `'a`.
pub(super) unsafe fn slice<'a>(bytes: SrBytes) -> Result<&'a [u8]> {
    let SrBytes { ptr, len } = bytes;
    if len == 0 {
        return Ok(&[]);
    }
    if ptr.is_null() || len > SLICE_BYTES_MAX {
        return Err(violation(&format!("an answer has an invalid slice of {len} bytes")));
    }

    // SAFETY: the caller's promise.
    Ok(unsafe { std::slice::from_raw_parts(ptr, len) })
}

/// Returns the error for a plugin whose function tables are missing or invalid.
pub(super) fn refused(reason: &str) -> LoadError {
    LoadError::Refused(reason.to_owned())
}
