//! The scripted provider, with its storage, HA lock and seal.

use std::{sync::Arc, time::Duration};

use plugin_api::{
    Account, Blob, Capabilities, Check, ClusteredStorage, Declaration, Entry, ErrorKind, Existing,
    HaLock, Op, Opened, Page, Placement, Properties, Provider, Result, Seal, SealStatus, Secret,
    Setting, SettingType, Settings, Storage, Transport, Version, WrapMode, Write, async_trait,
    settings::optional,
};

use crate::{
    cluster::ScriptedCluster,
    script::{REPORT, Script},
    values::Values,
};

/// The setting with which `open` always succeeds, and returns all contracts without limits.
pub(crate) const UNLIMITED: &str = "unlimited";

const SETTINGS: &[Setting] = &[
    optional("token", "A \"token\".").secret().credential().resolved(),
    optional("path", "").or("größe").of_type(SettingType::File),
];
const PROPERTIES: Properties = Properties::new(Placement::Shared)
    .with_directory("path")
    .with_spare_directory("")
    .without_group_commit();

pub(crate) const DECLARATION: Declaration = Declaration::new("Scripted answers.", SETTINGS)
    .with_properties(PROPERTIES)
    .with_wrap_mode(WrapMode::Envelope)
    .with_retry_of_rejected_credentials(false);
pub(crate) const CLUSTERED: Declaration =
    DECLARATION.with_properties(Properties::new(Placement::Clustered));

pub(crate) struct ScriptedProvider;

/// An open instance of the scripted provider.
pub(crate) struct Scripted {
    script: Arc<Script>,
    capabilities: Capabilities,
    renews_in_any_order: bool,
    cluster: Option<ScriptedCluster>,
}

#[async_trait]
impl Provider for ScriptedProvider {
    fn name(&self) -> &str {
        "scripted"
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        open("open", settings, None)
    }

    async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        open("open_clustered", settings, Some(transport))
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        let mut values = Script::new("account", &settings).answer("account", &[])?;
        Ok(values.maybe(Values::account))
    }

    fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        let mut values = Script::new("inspect", &settings).answer("inspect", &[])?;
        Ok(values.maybe(Values::capabilities))
    }

    async fn open_existing(&self, settings: Settings) -> Result<Existing> {
        let mut values = Script::new("tables", &settings).answer("tables", &[])?;
        if values.flag() {
            return Ok(Existing::NoTables(values.capabilities()));
        }
        open("open_existing", settings, None).map(Existing::Open)
    }
}

fn open(
    method: &str,
    mut settings: Settings,
    transport: Option<Arc<dyn Transport>>,
) -> Result<Opened> {
    let script = Arc::new(Script::new(method, &settings));
    let mut instance = Scripted::new(script.clone());
    let mut has_lock = true;

    if settings.take(UNLIMITED).is_none() {
        let mut values = script.answer(method, &[])?;
        instance.capabilities = values.capabilities();
        has_lock = values.flag();
    }

    instance.capabilities.clustered = transport.is_some();
    instance.cluster = transport.map(|transport| ScriptedCluster::new(script, transport));

    let instance = Arc::new(instance);
    Ok(Opened {
        storage: Some(instance.clone()),
        ha_lock: if has_lock { Some(instance.clone()) } else { None },
        seal: Some(instance),
    })
}

impl Scripted {
    /// Returns an instance without limits.
    pub(crate) fn new(script: Arc<Script>) -> Self {
        let capabilities = Capabilities::basic().with_batches(8, usize::MAX).with_checks();
        let renews_in_any_order = script.values().flag();
        Self { script, capabilities, renews_in_any_order, cluster: None }
    }

    fn grant(&self, op: Op, names: [&str; 3], ttl: Duration) -> Result<Option<Duration>> {
        let [method, key, owner] = names;
        self.script.record_duration(ttl);

        let mut values = self.script.call(op, method, &[key.as_bytes(), owner.as_bytes()])?;
        Ok(values.maybe(|values| values.duration().min(ttl)))
    }
}

#[async_trait]
impl Storage for Scripted {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        if key == REPORT {
            let value = self.script.report().encode().into();
            return Ok(Some(Entry { value, version: 1.into() }));
        }

        let mut values = self.script.call(op, "get", &[key.as_bytes()])?;
        Ok(values.maybe(|it| Entry { value: it.bytes(1 << 20).into(), version: it.version() }))
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.script.record_limit(limit);
        let mut values = self.script.call(op, "list", &[prefix.as_bytes(), after.as_bytes()])?;

        let names = ["\n", "a", "a/", "größe", "🔑/"].into_iter();
        let names = names.filter(|name| *name > after && values.flag());
        let names = names.take(if limit == 0 { usize::MAX } else { limit });

        let keys: Vec<String> = names.map(str::to_owned).collect();
        Ok(Page { more: !keys.is_empty() && values.flag(), keys })
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let script = &self.script;
        script.record_deadline(op);

        for check in checks {
            match check {
                Check::Absent(key) => script.record("absent", &[key.as_bytes()]),
                Check::VersionIs(key, version) => {
                    script.record("version is", &[key.as_bytes(), version.as_bytes()]);
                }
            }
        }
        for write in writes {
            match write {
                Write::Put(key, value) => script.record("put", &[key.as_bytes(), value]),
                Write::Delete(key) => script.record("delete", &[key.as_bytes()]),
            }
        }

        let mut values = script.answer("apply", &[]).map_err(|mut error| {
            let last_check = (checks.len() as u32).checked_sub(1);
            error.failed_check = last_check.filter(|_| error.kind == ErrorKind::Conflict);
            error
        })?;
        let version = |write: &Write| match write {
            Write::Put(..) => values.version(),
            Write::Delete(_) => Version::NONE,
        };
        Ok(writes.iter().map(version).collect())
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.script.call(op, "health", &[]).map(drop)
    }

    async fn close(&self) -> Result<()> {
        self.script.answer("close", &[]).map(drop)
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        Some(self.cluster.as_ref()?)
    }
}

#[async_trait]
impl HaLock for Scripted {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        self.grant(op, ["acquire", key, owner], ttl)
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        self.grant(op, ["renew", key, owner], ttl)
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        self.script.call(op, "release", &[key.as_bytes(), owner.as_bytes()]).map(drop)
    }

    fn renews_in_any_order(&self) -> bool {
        self.renews_in_any_order
    }
}

#[async_trait]
impl Seal for Scripted {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let mut values = self.script.call(op, "status", &[])?;
        Ok(SealStatus { healthy: values.flag(), key_id: values.text(), detail: values.line() })
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        Ok(self.script.call(op, "wrap", &[plaintext.expose(), aad])?.blob())
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let Blob { ciphertext, iv, key_id, mechanism } = blob;
        let arguments = [ciphertext, iv, key_id.as_bytes(), &mechanism.to_le_bytes(), aad];
        Ok(self.script.call(op, "unwrap", &arguments)?.bytes(1 << 20).into())
    }
}
