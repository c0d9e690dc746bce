//! Imports of the stores in `tests/golden`, most of which OpenBao has written.

mod faults;

use std::{collections::BTreeMap, fs, path::PathBuf, process::Command};

use client::{ApiRequest, Client, ClientSettings, Method, Token};
use serde_json::{Value, json};

use crate::{
    formats::fixture::Fixture,
    support::{TestServer, Variables, binary, free_address, repository},
};

/// Keys of the snapshot that the tests of the crate `snapshot` read.
pub(crate) const SNAPSHOT_KEYS: [&str; 2] = [
    "8R/dEGNqPkMUWF2Fq9ggZM3+qU3nk55ots8kHLaEUh7L",
    "xzdgggfz1do7hnKtniFyu5nSqoV1l45LWKmb1U4y75Vm",
];
pub(crate) const SNAPSHOT_ROOT_TOKEN: &str = "s.Lr0ApH5XiiDMaf2D1eFbq0pZ";

/// A copy of a store, and the configuration of the server that gets its data.
struct Recorded {
    fixture: Fixture,
    /// The value of `-from`.
    from: PathBuf,
    keys: Vec<String>,
    /// The configuration of the new server, without a listener.
    config: String,
}

impl Recorded {
    /// Prepares the import of a store. Both servers get the `settings`.
    fn new(fixture: Fixture, keys: &[&str], settings: &str) -> Self {
        let (snapshot, old) = (fixture.path("raft.snap"), fixture.path("old.hcl"));
        fs::write(&old, fixture.file_stanza() + settings).unwrap();
        let from = if fixture.path("data").exists() { old } else { snapshot };
        let config = format!("storage \"file\" {{ path = {:?} }}\n{settings}", fixture.path("new"));
        Self { fixture, from, keys: keys.iter().map(|&key| key.to_owned()).collect(), config }
    }

    /// Returns the store of OpenBao with a Shamir seal and a few secrets.
    fn shamir() -> Self {
        let facts = Fixture::new("file-shamir");
        Self::new(Fixture::new("file-shamir"), &facts.texts("keys_hex")[1..4], "")
    }

