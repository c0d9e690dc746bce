//! Tests of `path-help` and the OpenAPI document, in comparison with Vault.

mod availability;
mod omissions;
mod reference;
mod unknown;

use std::{
    collections::{BTreeMap, BTreeSet},
    process::{Command, Stdio},
};

use client::{ApiRequest, Client, ClientSettings};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{KillOnDrop, TestServer, create_token, free_address, isolated, mount_kv};

const DOCUMENT: &str = "sys/internal/specs/openapi";
/// The mounts whose endpoints are compared with those of Vault.
const COMPARED: &[&str] = &[
    "/auth/approle/",
    "/auth/aws/",
    "/auth/azure/",
    "/auth/cert/",
    "/auth/github/",
    "/auth/jwt/",
    "/auth/kubernetes/",
    "/auth/ldap/",
    "/aws/",
    "/pki/",
    "/secret/",
    "/sys/config/auditing/",
    "/sys/config/cors",
    "/sys/policies/password",
    "/sys/quotas/config",
    "/sys/quotas/rate-limit",
    "/sys/remount",
    "/sys/tools/",
    "/kv/",
    "/transit/",
    "/ssh/",
    "/totp/",
    "/cubbyhole/",
    "/database/",
    "/identity/alias",
    "/identity/entity",
    "/identity/group",
    "/identity/lookup/",
    "/identity/oidc/",
    "/identity/persona",
    "/auth/token/",
    "/auth/userpass/",
];
/// Endpoints of Vault that its development server leaves out of its document.
const UNDOCUMENTED: &[&str] = &[
    "/sys/storage/raft/autopilot/configuration",
    "/sys/storage/raft/autopilot/state",
    "/sys/storage/raft/configuration",
    "/sys/storage/raft/remove-peer",
    "/sys/storage/raft/snapshot",
    "/sys/storage/raft/snapshot-force",
];
/// The differences from the document of Vault, one a line. `#` begins a reason.
const DIFFERENCES: &str = include_str!("../corpus/openapi-differences.txt");

async fn mount_engines(root: &Client) {
    mount_kv(root).await;
    for kind in ["aws", "ssh", "totp"] {
        root.write(&format!("sys/mounts/{kind}"), &json!({ "type": kind })).await.unwrap();
    }
    root.write("sys/mounts/database", &json!({"type": "database"})).await.unwrap();
    root.write("sys/mounts/pki", &json!({"type": "pki"})).await.unwrap();
    root.write("sys/mounts/transit", &json!({ "type": "transit" })).await.unwrap();
    for kind in ["aws", "azure", "github", "jwt", "cert", "kubernetes", "ldap"] {
        root.write(&format!("sys/auth/{kind}"), &json!({ "type": kind })).await.unwrap();
    }
    root.write("sys/auth/approle", &json!({"type": "approle"})).await.unwrap();
    root.write("sys/auth/userpass", &json!({"type": "userpass"})).await.unwrap();
}

async fn fetch(client: &Client, request: ApiRequest) -> Value {
    client.send(&request).await.unwrap().check().unwrap().json.unwrap()
}

