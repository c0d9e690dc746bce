//! Dependencies between crates, checked against the layers of `docs/internals/architecture.md`.

use std::{path::Path, process::Command};

use serde_json::Value;

use super::{assert_none, files, read};
use crate::support::repository;

/// The folders of `core/`, from the lowest layer up. A crate may use the crates of lower layers.
const LAYERS: [&str; 11] = [
    "plugin-api",
    "base",
    "clients",
    "store",
    "cluster",
    "services",
    "engines",
    "auth",
    "ui",
    "requests",
    "program",
];

/// Allowed dependencies within a layer: the first crate may use the others.
const SAME_LAYER: &[(&str, &[&str])] = &[
    ("cli", &["setup", "offline", "server", "terminal", "plugin-tools"]),
    ("setup", &["offline", "server", "terminal"]),
    ("offline", &["server", "import"]),
    ("terminal", &["server"]),
    ("api", &["node"]),
    ("node", &["supervision", "backup", "pipeline", "activation", "sys"]),
    ("supervision", &["backup", "activation", "sys"]),
    ("backup", &["activation", "sys"]),
    ("pipeline", &["activation", "sys"]),
    ("activation", &["sys"]),
    ("access", &["sdk", "jose", "identity"]),
    ("identity", &["sdk", "jose", "otp"]),
    ("otp", &["sdk"]),
    ("jose", &["sdk"]),
    ("replication", &["mount"]),
    ("enrollment", &["peering"]),
    ("seal", &["barrier", "storage"]),
    ("barrier", &["storage"]),
    ("plugin-host", &["storage"]),
    ("client", &["outbound"]),
    ("kubernetes", &["outbound"]),
    ("objects", &["cloud", "outbound"]),
    ("cloud", &["outbound"]),
    ("discovery", &["cloud", "kubernetes", "outbound"]),
    ("config", &["hcl"]),
    ("policy", &["hcl", "patterns"]),
    ("logical", &["backoff", "codes", "exact-json", "hcl", "policy"]),
    ("keypair", &["crypto", "tls"]),
    ("usernames", &["crypto", "patterns"]),
    ("tls", &["x509", "watched"]),
];

/// What engines and auth methods must not use. Without `policy`, they cannot create a grant.
const NOT_FOR_ENGINES: &[&str] =
    &["store", "policy", "engines", "mount", "access", "identity", "audit", "quota", "replication"];

/// What the crates of the node must not use.
const NOT_FOR_THE_NODE: &[&str] = &["config", "hcl", "plugin-host", "auth"];

/// What the command line must not use.
const INTERNALS: &[&str] = &["requests", "storage", "barrier", "seal", "plugin-host", "logical"];

/// Forbidden dependencies on lower layers: the first crate must not use these crates or layers.
const FORBIDDEN: &[(&str, &[&str])] = &[
    ("cli", INTERNALS),
    ("setup", INTERNALS),
    ("terminal", INTERNALS),
    ("plugin-tools", &["requests", "barrier", "logical"]),
    ("import", &["api", "node", "supervision", "backup", "pipeline", "activation"]),
    ("api", &["store", "engines", "mount", "access", "audit"]),
    ("client", &["logical"]),
    ("node", NOT_FOR_THE_NODE),
    ("supervision", NOT_FOR_THE_NODE),
    ("backup", NOT_FOR_THE_NODE),
    ("pipeline", NOT_FOR_THE_NODE),
    ("activation", NOT_FOR_THE_NODE),
    ("engines", NOT_FOR_ENGINES),
    ("auth", NOT_FOR_ENGINES),
    ("sdk", &["store"]),
    ("cluster", &["store", "clients"]),
    ("ha", &["store"]),
    ("peering", &["store", "clients"]),
    ("plugin-host", &["clients"]),
    ("snapshot", &["clients"]),
    ("storage", &["clients", "crypto", "keypair"]),
];

/// The crates of this repository that a provider may use.
const FOR_PROVIDERS: &[&str] = &[
    "plugin-api",
    "atomic-file",
    "backoff",
    "codes",
    "dial",
    "outlined",
    "watched",
    "tls",
    "outbound",
    "cloud",
    "sql",
    "objects",
    "kubernetes",
    "record-lock",
];

