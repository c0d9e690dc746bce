//! Tests of the parameters of connections and roles. None of them connects to a database.

use logical::Operation;
use serde_json::{Value, json};

use crate::mount::{Mount, POSTGRESQL, failure, with};

const MYSQL: &str = "mysql-database-plugin";

fn unverified(plugin: &str, url: &str) -> Value {
    json!({
        "plugin_name": plugin, "connection_url": url, "username": "u", "password": "canary",
        "verify_connection": false, "allowed_roles": "app-*,*-ro",
    })
}

#[tokio::test]
async fn null_removes_statements() {
    let mut mount = Mount::new();
    let role = json!({"db_name": "db", "creation_statements": "A", "renew_statements": "B"});
    mount.send(Operation::Update, "roles/r", role).await.unwrap();
    mount.send(Operation::Update, "roles/r", json!({"renew_statements": null})).await.unwrap();
    let role = mount.read("roles/r").await.unwrap();
    assert_eq!(role["creation_statements"], json!(["A"]));
    assert_eq!(role["renew_statements"], json!([]));
}

#[tokio::test]
async fn null_keeps_the_protection_of_a_connection_and_an_empty_text_removes_it() {
    let mut mount = Mount::new();
    mount.set("config/db", unverified(POSTGRESQL, "host=127.0.0.1 port=0")).await;
    let scram = "scram-sha-256";
    for (given, stored) in [(json!(scram), scram), (Value::Null, scram), (json!(""), "")] {
        let changes = json!({"password_authentication": given, "tls_ca": null, "username": null});
        mount.set("config/db", changes).await;
        let config = mount.read("config/db").await.unwrap();
        assert_eq!(config["connection_details"]["password_authentication"], stored);
        assert_eq!(config["connection_details"].get("tls_ca"), None);
        assert_eq!(config["connection_details"]["username"], "u");
    }
}

#[tokio::test]
async fn a_read_shows_no_password() {
    let mut mount = Mount::new();
    for (plugin, url) in [
        (POSTGRESQL, "postgres://u:canary@127.0.0.1:0/d?sslmode=disable"),
        (POSTGRESQL, "postgres://u@srv:canary@[::1]:0,127.0.0.1:0"),
        (POSTGRESQL, "postgres://127.0.0.1:0/d?user=u&password=canary"),
        (POSTGRESQL, "host=127.0.0.1 password=canary port=0"),
        (POSTGRESQL, "postgres://{{username}}:{{password}}@127.0.0.1:0/d"),
        (MYSQL, "u:canary@tcp(127.0.0.1:0)/d?tls=True"),
        (MYSQL, "u:canary@/d"),
        (MYSQL, "u:canary@tcp/d"),
        (MYSQL, "u:canary@tcp6(::1)/d"),
        (POSTGRESQL, "postgres://127.0.0.1:0/{{username}}?sslcert=&options=-c+a.b%3Dc"),
        (MYSQL, "{{username}}:{{password}}@unix(/nowhere/socket)/"),
    ] {
        let config = unverified(plugin, &format!("\u{feff}{url}\r\n"));
        let written = mount.send(Operation::Update, "config/db", config).await.unwrap();
        assert_eq!(
            written.warnings.body().len(),
            ["canary", "u@srv"].iter().filter(|it| url.contains(**it)).count(),
            "{url}"
        );
        let expected = json!({"connection_url": url.replace("canary", "xxxxx"), "username": "u"});
        assert_eq!(mount.read("config/db").await.unwrap()["connection_details"], expected);
    }
}

#[tokio::test]
async fn a_setting_without_effect_gets_a_warning() {
    let base = unverified(MYSQL, "tcp(127.0.0.1:0)/");
    for (path, changes, start) in [
        ("config/db", json!({"connection_url": "tcp(127.0.0.1:0)/?readTimeout=1s"}), "readTimeout"),
        ("config/db", json!({"connection_url": "other@tcp(127.0.0.1:0)/"}), "username"),
        ("config/db", json!({"password_authentication": "scram-sha-256"}), "password_auth"),
        ("config/db", json!({"tls_skip_verify": true}), "tls_skip_verify"),
        ("config/db", json!({"disable_escaping": true}), "disable_escaping"),
        ("config/db", json!({"max_open_connections": -1}), "max_open_connections"),
    ] {
        let mut mount = Mount::new();
        mount.set("config/db", base.clone()).await;
        let response = mount.send(Operation::Update, path, changes).await.unwrap();
        assert!(
            response.is_empty() && response.warnings.header().unwrap().starts_with(start),
            "{start}"
        );
    }
}

