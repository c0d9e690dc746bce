//! The area `system` of the import: mount tables, policies, audit devices and other settings.

use std::{
    fs,
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use super::harness::{Api, Area, Destination, OldVault, Seen, Unmovable};
use crate::support::FILE;

const OWN_FOLDER: &str =
    "path \"system-kv/{{identity.entity.name}}\" { capabilities = [\"read\"] }";
const ADDED_TO_DEFAULT: &str = "\npath \"system-kv/public\" { capabilities = [\"read\"] }\n";
const WIDE_GRANTS: &str = r#"path "system-kv/shop/*" { capabilities = ["read"] }
    path "system-v2/data/*" { capabilities = ["read"] }"#;
const LOSING_DENIALS: &str = r#"path "system-kv/+/db" { capabilities = ["deny"] }
    path "system-v2/prod/db" { capabilities = ["deny"] }"#;

/// Settings that one write sets, and that a read of the same path returns.
fn settings() -> [(&'static str, Value); 11] {
    let password = "length = 9\nrule \"charset\" { charset = \"xy\" }";
    let exempt = ["sys/health", "system-kv/limited/free"];
    [
        ("sys/policies/password/system", json!({"policy": password})),
        ("sys/config/auditing/request-headers/x-system", json!({"hmac": false})),
        (
            "sys/config/cors",
            json!({"allowed_origins": ["https://a.test"], "allowed_headers": ["X-A"]}),
        ),
        ("sys/config/ui/headers/X-System", json!({"values": ["a, b", "c"]})),
        ("sys/rotate/config", json!({"interval": "480h", "max_operations": 2_000_000_000})),
        (
            "sys/quotas/config",
            json!({"enable_rate_limit_audit_logging": true, "rate_limit_exempt_paths": exempt}),
        ),
        ("sys/quotas/rate-limit/all", json!({"rate": 900_000.5})),
        (
            "sys/quotas/rate-limit/path",
            json!({"path": "system-kv/limited/*", "rate": 1, "interval": "1h", "block_interval": "2h"}),
        ),
        (
            "sys/quotas/rate-limit/role",
            json!({"path": "auth/system-login", "role": "app", "rate": 7}),
        ),
        (
            "sys/mounts/system-kv/tune",
            json!({"audit_non_hmac_response_keys": ["b"], "allowed_response_headers": ["X-B"]}),
        ),
        (
            "sys/auth/system-login/tune",
            json!({"token_type": "default-batch", "user_lockout_config": {"lockout_threshold": "3", "lockout_duration": "1m", "lockout_counter_reset": "2m"}}),
        ),
    ]
}

pub(super) struct System {
    /// Token of an entity whose name has a slash.
    token: String,
}

impl Area for System {
    async fn fill(vault: &Api) -> Self {
        let config = json!({
            "default_lease_ttl": "1h", "max_lease_ttl": "2h", "force_no_cache": true,
            "listing_visibility": "unauth", "audit_non_hmac_request_keys": ["a"],
            "passthrough_request_headers": ["X-A"],
        });
        let mount = json!({"type": "kv", "description": "d", "local": true, "seal_wrap": true, "config": config});
        vault.write("sys/mounts/system-kv", mount).await;
        vault.write("sys/auth/system-login", json!({"type": "approle", "local": true})).await;
        vault.mount("system-old/name", "generic").await;
        move_mount(vault, "system-old/name", "system-new/name").await;
        for (path, body) in settings() {
            vault.write(path, body).await;
        }
        let log = vault.folder.join("system-audit.log");
        let options = json!({"file_path": log, "hmac_accessor": "false"});
        vault
            .write(
                "sys/audit/system",
                json!({"type": "file", "description": "d", "options": options}),
            )
            .await;

        let default = vault.read("sys/policies/acl/default").await["policy"].clone();
        let default = format!("{}{ADDED_TO_DEFAULT}", default.as_str().unwrap());
        vault.write("sys/policies/acl/default", json!({"policy": default})).await;
        vault.write("sys/policies/acl/system/own", json!({"policy": OWN_FOLDER})).await;
        for name in ["public", "private", "team/app"] {
            vault.write(&format!("system-kv/{name}"), json!({"a": name})).await;
        }
        let versioned = json!({"type": "kv", "options": {"version": "2"}});
        vault.write("sys/mounts/system-v2", versioned).await;
        for (name, policy) in [("system-wide", WIDE_GRANTS), ("system-narrow", LOSING_DENIALS)] {
            vault.write(&format!("sys/policies/acl/{name}"), json!({"policy": policy})).await;
        }
        vault.write("sys/rotate", Value::Null).await;
        Self { token: token_of_entity(vault, "team/app").await }
    }

    async fn observe(&self, api: &Api, seen: &Seen) {
        for (path, _) in settings() {
            // Only OpenBao has the first field, and Vault 1.19 also lacks the others.
            let added = ["allow_credentials", "group_by", "secondary_rate"];
            seen.read_without(api, path, if api.is_at_least(1, 20) { &added[..1] } else { &added })
                .await;
        }
        for table in ["sys/mounts", "sys/auth"] {
            let mut mounts = api.read(table).await;
            // The report says that this mount of Vault 2 stays behind.
            mounts.as_object_mut().unwrap().remove("agent-registry/");
            for (path, mount) in mounts.as_object_mut().unwrap() {
                let mount = mount.as_object_mut().unwrap();
                mount.retain(|name, _| {
                    !["running_plugin_version", "deprecation_status"].contains(&name.as_str())
                });
                if path == "system-new/name/" {
                    // `generic` is the old name of `kv`.
                    mount.remove("type");
                }
            }
            seen.add(table, mounts);
        }
        for name in ["default", "system/own"] {
            seen.add(name, api.read(&format!("sys/policies/acl/{name}")).await["policy"].clone());
        }
        // Vault lists the names with a slash after all others.
        let mut policies = api.client.list("sys/policies/acl").await.unwrap();
        policies.sort();
        seen.add("policies", policies);
        seen.read(api, "sys/config/ui/headers/X-System?multivalue=true").await;
        seen.read(api, "sys/audit").await;
        seen.read(api, "sys/config/auditing/request-headers").await;
        seen.call(api, "POST sys/audit-hash/system", json!({"input": "a"})).await;
        seen.add("term", api.read("sys/key-status").await["term"].clone());
        let status = api.ok("GET sys/seal-status", Value::Null).await;
        for field in ["cluster_name", "cluster_id", "type", "t", "n"] {
            seen.add(field, status[field].clone());
        }
        for name in ["public", "private", "team/app"] {
            seen.call(&api.with_token(&self.token), &format!("GET system-kv/{name}"), Value::Null)
                .await;
        }
    }

    async fn after(&self, api: &Api) {
        let client = api.with_token(&self.token);
        assert_eq!(client.read("system-kv/team/app").await["a"], "team/app");
        assert_eq!(client.read("system-kv/public").await["a"], "public");
        let password = api.read("sys/policies/password/system/generate").await;
        assert_eq!(password["password"].as_str().unwrap().replace('y', "x"), "xxxxxxxxx");
        let mut statuses = Vec::new();
        for name in ["a", "a", "free"] {
            statuses.push(api.status(&format!("GET system-kv/limited/{name}"), Value::Null).await);
        }
        assert_eq!(statuses, [404, 429, 404]);

        let hash = api.write("sys/audit-hash/system", json!({"input": "after the move"})).await;
        api.write("system-kv/audited", json!({"c": "after the move"})).await;
        let log = fs::read_to_string(api.folder.join("system-audit.log")).unwrap();
        let is_entry = |line: &str| {
            line.contains("system-kv/audited") && line.contains(hash["hash"].as_str().unwrap())
        };
        assert!(log.lines().any(is_entry));

        api.write("sys/rotate", Value::Null).await;
        api.mount("system-later", "kv").await;
        api.ok("DELETE sys/mounts/system-kv", Value::Null).await;
        api.ok("DELETE sys/audit/system", Value::Null).await;
    }

    fn reported(&self) -> &'static [&'static str] {
        &[
            r#"acl/system-narrow: "system-kv/+/db" wins against "system-kv/shop/*" of system-wide at system-kv/shop/db"#,
            r#"acl/system-narrow: "system-v2/prod/db" wins against "system-v2/data/*" of system-wide at system-v2/data/prod/db"#,
        ]
    }

    async fn unmovable(vault: &Api) -> Vec<Unmovable> {
        vault.mount("system-rabbit", "rabbitmq").await;
        vault.write("sys/auth/system-radius", json!({"type": "radius"})).await;
        let trimmed = json!({"type": "kv", "config": {"trim_request_trailing_slashes": true}});
        vault.write("sys/mounts/system-trimmed", trimmed).await;
        let rule = "path \"a\" {\n capabilities = [\"read\"]\n mfa_methods = [\"b\"]\n}";
        vault.write("sys/policies/acl/system-mfa", json!({"policy": rule})).await;
        let outside = vault.folder.join("../outside.log");
        vault
            .write("sys/audit/outside", json!({"type": "file", "options": {"file_path": outside}}))
            .await;
        vec![
            Unmovable::new("system-rabbit/", "lacks the secrets engine rabbitmq"),
            Unmovable::new("auth/system-radius/", "lacks the auth method radius"),
            Unmovable::new("system-trimmed/", "trim_request_trailing_slashes"),
            Unmovable::new("sys/policies/acl/system-mfa", "cannot enforce mfa_methods"),
            Unmovable::new("sys/audit/outside", "audit_directory"),
        ]
    }
}

/// Moves a mount, and waits until Vault has finished that.
async fn move_mount(vault: &Api, from: &str, to: &str) {
    let started = vault.write("sys/remount", json!({"from": from, "to": to})).await;
    let path = format!("sys/remount/status/{}", started["migration_id"].as_str().unwrap());
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        match vault.read(&path).await["migration_info"]["status"].as_str().unwrap() {
            "in-progress" if Instant::now() > deadline => panic!("Vault did not move {from}"),
            "in-progress" => tokio::time::sleep(Duration::from_millis(20)).await,
            status => return assert_eq!(status, "success"),
        }
    }
}

