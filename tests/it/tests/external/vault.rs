//! Runs the same programs under Vault and under this server, and moves their mounts.

use std::fs;

use client::Method;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::slapd::{ADMIN, PASSWORD, Slapd};

use super::{PROBE, probes, program, stanza};
use crate::{
    import::harness::{Api, Destination, OldVault},
    support::{FILE, INMEM, TestServer},
};

pub(super) const LDAP: &str = "vault-plugin-secrets-openldap";

/// Starts Vault with the probe in its catalog. The folder contains the program.
pub(super) async fn vault() -> (OldVault, TempDir) {
    let (folder, (path, sha256)) = (TempDir::new().unwrap(), program(PROBE));
    fs::copy(path, folder.path().join("probe")).unwrap();
    let stanzas = format!("{}plugin_directory = {:?}\n", OldVault::FILE, folder.path());
    let vault = OldVault::start("2.0.1", &stanzas).await;
    for kind in ["secret", "auth"] {
        let entry = json!({"command": "probe", "sha256": sha256, "args": [kind]});
        vault.api.write(&format!("sys/plugins/catalog/{kind}/probe"), entry).await;
    }
    (vault, folder)
}

/// Returns what two servers must have in common in a response.
pub(super) fn essence(reply: &client::Reply) -> Value {
    let Some(json) = &reply.json else { return json!([reply.status.as_u16(), reply.text]) };
    let auth = ["policies", "metadata", "lease_duration", "renewable", "orphan"]
        .map(|it| &json["auth"][it]);
    let members = ["errors", "data", "warnings", "lease_duration", "renewable"].map(|it| &json[it]);
    json!([reply.status.as_u16(), members, auth])
}

