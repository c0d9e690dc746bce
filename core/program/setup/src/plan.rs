//! The checked answers: everything that the wizard needs to set up a node.
//!
//! Later runs read the plan from the record, so a new field needs a default.

use std::{collections::BTreeMap, path::PathBuf};

use serde::{Deserialize, Serialize};
use server::{
    Placement, Properties,
    peer::{NewNode, Provider, SharedSettings},
};

use super::{layout::Layout, plugin_secrets};

/// Settings of a provider, by name.
pub(super) type Settings = BTreeMap<String, String>;

/// The seal that needs no stanza, because people hold its keys.
pub(super) const SHAMIR: &str = "shamir";
/// The source of certificates that is the cluster's own authority.
pub(super) const OWN_AUTHORITY: &str = "own";
/// The source of certificates that the server downloads.
pub(super) const KEY_VAULT: &str = "azurekeyvault";

/// The node to set up. It has no `Debug`, because settings may be secrets.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Plan {
    pub(super) role: Role,
    /// The intended cluster; only the first node knows it.
    pub(super) topology: Option<Topology>,
    pub(super) node: NodeAddresses,
    pub(super) storage: Selection,
    pub(super) ha_storage: Option<Selection>,
    /// The seal; `None` for a witness.
    pub(super) seal: Option<Selection>,
    #[serde(default)]
    pub(super) unseal_from_peers: bool,
    pub(super) tls: Tls,
    /// The keys to create; only the first node of a cluster with new data has them.
    pub(super) keys: Option<KeyPlan>,
    #[serde(default)]
    pub(super) origin: Origin,
    /// Whether the snapshot is restored for a drill.
    #[serde(default)]
    pub(super) is_test_copy: bool,
    #[serde(default)]
    pub(super) duties: Duties,
}

/// Where the data of the first node comes from.
#[derive(Clone, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Origin {
    #[default]
    New,
    Snapshot(PathBuf),
    /// `operator import` has filled the storage.
    Import,
}

/// The optional features that a node sets up.
#[derive(Clone, Copy, Default, Deserialize, Serialize)]
pub(super) struct Duties {
    pub(super) audit_log: bool,
    pub(super) daily_snapshots: bool,
    /// Whether a new cluster gets the KV secrets engine at `secret/`.
    #[serde(default)]
    pub(super) mounts_kv: bool,
}

#[derive(Clone, Copy, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Role {
    First,
    /// A node that joins, and can become active.
    Member,
    Witness,
}

/// The machines of a cluster, and how they survive a failure.
#[derive(Clone, Copy, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Topology {
    Single,
    PairWithWitness,
    PairWithSharedStorage,
    PairWithTakeOver,
    ThreeOrMore,
}

/// The name and the addresses of the node.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct NodeAddresses {
    pub(super) id: String,
    pub(super) api: Endpoint,
    pub(super) cluster: Endpoint,
}

/// A port of the node.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Endpoint {
    /// `HOST:PORT` on which the server listens.
    pub(super) bind: String,
    /// `HOST:PORT` for other machines. It differs from `bind` if that has all interfaces.
    pub(super) advertised: String,
    /// Host of `advertised`, without brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

/// A selected storage, HA lock, seal or source of the certificate.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Selection {
    pub(super) kind: String,
    /// The settings, without those that differ on each node.
    pub(super) settings: Settings,
    /// Names of the settings that are never shown or sent to the cluster.
    pub(super) secret_names: Vec<String>,
    /// The stanza that loads the provider, if it is a plugin.
    pub(super) plugin_stanza: Option<String>,
    /// The grant that receives a part of the settings. `plugin_stanza` lacks it.
    #[serde(default)]
    pub(super) key_grant: Option<KeyGrant>,
    /// Names of the settings that only the bundled seal needed to prove the key. No stanza gets them.
    #[serde(default)]
    pub(super) proof_names: Vec<String>,
    /// Whether the wizard creates the key file of this static seal.
    #[serde(default)]
    pub(super) creates_key_file: bool,
    /// Whether keys open the restored snapshot, after which this seal replaces the snapshot's own.
    #[serde(default)]
    pub(super) replaces_lost_seal: bool,
    /// Properties of a storage backend. Each run takes them from its declaration.
    #[serde(skip)]
    pub(super) properties: Properties,
    /// Whether the service of a seal authenticates nobody, so that its key proves no membership.
    /// Only the interview knows this.
    #[serde(skip)]
    pub(super) is_anonymous: bool,
}

/// The grant of the cloud key with which a sandboxed seal wraps.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct KeyGrant {
    pub(super) kind: String,
    pub(super) name: String,
    /// Names of the settings that belong to the grant, and not to the `seal` stanza.
    pub(super) setting_names: Vec<String>,
}

/// The certificate of the listener.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Tls {
    pub(super) source: Selection,
    /// Names in the certificate, besides the host of the node.
    pub(super) names: Vec<String>,
    /// The issuer of a certificate from elsewhere; empty if the system trusts it.
    pub(super) ca_pem: String,
}

/// The keys of a new cluster, and who receives them.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct KeyPlan {
    pub(super) shares: u8,
    pub(super) threshold: u8,
    /// PGP public keys in base64: none, or one for each share.
    pub(super) pgp_keys: Vec<String>,
    pub(super) root_token_pgp_key: Option<String>,
    /// The file that gets the keys instead of standard output.
    pub(super) file: Option<PathBuf>,
}

