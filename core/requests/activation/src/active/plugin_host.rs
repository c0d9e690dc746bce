//! What an activation does for the external plugin of a mount: its storage, and facts about the server.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use access::WrapRequest;
use async_trait::async_trait;
use barrier::Transaction;
use bytes::Bytes;
use crypto::Secret;
use identity::{EntityAlias, Profile};
use logical::{
    AliasFacts, Backend, Code, Data, DatabaseHost, EntityFacts, Envelope, Error, HostFacts,
    MountInfo, NamedFacts, Namespace, Page, PluginHost, PluginId, PluginMount, PrefixView,
    ProcessHost, Program, ProgramKind, Programs, Response, Result, View, Wrap, WrapInfo,
};
use mount::{BackendType, MountClass, MountRecord, MountTable, TransactionView, programs};
use outlined::outlined;
use sdk::PasswordPolicy;

use crate::{
    active::{
        Active,
        hold::{Reasons, recovered},
        namespaces::{NamespaceState, SharedServices, WriteOrigin},
    },
    errors::no_longer_active,
};

/// The activation whose mounts may run plugins. It stays empty on a standby.
pub(crate) type ActiveSlot = Arc<OnceLock<Weak<Active>>>;

/// Reports whether a hold stops a plugin.
type IsHeld = fn(&Reasons) -> bool;

/// What the plugins of one namespace have in common.
struct NamespaceHost {
    active: ActiveSlot,
    programs: Arc<dyn Programs>,
    namespace: Namespace,
    /// A random name, so that no other namespace or activation shares a process.
    group: String,
    denies_server_identity: bool,
}

/// The host of one mount. A process must not keep the keys alive, so it holds the activation weakly.
struct MountHost {
    namespace_host: Arc<NamespaceHost>,
    class: MountClass,
    record: MountRecord,
    /// Storage prefix of the mount's data, within its namespace.
    prefix: String,
}

/// What one call of a plugin to its host works with.
struct HostCall {
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
    transaction: Transaction,
}

/// Returns the types that open the mounts of external plugins in a namespace, and gives database
/// plugins to the `built_in` types that use them.
pub(crate) fn backend_types(
    namespace: &Namespace,
    shared: &SharedServices,
    denies_server_identity: bool,
    built_in: &mut [BackendType],
) -> Vec<BackendType> {
    let Some(programs) = shared.settings.programs.clone() else { return Vec::new() };
    let namespace_host = Arc::new(NamespaceHost {
        active: Arc::clone(&shared.active),
        programs,
        namespace: namespace.clone(),
        group: crypto::random::uuid(),
        denies_server_identity,
    });

    for kind in built_in {
        if let Some(open) = kind.open_with_plugins {
            let namespace_host = Arc::clone(&namespace_host);
            kind.open = Box::new(move |_| {
                Ok(open(namespace_host.programs.databases(namespace_host.clone())))
            });
        }
    }

    vec![
        namespace_host.backend_type(MountClass::Secret),
        namespace_host.backend_type(MountClass::Auth),
    ]
}

// === impl NamespaceHost ===

impl NamespaceHost {
    /// Returns the type of all mounts of a class that have an external plugin.
    fn backend_type(self: &Arc<Self>, class: MountClass) -> BackendType {
        let namespace_host = Arc::clone(self);
        BackendType::new(
            "plugin",
            class,
            "",
            Box::new(move |record| Ok(namespace_host.open(class, record))),
        )
    }

    /// Returns the backend of a mount, with its own host.
    fn open(self: &Arc<Self>, class: MountClass, record: &MountRecord) -> Arc<dyn Backend> {
        let plugin = PluginId {
            kind: class.into(),
            name: record.kind.clone(),
            version: record.config.plugin_version.clone(),
        };
        let uuid = if record.plugin_uuid.is_empty() { &record.uuid } else { &record.plugin_uuid };
        let options = record.options.clone().unwrap_or_default();
        let mount = PluginMount { plugin, uuid: uuid.clone(), options };

        let prefix = mount::mount::data_prefix(class, &record.uuid);
        let host =
            MountHost { namespace_host: Arc::clone(self), class, record: record.clone(), prefix };
        self.programs.open(mount, Arc::new(host))
    }

    fn active(&self) -> Result<Arc<Active>> {
        self.active.get().and_then(Weak::upgrade).ok_or_else(no_longer_active)
    }

    /// Fails if the activation has ended, or if `is_held` applies to its hold.
    fn check_unless_held(&self, is_held: IsHeld) -> Result<()> {
        let active = self.active()?;

        // The timers of a plugin can change other systems at any time.
        let reasons = active.hold().reasons();
        if is_held(&reasons) {
            let text = format!("no external plugin runs, because {}", reasons.describe());
            return Err(Error::new(Code::Unavailable, text));
        }

        // While the lease has only lapsed, the supervisor freezes the plugin.
        match active.leader_lease.state() {
            ha::LeaderLeaseState::Ended => Err(no_longer_active()),
            _ => Ok(()),
        }
    }