/// Large dependencies, and the only crates that may use them (besides tests).
const LARGE: [(&str, &[&str]); 20] = [
    ("hyper", &["api", "client", "cluster", "bench"]),
    ("hyper-util", &["api", "cluster", "dial", "outbound", "storage-etcd", "bench"]),
    // A plugin in a sandbox sends its HTTP requests through the host.
    (
        "reqwest",
        &[
            "client",
            "dial",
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
    ("aws-lc-rs", &["crypto", "x509", "keypair", "otp", "engines"]),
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
            "cloud",
            "external",
            "plugin-host",
            "storage-postgresql",
            "bench",
        ],
    ),
    ("azure_core", &["seal-azurekeyvault", "cloud"]),
    ("tokio-postgres", &["sql", "storage-postgresql", "engines", "bench"]),
    ("mysql_async", &["sql", "storage-mysql", "engines", "bench"]),
    ("etcd-client", &["storage-etcd", "bench"]),
    ("tonic", &["storage-etcd"]),
    ("object_store", &["objects"]),
    ("oci-client", &["plugin-tools"]),
    ("openraft", &["storage-raft"]),
    ("aws-config", &["seal-awskms", "cloud"]),
    ("aws-sdk-kms", &["seal-awskms"]),
    ("google-cloud-auth", &["cloud"]),
    ("cryptoki", &["seal-pkcs11"]),
    ("wasmtime", &["plugin-host"]),
    ("libloading", &["plugin-host"]),
];

/// A crate of this repository.
struct Crate {
    /// The name in the tables. All engines share one, and so do all auth methods.
    name: String,
    /// The parts of its path below the root of the repository.
    path: Vec<String>,
}

impl Crate {
    fn new(package: &str, folder: &Path) -> Self {
        let below = folder.strip_prefix(repository().canonicalize().unwrap()).unwrap();
        let path: Vec<String> = below.iter().map(|part| part.display().to_string()).collect();
        let name = match package.split_once('-') {
            None if package == "strongroom" => "cli",
            Some(("engine" | "auth", _)) => &path[1],
            _ => package,
        };
        Self { name: name.to_owned(), path }
    }

    /// Returns the number of the crate's layer, from 0 for the lowest.
    fn layer(&self) -> Option<usize> {
        LAYERS.iter().position(|layer| self.path[..2] == ["core", layer])
    }

    /// Reports whether a table of rules lists `other` or its layer for this crate.
    fn is_paired(&self, table: &[(&str, &[&str])], other: &Self) -> bool {
        let is_other = |name: &&str| *name == other.name || *name == other.path[1];
        table.iter().any(|(name, others)| *name == self.name && others.iter().any(is_other))
    }
}

/// Returns the crates of the workspace, each with its entry in the output of `cargo metadata`.
fn crates() -> Vec<(Crate, Value)> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(repository())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let with_crate = |package: &Value| {
        let folder = Path::new(package["manifest_path"].as_str().unwrap()).parent().unwrap();
        (Crate::new(package["name"].as_str().unwrap(), folder), package.clone())
    };
    metadata["packages"].as_array().unwrap().iter().map(with_crate).collect()
}

