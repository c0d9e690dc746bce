//! Tests of the published plugins for Redis, Kubernetes and JWT, beside Vault's built-in versions.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::TcpStream,
};

use serde_json::{Value, json};
use testkit::{kubernetes::ApiServer, oidc::Provider, poll::until, slapd::Slapd};

use super::{
    stanza,
    vault::{LDAP, create_ldap_user, essence, is_in_directory},
};
use crate::{
    import::harness::{Api, Destination, OldVault},
    support::{FILE, INMEM, TestServer, cluster_listener, free_address},
    valkey::{PASSWORD, Valkey},
};

const REDIS: &str = "redis-database-plugin";

fn tcp(address: &str) -> String {
    format!("grant \"tcp\" \"a\" {{ address = {address:?} }}")
}

fn redis_stanza(valkey: &Valkey) -> String {
    stanza("database", REDIS, "vault-plugin-database-redis", &tcp(&valkey.address))
}

/// Reports whether Valkey accepts the credentials in the data of a response.
fn logs_in(valkey: &Valkey, data: &Value) -> bool {
    let [user, password] = ["username", "password"].map(|it| data[it].as_str().unwrap());
    let (mut stream, mut answer) = (TcpStream::connect(&valkey.address).unwrap(), String::new());
    write!(stream, "AUTH {user} {password}\r\n").unwrap();
    BufReader::new(stream).read_line(&mut answer).unwrap();
    answer.starts_with("+OK")
}

fn start_valkey() -> Valkey {
    Valkey::plain(&format!("user admin on >{PASSWORD} ~* +@all\nuser app on >old ~* +@read"))
}

