//! Writes the server's configuration, and the certificate authority for clients.

use std::{fmt::Write, path::Path};

use server::hcl_string;
use terminal::{Failure, Outcome, node_file::NodeFile};

use super::{
    files::{self, Readers},
    layout::{self, Layout, PACKAGED_CONFIGURATION},
    local_node,
    plan::{KEY_VAULT, OWN_AUTHORITY, Origin, Plan, Role, SHAMIR, Selection, Settings},
};

const HEADER: &str = "# Configuration of the Strongroom server, written by \"strongroom operator \
                      setup\".\n# You can edit this file. The command never overwrites it.\n";
const SERVER_IDENTITY: &str = "
# Mounts in namespaces cannot use the cloud or pod identity of this server.
disable_server_identity_in_namespaces = true
";
/// Time to live of a lock in etcd or PostgreSQL. It outlasts full load, and most elections of etcd.
const SHORT_LOCK_TTL: &str = "3s";
const LOGROTATE_FOLDER: &str = "/etc/logrotate.d";
const LOGROTATE_RULE: &str = include_str!("../../../../config/package/logrotate.conf");

/// Writes the files that the server needs at its start. Keeps a configuration that exists, unless
/// it is the unchanged one of the package.
pub(super) fn install(layout: &Layout, plan: &Plan) -> Outcome {
    files::create_folder(&layout.peer_path())?;
    // Existing data may have a schedule for this folder.
    if plan.duties.daily_snapshots || plan.origin != Origin::New {
        files::create_folder(&layout.snapshot_folder())?;
    }
    layout.hand_over()?;

    install_ca_file(layout, plan)?;
    if is_replaceable(layout)? {
        let readers = layout.secret_readers();
        files::write(&layout.config_file(), render(layout, plan).as_bytes(), readers)?;
    }
    if plan.duties.audit_log {
        install_logrotate_rule(layout)?;
    }
    install_node_file(layout, plan)
}

/// Writes the certificate authority for clients, unless the system trusts the issuer.
fn install_ca_file(layout: &Layout, plan: &Plan) -> Outcome {
    let authority = if plan.tls.is_own() {
        files::read(&layout.peer_folder().ca_file())?.unwrap_or_default()
    } else {
        plan.tls.ca_pem.clone()
    };

    if authority.is_empty() {
        return Ok(());
    }
    files::write(&layout.ca_file(), authority.as_bytes(), Readers::Everybody)
}

/// Lets logrotate limit the audit log. A full disk would stop this log, and with it all requests.
fn install_logrotate_rule(layout: &Layout) -> Outcome {
    let rule = Path::new(LOGROTATE_FOLDER).join(layout::SERVICE);
    let has_logrotate = layout.is_packaged() && Path::new(LOGROTATE_FOLDER).is_dir();
    if !has_logrotate || rule.exists() {
        return Ok(());
    }
    files::write(&rule, LOGROTATE_RULE.as_bytes(), Readers::Everybody)
}

/// Returns the description of the node for other commands.
pub(super) fn node_file(layout: &Layout, plan: &Plan) -> NodeFile {
    let name = local_node::certificate_name(plan);
    let needs_name = !plan.tls.is_own() && name != plan.node.api.host;
    NodeFile {
        address: plan.url(),
        ca_file: plan.tls.has_ca_file().then(|| layout.ca_file()),
        tls_server_name: needs_name.then_some(name),
        config: match layout.is_packaged() {
            true => layout.config_folder.clone(),
            false => layout.config_file(),
        },
    }
}

/// Writes the description of the node for other commands, unless it is up to date.
pub(super) fn install_node_file(layout: &Layout, plan: &Plan) -> Outcome {
    let text = serde_json::to_string_pretty(&node_file(layout, plan))
        .map_err(|error| Failure::Local(format!("Cannot encode the node's address: {error}")))?;
    let text = text + "\n";

    let path = layout.node_file();
    match files::read(&path)? {
        Some(present) if present == text => Ok(()),
        _ => files::write(&path, text.as_bytes(), Readers::Everybody),
    }
}

/// Reports whether the configuration is missing, or is the unchanged one of the package.
pub(super) fn is_replaceable(layout: &Layout) -> Outcome<bool> {
    let text = files::read(&layout.config_file())?;
    Ok(text.is_none_or(|text| layout.is_packaged() && text == PACKAGED_CONFIGURATION))
}

/// Returns the text of the configuration.
pub(super) fn render(layout: &Layout, plan: &Plan) -> String {
    let mut parts = vec![HEADER.to_owned(), top_level(layout, plan)];
    // One plugin can serve as the storage and as the HA lock, but may have only one stanza.
    let providers = [Some(&plan.storage), plan.ha_storage.as_ref(), plan.seal.as_ref()];
    for stanza in providers.into_iter().flatten().filter_map(plugin_stanza) {
        let stanza = format!("{}\n", stanza.trim_end());
        if !parts.contains(&stanza) {
            parts.push(stanza);
        }
    }

    let settings = storage_settings(layout, &plan.storage, &plan.node.id);
    parts.push(stanza("storage", &plan.storage.kind, &assignments(&settings, 1)));
    if let Some(lock) = &plan.ha_storage {
        let settings = storage_settings(layout, lock, &plan.node.id);
        parts.push(stanza("ha_storage", &lock.kind, &assignments(&settings, 1)));
    }
    if let Some(seal) = plan.seal.as_ref().filter(|it| it.kind != SHAMIR || it.replaces_lost_seal) {
        parts.push(seal_stanza(seal));
    }

    parts.push(stanza("listener", "tcp", &listener(layout, plan)));
    if plan.duties.audit_log {
        let options = assignments(&map([("file_path", text(&layout.audit_file()))]), 2);
        parts.push(format!("audit \"file\" \"file\" {{\n  options {{\n{options}  }}\n}}\n"));
    }
    parts.join("\n")
}

