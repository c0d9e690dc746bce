//! Finds the probes that the stored data of all namespaces asks for. No namespace is loaded.

use std::{
    collections::BTreeMap,
    future::ready,
    hash::{DefaultHasher, Hash, Hasher},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use activation::{detached_catalog, hold::Restored, is_in_every_build};
use audit::DeviceTrial;
use backup::Archives;
use barrier::Barrier;
use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all},
};
use logical::{
    Code, Dependency, DependencyCheck, Error, MountInfo, Namespace, Parse, PluginId, PrefixView,
    ProbeKind, Program, Programs, Result, View, read_each,
};
use mount::{BackendCatalog, MountClass, MountRecord, TransactionView};
use parking_lot::Mutex;
use sys::{NAMESPACE_RECORDS, NamespaceRecord};

use super::{
    Key, Probe, Verdict,
    view::{EarlierReads, ScanView},
};
use crate::facts::{Facts, state::State};

/// Maximum number of probes to which a mount or a plugin adds one. A further entry reports that a
/// limit was exceeded.
const PROBES_MAX: usize = 511;
/// Number of probes from which no database, server or file is added, so that these cannot displace
/// plugins.
const RESOURCES_MAX: usize = 384;
/// Number of concurrent reads. It is small, because each node repeats the scan, and would keep a
/// connection to the storage backend open for each read.
const READS_MAX: usize = 8;

/// Periods after which an unchanged probe runs again.
const FILE_SECONDS: i64 = 10;
const NETWORK_SECONDS: i64 = 10 * 60;
const PLUGIN_SECONDS: i64 = 60 * 60;

type Mounts = Vec<(MountClass, MountRecord)>;

/// The result of a scan.
pub(super) struct Scanned {
    pub(super) probes: BTreeMap<Key, Probe>,
    /// Number of storage calls.
    pub(super) reads: u32,
}

/// The program of an external plugin.
struct FoundProgram {
    programs: Arc<dyn Programs>,
    program: Program,
    fingerprint: u64,
}

struct Scan<'a> {
    facts: &'a Facts,
    root: &'a dyn View,
    catalog: Arc<BackendCatalog>,
    /// Whether the cluster is a held copy, or the server has the flag `-hold`. No probe then starts
    /// a plugin or contacts the server of a mount. Audit devices are still probed.
    is_held: bool,
    found: BTreeMap<Key, Probe>,
}

/// Finds the probes. All nodes read in the same order, so they choose the same subjects.
pub(super) async fn scan(
    facts: &Facts,
    archives: &Archives,
    barrier: &Barrier,
    earlier: &Mutex<EarlierReads>,
) -> Result<Scanned> {
    let is_standby = matches!(**facts.state.load(), State::Standby(_));
    let transaction = barrier.begin();
    let view = ScanView {
        barrier,
        inner: TransactionView(&transaction),
        outdated_cache: if is_standby { facts.cache.as_deref() } else { None },
        earlier,
        reads: AtomicU32::new(0),
    };

    let known = earlier.lock().is_held_copy;
    let is_held_copy = match known {
        Some(known) => known,
        None => archives.restored().await?.is_some_and(Restored::holds_work),
    };
    earlier.lock().is_held_copy = Some(is_held_copy);
    let is_held = is_held_copy || facts.hold_flag.lock().is_some();

    let catalog = detached_catalog((facts.settings.backend_types)());
    let mut scan = Scan { facts, root: &view, catalog, is_held, found: BTreeMap::new() };
    scan.add_audit_devices().await?;
    scan.add_mounts(&Namespace::root(), read_mounts(&view, READS_MAX).await?).await?;

    let uuids = view.list(NAMESPACE_RECORDS, "", 0).await?.keys;
    for part in uuids.chunks(READS_MAX) {
        let reads: Vec<_> = part.iter().map(|uuid| read_namespace(&view, uuid).boxed()).collect();
        for read in join_all(reads).await {
            if let Some((namespace, mounts)) = read? {
                scan.add_mounts(&namespace, mounts).await?;
            }
        }
    }
    Ok(Scanned { probes: scan.found, reads: view.reads.load(Ordering::Relaxed) })
}

async fn read_namespace(root: &dyn View, uuid: &str) -> Result<Option<(Namespace, Mounts)>> {
    let record = Error::unless_damaged(NamespaceRecord::by_uuid(root, uuid).await)?.flatten();
    let Some(record) = record.filter(|it| it.deleted.is_none()) else { return Ok(None) };
    let namespace = record.namespace();
    let mounts = read_mounts(&PrefixView::new(root, namespace.storage_prefix()), 1).await?;
    Ok(Some((namespace, mounts)))
}