fn complaint(user: &Crate, dependency: &Value) -> Option<String> {
    let name = dependency["name"].as_str().unwrap();
    let only = |allowed: &[&str]| {
        (!allowed.contains(&user.name.as_str()))
            .then(|| format!("{} uses {name}: only {allowed:?} may", user.name))
    };
    let Some(folder) = dependency["path"].as_str() else {
        return only(LARGE.iter().find(|(large, _)| *large == name)?.1);
    };
    match user.path[0].as_str() {
        "tests" => None,
        // This crate only links providers into native libraries.
        "plugins" if user.name == "plugin-libraries" => None,
        "plugins" => (!FOR_PROVIDERS.contains(&name))
            .then(|| format!("{} may use {FOR_PROVIDERS:?}, not {name}", user.name)),
        // `plugin test` runs the conformance suite, and the clients of the tests of clusters.
        _ if name == "conformance" || name == "workload" => only(&["plugin-tools"]),
        // `server` has the list of bundled providers, and the tools open storages themselves.
        _ if name.starts_with("storage-") => only(&["server", "import"]),
        _ if name.starts_with("seal-") || name == "catalog" => only(&["server"]),
        _ if name == "ui" => only(&["api"]),
        _ if name == "client" || name == "enrollment" => {
            only(&["cli", "setup", "terminal", "offline", "server", "enrollment", "plugin-tools"])
        }
        // The catalog lists the others.
        _ if name.starts_with("engine-") && name != "engine-kv" => only(&["catalog", "import"]),
        _ => complaint_in_core(user, &Crate::new(name, Path::new(folder))),
    }
}

fn complaint_in_core(user: &Crate, other: &Crate) -> Option<String> {
    let is_lower = user.layer().zip(other.layer()).is_some_and(|(own, other)| other < own);
    let is_allowed =
        is_lower && !user.is_paired(FORBIDDEN, other) || user.is_paired(SAME_LAYER, other);
    (!is_allowed).then(|| format!("{} must not use {}", user.name, other.name))
}

#[test]
fn crates_depend_on_lower_layers_only() {
    let mut complaints = Vec::new();
    for (user, package) in crates() {
        let dependencies = package["dependencies"].as_array().unwrap().iter();
        let outside_tests = dependencies.filter(|dependency| dependency["kind"] != "dev");
        complaints.extend(outside_tests.filter_map(|dependency| complaint(&user, dependency)));
    }
    assert_none(complaints);
}

#[test]
fn the_manual_has_the_same_layers() {
    let mut in_order = LAYERS;
    in_order.sort_unstable();
    assert_eq!(super::folders("core"), in_order);

    let page = read("docs/internals/architecture.md");
    let heading = |layer: &&str| page.find(&format!("\n| **`core/{layer}/`** |"));
    let places: Vec<usize> = LAYERS.iter().rev().filter_map(heading).collect();
    assert!(places.len() == LAYERS.len() && places.is_sorted(), "the table of layers differs");

    let mut complaints = Vec::new();
    for (member, _) in crates() {
        let [top, layer, folder] = &member.path[..] else { continue };
        let is_listed = ["engines", "auth"].contains(&layer.as_str())
            || page.contains(&format!("\n| `{layer}/{folder}` |"));
        if top == "core" && !is_listed {
            complaints.push(format!("docs/internals/architecture.md lacks `{layer}/{folder}`"));
        }
    }
    assert_none(complaints);
}

#[test]
fn each_crate_has_a_description() {
    let lacking = crates().into_iter().filter(|(_, package)| package["description"].is_null());
    assert_none(
        lacking.map(|(it, _)| format!("{} has no description", it.path.join("/"))).collect(),
    );
}

/// Manifests switch off empty documentation tests to shorten the build. Cargo would ignore a new one.
#[test]
fn no_manifest_switches_off_existing_examples() {
    let (sources, mut complaints) = (files(".rs"), Vec::new());
    for (it, package) in crates() {
        let mut targets = package["targets"].as_array().unwrap().iter();
        let Some(library) = targets.find(|target| target["kind"][0] == "lib") else { continue };
        let folder = format!("{}/src/", it.path.join("/"));
        for file in sources.iter().filter(|file| file.path.starts_with(&folder)) {
            if has_example(&file.text) && library["doctest"] == false {
                complaints.push(format!("{}: remove `doctest = false` from its crate", file.path));
            }
        }
    }
    assert_none(complaints);
}

/// Reports whether a doc comment in this source text has a block of Rust.
fn has_example(text: &str) -> bool {
    let fences = text
        .lines()
        .map(str::trim)
        .filter_map(|line| line.strip_prefix("/// ```").or_else(|| line.strip_prefix("//! ```")));
    fences.step_by(2).any(|language| !["text", "hcl", "json", "sh", "toml"].contains(&language))
}