/// Returns the calls that set up a connection to Valkey with both kinds of roles.
fn redis_calls(valkey: &Valkey) -> Vec<(&'static str, Value)> {
    let (host, port) = valkey.address.split_once(':').unwrap();
    let connection = json!({
        "plugin_name": REDIS, "host": host, "port": port.parse::<u16>().unwrap(), "tls": false,
        "username": "admin", "password": PASSWORD, "allowed_roles": "*",
    });
    let role = json!({"db_name": "cache", "creation_statements": r#"["~*", "+@read"]"#, "default_ttl": "1h"});
    let account = json!({"db_name": "cache", "username": "app", "rotation_period": "1h"});
    vec![
        ("POST sys/mounts/db", json!({"type": "database"})),
        ("POST db/config/cache", connection),
        ("POST db/roles/reader", role),
        ("POST db/static-roles/app", account),
    ]
}

/// Lets Vault create a user of Valkey, and rotate its own password. Returns the response with the user.
async fn create_redis_user(api: &Api, valkey: &Valkey) -> Value {
    for (line, body) in redis_calls(valkey) {
        api.ok(line, body).await;
    }
    api.write("db/rotate-root/cache", json!({})).await;
    api.ok("GET db/creds/reader", Value::Null).await
}

async fn renew_and_revoke(api: &Api, issued: &Value) {
    let lease = json!({"lease_id": issued["lease_id"], "increment": 600});
    // Kubernetes cannot extend a token.
    if issued["renewable"] == true {
        assert_eq!(api.ok("POST sys/leases/renew", lease.clone()).await["lease_duration"], 600);
    }
    api.write("sys/leases/revoke", json!({"lease_id": issued["lease_id"], "sync": true})).await;
}

/// Starts a server with these stanzas, and returns a client for it like that of Vault.
async fn beside(vault: &OldVault, stanzas: &str) -> (TestServer, Api) {
    let (server, _, keys) = TestServer::unsealed(&format!("{INMEM}{stanzas}")).await;
    let api = vault.api.with(|it| it.address = server.url()).with_token(&keys.root_token);
    (server, api)
}

#[tokio::test]
async fn a_redis_connection_answers_as_under_vault() {
    let (valkey, vault) = (start_valkey(), OldVault::start("2.0.1", OldVault::FILE).await);
    let (_server, own) = beside(&vault, &redis_stanza(&valkey)).await;
    let mut seen = Vec::new();
    for api in [&vault.api, &own] {
        let mut calls = redis_calls(&valkey);
        calls.extend([
            ("POST db/config/cache", json!({"password": "wrong-password"})),
            ("POST db/config/cache", json!({"host": ""})),
            ("POST db/roles/bad", json!({"db_name": "cache", "creation_statements": "["})),
            ("GET db/creds/bad", Value::Null),
            ("POST db/rotate-role/app", json!({})),
            ("POST db/reset/cache", json!({})),
        ]);
        let mut answers = Vec::new();
        for (line, body) in calls {
            // For a failure of the database, Vault has 500 instead of 502.
            answers.push(json!([line, api.status(line, body).await.min(500)]));
        }
        answers.push(api.read("db/config/cache").await["connection_details"].take());
        answers.push(api.read("db/roles/reader").await["creation_statements"].take());
        let issued = api.ok("GET db/creds/reader", Value::Null).await;
        assert!(issued["data"]["username"].as_str().unwrap().starts_with("V_ROOT_READER_"));
        assert!(logs_in(&valkey, &issued["data"]));
        assert!(logs_in(&valkey, &api.read("db/static-creds/app").await));
        renew_and_revoke(api, &issued).await;
        assert!(!logs_in(&valkey, &issued["data"]));
        seen.push(answers);
    }
    assert_eq!(seen[1], seen[0]);
}

#[tokio::test]
async fn a_redis_connection_moves_from_vault() {
    let (valkey, mut vault) = (start_valkey(), OldVault::start("2.0.1", OldVault::FILE).await);
    let issued = create_redis_user(&vault.api, &valkey).await;
    vault.stop().await;
    let refused =
        Destination::new(&vault, FILE).import(&vault, &vault.config(), &["-dry-run"]).await;
    let needed = format!("plugin \"database\" {REDIS:?} {{");
    assert!(!refused.succeeded && refused.says(&needed), "{}", refused.text);

    let destination = Destination::new(&vault, &format!("{FILE}{}", redis_stanza(&valkey)));
    let imported = destination.import(&vault, &vault.config(), &[]).await;
    assert!(imported.succeeded, "{}", imported.text);
    let (_server, api) = (destination.start(&vault).await, &vault.api);
    assert!(logs_in(&valkey, &api.read("db/static-creds/app").await));
    api.write("db/rotate-root/cache", json!({})).await;
    renew_and_revoke(api, &issued).await;
    assert!(!logs_in(&valkey, &issued["data"]));
    assert!(logs_in(&valkey, &api.read("db/creds/reader").await));
}

/// Lets the engine `kubernetes` create a service account. Returns the response.
async fn create_service_account(api: &Api, cluster: &ApiServer) -> Value {
    cluster.create_namespace("apps");
    let account = cluster.service_account("apps", "engine", &[]);
    let binding = json!({
        "metadata": {"name": "engine"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "engine", "namespace": "apps"}],
    });
    cluster.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding);
    cluster.await_right("system:serviceaccount:apps:engine", ("", "serviceaccounts", "create"));
    let config = json!({
        "kubernetes_host": format!("https://127.0.0.1:{}", cluster.port()),
        "kubernetes_ca_cert": fs::read_to_string(account.folder().join("ca.crt")).unwrap(),
        "service_account_jwt": cluster.token("apps", "engine"),
        "disable_local_ca_jwt": true,
    });
    api.mount("k8s", "kubernetes").await;
    api.write("k8s/config", config).await;
    let rules = r#"{"rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}]}"#;
    let role = json!({"allowed_kubernetes_namespaces": "apps", "generated_role_rules": rules, "token_default_ttl": "1h"});
    api.write("k8s/roles/lister", role).await;
    api.ok("POST k8s/creds/lister", json!({"kubernetes_namespace": "apps"})).await
}

fn has_account(cluster: &ApiServer, issued: &Value) -> bool {
    let all = cluster.call("GET", "/api/v1/namespaces/apps/serviceaccounts", &Value::Null);
    let mut names = all["items"].as_array().unwrap().iter().map(|it| &it["metadata"]["name"]);
    names.any(|name| *name == issued["data"]["service_account_name"])
}

