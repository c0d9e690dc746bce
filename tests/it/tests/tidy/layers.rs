//! Dependencies between crates, checked against the layers of `docs/internals/architecture.md`.

use std::process::Command;

use serde_json::Value;

use super::{assert_none, read};
use crate::support::repository;

/// The crates of `core/`, layer by layer. A crate may depend on crates of lower layers.
const LAYERS: [(&str, &[&str]); 6] = [
    ("foundation", &["config", "hcl", "logical", "policy", "crypto", "x509", "tls", "plugin-api"]),
    (
        "infrastructure",
        &[
            "storage",
            "snapshot",
            "cluster",
            "peering",
            "outbound",
            "kubernetes",
            "record-lock",
            "objects",
            "cloud",
            "discovery",
            "address-template",
            "keypair",
            "plugin-host",
        ],
    ),
    ("security", &["barrier", "seal", "ha"]),
    (
        "features",
        &[
            "sdk",
            "jose",
            "engines",
            "auth",
            "mount",
            "access",
            "identity",
            "audit",
            "quota",
            "replication",
        ],
    ),
    ("node", &["node", "sys", "import"]),
    ("interfaces", &["cli", "server", "plugin-tools", "api", "ui", "client", "enrollment"]),
];

/// Allowed dependencies within a layer: the first crate may use the others.
const SAME_LAYER: [(&str, &[&str]); 23] = [
    ("cli", &["server", "plugin-tools", "client"]),
    ("server", &["api", "client", "enrollment"]),
    ("api", &["ui"]),
    ("enrollment", &["client"]),
    ("node", &["sys"]),
    ("import", &["sys"]),
    ("engines", &["sdk", "jose"]),
    ("auth", &["sdk", "jose"]),
    ("access", &["sdk", "jose", "identity"]),
    ("identity", &["sdk", "jose"]),
    ("jose", &["sdk"]),
    ("replication", &["mount"]),
    ("seal", &["barrier"]),
    ("kubernetes", &["outbound"]),
    ("objects", &["outbound"]),
    ("cloud", &["outbound"]),
    ("discovery", &["cloud", "kubernetes", "outbound"]),
    ("config", &["hcl"]),
    ("policy", &["hcl"]),
    ("logical", &["hcl", "policy", "plugin-api"]),
    ("hcl", &["plugin-api"]),
    ("crypto", &["plugin-api"]),
    ("tls", &["x509"]),
];

/// Forbidden dependencies on lower layers: the first crate must not use the others.
const FORBIDDEN: [(&str, &[&str]); 9] = [
    ("cli", &["node", "sys", "import", "storage", "barrier", "seal", "plugin-host", "logical"]),
    ("plugin-tools", &["node", "sys", "barrier", "logical"]),
    ("api", &["storage", "barrier", "engines", "plugin-host", "seal", "mount", "access", "audit"]),
    ("client", &["node", "sys", "storage", "barrier", "logical"]),
    ("node", &["config", "hcl", "plugin-host"]),
    // Without `policy`, an engine cannot create a grant.
    ("engines", &["storage", "barrier", "seal", "policy"]),
    ("auth", &["storage", "barrier", "seal", "policy"]),
    ("sdk", &["storage", "barrier", "seal"]),
    ("storage", &["crypto"]),
];

/// The crates of `core/` that a provider may use.
const FOR_PROVIDERS: [&str; 6] =
    ["plugin-api", "tls", "outbound", "objects", "kubernetes", "record-lock"];

/// Large dependencies, and the only crates that may use them (besides tests).
const LARGE: [(&str, &[&str]); 19] = [
    ("hyper", &["api", "cluster", "bench"]),
    ("hyper-util", &["api", "cluster", "storage-etcd", "bench"]),
    // A plugin in a sandbox sends its HTTP requests through the host.
    (
        "reqwest",
        &[
            "client",
            "objects",
            "plugin-host",
            "outbound",
            "sdk",
            "storage-consul",
            "seal-awskms",
            "seal-azurekeyvault",
            "seal-transit",
        ],
    ),
    ("aws-lc-rs", &["crypto", "x509", "keypair", "engines"]),
    ("pgp", &["crypto"]),
    (
        "rustls",
        &[
            "tls",
            "api",
            "auth",
            "engines",
            "client",
            "cluster",
            "seal-azurekeyvault",
            "seal-gcpckms",
            "storage-postgresql",
            "bench",
        ],
    ),
    ("azure_core", &["seal-azurekeyvault", "cloud"]),
    ("tokio-postgres", &["storage-postgresql", "engines", "bench"]),
    ("mysql_async", &["storage-mysql", "engines", "bench"]),
    ("etcd-client", &["storage-etcd", "bench"]),
    ("tonic", &["storage-etcd"]),
    ("object_store", &["objects"]),
    ("openraft", &["storage-raft"]),
    ("aws-config", &["seal-awskms", "cloud"]),
    ("aws-sdk-kms", &["seal-awskms"]),
    ("google-cloud-auth", &["seal-gcpckms"]),
    ("cryptoki", &["seal-pkcs11"]),
    ("wasmtime", &["plugin-host"]),
    ("libloading", &["plugin-host"]),
];

