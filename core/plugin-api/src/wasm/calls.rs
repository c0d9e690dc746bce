//! The functions that a WASM plugin exports. Each converts its arguments and calls the open
//! provider.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use crate::{
    Check, Error, ErrorKind, Existing, HaLock, Opened, Provider, Result, Seal, Secret, Storage,
    Write,
    wasm::{
        Component,
        bindings::{
            ha_lock,
            host::types::{self, Op},
            provider::{self, extras},
            seal, storage,
        },
        convert::{op, settings, whole_milliseconds},
        run::run,
    },
};

/// Result of a function that the WASM component exports.
type ExportResult<T> = std::result::Result<T, types::Error>;

/// The open provider of this WASM component instance.
static OPENED: OnceLock<Opened> = OnceLock::new();

/// Returns one contract of the open provider. Fails if the provider is not open or lacks the
/// contract.
fn opened<T>(contract: impl FnOnce(&Opened) -> Option<T>) -> Result<T> {
    let opened = OPENED.get().ok_or_else(|| {
        Error::new(ErrorKind::InvalidArgument, "the provider has not been opened yet")
    })?;
    contract(opened).ok_or_else(|| Error::unsupported("this contract"))
}

fn storage() -> Result<Arc<dyn Storage>> {
    opened(|opened| opened.storage.clone())
}

fn ha_lock() -> Result<Arc<dyn HaLock>> {
    opened(|opened| opened.ha_lock.clone())
}

fn seal() -> Result<Arc<dyn Seal>> {
    opened(|opened| opened.seal.clone())
}

/// Runs a provider call inside a WASM plugin, and converts its result to the WIT type.
fn answer<T, A: From<T>>(call: impl Future<Output = Result<T>>) -> ExportResult<A> {
    Ok(run(call)?.into())
}

/// Keeps the provider for the later calls, and returns its description for the server.
fn keep_open<C: Component>(opened: Opened) -> Result<provider::Opened> {
    let answer = provider::Opened {
        storage: opened.storage.as_ref().map(|storage| storage.capabilities().into()),
        ha_lock: opened.ha_lock.is_some(),
        seal: opened.seal.is_some(),
        shareable: C::SHAREABLE,
    };

    OPENED.set(opened).map_err(|_second| {
        Error::new(ErrorKind::InvalidArgument, "the provider has been opened already")
    })?;
    Ok(answer)
}

impl<C: Component> provider::Guest for C {
    fn open(pairs: Vec<(String, String)>) -> ExportResult<provider::Opened> {
        let opened = run(async { C::provider().open(settings(pairs)).await })?;
        Ok(keep_open::<C>(opened)?)
    }

    fn close() -> ExportResult<()> {
        match storage() {
            Ok(storage) => answer(async { storage.close().await }),
            Err(_none) => Ok(()),
        }
    }
}

impl<C: Component> extras::Guest for C {
    fn account(pairs: Vec<(String, String)>) -> ExportResult<Option<extras::ServiceAccount>> {
        Ok(C::provider().account(settings(pairs))?.map(Into::into))
    }

    fn inspect(pairs: Vec<(String, String)>) -> ExportResult<Option<types::Capabilities>> {
        Ok(C::provider().inspect(settings(pairs))?.map(Into::into))
    }

    fn open_existing(pairs: Vec<(String, String)>) -> ExportResult<extras::Existing> {
        Ok(match run(async { C::provider().open_existing(settings(pairs)).await })? {
            Existing::Open(opened) => extras::Existing::Open(keep_open::<C>(opened)?),
            Existing::NoTables(capabilities) => extras::Existing::NoTables(capabilities.into()),
        })
    }

    fn renews_in_any_order() -> bool {
        ha_lock().is_ok_and(|lock| lock.renews_in_any_order())
    }
}

impl<C: Component> storage::Guest for C {
    fn get(cx: Op, key: String) -> ExportResult<Option<storage::Entry>> {
        let entry = run(async { storage()?.get(op(cx), &key).await })?;
        Ok(entry.map(storage::Entry::from))
    }

    fn list(cx: Op, prefix: String, after: String, limit: u32) -> ExportResult<storage::Page> {
        answer(async { storage()?.list(op(cx), &prefix, &after, limit as usize).await })
    }

    fn apply(
        cx: Op,
        checks: Vec<storage::Check>,
        writes: Vec<storage::Write>,
    ) -> ExportResult<Vec<Vec<u8>>> {
        let checks = checks.into_iter().map(Check::try_from).collect::<Result<Vec<_>>>()?;
        let writes: Vec<Write> = writes.into_iter().map(Write::from).collect();
        let versions = run(async { storage()?.apply(op(cx), &checks, &writes).await })?;
        Ok(versions.iter().map(|version| version.as_bytes().to_vec()).collect())
    }

    fn health(cx: Op) -> ExportResult<()> {
        answer(async { storage()?.health(op(cx)).await })
    }
}

impl<C: Component> ha_lock::Guest for C {
    fn acquire(cx: Op, key: String, owner: String, ttl_ms: u32) -> ExportResult<Option<u32>> {
        let ttl = Duration::from_millis(ttl_ms.into());
        let granted = run(async { ha_lock()?.acquire(op(cx), &key, &owner, ttl).await })?;
        Ok(granted.map(whole_milliseconds))
    }

    fn renew(cx: Op, key: String, owner: String, ttl_ms: u32) -> ExportResult<Option<u32>> {
        let ttl = Duration::from_millis(ttl_ms.into());
        let granted = run(async { ha_lock()?.renew(op(cx), &key, &owner, ttl).await })?;
        Ok(granted.map(whole_milliseconds))
    }

    fn release(cx: Op, key: String, owner: String) -> ExportResult<()> {
        answer(async { ha_lock()?.release(op(cx), &key, &owner).await })
    }
}

impl<C: Component> seal::Guest for C {
    fn status(cx: Op) -> ExportResult<seal::SealStatus> {
        answer(async { seal()?.status(op(cx)).await })
    }

    fn wrap(cx: Op, plaintext: Vec<u8>, aad: Vec<u8>) -> ExportResult<seal::Blob> {
        let plaintext = Secret::new(plaintext);
        answer(async { seal()?.wrap(op(cx), &plaintext, &aad).await })
    }

    fn unwrap(cx: Op, blob: seal::Blob, aad: Vec<u8>) -> ExportResult<Vec<u8>> {
        let plaintext = run(async { seal()?.unwrap(op(cx), &blob.into(), &aad).await })?;
        Ok(plaintext.expose().clone())
    }

    /// A component must export every function of an interface. The server never calls this one.
    fn random(_cx: Op, _length: u32) -> ExportResult<Vec<u8>> {
        Err(Error::unsupported("random").into())
    }
}
