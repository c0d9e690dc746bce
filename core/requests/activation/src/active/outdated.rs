//! What a node holds in memory of the stored data, and its replacement after changes by others.
//!
//! The commits of a request update the memory in their callbacks. A standby and a performance
//! secondary learn only which keys have changed, and pass them to [`Active::outdate`]. Engines, token
//! roles and the CORS settings hold nothing. Tokens are never replicated to a performance secondary,
//! and a standby does not cache them.
//!
//! In this module, *held* means kept in memory. It has nothing to do with the hold of an
//! activation.

use std::collections::BTreeSet;

use access::{BATCH_KEY_TIMES, BATCH_KEYS, FORMER_KEYS, Policies, is_prefix_revocation};
use audit::Broker;
use identity::Profiles;
use logical::{NAMESPACE_NAMES, Namespace, Result, View};
use mount::{Follower, MountClass, TransactionView, translate};
use quota::Quotas;
use sys::{NAMESPACE_IDS, NAMESPACE_RECORDS, NamespaceRecord};

use crate::active::{Active, namespaces::NamespaceState, removals::mount_of_counter};

/// Storage key of the encryption keys.
const KEYRING: &str = "core/keyring";

/// Stored data that a request uses without a read in its transaction.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Held<'k> {
    Keyring,
    /// The keys of batch tokens that replicated clusters share.
    BatchKeys,
    Quotas,
    /// An audit device, or the list of audited headers.
    Audit,
    /// The record of the namespace with this UUID, which has its lock.
    Namespace(&'k str),
    /// The name or ID of a namespace. Requests read these before their transaction begins.
    NamespaceIndex,
    /// The mount with this UUID.
    Mount(MountClass, &'k str),
    /// The policy with this name.
    Policy(&'k str),
    /// The unfinished revocations of lease prefixes.
    RevokedPrefixes,
    /// The cached tokens, which depend on the counter of removals with this key.
    Removals(&'k str),
    /// Entities with their groups.
    Profiles(Profiles<'k>),
}

/// A storage key of which the memory holds something.
#[derive(Clone, Copy)]
pub(crate) struct HeldKey<'k> {
    key: &'k str,
    /// UUID of the key's namespace, which is empty for the root.
    namespace: &'k str,
    pub(crate) held: Held<'k>,
}

impl Active {
    /// Returns what the memory keeps of a storage key, or `None` if a change of the key outdates
    /// nothing.
    pub(crate) fn held<'k>(&self, key: &'k str) -> Option<HeldKey<'k>> {
        let (namespace, inner) = Namespace::split_key(key);
        let held = match namespace {
            "" => held_in_root(inner).or_else(|| held_in_namespace(inner)),
            _ => held_in_namespace(inner),
        };
        let held = held.or_else(|| self.held_profiles(namespace, inner))?;
        Some(HeldKey { key, namespace, held })
    }

    /// Classifies the keys of an identity mount. A namespace has no profiles before it is loaded.
    fn held_profiles<'k>(&self, namespace: &str, key: &'k str) -> Option<Held<'k>> {
        self.namespaces.if_loaded(namespace)?.access.identities.dependents(key).map(Held::Profiles)
    }

    /// Replaces what these changed storage keys outdate in memory. Leases, workers, counts of quotas
    /// and all unchanged backends continue.
    ///
    /// Reads must already return the new values, and only one call may run at a time. After an error,
    /// the memory is outdated until another call with these keys succeeds.
    pub async fn outdate(&self, keys: &[&str]) -> Result<()> {
        let keys: BTreeSet<&str> = keys.iter().copied().collect();
        let changed: Vec<_> = keys.iter().filter_map(|key| self.held(key)).collect();
        if changed.is_empty() {
            return Ok(());
        }

        // The other entries may be encrypted with a new key.
        if !keys_of(&changed, Held::Keyring).is_empty() {
            self.barrier.refresh().await.map_err(translate)?;
        }

        let transaction = self.begin().without_read_checks();
        let root = TransactionView(&transaction);
        self.refresh_shared_services(&root, &changed).await?;
        self.remove_deleted_namespaces(&root, &changed).await?;
        self.commit(transaction).await?;

        let uuids: BTreeSet<&str> = changed.iter().map(|it| it.namespace).collect();
        for uuid in uuids {
            let Some(namespace) = self.namespaces.after_loading(uuid).await else { continue };
            let own: Vec<Held<'_>> =
                changed.iter().filter(|it| it.namespace == uuid).map(|it| it.held).collect();
            self.outdate_in(&namespace, &own).await?;
        }
        Ok(())
    }

    /// Reads the changed batch keys, quotas and audit devices again.
    async fn refresh_shared_services(
        &self,
        root: &dyn View,
        changed: &[HeldKey<'_>],
    ) -> Result<()> {
        let shared = &self.namespaces.shared;
        if !keys_of(changed, Held::BatchKeys).is_empty() {
            shared.batch_keys.load(root).await?;
        }

        let quotas = keys_of(changed, Held::Quotas);
        if !quotas.is_empty() {
            shared.quotas.refresh(root, &quotas).await?;
        }

        self.audit.refresh(root, &keys_of(changed, Held::Audit)).await?;
        Ok(())
    }

    /// Drops the loaded namespaces whose records are gone, when the transaction of `root` commits.
    async fn remove_deleted_namespaces(
        &self,
        root: &dyn View,
        changed: &[HeldKey<'_>],
    ) -> Result<()> {
        for change in changed {
            if let Held::Namespace(uuid) = change.held
                && let Some(namespace) = self.namespaces.after_loading(uuid).await
                && NamespaceRecord::by_uuid(root, uuid).await?.is_none()
            {
                self.namespaces.remove_on_commit(root, &namespace);
            }
        }
        Ok(())
    }

    /// Replaces the policies, profiles, tokens and mounts that have changed in a namespace.
    async fn outdate_in(&self, namespace: &NamespaceState, changed: &[Held<'_>]) -> Result<()> {
        let access = &namespace.access;
        let mut mounts = Vec::new();
        for held in changed {
            match *held {
                Held::Mount(class, uuid) => mounts.push((class, uuid)),
                Held::Policy(name) => access.policies.outdate(name),
                Held::Profiles(profiles) => access.identities.outdate(profiles),
                Held::Removals(key) => self.apply_received_removals(namespace, key),
                _ => {}
            }
        }

        if changed.contains(&Held::RevokedPrefixes) {
            access.tokens.refresh_revoked_prefixes(&namespace.view(&self.begin())).await?;
        }

        if !mounts.is_empty() {
            self.refresh_mounts(namespace, &mounts).await?;
        }
        // The memberships in external groups end with their auth method.
        if mounts.iter().any(|(class, _)| *class == MountClass::Auth) {
            access.identities.outdate(Profiles::All);
        }
        Ok(())
    }

    async fn refresh_mounts(
        &self,
        namespace: &NamespaceState,
        changed: &[(MountClass, &str)],
    ) -> Result<()> {
        let follower = if self.claim.is_some() { Follower::Active } else { Follower::Standby };
        mount::retry_conflicts(|_| async {
            let transaction = self.begin();
            namespace.mounts.refresh(&namespace.view(&transaction), changed, follower).await?;
            self.commit(transaction).await
        })
        .await
    }
}

/// Returns the changed storage keys that hold `wanted`.
fn keys_of<'k>(changed: &[HeldKey<'k>], wanted: Held<'_>) -> Vec<&'k str> {
    changed.iter().filter(|it| it.held == wanted).map(|it| it.key).collect()
}

/// Classifies the keys that only the root namespace has.
fn held_in_root(key: &str) -> Option<Held<'_>> {
    match key {
        KEYRING => Some(Held::Keyring),
        BATCH_KEYS | BATCH_KEY_TIMES | FORMER_KEYS => Some(Held::BatchKeys),
        _ if Quotas::has_key(key) => Some(Held::Quotas),
        _ if Broker::has_key(key) => Some(Held::Audit),
        _ if key.starts_with(NAMESPACE_IDS) => Some(Held::NamespaceIndex),
        _ => key.strip_prefix(NAMESPACE_RECORDS).map(Held::Namespace),
    }
}

/// Classifies the keys that each namespace has, except those of its identity mount.
fn held_in_namespace(key: &str) -> Option<Held<'_>> {
    if key.starts_with(NAMESPACE_NAMES) {
        return Some(Held::NamespaceIndex);
    }
    if is_prefix_revocation(key) {
        return Some(Held::RevokedPrefixes);
    }
    if mount_of_counter(key).is_some() {
        return Some(Held::Removals(key));
    }

    for class in [MountClass::Secret, MountClass::Auth] {
        if let Some(uuid) = key.strip_prefix(class.records()) {
            return Some(Held::Mount(class, uuid));
        }
    }
    Policies::name_in_key(key).map(Held::Policy)
}