#[tokio::test]
async fn vault_gives_the_same_answers() {
    let ((mut vault, _folder), config) = (vault().await, format!("{INMEM}{}", probes("")));
    let (_server, root, _) = TestServer::unsealed(&config).await;
    let policy = "length = 8\nrule \"charset\" { charset = \"a\" }";
    let mut calls = vec![
        ("POST sys/mounts/p".to_owned(), json!({"type": "probe"})),
        ("POST sys/auth/p".to_owned(), json!({"type": "probe"})),
        ("POST sys/policies/password/only-a".to_owned(), json!({ "policy": policy })),
        ("POST p/keys/a/b".to_owned(), json!({"value": 7})),
        ("POST p/keys/c".to_owned(), json!({"value": ["wrong"]})),
        ("POST p/answer/warning".to_owned(), json!({"unknown": 1})),
        ("POST p/none".to_owned(), json!({})),
        ("POST auth/p/login".to_owned(), json!({"name": "ada", "value": "b a"})),
        ("POST auth/p/login".to_owned(), json!({})),
    ];
    let reads = "keys/a/b keys/a keys/none creds none answer/nothing answer/refusal answer/error \
                 answer/coded answer/denied answer/warning answer/raw answer/password";
    calls.extend(reads.split(' ').map(|path| (format!("GET p/{path}"), Value::Null)));
    let others =
        ["LIST p/keys", "LIST p/keys/a", "LIST p/keys/none", "DELETE p/keys/a/b", "LIST p/keys/a"];
    calls.extend(others.map(|line| (line.to_owned(), Value::Null)));
    let mut differences = Vec::new();
    for (line, body) in calls {
        let (method, path) = line.split_once(' ').unwrap();
        let mut request = match method {
            "LIST" => client::ApiRequest::list(path),
            _ => client::ApiRequest::new(Method::from_bytes(method.as_bytes()).unwrap(), path),
        };
        request.body = Some(body.clone()).filter(|body| !body.is_null());
        let own = essence(&root.send(&request).await.unwrap());
        let theirs = essence(&vault.api.call(&line, body).await);
        differences
            .extend((own != theirs).then(|| format!("{line}\n  here:  {own}\n  Vault: {theirs}")));
    }
    // The plugins of a killed Vault would keep running.
    vault.stop().await;
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Lets the built-in engine `ldap` create a user. Returns the response.
pub(super) async fn create_ldap_user(api: &Api, slapd: &Slapd) -> Value {
    let entry = "dn: uid={{.Username}},ou=people,dc=test\n";
    let creation = format!(
        "{entry}objectClass: inetOrgPerson\ncn: a\nsn: a\nuserPassword: {{{{.Password}}}}\n"
    );
    api.mount("ldap", "ldap").await;
    api.write("ldap/config", json!({"url": slapd.url(), "binddn": ADMIN, "bindpass": PASSWORD}))
        .await;
    let role = json!({"creation_ldif": creation, "deletion_ldif": format!("{entry}changetype: delete\n"), "default_ttl": "1h"});
    api.write("ldap/role/app", role).await;
    api.write("sys/auth/ldap", json!({"type": "ldap"})).await;
    api.write("auth/ldap/config", slapd.config()).await;
    api.ok("GET ldap/creds/app", Value::Null).await
}

/// Reports whether the directory accepts the credentials of a response.
pub(super) async fn is_in_directory(api: &Api, issued: &Value) -> bool {
    let path = format!("POST auth/ldap/login/{}", issued["data"]["username"].as_str().unwrap());
    api.status(&path, json!({"password": issued["data"]["password"]})).await == 200
}

#[tokio::test]
async fn mounts_move_from_vault_with_their_data_leases_and_logins() {
    let (slapd, (mut vault, _folder)) = (Slapd::start(), vault().await);
    let old = create_ldap_user(&vault.api, &slapd).await;
    vault.api.mount("probe", "probe").await;
    vault.api.write("sys/auth/probe", json!({"type": "probe"})).await;
    let lease = vault.api.ok("GET probe/creds", Value::Null).await["lease_id"].take();
    let token = vault.api.token("auth/probe/login", json!({"name": "ada"})).await;
    vault.stop().await;

    let refused =
        Destination::new(&vault, FILE).import(&vault, &vault.config(), &["-dry-run"]).await;
    for needed in [
        r#"plugin "secret" "ldap" {"#,
        r#"plugin "secret" "probe" {"#,
        r#"plugin "auth" "probe" {"#,
    ] {
        assert!(!refused.succeeded && refused.says(needed), "{}", refused.text);
    }
    let grant = format!(
        "grant \"tcp\" \"ldap\" {{ address = {:?} }}",
        slapd.url().trim_start_matches("ldap://")
    );
    let stanzas = format!("{FILE}{}{}", probes(""), stanza("secret", "ldap", LDAP, &grant));
    let destination = Destination::new(&vault, &stanzas);
    let imported = destination.import(&vault, &vault.config(), &[]).await;
    assert!(imported.succeeded, "{}", imported.text);
    let (server, api) = (destination.start(&vault).await, &vault.api);

    for issued in [old, api.ok("GET ldap/creds/app", Value::Null).await] {
        assert!(is_in_directory(api, &issued).await);
        let lease = json!({"lease_id": issued["lease_id"], "increment": 600});
        let renewed = api.ok("POST sys/leases/renew", lease.clone()).await;
        assert!(renewed["lease_duration"] == 600 && renewed["renewable"] == true, "{renewed}");
        api.write("sys/leases/revoke", json!({"lease_id": issued["lease_id"]})).await;
        assert!(!is_in_directory(api, &issued).await);
    }
    api.write("ldap/config", json!({"request_timeout": 20})).await;
    let scheduled = api.call("POST ldap/config", json!({"rotation_period": "1h"})).await;
    assert!(scheduled.text.contains("schedules no rotations"), "{}", scheduled.text);
    assert!(!server.log().contains("Error sending event"), "{}", server.log());
    api.write("sys/leases/revoke", json!({ "lease_id": lease })).await;
    assert_eq!(api.read("probe/keys/revoked/1").await["value"], "user1");
    let user = api.with_token(&token);
    assert_eq!(
        user.ok("POST auth/token/renew-self", json!({})).await["auth"]["lease_duration"],
        3600
    );
    api.write("auth/probe/keys/blocked/ada", json!({"value": "1"})).await;
    assert_eq!(user.status("POST auth/token/renew-self", json!({})).await, 400);
}

#[tokio::test]
async fn the_import_demands_pinned_versions() {
    let ((mut vault, folder), (_, sha256)) = (vault().await, program(PROBE));
    let (api, kinds) = (&vault.api, ["secret", "auth", "database"]);
    let entry = |kind: &str, version: &str| json!({"command": "probe", "sha256": sha256, "args": [kind], "version": version});
    api.write("sys/plugins/catalog/database/probe", entry("database", "")).await;
    api.mount("probe", "probe").await;
    api.write("sys/auth/probe", json!({"type": "probe"})).await;
    api.mount("database", "database").await;
    let connection =
        json!({"plugin_name": "probe", "folder": folder.path(), "verify_connection": false});
    api.write("database/config/main", connection).await;
    let mut pinned = FILE.to_owned();
    for (number, kind) in kinds.into_iter().enumerate() {
        let version = format!("v2.{number}.0");
        api.write(&format!("sys/plugins/catalog/{kind}/probe"), entry(kind, &version)).await;
        api.write(&format!("sys/plugins/pins/{kind}/probe"), json!({ "version": version })).await;
        pinned += &stanza(kind, "probe", PROBE, &format!("version = {version:?}"));
    }
    vault.stop().await;

    let unversioned = Destination::new(&vault, &format!("{FILE}{}", probes("")));
    let refused = unversioned.import(&vault, &vault.config(), &["-dry-run"]).await;
    for version in ["v2.0.0", "v2.1.0", "v2.2.0"] {
        assert!(!refused.succeeded && refused.says(version), "{}", refused.text);
    }
    let destination = Destination::new(&vault, &pinned);
    let imported = destination.import(&vault, &vault.config(), &[]).await;
    assert!(imported.succeeded, "{}", imported.text);
    let _server = destination.start(&vault).await;
    assert_eq!(vault.api.read("database/config/main").await["plugin_version"], "v2.2.0");
}
