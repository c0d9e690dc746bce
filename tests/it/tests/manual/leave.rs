//! Follows `docs/from-vault/leave.md` with a real Vault, and checks what Vault returns afterward.

use serde_json::{Value, json};

use crate::{
    import::harness::{Api, OldVault},
    page::{self, Page, Step},
    support::TestServer,
};

const NAMES: [&str; 5] = ["app", "app/below", "a/b/c/deep", "two words/ünï #%2F+", "-dash"];
const READER: &str = r#"path "secret/data/app" { capabilities = ["read"] }"#;
/// Contents of rules that Vault rejects, each with the name of its policy.
const REJECTED: [(&str, &str); 4] = [
    ("scans", r#"capabilities = ["scan"]"#),
    ("ends", r#"capabilities = ["read"] expiration = "2100-01-01T00:00:00Z""#),
    ("pages", r#"capabilities = ["list"] pagination_limit = 5"#),
    ("filters", r#"capabilities = ["list"] list_scan_response_keys_filter_path = "a/{{.key}}""#),
];

/// A reader of the page, who has both servers.
struct Reader {
    server: TestServer,
    source: Api,
    vault: OldVault,
    page: Page,
}

impl Reader {
    async fn start() -> Self {
        let (server, root) = TestServer::dev().await;
        let vault = OldVault::start("2.0.1", "storage \"inmem\" {}").await;

        let page = Page::read("docs/from-vault/leave.md");
        let page = page.replace("https://vault.example.com:8200", vault.api.url());

        Self { server, source: Api::of(root), vault, page }
    }

    /// Runs steps in the shell that the page's first section prepares.
    fn run(&self, steps: &[Step]) {
        let command = format!("echo '{}' >vault.token", self.vault.keys.root_token);
        let token = Step { command, ..Step::default() };

        let all = [vec![token], self.page.steps("Prepare"), steps.to_vec()].concat();
        page::run(&all, &self.server);
    }
}

/// Returns data that differs for each secret.
fn secret(name: &str) -> Value {
    json!({"name": name, "lines": "a\n'b' \"c\"\n", "nested": {"list": [1, 2.5, null, true]}})
}

/// Returns data with a number that floating point cannot hold.
fn large_number() -> Value {
    json!({"id": 9_007_199_254_740_993_u64})
}

/// Returns a step that must print a text, or fail with it.
fn expecting(step: &Step, comment: &str) -> Step {
    Step { comment: comment.to_owned(), ..step.clone() }
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_policies_and_keys_reach_vault_and_each_loss_is_reported() {
    let reader = Reader::start().await;

    copy_version_2(&reader).await;
    copy_version_1(&reader).await;
    copy_namespace(&reader).await;
    copy_policies(&reader).await;
    copy_transit_key(&reader).await;
}

async fn copy_version_2(reader: &Reader) {
    let (source, vault) = (&reader.source, &reader.vault.api);
    source.write("secret/data/app", json!({"data": {"old": "version"}})).await;
    for name in NAMES.into_iter().chain(["gone"]) {
        source.write(&format!("secret/data/{name}"), json!({"data": secret(name)})).await;
    }
    source.ok("DELETE secret/data/gone", Value::Null).await;

    let steps = reader.page.steps("Copy KV secrets");
    let [list, enable, copy, compare] = steps.as_slice() else {
        panic!("the section must have four commands");
    };
    let warns = expecting(copy, "prints: secret/gone is deleted or has no data, and is left out");
    reader.run(&[list.clone(), enable.clone(), warns, compare.clone()]);

    for name in NAMES {
        assert_eq!(vault.read(&format!("secret/data/{name}")).await["data"], secret(name));
    }
    assert_eq!(vault.status("GET secret/metadata/gone", Value::Null).await, 404);

    source.write("secret/data/number", json!({"data": large_number()})).await;
    let complaint = "fails: secret/number exists, so nothing was written. The file changes id";
    reader.run(&[copy.clone(), expecting(compare, complaint)]);
}

async fn copy_version_1(reader: &Reader) {
    let (source, vault) = (&reader.source, &reader.vault.api);
    source.mount("legacy", "kv").await;
    source.write("legacy/number", large_number()).await;
    for name in NAMES {
        source.write(&format!("legacy/{name}"), secret(name)).await;
    }

    let mut steps = reader.page.steps("Copy KV secrets");
    steps[0] = expecting(&steps[0], "prints: legacy/ version 1");
    for step in &mut steps[1..] {
        step.command = step.command.replace("secret/", "legacy/");
        step.command = step.command.replace("secret -version=2", "legacy -version=1");
    }
    reader.run(&steps);

    assert_eq!(vault.read("legacy/number").await, large_number());
    for name in NAMES {
        assert_eq!(vault.read(&format!("legacy/{name}")).await, secret(name));
    }
}

async fn copy_namespace(reader: &Reader) {
    let (source, vault) = (&reader.source, &reader.vault.api);
    source.write("sys/namespaces/team", json!({})).await;
    let mount = json!({"type": "kv", "options": {"version": "2"}});
    source.write("team/sys/mounts/secret", mount).await;
    source.write("team/secret/data/app", json!({"data": secret("team")})).await;

    reader.run(&reader.page.steps("Copy KV secrets from a namespace"));

    assert_eq!(vault.read("team/secret/data/app").await["data"], secret("team"));
}

async fn copy_policies(reader: &Reader) {
    let (source, vault) = (&reader.source, &reader.vault.api);
    source.write("sys/policies/acl/read app", json!({"policy": READER})).await;
    source.write("sys/policies/acl/expires", json!({"policy": READER, "ttl": "1h"})).await;
    for (name, rule) in REJECTED {
        let policy = format!("path \"a/*\" {{ {rule} }}");
        source.write(&format!("sys/policies/acl/{name}"), json!({"policy": policy})).await;
    }

    let mut copy = reader.page.steps("Copy policies").remove(0);
    copy.command += " | sed -n 's/^NOT COPIED: //p' | paste -sd,";
    reader.run(&[expecting(&copy, "prints: ends,expires,filters,pages,scans")]);

    assert_eq!(vault.status("GET sys/policies/acl/expires", Value::Null).await, 404);
    for path in ["sys/policies/acl/read app", "sys/policies/acl/default"] {
        let (original, copied) = (source.read(path).await, vault.read(path).await);
        let text = |data: &Value| data["policy"].as_str().unwrap().trim().to_owned();
        assert_eq!(text(&copied), text(&original));
    }
}

async fn copy_transit_key(reader: &Reader) {
    let (source, vault) = (&reader.source, &reader.vault.api);
    source.mount("transit", "transit").await;
    source.write("transit/keys/orders", json!({})).await;
    let encrypted = source.write("transit/encrypt/orders", json!({"plaintext": "b3JkZXI="})).await;
    source.write("transit/keys/orders/rotate", json!({})).await;

    reader.run(&reader.page.steps("Copy transit keys"));

    let ciphertext = json!({"ciphertext": encrypted["ciphertext"]});
    assert_eq!(vault.write("transit/decrypt/orders", ciphertext).await["plaintext"], "b3JkZXI=");
    assert_eq!(vault.read("transit/keys/orders").await["latest_version"], 2);
}