#[tokio::test]
async fn placeholders_are_limited_by_their_expanded_size() {
    let mut mount = Mount::new();
    let login = format!("{}:{}", "{{username}}".repeat(50), "{{password}}".repeat(50));
    mount.set("config/db", unverified(MYSQL, &format!("{login}@tcp(127.0.0.1:0)/"))).await;
    for field in ["username", "password"] {
        mount.refuses("config/db", json!({ field: "x".repeat(8000) }), "fewer placeholders").await;
    }
}

#[tokio::test]
async fn wrong_connections_are_refused() {
    let mut mount = Mount::new();
    let url =
        |rest: &str| json!({"connection_url": format!("postgres://u:canary@127.0.0.1:0{rest}")});
    let template = |text: &str| json!({"username_template": text});
    let base = unverified(POSTGRESQL, "host=127.0.0.1 port=0");
    for (changes, text) in [
        (json!({"plugin_name": ""}), "empty plugin name"),
        (json!({"plugin_name": "redis-database-plugin"}), "plugin not found"),
        (json!({"plugin_name": MYSQL}), "@tcp(HOST:3306)/"),
        (json!({"connection_url": " "}), "connection_url cannot be empty"),
        (json!({"connection_url": "postgres:///d"}), "has no host"),
        (json!({"connection_url": "postgres://u:1/canary@127.0.0.1:0"}), "malformed"),
        (json!({"connection_url": "password='canary"}), "malformed"),
        (url("/{{password}}"), "malformed"),
        (template(&"{{random 999}}".repeat(200)), "1 to 1024 bytes"),
        (url("?sslmode=maybe"), "sslmode must be"),
        (url("?sslmode=disable&sslrootcert=/ca"), "would ignore"),
        (url("?sslkey=/key"), "cannot have sslkey"),
        (url("?require_auth=gss"), "cannot have require_auth"),
        (json!({"username": ""}), "set username"),
        (json!({"password": "canary".repeat(2000)}), "at most 8192 bytes"),
        (json!({"auth_type": "gcp_iam"}), "auth_type has no effect"),
        (json!({"self_managed": true}), "self_managed is not supported"),
        (json!({"rotation_period": 60}), "rotation_period is not supported"),
        (json!({"max_connection_lifetime": "soon"}), "max_connection_lifetime"),
        (json!({"password_authentication": "md5"}), "password_authentication"),
        (json!({"tls_ca": "canary"}), "cannot use tls_ca"),
        (json!({"private_key": "canary"}), "cannot use tls_certificate"),
        (json!({"root_rotation_statements": [1]}), "root_rotation_statements"),
        (template("{{nothing}}"), "no function \"nothing\""),
        (template("{{random 99999}}"), "a length must be"),
        (template("{{.Other}}"), "the only fields"),
        (template("{{if .RoleName}}a"), "no end"),
        (template("{{random 8"), "incomplete"),
        (template("{{printf `%s`}}"), "printf needs"),
        (template(&format!("{{{{{}", "(".repeat(4000))), "incomplete"),
        (template("{{random 999 | replace `` (random 999)}}"), "more than 1024 bytes"),
    ] {
        mount.refuses("config/db", with(&base, changes), text).await;
    }
}