async fn read_mounts(view: &dyn View, at_once: usize) -> Result<Mounts> {
    let mut mounts = Vec::new();
    for class in [MountClass::Secret, MountClass::Auth] {
        let uuids = view.list(class.records(), "", 0).await?.keys;
        for part in uuids.chunks(at_once) {
            let records = read_each(part, |uuid| async move {
                let key = format!("{}{uuid}", class.records());
                let value = Error::unless_damaged(view.get(&key).await)?.flatten();
                value.map(|value| MountRecord::parse(&key, value)).transpose()
            });
            mounts.extend(records.await?.into_iter().map(|record| (class, record)));
        }
    }

    mounts.retain(|(_, record)| !record.is_staging());
    mounts.sort_by(|(_, one), (_, other)| one.path.cmp(&other.path));
    Ok(mounts)
}

impl Scan<'_> {
    async fn add_audit_devices(&mut self) -> Result<()> {
        let declared = self.facts.declared_audit.load_full();
        let limits = &self.facts.settings.audit_restrictions;

        for trial in DeviceTrial::all(self.root, &declared, limits).await? {
            let record = &trial.record;
            let probe = Probe {
                subject: record.path.clone(),
                revision: if trial.limits.is_some() { digest(&record.uuid) } else { String::new() },
                fingerprint: hash((&record.uuid, &record.kind, &record.options)),
                period_seconds: if record.kind == "file" { FILE_SECONDS } else { NETWORK_SECONDS },
                check: trial.reach().map(Verdict::of).boxed(),
            };
            self.found.insert(Key { kind: ProbeKind::Audit, id: probe.subject.clone() }, probe);
        }
        Ok(())
    }

    async fn add_mounts(&mut self, namespace: &Namespace, mounts: Mounts) -> Result<()> {
        for (class, record) in mounts {
            let info = self.mount_info(namespace, class, &record);
            let prefix =
                namespace.storage_prefix() + &mount::mount::data_prefix(class, &record.uuid);

            for dependency in self.dependencies(class, record, prefix, &info).await? {
                match dependency {
                    Dependency::Plugin(plugin) => self.add_plugin(plugin, &info, namespace).await?,
                    Dependency::Resource { kind, path, settings, check } => {
                        let subject = format!("{}{path}", info.path);
                        self.add_resource(Key { kind, id: digest(&settings) }, subject, check);
                    }
                }
            }
        }
        Ok(())
    }

    fn mount_info(
        &self,
        namespace: &Namespace,
        class: MountClass,
        record: &MountRecord,
    ) -> MountInfo {
        let settings = &self.facts.settings;
        MountInfo {
            path: format!("{}{}{}", namespace.path, class.prefix(), record.path),
            kind: record.kind.clone(),
            options: record.options.clone().unwrap_or_default(),
            default_ttl: settings.ttls.default,
            max_ttl: settings.ttls.max,
            denies_server_identity: settings.disable_server_identity_in_namespaces
                && !namespace.is_root(),
            ..MountInfo::default()
        }
    }

    /// Returns what a mount needs, and notes whether this build has its type.
    async fn dependencies(
        &mut self,
        class: MountClass,
        record: MountRecord,
        prefix: String,
        info: &MountInfo,
    ) -> Result<Vec<Dependency>> {
        if record.is_external {
            let plugin = PluginId {
                kind: class.into(),
                name: record.kind,
                version: record.config.plugin_version,
            };
            return Ok(vec![Dependency::Plugin(plugin)]);
        }

        let opened = match self.catalog.find(class, &record.kind) {
            Some(kind) if is_in_every_build(kind) => return Ok(Vec::new()),
            Some(kind) => (kind.open)(&record),
            None => Err(Error::invalid(format!(
                "this binary lacks the type {:?}; install one that has it",
                record.kind
            ))),
        };
        let (backend, result) = match opened {
            Ok(backend) => (Some(backend), Ok(())),
            Err(error) => (None, Err(error)),
        };

        let id = digest(&format!("{} {}", class.name(), record.kind));
        let key = Key { kind: ProbeKind::Mount, id };
        if self.has_room_for(&key, PROBES_MAX) {
            self.add_verdict(key, info.path.clone(), Verdict::of(result));
        }

        let Some(backend) = backend else { return Ok(Vec::new()) };
        let found = backend.dependencies(&PrefixView::new(self.root, prefix), info).await;
        Ok(Error::unless_damaged(found)?.unwrap_or_default())
    }

    /// Adds one probe for each version of a plugin. Child namespaces share a second one, because they may
    /// not be allowed to run a plugin with certain grants.
    async fn add_plugin(
        &mut self,
        plugin: PluginId,
        mount: &MountInfo,
        namespace: &Namespace,
    ) -> Result<()> {
        let key = Key { kind: ProbeKind::Plugin, id: plugin_revision(&plugin, namespace) };
        if !self.has_room_for(&key, PROBES_MAX) {
            return Ok(());
        }

        let name = format!("{} {}", plugin.name, plugin.version);
        let subject = format!("{} of the mount {}", name.trim_end(), mount.path);
        match find_program(self.facts, self.root, &plugin).await {
            Ok(found) => {
                let fingerprint = hash((found.fingerprint, &mount.options, self.is_held));
                let check = if self.is_held {
                    check_held_plugin(found).boxed()
                } else {
                    try_plugin(found, mount.clone()).boxed()
                };
                self.add(key, subject, fingerprint, PLUGIN_SECONDS, check);
            }
            Err(error) if error.code == Code::InvalidRequest || error.damaged_key().is_some() => {
                self.add_verdict(key, subject, Verdict::of(Err(error)));
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Adds the probe of a database, server or file. The key covers all its settings, so the
    /// fingerprint is always 0.
    fn add_resource(&mut self, key: Key, subject: String, check: DependencyCheck) {
        if !self.has_room_for(&key, RESOURCES_MAX) {
            return;
        }

        let check = check.map(Verdict::of).boxed();
        match key.kind {
            ProbeKind::File => self.add(key, subject, 0, FILE_SECONDS, check),
            _ if self.is_held => self.add_verdict(key, subject, Verdict::held()),
            _ => self.add(key, subject, 0, NETWORK_SECONDS, check),
        }
    }

    /// Reports whether a probe is new, and within a limit. If the limit is exceeded, adds an entry
    /// that tells the operator so.
    fn has_room_for(&mut self, key: &Key, limit: usize) -> bool {
        if self.found.contains_key(key) {
            return false;
        }
        if self.found.len() < limit {
            return true;
        }

        let reason =
            format!("the mounts use more than {RESOURCES_MAX} different plugins and servers");
        self.add_verdict(
            Key { kind: ProbeKind::Mount, id: "limit".to_owned() },
            "table".to_owned(),
            Verdict::NotChecked(reason),
        );
        false
    }

    /// Adds a probe whose result the scan knows already.
    fn add_verdict(&mut self, key: Key, subject: String, verdict: Verdict) {
        let fingerprint = hash(&verdict);
        self.add(key, subject, fingerprint, PLUGIN_SECONDS, ready(verdict).boxed());
    }

    fn add(
        &mut self,
        key: Key,
        subject: String,
        fingerprint: u64,
        period_seconds: i64,
        check: BoxFuture<'static, Verdict>,
    ) {
        let revision = key.id.clone();
        self.found.insert(key, Probe { subject, revision, fingerprint, period_seconds, check });
    }
}

/// Returns the revision of the probe that covers a plugin in the root namespace, or in the others.
pub(super) fn plugin_revision(plugin: &PluginId, namespace: &Namespace) -> String {
    let is_in_root = namespace.is_root();
    digest(&format!("{} {} {} {is_in_root}", plugin.kind.name(), plugin.name, plugin.version))
}

/// Looks a plugin up as its mount would.
async fn find_program(facts: &Facts, root: &dyn View, plugin: &PluginId) -> Result<FoundProgram> {
    let PluginId { kind, name, version } = plugin;
    let programs = facts.settings.programs.clone();
    let programs = programs.ok_or_else(|| Program::not_found(*kind, name, version))?;
    let program = mount::programs::find(root, &*programs, *kind, name, version).await?;
    let fingerprint = programs.fingerprint(&program).await?;
    Ok(FoundProgram { programs, program, fingerprint })
}

/// Starts a plugin on an empty storage in memory, so that it knows no other system.
async fn try_plugin(found: FoundProgram, mount: MountInfo) -> Verdict {
    Verdict::of(found.programs.try_out(&found.program, mount).await.map(drop))
}

/// Checks only the file of a plugin, because a cluster on hold starts no plugin.
async fn check_held_plugin(found: FoundProgram) -> Verdict {
    match found.programs.check_file(&found.program).await {
        Ok(()) => Verdict::held(),
        failed => Verdict::of(failed),
    }
}

/// Returns a short digest that is the same in all builds.
fn digest(text: &str) -> String {
    let digest = crypto::sha256(text.as_bytes());
    format!("{:016x}", digest.first_chunk::<8>().map_or(0, |head| u64::from_be_bytes(*head)))
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
