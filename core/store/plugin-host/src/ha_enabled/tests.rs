//! Tests of `ha_enabled` with plugins that know the setting, and with plugins that refuse it.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use plugin_api::{
    Capabilities, Check, Entry, HaLock, Op, Opened, Page, Placement, Properties, Provider, Result,
    Settings, Storage, Version, Write, key::LOCK_KEY,
};
use storage::Inmem;

const TTL: Duration = Duration::from_secs(10);
const SHARED: Properties = Properties::new(Placement::Shared);
const LOCAL: Properties = Properties::new(Placement::Local);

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

/// A storage plugin whose instances share their entries.
#[derive(Clone)]
struct Backend {
    entries: Arc<Inmem>,
    capabilities: Capabilities,
    knows_setting: bool,
    has_lock: bool,
}

impl Backend {
    fn new(capabilities: Capabilities) -> Self {
        Self { entries: Arc::default(), capabilities, knows_setting: false, has_lock: false }
    }
}

#[async_trait]
impl Provider for Backend {
    fn name(&self) -> &str {
        "tested"
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        if self.knows_setting {
            settings.take_bool("ha_enabled")?;
        }
        settings.finish()?;

        let ha_lock = self.has_lock.then(|| Arc::new(Plugin::Lock) as _);
        Ok(Opened { storage: Some(Arc::new(self.clone())), ha_lock, ..Opened::default() })
    }
}

#[async_trait]
impl Storage for Backend {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.entries.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.entries.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities.check_batch_or_swap(checks, writes)?;
        self.entries.apply(op, checks, writes).await
    }
}

fn settings(stanza: &str) -> Settings {
    let pairs = stanza.split(' ').filter_map(|pair| pair.split_once('='));
    Settings::new(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

/// Opens a plugin, and returns "a lock", "no lock" or the error.
async fn outcome(plugin: &dyn Provider, lockless: Option<Properties>, stanza: &str) -> String {
    match super::open(plugin, lockless, settings(stanza)).await {
        Ok(opened) if opened.ha_lock.is_some() => "a lock".to_owned(),
        Ok(_) => "no lock".to_owned(),
        Err(error) => error.message,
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
        let found = outcome(&plugin, None, stanza).await;
        assert!(found.contains(want), "{stanza}: {found}");
    }
}

#[tokio::test]
async fn a_shared_storage_that_can_swap_gets_the_lock_of_the_server() {
    let (basic, checks) = (Capabilities::basic(), Capabilities::basic().with_checks());
    let refusal = "needs a shared storage that can compare and swap";

    for (capabilities, properties, stanza, want) in [
        (checks, SHARED, "ha_enabled=true", "a lock"),
        (checks, SHARED, "ha_enabled=false", "no lock"),
        (checks, SHARED, "", "no lock"),
        (checks, SHARED, "ha_enabled=true zone=b", "\"zone\" is not known"),
        (basic, SHARED.with_own_key_checks(), "ha_enabled=true", "a lock"),
        (basic, SHARED, "ha_enabled=true", refusal),
        (checks, LOCAL, "ha_enabled=true", refusal),
        (basic, LOCAL.with_own_key_checks(), "ha_enabled=true", refusal),
    ] {
        let found = outcome(&Backend::new(capabilities), Some(properties), stanza).await;
        assert!(found.contains(want), "{capabilities:?}, {properties:?}, {stanza}: {found}");
    }
}

#[tokio::test]
async fn the_lock_of_the_server_is_an_entry_of_the_storage() {
    let op = || Op::within(Duration::from_millis(50));

    for knows_setting in [false, true] {
        let backend = Backend { knows_setting, ..Backend::new(Capabilities::basic()) };
        let open = async || {
            let lockless = Some(SHARED.with_own_key_checks());
            let opened = super::open(&backend, lockless, settings("ha_enabled=true")).await;
            opened.unwrap().ha_lock.unwrap()
        };
        let (first, second) = (open().await, open().await);

        assert_eq!(first.acquire(Op::within(TTL), LOCK_KEY, "one", TTL).await, Ok(Some(TTL)));
        assert_eq!(second.acquire(op(), LOCK_KEY, "two", TTL).await, Ok(None));
        assert!(backend.get(op(), LOCK_KEY).await.unwrap().is_some());

        first.release(Op::within(TTL), LOCK_KEY, "one").await.unwrap();
        assert_eq!(second.acquire(Op::within(TTL), LOCK_KEY, "two", TTL).await, Ok(Some(TTL)));
    }
}

/// Nodes that used different locks for the same stanza would not exclude each other.
#[tokio::test]
async fn a_plugin_with_its_own_lock_never_gets_that_of_the_server() {
    let backend = Backend::new(Capabilities::basic().with_checks());
    let found = outcome(&backend, None, "ha_enabled=true").await;
    assert!(found.contains("\"ha_enabled\" is not known"), "{found}");

    let backend = Backend { knows_setting: true, ..backend };
    assert_eq!(outcome(&backend, None, "ha_enabled=true").await, "no lock");

    // The plugin's lock grants nothing, unlike that of the server.
    let backend = Backend { has_lock: true, ..backend };
    for lockless in [None, Some(SHARED)] {
        let opened = super::open(&backend, lockless, settings("ha_enabled=true")).await.unwrap();
        let lock = opened.ha_lock.unwrap();
        assert_eq!(lock.acquire(Op::within(TTL), LOCK_KEY, "one", TTL).await, Ok(None));
    }
}