/// A dependency of a crate, except those of its tests.
struct Dependency {
    crate_name: String,
    /// Top-level folder of the crate: `core`, `plugins` or `tests`.
    folder: String,
    name: String,
    /// Whether the dependency is a crate of this repository.
    is_ours: bool,
}

/// Returns the name that the tables use for a package: that of its folder in `core/`.
fn name_in_tables(package: &str) -> String {
    let folder = match package.split_once('-') {
        None if package == "strongroom" => "cli",
        Some(("engine", _)) => "engines",
        Some(("auth", _)) => "auth",
        _ => package,
    };
    folder.to_owned()
}

fn dependencies() -> Vec<Dependency> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(repository())
        .output()
        .unwrap();
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut all = Vec::new();
    for package in metadata["packages"].as_array().unwrap() {
        let manifest = text(&package["manifest_path"]);
        let folder = manifest.rsplit('/').nth(2).unwrap_or_default();
        let crate_name = name_in_tables(&text(&package["name"]));
        for dependency in package["dependencies"].as_array().unwrap() {
            if dependency["kind"] != "dev" {
                all.push(Dependency {
                    crate_name: crate_name.clone(),
                    folder: folder.to_owned(),
                    name: name_in_tables(&text(&dependency["name"])),
                    is_ours: dependency["path"].is_string(),
                });
            }
        }
    }
    assert!(!all.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    all
}

/// Returns the number of a crate's layer, from 0 for the foundation.
fn layer(crate_name: &str) -> Option<usize> {
    LAYERS.iter().position(|(_, crates)| crates.contains(&crate_name))
}

/// Reports whether a table of dependency rules lists `other` for this crate.
fn has(table: &[(&str, &[&str])], crate_name: &str, other: &str) -> bool {
    table.iter().any(|(name, others)| *name == crate_name && others.contains(&other))
}

fn complaint(dependency: &Dependency) -> Option<String> {
    let Dependency { crate_name, folder, name, is_ours } = dependency;
    let only = |allowed: &str| {
        (crate_name != allowed).then(|| format!("{crate_name} uses {name}: only {allowed} may"))
    };
    if !is_ours {
        let (_, allowed) = LARGE.iter().find(|(large, _)| large == name)?;
        return (!allowed.contains(&crate_name.as_str()))
            .then(|| format!("{crate_name} uses {name}: only {allowed:?} may"));
    }
    match folder.as_str() {
        "tests" => None,
        "plugins" => (!FOR_PROVIDERS.contains(&name.as_str()))
            .then(|| format!("{crate_name} may use {FOR_PROVIDERS:?}, not {name}")),
        // `plugin test` runs the conformance suite.
        _ if name == "conformance" => only("plugin-tools"),
        // `import` reads the storages of Vault with the clients of the providers.
        _ if name.starts_with("storage-") && crate_name == "import" => None,
        // `server` has the list of bundled providers.
        _ if name.starts_with("storage-") || name.starts_with("seal-") => only("server"),
        _ => complaint_in_core(crate_name, name),
    }
}

fn complaint_in_core(crate_name: &str, other: &str) -> Option<String> {
    let (Some(own_layer), Some(other_layer)) = (layer(crate_name), layer(other)) else {
        return Some(format!("{crate_name} uses {other}: add both crates to the table of layers"));
    };
    let is_allowed = other_layer < own_layer && !has(&FORBIDDEN, crate_name, other)
        || has(&SAME_LAYER, crate_name, other);
    (!is_allowed).then(|| format!("{crate_name} must not use {other}"))
}

#[test]
fn crates_depend_on_lower_layers_only() {
    assert_none(dependencies().iter().filter_map(complaint).collect());
}

#[test]
fn the_manual_has_the_same_layers() {
    let page = read("docs/internals/architecture.md");
    let rows: Vec<&str> = page.lines().filter(|line| line.starts_with("| ")).collect();
    let mut complaints = Vec::new();
    for folder in super::folders("core") {
        let Some(layer) = layer(&folder).map(|number| LAYERS[number].0) else {
            complaints.push(format!("core/{folder}: add the crate to the table of layers"));
            continue;
        };
        // The layer's name stands only in the first row of the layer.
        let cell = format!("| `{folder}` |");
        let row = rows.iter().position(|row| row.contains(&cell));
        let named = row.and_then(|row| {
            let first_cells = rows[..=row].iter().rev().map(|row| row.split('|').nth(1));
            first_cells.flatten().map(str::trim).find(|cell| !cell.is_empty())
        });
        if named != Some(layer) {
            complaints.push(format!(
                "docs/internals/architecture.md: `{folder}` must be in layer {layer}"
            ));
        }
    }
    assert_none(complaints);
}
