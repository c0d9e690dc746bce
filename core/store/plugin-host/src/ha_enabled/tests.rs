//! Tests of `ha_enabled` with plugins that know the setting, and with plugins that refuse it.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use plugin_api::{HaLock, Op, Opened, Provider, Result, Settings};

#[derive(Clone, Copy)]
enum Plugin {
    /// Always offers its lock, and knows only the setting `path`.
    Lock,
    /// Offers its lock only with `ha_enabled`, and then needs the setting `table`.
    OptionalLock,
    /// Has no lock and no settings.
    NoLock,
}

#[async_trait]
impl Provider for Plugin {
    fn name(&self) -> &str {
        "tested"
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        let has_lock = match self {
            Self::Lock => settings.require("path").map(|_| true)?,
            Self::OptionalLock => match settings.take_bool("ha_enabled")? {
                Some(true) => settings.require("table").map(|_| true)?,
                _ => false,
            },
            Self::NoLock => false,
        };
        settings.finish()?;
        Ok(Opened { ha_lock: has_lock.then(|| Arc::new(*self) as _), ..Opened::default() })
    }
}

#[async_trait]
impl HaLock for Plugin {
    async fn acquire(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        Ok(None)
    }

    async fn renew(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        Ok(None)
    }

    async fn release(&self, _: Op, _: &str, _: &str) -> Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn the_result_is_a_lock_or_the_error_about_the_wrong_setting() {
    for (plugin, stanza, want) in [
        (Plugin::Lock, "path=a", "a lock"),
        (Plugin::Lock, "path=a ha_enabled=true", "a lock"),
        (Plugin::Lock, "path=a ha_enabled=1", "a lock"),
        (Plugin::Lock, "path=a ha_enabled=false", "no lock"),
        (Plugin::NoLock, "ha_enabled=false", "no lock"),
        (Plugin::Lock, "path=a ha_enabled=maybe", "\"ha_enabled\" is not known"),
        (Plugin::Lock, "ha_enabled=true", "\"path\" is missing"),
        (Plugin::Lock, "path=a ha_enabled=true zone=b", "\"zone\" is not known"),
        (Plugin::OptionalLock, "ha_enabled=true table=a", "a lock"),
        (Plugin::OptionalLock, "ha_enabled=false", "no lock"),
        (Plugin::OptionalLock, "ha_enabled=true", "\"table\" is missing"),
        (Plugin::OptionalLock, "ha_enabled=true table=a zone=b", "\"zone\" is not known"),
        (Plugin::NoLock, "ha_enabled=true", "\"ha_enabled\" is not known"),
    ] {
        let pairs = stanza.split(' ').filter_map(|pair| pair.split_once('='));
        let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let found = match super::open(&plugin, None, Settings::new(pairs.collect())).await {
            Ok(opened) if opened.ha_lock.is_some() => "a lock".to_owned(),
            Ok(_) => "no lock".to_owned(),
            Err(error) => error.message,
        };
        assert!(found.contains(want), "{stanza}: {found}");
    }
}
