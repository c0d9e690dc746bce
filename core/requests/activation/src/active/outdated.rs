//! What a node holds in memory of the stored data, and its replacement after changes by others.
//!
//! The commits of a request update the memory in their callbacks. A standby and a performance
//! secondary learn only which keys have changed, and pass them to [`Active::outdate`]. Engines, token
//! roles and the CORS settings hold nothing. Tokens are never replicated to a performance secondary,
//! and a standby does not cache them.

use std::collections::BTreeSet;

use access::{BATCH_KEYS, FORMER_KEYS, Policies, is_prefix_revocation};
use audit::Broker;
use identity::Profiles;
use logical::{NAMESPACE_NAMES, Namespace, Result};
use mount::{Follower, MountClass, TransactionView, translate};
use quota::Quotas;
use sys::{NAMESPACE_IDS, NAMESPACE_RECORDS, NamespaceRecord};

use crate::active::{Active, namespaces::NamespaceState};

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
    /// Entities with their groups.
    Profiles(Profiles<'k>),
}

impl Active {
    /// Returns what the memory holds of a storage key, with the UUID of the key's namespace.
    pub(crate) fn held<'k>(&self, key: &'k str) -> Option<(&'k str, Held<'k>)> {
        let (uuid, key) = Namespace::split_key(key);
        let held = match uuid {
            "" => held_for_all(key).or_else(|| held_in_namespace(key)),
            _ => held_in_namespace(key),
        };
        // A namespace has no profiles before it is loaded.
        let profiles = || self.namespaces.if_loaded(uuid)?.access.identities.dependents(key);
        Some((uuid, held.or_else(|| profiles().map(Held::Profiles))?))
    }

    /// Replaces what these changed storage keys outdate in memory. Leases, workers, counts of quotas
    /// and all unchanged backends continue.
    ///
    /// Reads must already return the new values, and only one call may run at a time. After an error,
    /// the memory is outdated until another call with these keys succeeds.
    pub async fn outdate(&self, keys: &[&str]) -> Result<()> {
        let keys: BTreeSet<&str> = keys.iter().copied().collect();
        let changed: Vec<_> = keys.iter().filter_map(|key| Some((*key, self.held(key)?))).collect();
        if changed.is_empty() {
            return Ok(());
        }
        let keys_of = |wanted: Held<'static>| -> Vec<&str> {
            changed.iter().filter(|(_, (_, held))| *held == wanted).map(|(key, _)| *key).collect()
        };
        // The other entries may be encrypted with a new key.
        if !keys_of(Held::Keyring).is_empty() {
            self.barrier.refresh().await.map_err(translate)?;
        }
        let transaction = self.begin().without_read_checks();
        let (root, shared) = (TransactionView(&transaction), &self.namespaces.shared);
        if !keys_of(Held::BatchKeys).is_empty() {
            shared.batch_keys.load(&root).await?;
        }
        let quotas = keys_of(Held::Quotas);
        if !quotas.is_empty() {
            shared.quotas.refresh(&root, &quotas).await?;
        }
        self.audit.refresh(&root, &keys_of(Held::Audit)).await?;
        for (_, (_, held)) in &changed {
            if let Held::Namespace(uuid) = *held
                && let Some(namespace) = self.namespaces.after_loading(uuid).await
                && NamespaceRecord::by_uuid(&root, uuid).await?.is_none()
            {
                self.namespaces.remove_on_commit(&root, &namespace);
            }
        }
        self.commit(transaction).await?;
        let uuids: BTreeSet<&str> = changed.iter().map(|(_, (uuid, _))| *uuid).collect();
        for uuid in uuids {
            let Some(namespace) = self.namespaces.after_loading(uuid).await else { continue };
            let own: Vec<Held<'_>> =
                changed.iter().filter(|(_, (of, _))| *of == uuid).map(|(_, (_, it))| *it).collect();
            self.outdate_in(&namespace, &own).await?;
        }
        Ok(())
    }

    async fn outdate_in(&self, namespace: &NamespaceState, changed: &[Held<'_>]) -> Result<()> {
        let (access, mut mounts) = (&namespace.access, Vec::new());
        for held in changed {
            match *held {
                Held::Mount(class, uuid) => mounts.push((class, uuid)),
                Held::Policy(name) => access.policies.outdate(name),
                Held::Profiles(profiles) => access.identities.outdate(profiles),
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

/// Classifies the keys that only the root namespace has.
fn held_for_all(key: &str) -> Option<Held<'_>> {
    match key {
        KEYRING => Some(Held::Keyring),
        BATCH_KEYS | FORMER_KEYS => Some(Held::BatchKeys),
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
    let mount = |class: MountClass| Some(Held::Mount(class, key.strip_prefix(class.records())?));
    let mount = [MountClass::Secret, MountClass::Auth].into_iter().find_map(mount);
    mount.or_else(|| Policies::name_in_key(key).map(Held::Policy))
}
