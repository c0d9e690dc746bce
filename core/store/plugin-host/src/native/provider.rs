//! The provider of a native plugin.

use std::{sync::Arc, time::Instant};

use async_trait::async_trait;
use plugin_api::{Op, Opened, Provider, Result, Settings, abi};

use crate::{
    ProviderKind,
    check::ensure,
    native::{
        call::{NativeCall, OpenResult, Output},
        library::Library,
        storage::{NativeStorage, unexpected},
    },
};

#[async_trait]
impl Provider for &'static Library {
    fn name(&self) -> &str {
        &self.name
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let op = Op { deadline: Instant::now() + self.call_time };
        let settings = settings.into_values().into_iter().collect();
        let Output::Opened(result) = self.call(op, None, NativeCall::Open { settings }).await?
        else {
            return Err(unexpected());
        };
        let OpenResult { instance, interfaces, capabilities } = result;
        let (needed, kind) = match self.kind {
            ProviderKind::Storage => (abi::STORAGE, "storage"),
            ProviderKind::HaLock => (abi::HA_LOCK, "HA lock"),
            ProviderKind::Seal => (abi::SEAL, "seal"),
        };
        ensure(
            interfaces & needed != 0,
            &format!("it opened an instance that provides no {kind}"),
        )?;
        let mut opened = Opened::default();
        if interfaces & abi::STORAGE != 0 {
            opened.storage =
                Some(Arc::new(NativeStorage { instance: instance.clone(), capabilities }));
        }
        if interfaces & abi::HA_LOCK != 0 {
            opened.ha_lock = Some(Arc::new(instance.clone()));
        }
        if interfaces & abi::SEAL != 0 {
            opened.seal = Some(Arc::new(instance));
        }
        Ok(opened)
    }
}