/// Lets two further nodes join a server, kills it, and returns them with a client for the new leader.
async fn fail_over(
    mut first: TestServer,
    vault: &OldVault,
    stanzas: &str,
) -> (Vec<TestServer>, Api) {
    vault
        .api
        .write(
            "sys/storage/raft/autopilot/configuration",
            json!({"server_stabilization_time": "1s"}),
        )
        .await;
    let mut nodes = Vec::new();
    for _ in 0..2 {
        let join = format!("retry_join {{ leader_api_addr = {:?} }}", first.url());
        let config =
            format!("storage \"raft\" {{\n path = \"{{folder}}/data\"\n {join}\n}}\n{stanzas}");
        let listener = cluster_listener();
        let config =
            format!("{config}cluster_addr = \"https://{}\"\n", listener.split('"').nth(1).unwrap());
        let node = TestServer::launch_at(free_address(), &config, &listener, vec![]);
        node.ready().await;
        until("the node is unsealed", async || {
            for key in vault.unseal_keys() {
                let _ = node.client(None).unseal(&key).await;
            }
            node.client(None).seal_status().await.is_ok_and(|status| !status.sealed)
        })
        .await;
        nodes.push(node);
    }
    until("all nodes vote", async || {
        let members = vault.api.read("sys/storage/raft/configuration").await.to_string();
        members.matches("\"voter\":true").count() == 3
    })
    .await;
    first.signal("KILL");
    first.ended();
    let api = vault.api.with(|it| it.address = nodes[0].url());
    until("another node serves", async || {
        api.status("POST sys/policy/a", json!({"policy": "# a"})).await == 204
    })
    .await;
    (nodes, api)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_leases_of_three_plugins_move_from_vault_and_survive_a_failover() {
    let (slapd, valkey, kubernetes) = (Slapd::start(), start_valkey(), ApiServer::start());
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let person = create_ldap_user(&vault.api, &slapd).await;
    let reader = create_redis_user(&vault.api, &valkey).await;
    let account = create_service_account(&vault.api, &kubernetes).await;
    let role = essence(&vault.api.call("GET k8s/roles/lister", Value::Null).await);
    vault.stop().await;

    let stanzas = [
        stanza("secret", "ldap", LDAP, &tcp(slapd.url().trim_start_matches("ldap://"))),
        stanza(
            "secret",
            "kubernetes",
            "vault-plugin-secrets-kubernetes",
            &tcp(&format!("127.0.0.1:{}", kubernetes.port())),
        ),
        redis_stanza(&valkey),
    ]
    .concat();
    let raft = "storage \"raft\" { path = \"{folder}/data\" }\n";
    let destination = Destination::new(&vault, &format!("{raft}{stanzas}"));
    let imported = destination.import(&vault, &vault.config(), &[]).await;
    assert!(imported.succeeded, "{}", imported.text);
    let first = destination.start(&vault).await;
    for issued in [&person, &reader] {
        vault.api.write("sys/leases/renew", json!({"lease_id": issued["lease_id"]})).await;
    }
    let new = vault.api.ok("POST k8s/creds/lister", json!({"kubernetes_namespace": "apps"})).await;

    let (_nodes, api) = fail_over(first, &vault, &stanzas).await;
    assert_eq!(essence(&api.call("GET k8s/roles/lister", Value::Null).await), role);
    let present = async || {
        let [old, new] = [&account, &new].map(|it| has_account(&kubernetes, it));
        [is_in_directory(&api, &person).await, logs_in(&valkey, &reader["data"]), old, new]
    };
    assert_eq!(present().await, [true; 4]);
    for issued in [&person, &reader, &account, &new] {
        renew_and_revoke(&api, issued).await;
    }
    assert_eq!(present().await, [false; 4]);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_jwt_plugin_answers_as_under_vault() {
    let (provider, folder) = (Provider::start(), tempfile::TempDir::new().unwrap());
    let (program, (path, sha256)) =
        ("vault-plugin-auth-jwt", super::program("vault-plugin-auth-jwt"));
    fs::copy(path, folder.path().join(program)).unwrap();
    let stanzas = format!("{}plugin_directory = {:?}\n", OldVault::FILE, folder.path());
    let mut vault = OldVault::start("2.0.1", &stanzas).await;
    vault
        .api
        .write("sys/plugins/catalog/auth/own", json!({"command": program, "sha256": sha256}))
        .await;
    let grant = tcp(provider.url().trim_start_matches("http://"));
    let (_server, own) = beside(&vault, &stanza("auth", "own", program, &grant)).await;

    let login = |audience: &str| {
        let claims = json!({"iss": provider.url(), "sub": "ada", "aud": audience, "exp": 4_000_000_000_u64, "iat": 1_700_000_000, "nbf": 1_700_000_000});
        ("POST auth/own/login", json!({"role": "app", "jwt": provider.sign(&claims)}))
    };
    let role = json!({"role_type": "jwt", "user_claim": "sub", "bound_audiences": "app", "token_policies": "a", "token_ttl": 60});
    let mut statuses = Vec::new();
    for (line, body) in [
        ("POST sys/auth/own", json!({"type": "own"})),
        ("POST auth/own/config", json!({"oidc_discovery_url": provider.url()})),
        ("POST auth/own/role/app", role),
        ("GET auth/own/role/app", Value::Null),
        ("LIST auth/own/role", Value::Null),
        login("app"),
        login("other"),
        ("POST auth/own/login", json!({})),
    ] {
        let theirs = vault.api.call(line, body.clone()).await;
        assert_eq!(essence(&own.call(line, body).await), essence(&theirs), "{line}");
        statuses.push(theirs.status.is_success());
    }
    // The plugin of a killed Vault would keep running.
    vault.stop().await;
    assert_eq!(statuses, [true, true, true, true, true, true, false, false]);
}