/// Returns a token of a new entity with this name.
async fn token_of_entity(vault: &Api, name: &str) -> String {
    let entity = vault.write("identity/entity", json!({"name": name})).await;
    let accessor = vault.read("sys/auth").await["token/"]["accessor"].clone();
    let alias = json!({"name": "system", "canonical_id": entity["id"], "mount_accessor": accessor});
    vault.write("identity/entity-alias", alias).await;
    vault.write("auth/token/roles/system", json!({"allowed_entity_aliases": ["system"]})).await;
    let parameters = json!({"entity_alias": "system", "policies": ["system/own"]});
    vault.token("auth/token/create/system", parameters).await
}

#[tokio::test]
async fn unknown_entries_and_unusable_mounts_stop_the_import() {
    const ORPHAN: &str = "logical/00000000-0000-0000-0000-000000000000/a";
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let api = &vault.api.clone();
    for (path, kind) in [("tainted", "kv"), ("external", "kv"), ("kept", "kv"), ("totp", "totp")] {
        api.mount(path, kind).await;
    }
    for name in ["a", "a/1", "b", "b/1"] {
        api.write(&format!("kept/{name}"), json!({"a": "b"})).await;
    }
    let in_mount =
        format!("logical/{}/future", api.read("sys/mounts/totp").await["uuid"].as_str().unwrap());
    for key in ["sys/future/a", "sys/future/b/c", &in_mount, ORPHAN] {
        api.write(&format!("sys/raw/{key}"), json!({"value": "a"})).await;
    }
    // These calls write entries that Vault keeps for itself, and that need no flag.
    api.ok("GET sys/billing/overview?refresh_data=true", Value::Null).await;
    api.write("sys/activation-flags/force-identity-deduplication/activate", Value::Null).await;
    let table = api.read("sys/raw/core/mounts").await["value"].as_str().unwrap().to_owned();
    let table = table.replace(r#""path":"tainted/""#, r#""path":"tainted/","tainted":true"#);
    let table =
        table.replace(r#""path":"external/""#, r#""path":"external/","running_sha256":"ab""#);
    api.write("sys/raw/core/mounts", json!({"value": table})).await;
    vault.stop().await;

    let destination = Destination::new(&vault, FILE);
    let refused = destination.import(&vault, &vault.config(), &["-dry-run"]).await;
    assert!(!refused.succeeded);
    for cause in ["disabling or moving", "external plugin", "does not know", "disabled mounts"] {
        assert!(refused.text.contains(cause), "{cause}\n{}", refused.text);
    }
    let flags = refused.skips();
    // The flags for unknown entries weaken security, so they come last.
    let paths = ["external/", "tainted/", &in_mount, "sys/future/"];
    assert_eq!(flags, paths.map(|path| format!("-skip={path}")));

    let further = ["-skip=sys/policies/acl/default", "-skip=kept/a", "-skip=kept/b/"];
    let flags = [flags.as_slice(), &further].concat();
    let skipped = destination.import(&vault, &vault.config(), &flags).await;
    assert!(skipped.succeeded && skipped.text.contains("unknown entries: 2"), "{}", skipped.text);
    let _server = destination.start(&vault).await;
    let mounts = api.read("sys/mounts").await;
    let paths: Vec<_> = mounts.as_object().unwrap().keys().collect();
    assert_eq!(paths, ["cubbyhole/", "identity/", "kept/", "sys/", "totp/"]);
    assert_eq!(api.read("kept/?list=true").await["keys"], json!(["a/", "b"]));
    // The built-in policy could allow more than the skipped one.
    let default = api.read("sys/policies/acl/default").await;
    assert!(!default["policy"].as_str().unwrap().contains("path"), "{default}");
}
