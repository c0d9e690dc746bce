//! Tests of database plugins. The database of the probe is a folder with a file for each user.

use std::{fs, path::Path};

use client::Client;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::poll::until;

use super::{
    PROBE, assert_error, clusters::site, data, ended, get, problems, program, put, stanza,
};
use crate::{
    namespaces::{tenant, text},
    support::{INMEM, TestServer, create_token},
};

/// A database with the users `admin` and `app`.
pub(crate) struct Files(TempDir);

impl Files {
    pub(crate) fn new() -> Self {
        let files = Self(TempDir::new().unwrap());
        fs::write(files.path().join("admin"), "first-password").unwrap();
        fs::write(files.path().join("app"), "old").unwrap();
        files
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    fn grant(&self) -> String {
        format!("grant \"dir\" \"db\" {{\n path = {:?}\n writable = true }}\n", self.path())
    }

    pub(crate) fn stanza(&self, lines: &str) -> String {
        let lines = format!("args = [\"database\"]\n{}{lines}", self.grant());
        stanza("database", "files", PROBE, &lines)
    }

    fn connection(&self) -> Value {
        json!({
            "plugin_name": "files", "allowed_roles": "*", "folder": self.path(),
            "username": "admin", "password": "first-password",
        })
    }

    /// Mounts the engine at `db/`, with a connection and the role `plain`.
    async fn mount(&self, client: &Client) {
        client.write("sys/mounts/db", &json!({"type": "database"})).await.unwrap();
        client.write("db/config/main", &self.connection()).await.unwrap();
        role(client, "plain", json!({"default_ttl": "1h"})).await;
    }

    async fn start(&self, lines: &str) -> (TestServer, Client) {
        let (server, root, _) =
            TestServer::unsealed(&format!("{INMEM}{}", self.stanza(lines))).await;
        self.mount(&root).await;
        (server, root)
    }

    pub(crate) fn read(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.path().join(name)).ok()
    }

    /// Returns the number of the users that the plugin has created, and that of those which exist.
    fn counts(&self) -> (usize, usize) {
        let names = || fs::read_dir(self.path()).unwrap().map(|it| it.unwrap().file_name());
        let count = |start| names().filter(|it| it.to_str().unwrap().starts_with(start)).count();
        (count("expires-"), count("v-"))
    }
}

async fn role(client: &Client, name: &str, mut settings: Value) {
    settings["db_name"] = "main".into();
    client.write(&format!("db/roles/{name}"), &settings).await.unwrap();
}

/// Returns the process that has created a user.
fn creator(issued: &Value) -> u64 {
    issued["username"].as_str().unwrap().split('-').nth(2).unwrap().parse().unwrap()
}

#[tokio::test]
async fn users_follow_their_leases_and_connections_share_a_process() {
    let files = Files::new();
    let (_server, root) = files.start("").await;
    let issued = get(&root, "db/creds/plain").await;
    let (user, lease) = (text(&issued, "/data/username"), text(&issued, "/lease_id"));
    assert_eq!(files.read(&user), Some(text(&issued, "/data/password")));
    let expiry = || files.read(&format!("expires-{user}")).unwrap().parse::<i64>().unwrap();
    let first = expiry();
    root.write("sys/leases/renew", &json!({"lease_id": lease, "increment": "3h"})).await.unwrap();
    assert!((7200..7500).contains(&(expiry() - first)));

    root.write("db/config/second", &files.connection()).await.unwrap();
    root.write("db/roles/second", &json!({"db_name": "second"})).await.unwrap();
    let process = creator(issued.data().unwrap());
    assert_eq!(creator(&data(&root, "db/creds/second").await), process);
    root.write("sys/plugins/reload/database/files", &json!({})).await.unwrap();
    assert_ne!(creator(&data(&root, "db/creds/second").await), process);
    root.write("sys/leases/revoke", &json!({"lease_id": lease, "sync": true})).await.unwrap();
    assert_eq!(files.read(&user), None);
    ended(process).await;

    let last = creator(&data(&root, "db/creds/plain").await);
    root.delete("sys/mounts/db").await.unwrap();
    until("the users are dropped", async || files.counts() == (4, 0)).await;
    ended(last).await;
}