/// Starts Vault in development mode, and returns its document.
async fn document_of_vault() -> Value {
    let (home, address) = (TempDir::new().unwrap(), free_address());
    let mut command = isolated("vault");
    command.args(["server", "-dev", "-dev-no-store-token", "-dev-root-token-id=root"]);
    command.arg(format!("-dev-listen-address={address}")).env("HOME", home.path());
    let _vault = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let settings = ClientSettings::at(format!("http://{address}")).with_token("root");
    let root = Client::from_settings(settings).unwrap().without_retries();
    let config = ApiRequest::get("secret/config");
    let answers = async || root.send(&config).await.is_ok_and(|reply| reply.status.is_success());
    testkit::poll::until("Vault starts", answers).await;
    mount_engines(&root).await;
    fetch(&root, ApiRequest::get(DOCUMENT)).await
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Returns the operations and extensions of a path, and the types of the fields that its writes take.
fn facts(document: &Value, item: &Value) -> BTreeSet<String> {
    let names = members(item).map(|(name, _)| name.clone());
    let ignored = ["description", "parameters", "x-twins", "x-vault-displayAttrs"];
    let mut facts: BTreeSet<_> = names.filter(|name| !ignored.contains(&name.as_str())).collect();
    let reference = &item["post"]["requestBody"]["content"]["application/json"]["schema"]["$ref"];
    let schema = reference.as_str().and_then(|reference| document.pointer(&reference[1..]));
    for (name, field) in schema.into_iter().flat_map(|schema| members(&schema["properties"])) {
        facts.insert(format!("{name}:{}", field["type"].as_str().unwrap_or("any")));
    }
    facts
}

/// Returns a path without the names of its parameters.
fn shape(path: &str) -> String {
    let segments = path.split('/').map(|it| if it.starts_with('{') { "*" } else { it });
    segments.collect::<Vec<_>>().join("/")
}

/// Returns the facts of each compared path.
fn compared(document: &Value) -> BTreeMap<String, BTreeSet<String>> {
    let all = members(&document["paths"]);
    let compared = all.filter(|(path, _)| COMPARED.iter().any(|mount| path.starts_with(mount)));
    compared.map(|(path, item)| (shape(path), facts(document, item))).collect()
}

#[tokio::test]
async fn paths_and_fields_are_those_of_vault() {
    let ((_server, root), theirs) = tokio::join!(TestServer::dev(), document_of_vault());
    mount_engines(&root).await;
    let ours = compared(&fetch(&root, ApiRequest::get(DOCUMENT)).await);
    let (theirs, mut found) = (compared(&theirs), BTreeSet::new());
    assert!(ours["/secret/config"].contains("max_versions:integer"), "{ours:#?}");
    for (sign, one, other) in [('+', &ours, &theirs), ('-', &theirs, &ours)] {
        for (path, facts) in one {
            match other.get(path) {
                Some(others) => {
                    found.extend(facts.difference(others).map(|it| format!("{sign} {path} {it}")));
                }
                None => found.extend([format!("{sign} {path}")]),
            }
        }
    }
    let known = DIFFERENCES.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let known: BTreeSet<_> = known.map(str::to_owned).collect();
    let changed: Vec<_> = found.symmetric_difference(&known).collect();
    assert!(changed.is_empty(), "these differences are new or gone: {changed:#?}");
}

#[tokio::test]
async fn each_endpoint_that_vault_lacks_declares_its_twins() {
    let ((_server, root), theirs) = tokio::join!(TestServer::dev(), document_of_vault());
    mount_engines(&root).await;
    let ours = fetch(&root, ApiRequest::get(DOCUMENT)).await;
    let types = fetch(&root, ApiRequest::get("sys/internal/ui/mount-types")).await;
    for (class, prefix) in [("secret", "/"), ("auth", "/auth/")] {
        let names = types["data"][class].as_array().unwrap().iter().map(|it| it.as_str().unwrap());
        for name in names.filter(|name| !matches!(*name, "oidc" | "kv-v2")) {
            let is_mounted =
                members(&ours["paths"]).any(|it| it.0.starts_with(&format!("{prefix}{name}/")));
            assert!(is_mounted, "add {name} to mount_engines");
        }
    }
    let bare = |path: &str| shape(path.trim_end_matches('/'));
    let known =
        members(&theirs["paths"]).map(|it| it.0.as_str()).chain(UNDOCUMENTED.iter().copied());
    let known: BTreeSet<_> = known.map(bare).collect();
    let is_decided =
        |item: &Value| item["x-twins"].is_array() || item["x-vault-unauthenticated"] == true;
    let open = members(&ours["paths"])
        .filter(|(path, item)| !known.contains(&bare(path)) && !is_decided(item));
    let open: Vec<_> = open.map(|(path, _)| path).collect();
    assert!(open.is_empty(), "declare `reaches` or `distinct` for these endpoints: {open:#?}");
    assert_eq!(ours["paths"]["/sys/policy/{name}"]["x-twins"], json!(["/sys/policies/acl/{name}"]));
}

#[tokio::test]
async fn each_text_with_commas_declares_its_format() {
    let (_server, root) = TestServer::dev().await;
    mount_engines(&root).await;
    let document = fetch(&root, ApiRequest::get(DOCUMENT)).await;
    let requests =
        members(&document["components"]["schemas"]).filter(|it| it.0.contains("Request"));
    let has_commas = |field: &Value| {
        field["type"] == "string" && field["description"].to_string().contains("by commas")
    };
    let fields: Vec<_> = requests
        .flat_map(|it| members(&it.1["properties"]))
        .filter(|it| has_commas(it.1))
        .collect();
    assert!(fields.iter().any(|it| it.0 == "valid_principals"));
    for (name, field) in fields {
        assert_eq!(field["format"], "comma-separated", "{name}");
    }
}

#[tokio::test]
async fn the_document_shows_only_the_mounts_of_the_token() {
    let (server, root) = TestServer::dev().await;
    mount_engines(&root).await;
    let policy = json!({"policy": "path \"kv/a\" { capabilities = [\"read\"] }"});
    root.write("sys/policies/acl/p", &policy).await.unwrap();
    let token = create_token(&root, json!({"policies": ["p"], "no_default_policy": true})).await;
    let paths = async |token: Option<&str>, generic: &str| -> Vec<String> {
        let request = ApiRequest::get(DOCUMENT).query("generic_mount_paths", generic);
        let document = fetch(&server.client(token), request).await;
        members(&document["paths"]).map(|(path, _)| path.clone()).collect()
    };
    assert_eq!(paths(Some(&token), "false").await, ["/kv/{path}", "/kv/{path}/"]);
    assert_eq!(paths(Some(&token), "true").await[0], "/{kv_mount_path}/{path}");
    assert!(paths(None, "false").await.is_empty());
    let wrong = server.client(Some("wrong")).send(&ApiRequest::get(DOCUMENT)).await.unwrap();
    assert_eq!(wrong.status, 403);
}

#[tokio::test]
async fn operations_have_unique_ids_and_show_their_authorization() {
    let (server, root) = TestServer::dev().await;
    root.write("sys/mounts/other", &json!({"type": "kv-v2"})).await.unwrap();
    let document = fetch(&root, ApiRequest::post(DOCUMENT, json!({"context": "c"}))).await;
    let paths = &document["paths"];
    let operations = members(paths).flat_map(|(_, item)| members(item));
    let ids: Vec<_> = operations.filter_map(|(_, it)| it["operationId"].as_str()).collect();
    assert!(ids.len() > 100 && ids.iter().all(|id| id.ends_with("-c")), "{ids:?}");
    assert_eq!(ids.iter().collect::<BTreeSet<_>>().len(), ids.len());
    assert_eq!(paths["/sys/audit"]["x-vault-sudo"], true);
    for path in
        ["sys/health", "sys/init", "sys/leader", "sys/seal-status", "sys/seal-backend-status"]
    {
        assert_eq!(paths[format!("/{path}")]["x-vault-unauthenticated"], true, "{path}");
        fetch(&server.client(None), ApiRequest::get(path)).await;
    }
}

#[tokio::test]
async fn the_command_line_of_vault_shows_help() {
    let (server, _root) = TestServer::dev().await;
    for (line, part) in [
        ("path-help secret", "    metadata/{path}\n"),
        ("path-help secret/config", "    max_versions (int)\n"),
        ("path-help -format=json auth/token/create", "\"/create\""),
        ("path-help sys/unseal", "update (needs no token)"),
        ("path-help sys/wrapping/unwrap", "    token (string)\n"),
    ] {
        let mut vault = Command::new("vault");
        vault.args(line.split(' ')).env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        vault.env("HOME", server.folder()).env("VAULT_ADDR", server.url());
        let output = vault.env("VAULT_TOKEN", "root").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(part), "{line}: {output:?}");
    }
}