/// Returns a configuration with nothing but a seal, for the proof of its key.
pub(super) fn render_seal(seal: &Selection) -> String {
    let plugin = plugin_stanza(seal).unwrap_or_default();
    format!("storage \"inmem\" {{}}\n{plugin}\n{}", seal_stanza(seal))
}

fn seal_stanza(seal: &Selection) -> String {
    let (_, settings) = seal.split_settings();
    stanza("seal", &seal.kind, &assignments(&settings, 1))
}

/// Returns the complete stanza that loads a provider, if it is a plugin.
pub(super) fn plugin_stanza(selection: &Selection) -> Option<String> {
    let stanza = selection.plugin_stanza.as_deref()?;
    let Some(key) = &selection.key_grant else { return Some(stanza.to_owned()) };

    let (settings, _) = selection.split_settings();
    Some(with_blocks(stanza, &grant_block(&key.kind, &key.name, &settings)))
}

/// Returns a stanza with further blocks at its end.
pub(super) fn with_blocks(stanza: &str, blocks: &str) -> String {
    format!("{}{blocks}}}\n", stanza.strip_suffix("}\n").unwrap_or(stanza))
}

/// Returns a `grant` block for a `plugin` stanza.
pub(super) fn grant_block(kind: &str, name: &str, settings: &Settings) -> String {
    inner_block(&format!("grant {} {}", hcl_string(kind), hcl_string(name)), settings)
}

/// Returns a block for the inside of a stanza.
pub(super) fn inner_block(head: &str, settings: &Settings) -> String {
    format!("  {head} {{\n{}  }}\n", assignments(settings, 2))
}

/// Returns the settings of a storage or HA lock, with those that differ on each node.
pub(super) fn storage_settings(layout: &Layout, storage: &Selection, node_id: &str) -> Settings {
    let mut settings = storage.settings.clone();
    if let Some(name) = storage.directory_setting() {
        settings.insert(name.to_owned(), text(&layout.data_folder()));
    }
    if storage.is_clustered() {
        settings.insert("node_id".to_owned(), node_id.to_owned());
    }
    settings
}

/// Returns the lines of the configuration that are outside of all stanzas.
fn top_level(layout: &Layout, plan: &Plan) -> String {
    let mut settings = map([
        ("api_addr", plan.url()),
        ("cluster_addr", format!("https://{}", plan.node.cluster.advertised)),
        ("peer_directory", text(&layout.peer_path())),
    ]);
    if !layout.is_packaged() {
        settings.insert("pid_file".to_owned(), text(&layout.pid_file()));
    }

    let lock = plan.ha_storage.as_ref().unwrap_or(&plan.storage);
    if plan.has_lock() && matches!(lock.kind.as_str(), "etcd" | "postgresql") {
        settings.insert("ha_lock_ttl".to_owned(), SHORT_LOCK_TTL.to_owned());
    }

    if plan.unseal_from_peers {
        settings.insert("unseal_from_peers".to_owned(), "true".to_owned());
    }

    if plan.role == Role::Witness {
        settings.insert("witness".to_owned(), "true".to_owned());
    } else if cfg!(feature = "ui") {
        settings.insert("ui".to_owned(), "true".to_owned());
    }
    assignments(&settings, 0) + SERVER_IDENTITY
}

/// Returns the body of the `listener` stanza, with the settings for the source of its certificate.
fn listener(layout: &Layout, plan: &Plan) -> String {
    let source = &plan.tls.source;
    let peer = layout.peer_folder();
    let mut settings = map([
        ("address", plan.node.api.bind.clone()),
        ("cluster_address", plan.node.cluster.bind.clone()),
    ]);

    let mut block = String::new();
    match source.kind.as_str() {
        OWN_AUTHORITY => settings.extend(map([
            ("tls_cert_file", text(&peer.cert_file())),
            ("tls_key_file", text(&peer.key_file())),
        ])),
        KEY_VAULT => {
            let mut inner = source.settings.clone();
            inner.insert("cache_file".to_owned(), text(&layout.peer_path().join("keyvault.pem")));
            block = format!("\n{}", inner_block("tls_azurekeyvault", &inner));
        }
        _ => {
            settings.extend(source.settings.clone());
            settings.insert("tls_auto_reload".to_owned(), "true".to_owned());
        }
    }
    assignments(&settings, 1) + &block
}

fn map<const N: usize>(pairs: [(&str, String); N]) -> Settings {
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn stanza(key: &str, label: &str, body: &str) -> String {
    format!("{key} {} {{\n{body}}}\n", hcl_string(label))
}

/// Returns the name of a setting, with quotes if it needs them.
pub(super) fn key(name: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || "_0123456789".contains(letter);
    let is_identifier = name.starts_with(char::is_lowercase) && name.chars().all(is_plain);
    if is_identifier && name != "true" && name != "false" {
        name.to_owned()
    } else {
        hcl_string(name)
    }
}

/// Returns one line for each setting, with the equals signs below each other.
fn assignments(settings: &Settings, depth: usize) -> String {
    let width = settings.keys().map(|name| key(name).len()).max().unwrap_or_default();
    let mut lines = String::new();
    for (name, value) in settings {
        let value =
            if value == "true" || value == "false" { value.clone() } else { hcl_string(value) };
        let _ = writeln!(lines, "{}{:width$} = {value}", "  ".repeat(depth), key(name));
    }
    lines
}