    /// Runs the command. Returns its output, as an error if it has failed.
    fn import(&self, flags: &[&str]) -> Result<String, String> {
        let (config, keys) = (self.fixture.path("new.hcl"), self.fixture.path("keys"));
        let listener = format!(
            "listener \"tcp\" {{\n address = {:?}\n tls_disable = true\n}}",
            free_address()
        );
        fs::write(&config, format!("{}{listener}", self.config)).unwrap();
        fs::write(&keys, self.keys.join("\n")).unwrap();
        let mut command = Command::new(binary());
        command.env_clear().env("TMPDIR", self.fixture.path("")).args(["operator", "import"]);
        command.arg(format!("-from={}", self.from.display()));
        command.arg(format!("-config={}", config.display()));
        command.args((!self.keys.is_empty()).then(|| format!("-keys-file={}", keys.display())));
        let has_choice =
            flags.iter().any(|flag| flag.starts_with("-as-original") || *flag == "-test-copy");
        command.args((!has_choice).then_some("-as-original"));
        let output = command.args(flags).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    /// Imports the store, and starts a server on the result.
    async fn serve(&self, flags: &[&str]) -> TestServer {
        self.import(flags).unwrap_or_else(|text| panic!("{text}"));
        let server = TestServer::launch_at(free_address(), &self.config, "", Variables::new());
        server.ready().await;
        for key in &self.keys {
            server.client(None).unseal(key).await.unwrap();
        }
        server.active().await;
        server
    }

    fn root_token(&self) -> &str {
        self.fixture.facts["root_token"].as_str().unwrap()
    }
}

/// Returns the field `data` of a read, or `null`.
async fn data(client: &Client, request: ApiRequest) -> Value {
    client.send(&request).await.unwrap().json.unwrap_or_default()["data"].clone()
}

/// Checks the content that the three small stores of OpenBao have, under two encryption keys.
async fn assert_small_content(root: &Client) {
    let read = async |path: &str| data(root, ApiRequest::get(path)).await;
    assert_eq!(read("kv1/alpha").await["password"], "kv1-alpha-secret");
    assert_eq!(read("kv1/dir/beta").await, json!({"n": 42, "ok": true}));
    assert_eq!(read("kv1/after-rotate").await, json!({"term": "two"}));
    assert_eq!(read("kv2/data/gamma").await["data"], json!({"version": "two"}));
    let first = data(root, ApiRequest::get("kv2/data/gamma").query("version", "1")).await;
    assert_eq!(first["data"], json!({"version": "one"}));
    assert_eq!(first["metadata"]["custom_metadata"], json!({"owner": "golden"}));
    let policy = "path \"kv1/*\" {\n  capabilities = [\"read\", \"list\"]\n}\n";
    assert_eq!(read("sys/policies/acl/reader").await["policy"], policy);
    assert_eq!(read("sys/key-status").await["term"], 2);
}

#[tokio::test]
async fn a_folder_of_openbao_with_a_shamir_seal_moves() {
    let store = Recorded::shamir();
    let server = store.serve(&[]).await;
    let root = server.client(Some(store.root_token()));
    assert_small_content(&root).await;
    assert_eq!(data(&root, ApiRequest::get("sys/hold")).await["held"], false);
    let mounts = data(&root, ApiRequest::get("sys/mounts")).await;
    assert_eq!(differences("", &store.fixture.facts["secrets_mounts"], &mounts), [""; 0]);
}

#[tokio::test]
async fn an_import_for_a_trial_is_a_test_copy() {
    let store = Recorded::shamir();
    let refusal = store.import(&["-as-original=false"]).unwrap_err();
    assert!(refusal.contains("Nothing was changed") && refusal.contains("-test-copy"), "{refusal}");
    store.import(&["-as-original=false", "-dry-run"]).unwrap();

    // The import needs an empty storage, so the refusal has written nothing.
    let server = store.serve(&["-test-copy"]).await;
    let root = server.client(Some(store.root_token()));
    assert_small_content(&root).await;
    let hold = data(&root, ApiRequest::get("sys/hold")).await;
    assert!(hold["reasons"].to_string().contains("is a test copy"), "{hold}");
}

#[test]
fn an_import_warns_of_a_lease_ttl_that_changes() {
    let mut store = Recorded::shamir();
    fs::write(&store.from, store.fixture.file_stanza() + "default_lease_ttl = \"10m\"\n").unwrap();
    let (text, setting) = (store.import(&["-dry-run"]).unwrap(), "default_lease_ttl = \"600s\"");
    assert!(text.contains(setting) && !text.contains("max_lease_ttl"), "{text}");
    store.config = format!("{setting}\n{}", store.config);
    assert!(!store.import(&["-dry-run"]).unwrap().contains("lease_ttl"));
}

#[test]
fn a_skip_that_weakens_security_is_the_last_output() {
    let text = Recorded::shamir().import(&["-skip=sys/policies/acl/reader", "-dry-run"]).unwrap();
    let warning = "other limits of these policies.\n    sys/policies/acl/reader\n";
    let (report, end) = text.split_once("Success!").unwrap();
    assert!(report.contains(warning) && end.contains(warning), "{text}");
}

#[tokio::test]
async fn a_folder_of_openbao_with_a_static_seal_moves() {
    let fixture = Fixture::new("file-static");
    let (id, key) = (&fixture.facts["static_key_id"], &fixture.facts["static_key_hex"]);
    let seal = format!("seal \"static\" {{\n current_key_id = {id}\n current_key = {key}\n}}\n");
    let store = Recorded::new(fixture, &[], &seal);
    let server = store.serve(&[]).await;
    let root = server.client(Some(store.root_token()));
    assert_small_content(&root).await;
    let status = root.send(&ApiRequest::get("sys/seal-status")).await.unwrap().json.unwrap();
    for field in ["cluster_id", "cluster_name", "recovery_seal", "n", "t"] {
        assert_eq!(status[field], store.fixture.facts["seal_status_after"][field], "{field}");
    }
}

#[tokio::test]
async fn a_snapshot_of_openbao_moves() {
    let from = repository().join("core/store/snapshot/tests/golden/cluster.snap");
    let keys = SNAPSHOT_KEYS.map(str::to_owned).into();
    let store = Recorded { from, keys, ..Recorded::shamir() };
    let server = store.serve(&[]).await;
    assert_small_content(&server.client(Some(SNAPSHOT_ROOT_TOKEN))).await;
}

#[tokio::test]
async fn a_folder_of_openbao_with_namespaces_gives_the_recorded_responses() {
    check_responses("openbao-2.6.2/file.tar.gz").await;
}

#[tokio::test]
async fn a_snapshot_of_openbao_with_namespaces_gives_the_recorded_responses() {
    check_responses("openbao-2.6.2/raft.tar.gz").await;
}

/// Imports a store of `make_openbao.py`, and repeats its calls in their order.
async fn check_responses(name: &str) {
    let fixture = Fixture::new(name);
    let facts = fixture.facts.clone();
    let keys: Vec<_> = facts["keys"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    let store = Recorded::new(fixture, &keys, facts["settings"].as_str().unwrap());
    let report = store.import(&["-dry-run"]).unwrap_err();
    let mut flags = Vec::new();
    for (path, reason) in facts["skips"].as_object().unwrap() {
        let is_named = report.contains(&format!("-skip={path}"));
        assert!(is_named && report.contains(reason.as_str().unwrap()), "{path}\n{report}");
        flags.push(format!("-skip={}", path.trim_matches('\'')));
    }
    let server = store.serve(&flags.iter().map(String::as_str).collect::<Vec<_>>()).await;

    let (responses, mut lines) = (facts["responses"].as_array().unwrap(), Vec::new());
    assert!(responses.len() > 200);
    let mut clients = BTreeMap::new();
    for call in responses {
        let text = |name: &str| call[name].as_str().unwrap();
        let client = clients.entry(text("namespace")).or_insert_with(|| {
            let (namespace, url) = (text("namespace").to_owned(), server.url());
            let settings = ClientSettings { namespace, max_retries: 0, ..ClientSettings::at(url) };
            Client::from_settings(settings).unwrap()
        });
        let (path, query) = text("path").split_once('?').unwrap_or((text("path"), ""));
        let mut request = ApiRequest::new(text("method").parse::<Method>().unwrap(), path);
        if let Some((name, value)) = query.split_once('=') {
            request = request.query(name, value);
        }
        request.body = Some(call["body"].clone()).filter(|body| !body.is_null());
        let reply = client.with_token(Token::parse(text("token"))).send(&request).await.unwrap();
        let at = format!("{} {}/{} ", text("method"), text("namespace"), text("path"));
        match call["status"] == reply.status.as_u16() {
            true => {
                lines.extend(differences(&at, &call["response"], &reply.json.unwrap_or_default()))
            }
            false => lines
                .push(format!("{at}: {} became {} {}", call["status"], reply.status, reply.text)),
        }
    }
    assert!(lines.is_empty(), "{}", lines.join("\n"));
}

/// Returns a line for each recorded value that has changed. An object may have gained members.
fn differences(at: &str, old: &Value, new: &Value) -> Vec<String> {
    let member =
        |(name, old): (&String, &Value)| differences(&format!("{at}.{name}"), old, &new[name]);
    match (old, new) {
        _ if old == new => Vec::new(),
        (Value::Object(old), Value::Object(_) | Value::Null) => {
            old.iter().flat_map(member).collect()
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            old.iter().zip(new).flat_map(|(old, new)| differences(at, old, new)).collect()
        }
        _ => vec![format!("{at}: {old} became {new}")],
    }
}