    /// Waits until the activation ends, or until `is_held` applies to its hold.
    async fn ended_or_held(&self, is_held: IsHeld) {
        let Ok(active) = self.active() else { return };
        let lease = Arc::clone(&active.leader_lease);
        let hold = Arc::clone(&active.namespaces.shared.hold);
        // The wait must not keep the activation alive.
        drop(active);

        tokio::select! {
            () = lease.ended() => {}
            () = hold.until(is_held) => {}
        }
    }
}

#[async_trait]
#[outlined]
impl ProcessHost for NamespaceHost {
    fn group(&self) -> &str {
        &self.group
    }

    fn check_may_run(&self) -> Result<()> {
        self.check_unless_held(Reasons::holds_requests)
    }

    async fn must_end(&self) {
        self.ended_or_held(Reasons::holds_requests).await;
    }

    fn time_left(&self) -> Option<Duration> {
        self.active().map_or(Some(Duration::ZERO), |active| active.leader_lease.remaining())
    }
}

#[async_trait]
#[outlined]
impl DatabaseHost for NamespaceHost {
    async fn versions(&self, name: &str) -> Result<Vec<Program>> {
        let transaction = self.active()?.begin();
        let root = TransactionView(&transaction);
        programs::versions(&root, &*self.programs, ProgramKind::Database, name).await
    }

    fn denies_server_identity(&self) -> bool {
        self.denies_server_identity
    }
}

// === impl MountHost ===

impl MountHost {
    fn active(&self) -> Result<Arc<Active>> {
        self.namespace_host.active()
    }

    /// Returns the test for the holds that stop this mount's plugin.
    fn hold_test(&self) -> IsHeld {
        match self.class {
            MountClass::Auth => Reasons::stops_auth_plugins,
            MountClass::Secret => Reasons::holds_requests,
        }
    }

    fn namespace(&self, active: &Active) -> Result<Arc<NamespaceState>> {
        active
            .namespaces
            .if_loaded(&self.namespace_host.namespace.uuid)
            .ok_or_else(sys::namespace_not_found)
    }

    fn begin(&self) -> Result<HostCall> {
        let active = self.active()?;
        let namespace = self.namespace(&active)?;
        let transaction = active.begin();
        Ok(HostCall { active, namespace, transaction })
    }