#[tokio::test]
async fn roles_are_checked_and_need_the_consent_of_their_connection() {
    let mut mount = Mount::new();
    mount.set("config/db", unverified(POSTGRESQL, "host=127.0.0.1 port=0")).await;
    let role = json!({"db_name": "db", "creation_statements": "GRANT a, b TO c", "max_ttl": "1h"});
    mount.set("roles/app", role.clone()).await;
    mount.set("roles/app", json!({"default_ttl": 60})).await;
    let expected = json!({
        "db_name": "db", "creation_statements": ["GRANT a, b TO c"], "revocation_statements": [],
        "renew_statements": [], "rollback_statements": [], "default_ttl": 60, "max_ttl": 3600,
        "credential_type": "password",
    });
    assert_eq!(mount.read("roles/app").await.unwrap(), expected);
    assert!(failure(mount.read("creds/app").await).contains("not an allowed role"));
    assert_eq!(failure(mount.read("creds/other").await), "unknown role: other");
    mount.set("roles/x-ro", json!({"db_name": "db"})).await;
    assert!(failure(mount.read("creds/x-ro").await).contains("empty creation statements"));
    for (changes, text) in [
        (json!({"db_name": ""}), "database name is required"),
        (json!({"credential_type": "rsa_private_key"}), "unsupported credential_type"),
        (json!({"credential_config": {"key_bits": "2048"}}), "only \"password_policy\""),
        (json!({"renew_statements": "x".repeat(70_000)}), "at most 65536 bytes"),
    ] {
        mount.refuses("roles/new", with(&role, changes), text).await;
    }
}

#[tokio::test]
async fn wrong_static_roles_are_refused() {
    let mut mount = Mount::new();
    mount.set("config/db", unverified(POSTGRESQL, "host=127.0.0.1 port=0")).await;
    mount.set("roles/app-1", json!({"db_name": "db"})).await;
    let role = json!({"db_name": "db", "username": "app", "rotation_period": 60});
    mount.refuses("static-roles/app-1", role.clone(), "must be unique").await;
    mount.refuses("static-roles/other", role.clone(), "not an allowed role").await;
    let schedule = |text: &str| json!({"rotation_period": 0, "rotation_schedule": text});
    for (changes, text) in [
        (json!({"db_name": "none"}), "failed to find entry for connection"),
        (json!({"username": ""}), "username is a required field"),
        (json!({"username": "a\nb"}), "no control character"),
        (json!({"username": "u"}), "use rotate-root"),
        (json!({"skip_import_rotation": true}), "not supported"),
        (json!({"password": "canary"}), "not supported"),
        (json!({"rotation_period": 4}), "5 seconds or more"),
        (json!({"rotation_window": 3600}), "invalid with use of rotation_period"),
        (json!({"rotation_schedule": "* * * * *"}), "mutually exclusive"),
        (schedule(""), "one of rotation_schedule or rotation_period"),
        (schedule("@daily"), "five fields"),
        (schedule("0 0 * * 7"), "the weekday"),
        (schedule("*/0 0 * * *"), "the minute"),
        (schedule("0 9-3 * * *"), "the hour"),
        (schedule("0 0 30 feb *"), "such a day"),
        (with(&schedule("0 0 * * *"), json!({"rotation_window": 60})), "3600 seconds or more"),
    ] {
        mount.refuses("static-roles/app-2", with(&role, changes), text).await;
    }
}

#[tokio::test]
async fn the_probed_hosts_of_a_plugin_never_come_from_a_password() {
    let mount = Mount::new();
    for (parameters, expected) in [
        (json!({"connection_url": "mongodb://u:p@a,b:1/admin"}), "a port 27017,b port 1"),
        (json!({"url": "https://[::1]:9200"}), "::1 port 9200"),
        (json!({"hosts": "a, b:2", "port": 9042}), "a port 9042,b port 2"),
        (json!({"host": "a", "port": "6379"}), "a port 6379"),
        (json!({"host": "a"}), ""),
        (json!({"connection_url": "mongodb://u:12/34@a"}), ""),
        (json!({"connection_url": "u:p@tcp(a:3306)/"}), ""),
    ] {
        let record = json!({"settings": {}, "details": {}, "plugin_parameters": parameters});
        let value = sdk::encode("config/db", &record).unwrap();
        sdk::View::put(&mount.storage, "config/db", value).unwrap();
        let mut all = mount.backend.dependencies(&mount.storage, &mount.mount).await.unwrap();
        let hosts = match all.pop().unwrap() {
            sdk::Dependency::Resource { settings, .. } => settings,
            sdk::Dependency::Plugin(_) => String::new(),
        };
        assert_eq!(hosts, expected);
    }
}