#[tokio::test]
async fn a_connection_stores_what_its_plugin_returns_and_shows_no_secret() {
    let files = Files::new();
    let (_server, root) = files.start("").await;
    let unset = json!({"rotation_period": 0, "disable_automated_rotation": false});
    root.write("db/config/main", &unset).await.unwrap();
    let more = json!({"port": 7, "Api_Token": "t", "auth": [{"password": "p", "a": "x://u:p@h"}], "connection_url": "x://{{username}}:p@ss@host/a"});
    let reply = put(&root, "db/config/main", more).await;
    assert_eq!((reply.status.as_u16(), reply.ignored_parameters()), (204, None));
    let wanted = json!({
        "folder": files.path(), "username": "admin", "auth": [{"a": "x://u:xxxxx@h"}], "port": 7, "added": [7, 0.5, {"a": null}],
        "connection_url": "x://{{username}}:xxxxx@host/a",
    });
    assert_eq!(data(&root, "db/config/main").await["connection_details"], wanted);
    for (url, shown) in [
        ("{{username}}/{{password}}@host:1521/a", "{{username}}/{{password}}@host:1521/a"),
        ("scott/tiger@host:1521/a", "scott/xxxxx@host:1521/a"),
        ("server=a;Password=b;c", "server=a;Password=xxxxx"),
        ("x://host/a?pwd={{password}}", "x://host/a?pwd={{password}}"),
    ] {
        root.write("db/config/main", &json!({ "connection_url": url })).await.unwrap();
        assert_eq!(
            data(&root, "db/config/main").await["connection_details"]["connection_url"],
            shown
        );
    }
    for (change, cause) in [
        (json!({"password": "second-password"}), "the password [password] is wrong"),
        (json!({"folder": "", "verify_connection": false}), "folder is missing"),
        (json!({"Password": "a"}), "in lower case"),
        (json!({"large": "x".repeat(200_000)}), "at most 131072 bytes"),
        (json!({"plugin_version": "v2"}), "not found in the catalog: files, version=v2.0.0"),
        (json!({"plugin_name": "other"}), r#"plugin \"database\" \"other\""#),
    ] {
        assert_error(&put(&root, "db/config/main", change).await, 400, cause);
    }
    data(&root, "db/creds/plain").await;
}

#[tokio::test]
async fn passwords_rotate_and_a_crash_loses_no_account() {
    let files = Files::new();
    let (_server, root) = files.start("").await;
    let account = json!({"db_name": "main", "username": "app", "rotation_period": "1h"});
    root.write("db/static-roles/app", &account).await.unwrap();
    root.write("db/rotate-root/main", &json!({})).await.unwrap();
    let second = files.read("admin").unwrap();
    assert_ne!(second, "first-password");
    root.write("db/rotate-role/app", &json!({})).await.unwrap();
    assert_eq!(data(&root, "db/static-creds/app").await["password"], files.read("app").unwrap());

    // A tool writes the original password again.
    let again = json!({"password": "first-password", "verify_connection": false, "other": 1});
    root.write("db/config/main", &again).await.unwrap();
    data(&root, "db/creds/plain").await;

    // The plugin crashes after the database has got the new password.
    root.write("db/config/main", &json!({"root_rotation_statements": "crash"})).await.unwrap();
    assert_error(&put(&root, "db/rotate-root/main", json!({})).await, 409, "exit status: 2");
    assert_ne!(files.read("admin").unwrap(), second);
    let repair = json!({"root_rotation_statements": []});
    until("the plugin logs in", async || {
        put(&root, "db/config/main", repair.clone()).await.status == 204
            && get(&root, "db/creds/plain").await.status == 200
    })
    .await;

    root.write("db/config/main", &json!({"connection_url": "x://a:b@host"})).await.unwrap();
    assert_error(&put(&root, "db/rotate-root/main", json!({})).await, 400, "{{password}}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_is_created_at_most_once_and_never_stays_without_a_lease() {
    let files = Files::new();
    let (server, root) = files.start("").await;
    let policy = json!({"policy": "path \"db/*\" { capabilities = [\"read\"] }"});
    root.write("sys/policy/db", &policy).await.unwrap();
    // Each use of the token makes the other requests conflict.
    let token = create_token(&root, json!({"policies": ["db"], "num_uses": 100})).await;
    let client = server.client(Some(&token));
    futures_util::future::join_all((0..20).map(|_| data(&client, "db/creds/plain"))).await;
    assert_eq!(files.counts(), (20, 20));

    let token = create_token(&root, json!({"policies": ["db"], "num_uses": 1})).await;
    assert_error(&get(&server.client(Some(&token)), "db/creds/plain").await, 400, "one use left");
    assert_eq!(files.counts(), (21, 20));

    role(&root, "slow", json!({"creation_statements": "wait"})).await;
    let disable = async {
        until("the plugin has the request", async || files.counts().0 == 22).await;
        root.write("sys/mounts/db/tune", &json!({"options": {"type": "b"}})).await.unwrap();
        root.delete("sys/mounts/db").await.unwrap();
        until("the leases are revoked", async || files.counts().1 == 1).await;
        fs::write(files.path().join("go"), "").unwrap();
    };
    let (refusal, ()) = tokio::join!(get(&root, "db/creds/slow"), disable);
    assert_error(&refusal, 400, "disabled during the request");
    assert_eq!(files.counts(), (22, 0));
}

#[tokio::test]
async fn a_user_that_comes_after_the_timeout_is_dropped_although_the_first_attempt_fails() {
    let files = Files::new();
    let (server, root) = files.start("limits { call_time = \"3s\" }").await;
    let statements = json!({"creation_statements": "wait", "revocation_statements": "refuse"});
    role(&root, "slow", statements).await;
    assert_error(&get(&root, "db/creds/slow").await, 409, "has not answered within 3s");
    // A full quota rejects the lease of the user, so the retries stay in memory.
    root.write("sys/quotas/lease-count/all", &json!({"max_leases": 1})).await.unwrap();
    root.write("auth/token/create", &json!({"policies": ["default"], "ttl": "1h"})).await.unwrap();
    fs::write(files.path().join("go"), "").unwrap();
    server.logged("cannot revoke the secret of a failed request").await;
    assert_eq!(files.counts(), (1, 1));
    role(&root, "slow", json!({"revocation_statements": []})).await;
    root.delete("sys/mounts/db").await.unwrap();
    until("the user is dropped", async || files.counts() == (1, 0)).await;
}

#[tokio::test]
async fn a_failing_plugin_gives_its_cause_and_starts_again() {
    let files = Files::new();
    let (_server, root) = files.start("limits { call_time = \"3s\" }").await;
    for name in ["quote", "hang", "crash"] {
        role(&root, name, json!({"creation_statements": name, "rollback_statements": "undo"}))
            .await;
    }
    let quoted = get(&root, "db/creds/quote").await;
    assert!(
        quoted.status == 502 && quoted.text.contains("error near [password]\""),
        "{}",
        quoted.text
    );
    assert_error(&get(&root, "db/creds/hang").await, 409, "has not answered within 3s");
    let lease =
        json!({"lease_id": text(&get(&root, "db/creds/plain").await, "/lease_id"), "sync": true});
    role(&root, "plain", json!({"revocation_statements": "refuse"})).await;
    assert!(put(&root, "sys/leases/revoke", lease.clone()).await.text.contains("refused"));
    role(&root, "plain", json!({"revocation_statements": []})).await;
    root.write("sys/leases/revoke", &lease).await.unwrap();

    assert_error(&get(&root, "db/creds/crash").await, 409, "exit status: 2");
    let refusal = loop {
        let reply = get(&root, "db/creds/crash").await;
        if reply.status != 409 {
            break reply;
        }
    };
    assert_error(&refusal, 502, "the next start is in");
    assert!(problems(&root).await.starts_with("Mount db/: the plugin files keeps crashing"));
    until("the plugin runs again", async || get(&root, "db/creds/plain").await.status == 200).await;
}

#[tokio::test]
async fn the_catalog_has_versions_and_a_namespace_gets_no_identity() {
    let (files, folder, (path, sha256)) = (Files::new(), TempDir::new().unwrap(), program(PROBE));
    fs::copy(path, folder.path().join("probe")).unwrap();
    let config = format!(
        "{INMEM}plugin_directory = {:?}\ndisable_server_identity_in_namespaces = true\n\
         plugin \"database\" \"files\" {{\n api_registration = true\n{}}}\n",
        folder.path(),
        files.grant()
    );
    let (_server, root, _) = TestServer::unsealed(&config).await;
    let register = async |version: &str, argument: &str| {
        let entry =
            json!({"command": "probe", "sha256": sha256, "args": [argument], "version": version});
        put(&root, "sys/plugins/catalog/database/files", entry).await
    };
    assert_error(&register("v1", "secret").await, 400, r#"it is not of the kind \"database\""#);
    assert_eq!(register("v1", "database").await.status, 204);
    files.mount(&root).await;
    assert_eq!(register("v2", "database").await.status, 204);
    root.write("db/config/main", &json!({"a": 1})).await.unwrap();
    assert_eq!(data(&root, "db/config/main").await["plugin_version"], "v1.0.0");
    let names = data(&root, "sys/plugins/catalog").await["database"].to_string();
    assert!(names.contains("\"files\"") && names.contains("postgresql-database-plugin"), "{names}");

    let process = creator(&data(&root, "db/creds/plain").await);
    let removal = client::ApiRequest::delete("sys/plugins/catalog/database/files");
    root.send(&removal.query("version", "v1")).await.unwrap();
    assert_error(&get(&root, "db/creds/plain").await, 502, "not found in the catalog");
    ended(process).await;
    root.write("db/config/main", &json!({"plugin_version": ""})).await.unwrap();
    assert_eq!(data(&root, "db/config/main").await["plugin_version"], "v2.0.0");

    tenant(&root, "a").await;
    root.write("a/sys/mounts/db", &json!({"type": "database"})).await.unwrap();
    let refusal = put(&root, "a/db/config/main", files.connection()).await;
    assert_error(&refusal, 400, "disable_server_identity_in_namespaces");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_performance_secondary_creates_users_and_a_dr_secondary_needs_the_program() {
    let files = Files::new();
    let (west, mut south, mut east) = tokio::join!(
        site("west", files.stanza("")),
        site("south", String::new()),
        site("east", String::new())
    );
    let primary = west.client().await;
    files.mount(&primary).await;
    south.join("performance", &west).await;
    let (client, server) = (south.client().await, &south[0].server);
    until("the secondary reports the missing stanza", async || {
        problems(&client).await.starts_with("Mount db/: plugin not found in the catalog: files")
    })
    .await;
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config + &files.stanza("")).unwrap();
    server.reload().await;
    client.write("db/rotate-root/main", &json!({})).await.unwrap();
    south.catch_up("performance", &west).await;
    let lease = text(&get(&client, "db/creds/plain").await, "/lease_id");
    client.write("sys/leases/revoke", &json!({"lease_id": lease, "sync": true})).await.unwrap();
    assert_eq!(files.counts(), (1, 0));
    assert_eq!(problems(&client).await, "");

    east.join("dr", &west).await;
    let refusal = super::clusters::refused_switch(&primary, "files").await;
    assert_error(&refusal, 400, "plugin not found in the catalog: files");
}
