//! The function tables of a storage, an HA lock and a seal. Each function converts its arguments
//! and runs the method of the same name.
//!
//! The shared function `run` finds the instance for the handle `h`, handles cancellation and
//! panics, and sends the answer. `Reads` or `Writes` tells it whether an interrupted call may have
//! changed data. R3 is a rule in `include/strongroom_plugin.h`.

use std::{ffi::c_void, time::Duration};

use crate::{
    Secret,
    abi::{SrBatch, SrBlob, SrBytes, SrCall, SrHaLock, SrSeal, SrStorage, struct_size},
    native::{
        arguments::{batch_of, blob_of, slice, text},
        call::{
            Effect::{Reads, Writes},
            run,
        },
    },
};

pub(super) static STORAGE: SrStorage = SrStorage {
    struct_size: struct_size::<SrStorage>(),
    reserved: 0,
    get: Some(get),
    list: Some(list),
    apply: Some(apply),
    changes: None,
    health: Some(health),
};

pub(super) static HA_LOCK: SrHaLock = SrHaLock {
    struct_size: struct_size::<SrHaLock>(),
    reserved: 0,
    acquire: Some(acquire),
    renew: Some(renew),
    release: Some(release),
};

pub(super) static SEAL: SrSeal = SrSeal {
    struct_size: struct_size::<SrSeal>(),
    reserved: 0,
    status: Some(status),
    wrap: Some(wrap),
    unwrap: Some(unwrap),
    random: None,
};

// === storage ===

unsafe extern "C" fn get(h: *mut c_void, key: SrBytes, call: *const SrCall) {
    // SAFETY: R3 of the header, the arguments are valid; also in the functions below.
    unsafe { run(h, call, Reads, async |it, op| it.storage()?.get(op, text(key)?).await) }
}

unsafe extern "C" fn list(
    h: *mut c_void,
    prefix: SrBytes,
    after: SrBytes,
    limit: u32,
    call: *const SrCall,
) {
    // SAFETY: see `get`.
    unsafe {
        run(h, call, Reads, async |it, op| {
            it.storage()?.list(op, text(prefix)?, text(after)?, limit as usize).await
        });
    }
}

unsafe extern "C" fn apply(h: *mut c_void, batch: *const SrBatch, call: *const SrCall) {
    // SAFETY: see `get`.
    unsafe {
        run(h, call, Writes, async |it, op| {
            let (checks, writes) = batch_of(batch)?;
            it.storage()?.apply(op, &checks, &writes).await
        });
    }
}

unsafe extern "C" fn health(h: *mut c_void, call: *const SrCall) {
    // SAFETY: see `get`.
    unsafe { run(h, call, Reads, async |it, op| it.storage()?.health(op).await) }
}

// === HA lock ===

unsafe extern "C" fn acquire(
    h: *mut c_void,
    key: SrBytes,
    owner: SrBytes,
    ttl_ms: u64,
    call: *const SrCall,
) {
    // SAFETY: see `get`.
    unsafe {
        run(h, call, Writes, async |it, op| {
            let ttl = Duration::from_millis(ttl_ms);
            it.ha_lock()?.acquire(op, text(key)?, text(owner)?, ttl).await
        });
    }
}

unsafe extern "C" fn renew(
    h: *mut c_void,
    key: SrBytes,
    owner: SrBytes,
    ttl_ms: u64,
    call: *const SrCall,
) {
    // SAFETY: see `get`.
    unsafe {
        run(h, call, Writes, async |it, op| {
            let ttl = Duration::from_millis(ttl_ms);
            it.ha_lock()?.renew(op, text(key)?, text(owner)?, ttl).await
        });
    }
}

unsafe extern "C" fn release(h: *mut c_void, key: SrBytes, owner: SrBytes, call: *const SrCall) {
    // SAFETY: see `get`.
    unsafe {
        run(h, call, Writes, async |it, op| {
            it.ha_lock()?.release(op, text(key)?, text(owner)?).await
        });
    }
}

// === seal ===

unsafe extern "C" fn status(h: *mut c_void, call: *const SrCall) {
    // SAFETY: see `get`.
    unsafe { run(h, call, Reads, async |it, op| it.seal()?.status(op).await) }
}

unsafe extern "C" fn wrap(h: *mut c_void, plaintext: SrBytes, aad: SrBytes, call: *const SrCall) {
    // SAFETY: see `get`.
    unsafe {
        run(h, call, Reads, async |it, op| {
            let plaintext = Secret::new(slice(plaintext).to_vec());
            it.seal()?.wrap(op, &plaintext, slice(aad)).await
        });
    }
}

unsafe extern "C" fn unwrap(
    h: *mut c_void,
    blob: *const SrBlob,
    aad: SrBytes,
    call: *const SrCall,
) {
    // SAFETY: see `get`.
    unsafe {
        run(h, call, Reads, async |it, op| {
            it.seal()?.unwrap(op, &blob_of(blob)?, slice(aad)).await
        });
    }
}
