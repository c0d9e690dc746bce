//! Declares for each configuration setting whether the readiness check compares it between nodes.
//!
//! A setting is compared if it changes what clients get, or how they are protected. Other nodes and
//! clusters receive the values, so they never contain a secret, an address, a path or an ID.
//!
//! The patterns in this module name all fields, so a new setting does not compile until it is
//! declared here. `name: _` declares that it is not compared. Never write `..` in them.
//!
//! The node compares the following stanzas by their effect. A test checks that each line names all
//! fields of its struct.
//!
//! - `LockoutStanza`: `threshold`, `duration`, `counter_reset`, `is_disabled` count, with defaults.
//! - `SealStanza`: `stanza`, `name`, `disabled` give the seals; `priority`, `health_checks` do not count.
//! - `AuditStanza`: `kind`, `path`, `options` give the device; `description`, `local` do not count.
//! - `PluginStanza`: `kind`, `name`, `settings`, `grants`, `limits` only decide whether it opens.

use std::collections::{BTreeMap, BTreeSet};

use config::{Config, LogSettings, ProgramRights, ProgramStanza, RaftJoin, UserLockout};
use logical::{LockoutRules, duration};
use node::Node;
use plugin_api::Capabilities;

use crate::lockout::lockout_defaults;

/// Adds each listed variable to `$values`. The variable's name must be that of its setting.
macro_rules! add {
    ($values:ident: $($name:ident),+) => { $($values.add(stringify!($name), $name);)+ };
}

mod listener;

/// Maximum length of a value. A longer one is replaced by its start and its hash.
const VALUE_BYTES_MAX: usize = 100;
/// Environment variable that the PKI secrets engine reads itself, without its prefix.
const PUBLIC_ACME: &str = "DISABLE_PUBLIC_ACME";

/// The compared settings. A setting has several values if its stanzas differ.
#[derive(Default)]
struct Values {
    all: BTreeMap<String, BTreeSet<String>>,
    /// The stanza of the settings that are added next, such as `listener.`.
    prefix: String,
}

impl Values {
    fn add(&mut self, name: &str, value: impl ToString) {
        self.all.entry(format!("{}{name}", self.prefix)).or_default().insert(value.to_string());
    }

    /// Adds only whether a setting is present, because its value is a path or an address.
    fn add_presence(&mut self, name: &str, is_set: bool) {
        self.add(name, if is_set { "set" } else { "missing" });
    }
}

/// Returns the effective values of the compared settings of a starting server, by name.
pub(crate) fn at_start(config: &Config, storage: &Capabilities) -> BTreeMap<String, String> {
    let mut all = compared_settings(config);
    // The limits of a shared storage backend belong to its service, and not to a node.
    if config.has_clustered_storage() {
        all.insert("storage.max_entry_size".to_owned(), storage.max_value_bytes.to_string());
        all.insert("storage.max_transaction_size".to_owned(), storage.max_batch_bytes.to_string());
    }
    all
}

/// Gives a node the values of the configuration that is in effect after a reload.
///
/// The `storage.` values keep what the start has stored, because they do not come from `in_effect`.
pub(crate) fn update(node: &Node, in_effect: &Config) {
    let compared = &node.settings().compared;
    let mut all = BTreeMap::clone(&compared.load_full());
    all.retain(|name, _| name.starts_with("storage."));
    all.extend(compared_settings(in_effect));
    compared.store(all.into());
}

/// Returns the compared settings as text, by name. Several values of one setting are joined.
fn compared_settings(config: &Config) -> BTreeMap<String, String> {
    let mut values = Values::default();
    values.add(PUBLIC_ACME, forbids_public_acme(&plugin_api::variables::get));
    add_top_level(&mut values, config);
    let joined = |set: BTreeSet<String>| bounded(Vec::from_iter(set).join(" and "));
    values.all.into_iter().map(|(name, set)| (name, joined(set))).collect()
}

/// Shortens a text that exceeds [`VALUE_BYTES_MAX`]. The hash keeps different texts apart.
fn bounded(text: String) -> String {
    if text.len() <= VALUE_BYTES_MAX {
        return text;
    }
    let hash = hex::encode(crypto::sha256(text.as_bytes()));
    format!("{text:.80}... (hash {hash:.8})")
}

/// Reports whether the environment variable [`PUBLIC_ACME`] is set to true, with any known prefix.
fn forbids_public_acme(variable: &dyn Fn(&str) -> Option<String>) -> bool {
    let read = |prefix| variable(&format!("{prefix}{PUBLIC_ACME}")).filter(|it| !it.is_empty());
    let value = client::settings::PREFIXES.into_iter().find_map(read);
    value.is_some_and(|value| !["0", "f", "false"].contains(&value.to_lowercase().as_str()))
}