impl Plan {
    pub(super) fn url(&self) -> String {
        format!("https://{}", self.node.api.advertised)
    }

    /// Reports whether people must enter unseal keys.
    pub(super) fn has_shamir_seal(&self) -> bool {
        self.seal.as_ref().is_some_and(|seal| seal.kind == SHAMIR)
    }

    pub(super) fn creates_key_file(&self) -> bool {
        self.seal.as_ref().is_some_and(|seal| seal.creates_key_file)
    }

    /// Returns the seal if it replaces the lost seal of a snapshot.
    pub(super) fn replacing_seal(&self) -> Option<&Selection> {
        self.seal.as_ref().filter(|seal| seal.replaces_lost_seal)
    }

    /// Reports whether other nodes can join.
    pub(super) fn has_lock(&self) -> bool {
        let is_enabled = self.storage.settings.get("ha_enabled");
        let is_enabled = is_enabled.and_then(|text| hcl::units::boolean(text));
        let is_enabled = is_enabled.unwrap_or(self.storage.properties.lock_by_default);
        self.storage.is_clustered() || self.ha_storage.is_some() || is_enabled
    }

    /// Returns the HA lock if the nodes run it themselves, as with `ha_storage "raft"`.
    pub(super) fn clustered_lock(&self) -> Option<&Selection> {
        self.ha_storage.as_ref().filter(|lock| lock.is_clustered())
    }

    /// Returns the provider that may keep files on the node: a clustered HA lock, or else the storage.
    pub(super) fn node_storage(&self) -> &Selection {
        self.clustered_lock().unwrap_or(&self.storage)
    }

    /// Returns the name that the cluster gives the node in messages and tables.
    pub(super) fn node_name(&self) -> String {
        self.new_node().name(self.node_storage().is_clustered()).to_owned()
    }

    pub(super) fn new_node(&self) -> NewNode {
        // The cluster adds the names of the first node to all certificates by itself.
        let has_own_names = self.role != Role::First && self.tls.is_own();
        NewNode {
            node_id: self.node.id.clone(),
            api_addr: self.url(),
            cluster_addr: self.node.cluster.advertised.clone(),
            names: if has_own_names { self.tls.names.clone() } else { Vec::new() },
            witness: self.role == Role::Witness,
        }
    }

    /// Returns the settings that the cluster hands to joining nodes. They contain no secret.
    pub(super) fn shared_settings(&self, layout: &Layout) -> SharedSettings {
        let folder = self.duties.daily_snapshots.then(|| layout.snapshot_folder());
        SharedSettings {
            storage: self.storage.shared(),
            ha_storage: self.ha_storage.as_ref().map(Selection::shared),
            seal: self.seal.as_ref().map(Selection::shared),
            tls: self.tls.source.shared(),
            tls_names: self.tls.names.clone(),
            ca_pem: self.tls.ca_pem.clone(),
            audit_log: self.duties.audit_log,
            snapshot_folder: folder.unwrap_or_default().display().to_string(),
        }
    }

    /// Returns the plan with a placeholder for each secret setting.
    pub(super) fn without_secrets(&self) -> Self {
        let mut plan = self.clone();
        let optional = plan.ha_storage.iter_mut().chain(&mut plan.seal);
        for selection in optional.chain([&mut plan.storage, &mut plan.tls.source]) {
            for name in &selection.secret_names {
                selection.settings.insert(name.clone(), plugin_secrets::HIDDEN.to_owned());
            }
            selection.plugin_stanza = selection.plugin_stanza.as_deref().map(plugin_secrets::hide);
        }
        plan
    }
}

impl Selection {
    /// Reports whether the storage keeps its data in the folder of the node.
    pub(super) fn is_local(&self) -> bool {
        self.directory_setting().is_some()
    }

    /// Returns the name of the setting with the directory of a local storage.
    pub(super) fn directory_setting(&self) -> Option<&'static str> {
        self.properties.directory_setting.filter(|_| self.properties.placement != Placement::Shared)
    }

    /// Reports whether the nodes replicate the data of the storage themselves.
    pub(super) fn is_clustered(&self) -> bool {
        self.properties.placement == Placement::Clustered
    }

    /// Returns the settings of the key grant, and those of the provider's own stanza.
    pub(super) fn split_settings(&self) -> (Settings, Settings) {
        let is_granted = |name: &String| {
            self.key_grant.as_ref().is_some_and(|it| it.setting_names.contains(name))
        };

        let mut settings = self.settings.clone();
        settings.retain(|name, _| !self.proof_names.contains(name));
        settings.into_iter().partition(|(name, _)| is_granted(name))
    }

    /// Returns the selection as the cluster stores it for other nodes: with only the names of its
    /// secrets.
    fn shared(&self) -> Provider {
        let mut settings = self.settings.clone();
        settings.retain(|name, _| !self.secret_names.contains(name));
        Provider { kind: self.kind.clone(), settings, secret_names: self.secret_names.clone() }
    }
}

impl Tls {
    pub(super) fn is_own(&self) -> bool {
        self.source.kind == OWN_AUTHORITY
    }

    /// Reports whether clients need a file with the certificate authority.
    pub(super) fn has_ca_file(&self) -> bool {
        self.is_own() || !self.ca_pem.is_empty()
    }
}