    /// Fails if the mount was recovered from a snapshot, and nobody has released it yet.
    fn check_released(&self) -> Result<()> {
        if !self.record.is_held {
            return Ok(());
        }

        // A release keeps the backend, so `self.record` may be outdated.
        let namespace = self.namespace(&*self.active()?)?;
        match namespace.mounts.by_data_prefix(&self.prefix) {
            Some(mount) if mount.record.is_held => {
                let reason = recovered::reason(mount.path());
                Err(Error::new(Code::Unavailable, format!("the plugin does not run: {reason}")))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Stores or deletes an entry in one transaction. The caller retries after a conflict.
    async fn write_once(&self, key: &str, value: Option<Bytes>) -> Result<()> {
        let HostCall { active, namespace, transaction } = self.begin()?;
        let view = namespace.view(&transaction);
        programs::check_has_data(&view, self.class, &self.record.uuid).await?;

        let own = PrefixView::new(&view, self.prefix.as_str());
        match value {
            Some(value) => own.put(key, value)?,
            None => own.delete(key)?,
        }

        namespace.admit(&transaction, WriteOrigin::Background).await?;
        active.commit(transaction).await
    }
}

#[async_trait]
#[outlined]
impl ProcessHost for MountHost {
    fn group(&self) -> &str {
        self.namespace_host.group()
    }

    fn check_may_run(&self) -> Result<()> {
        if !self.active()?.roles.owns_shared_data() && !self.record.local {
            return Err(Error::invalid(
                "a performance secondary runs external plugins only for local mounts; send the \
                 request to the primary",
            ));
        }

        self.check_released()?;
        self.namespace_host.check_unless_held(self.hold_test())
    }

    async fn must_end(&self) {
        self.namespace_host.ended_or_held(self.hold_test()).await;
    }

    fn time_left(&self) -> Option<Duration> {
        self.namespace_host.time_left()
    }
}

#[async_trait]
#[outlined]
impl PluginHost for MountHost {
    async fn program(&self) -> Result<Program> {
        let transaction = self.active()?.begin();
        let root = TransactionView(&transaction);

        let record = &self.record;
        let version = &record.config.plugin_version;
        programs::find(
            &root,
            &*self.namespace_host.programs,
            self.class.into(),
            &record.kind,
            version,
        )
        .await
    }

    fn namespace_path(&self) -> String {
        self.namespace_host.namespace.path.to_string()
    }

    fn facts(&self) -> Result<HostFacts> {
        let active = self.active()?;
        let mounts = &self.namespace(&active)?.mounts;
        let enabled = mounts.by_data_prefix(&self.prefix);

        Ok(HostFacts {
            is_local: self.record.local,
            is_removed: enabled.is_none(),
            mount: match enabled {
                Some(mount) => mount.info.clone(),
                None => info_of_removed(mounts),
            },
            namespace_id: self.namespace_host.namespace.id.to_string(),
            cluster_name: active.cluster.name.clone(),
            cluster_id: active.cluster.id.clone(),
        })
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        let HostCall { active, namespace, transaction } = self.begin()?;
        let view = namespace.view(&transaction);
        active.if_still_active(PrefixView::new(&view, self.prefix.as_str()).peek(key).await).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let HostCall { active, namespace, transaction } = self.begin()?;
        let view = namespace.view(&transaction);
        let page = PrefixView::new(&view, self.prefix.as_str()).list(prefix, after, limit).await;
        active.if_still_active(page).await
    }

    async fn write(&self, key: &str, value: Option<Bytes>) -> Result<()> {
        mount::retry_conflicts(|_| self.write_once(key, value.clone())).await
    }

    async fn entity(&self, id: &str) -> Result<Option<EntityFacts>> {
        let HostCall { active, namespace, transaction } = self.begin()?;
        let view = namespace.view(&transaction);
        let profile =
            active.if_still_active(namespace.access.identities.profile(&view, id).await).await?;
        Ok(profile.map(|profile| entity_facts(&profile, &namespace)))
    }

    async fn password(&self, policy: &str) -> Result<Secret<String>> {
        let HostCall { namespace, transaction, .. } = self.begin()?;
        let found = PasswordPolicy::named(&namespace.view(&transaction), policy).await?;
        match found {
            Some(found) => Ok(found.generate()),
            None => Err(Error::invalid(format!("the password policy {policy:?} does not exist"))),
        }
    }

    async fn wrap(&self, data: Data, wrap: Wrap) -> Result<WrapInfo> {
        let HostCall { active, namespace, transaction } = self.begin()?;
        let envelope = Envelope { request_id: "", response: &Response::data(data) };
        let body = serde_json::to_string(&envelope).map_err(Error::internal)?;

        let request = WrapRequest {
            body: &body,
            is_locked: false,
            path: "sys/wrapping/wrap",
            wrap,
            wrapped_accessor: "",
            address: &active.address,
            now: active.clock.now(),
        };
        let info = namespace.access.wrapping.wrap(&namespace.view(&transaction), request).await?;

        namespace.admit(&transaction, WriteOrigin::Request).await?;
        active.commit(transaction).await.map(|()| info)
    }
}

/// Returns what a plugin learns about its mount after the removal.
fn info_of_removed(mounts: &MountTable) -> MountInfo {
    let ttls = mounts.system_ttls();
    MountInfo {
        default_ttl: ttls.default,
        max_ttl: ttls.max,
        denies_server_identity: mounts.denies_server_identity(),
        ..MountInfo::default()
    }
}

fn entity_facts(profile: &Profile, namespace: &NamespaceState) -> EntityFacts {
    let Profile { entity, groups, .. } = profile;
    EntityFacts {
        own: named_facts(&entity.id, &entity.name, &entity.metadata),
        is_disabled: entity.disabled,
        aliases: entity.aliases.iter().map(|alias| alias_facts(alias, namespace)).collect(),
        groups: groups.iter().map(|it| named_facts(&it.id, &it.name, &it.metadata)).collect(),
    }
}

fn alias_facts(alias: &EntityAlias, namespace: &NamespaceState) -> AliasFacts {
    let method = namespace.mounts.by_accessor(&alias.mount_accessor);
    AliasFacts {
        own: named_facts(&alias.id, &alias.name, &alias.metadata),
        custom_metadata: alias.custom_metadata.clone(),
        mount_accessor: alias.mount_accessor.clone(),
        is_local: method.as_ref().is_some_and(|mount| mount.record.local),
        mount_type: method.map(|mount| mount.record.kind.clone()).unwrap_or_default(),
    }
}

fn named_facts(id: &str, name: &str, metadata: &BTreeMap<String, String>) -> NamedFacts {
    NamedFacts { id: id.to_owned(), name: name.to_owned(), metadata: metadata.clone() }
}