/// Adds the top-level settings, and then those of lockouts, listeners and external plugins.
fn add_top_level(values: &mut Values, config: &Config) {
    #[rustfmt::skip]
    let Config {
        default_lease_ttl, max_lease_ttl, disable_server_identity_in_namespaces, disable_clustering,
        ui, raw_storage_endpoint, introspection_endpoint, enable_response_header_hostname,
        unsafe_allow_api_audit_creation, unsafe_allow_api_audit_log_raw, audit_directory,
        audit_destinations, allow_core_dumps, prometheus_metrics, user_lockout, listeners, programs,
        ignored_request_parameters,
        // The node compares the providers and audit devices that it has really opened.
        storage: _, ha_storage: _, seals: _, audit: _, plugins: _,
        // Addresses, paths and IDs.
        api_addr: _, cluster_addr: _, cluster_name: _, pod_registration: _, consul_registration: _,
        peer_directory: _, plugin_directory: _, plugin_cache_directory: _, pid_file: _,
        // The role of a node, and how it joins.
        witness: _, unseal_from_peers: _, initialize: _, initialize_first_node: _,
        raft: None | Some(RaftJoin { retry_join: _, retry_join_as_non_voter: _ }),
        // Settings that depend on the machine, or change only the speed.
        ha_lock_ttl: _, disable_standby_reads: _, disable_cache: _, cache_size: _,
        disable_plugin_cache: _, disable_mlock: _, disable_request_forwarding: _,
        usage_gauge_period: _, maximum_gauge_cardinality: _,
        log: LogSettings { level: _, format: _, file: _ },
    } = config;

    add!(values: disable_server_identity_in_namespaces, disable_clustering, ui, allow_core_dumps);
    add!(values: raw_storage_endpoint, introspection_endpoint, enable_response_header_hostname);
    add!(values: unsafe_allow_api_audit_creation, unsafe_allow_api_audit_log_raw);

    values.add("default_lease_ttl", duration::text(*default_lease_ttl));
    values.add("max_lease_ttl", duration::text(*max_lease_ttl));
    values.add_presence("audit_directory", audit_directory.is_some());
    values.add("audit_destinations", format!("{} entries", audit_destinations.len()));

    let ignored: BTreeSet<_> = ignored_request_parameters.iter().map(String::as_str).collect();
    values.add("ignored_request_parameters", format!("[{}]", Vec::from_iter(ignored).join(", ")));

    let retention = if *prometheus_metrics { "more than 0" } else { "0" };
    values.add("telemetry.prometheus_retention_time", retention);

    add_lockout(values, user_lockout);
    listeners.iter().for_each(|stanza| listener::add(values, stanza));
    programs.iter().for_each(|stanza| add_external_plugin(values, stanza));
}

/// Adds the effective rules of the user lockout, so that an explicit default equals a missing
/// setting.
fn add_lockout(values: &mut Values, configured: &UserLockout) {
    let UserLockout { by_kind: _, is_disabled } = configured;
    values.add("DISABLE_USER_LOCKOUT", is_disabled);
    for (kind, rules) in lockout_defaults(configured).by_kind {
        let LockoutRules { threshold, duration: time, counter_reset, is_disabled } = rules;
        values.prefix = format!("user_lockout.{kind}.");
        values.add("disable_lockout", is_disabled);
        values.add("lockout_threshold", threshold);
        values.add("lockout_duration", duration::text(time));
        values.add("lockout_counter_reset", duration::text(counter_reset));
    }
}

/// Adds the rights of an external plugin. A plugin that lacks a grant starts, and fails only later.
fn add_external_plugin(values: &mut Values, stanza: &ProgramStanza) {
    #[rustfmt::skip]
    let ProgramStanza {
        kind, name, api_registration,
        // The node starts the versions that the mounts use. Arguments and variables may be secret.
        version: _, file: _, args: _, env: _, location: _,
        rights: ProgramRights {
            is_trusted, ports, has_all_ports, folders, variables, memory_bytes, call_time,
            log_lines_per_second: _,
        },
    } = stanza;

    // Each cluster has its own seals.
    if kind == "kms" {
        return;
    }

    let ports = if *has_all_ports { "all".to_owned() } else { ports.len().to_string() };
    let writable = folders.iter().filter(|(_, is_writable)| *is_writable).count();
    let rights = format!(
        "{} (ports {ports}, dirs {}, writable {writable}, env {}, {} MiB, {}{})",
        if *is_trusted { "trusted" } else { "confined" },
        folders.len(),
        variables.len(),
        memory_bytes >> 20,
        duration::text(*call_time),
        if *api_registration { ", api_registration" } else { "" },
    );

    values.prefix = format!("plugin.{kind}.");
    values.add(name, rights);
}

#[cfg(test)]
mod tests;
