//! Tests that policies, quotas and handlers read a request in the same way.

use client::Client;
use serde_json::{Map, Value, json};

use crate::{
    advisories::{RawReply, raw},
    support::{TestServer, binary, create_token},
};

mod equivalents;
mod error_codes;
mod implied;
mod nulls;
mod reserved_keys;

struct World {
    server: TestServer,
    root: Client,
}

impl World {
    /// Starts a server with mounts such as `pki` or `auth/ldap`.
    async fn with(mounts: &[&str]) -> Self {
        let (server, root) = TestServer::dev().await;
        let world = Self { server, root };
        for mount in mounts {
            match mount.strip_prefix("auth/") {
                Some(kind) => world.put(&format!("sys/{mount}"), json!({ "type": kind })).await,
                None => world.put(&format!("sys/mounts/{mount}"), json!({ "type": mount })).await,
            }
        }
        world
    }

    async fn put(&self, path: &str, body: Value) {
        self.root.write(path, &body).await.unwrap();
    }

    /// Creates a token. Each rule is a pattern, followed by its capabilities.
    async fn token(&self, rules: &[&str]) -> String {
        let rule = |line: &&str| {
            let words: Vec<_> = line.split(' ').collect();
            (words[0].to_owned(), json!({"capabilities": words[1..]}))
        };
        self.token_of(rules.iter().map(rule).collect::<Map<_, _>>().into()).await
    }

    async fn token_of(&self, rules: Value) -> String {
        let (name, text) = (crypto::random::uuid(), json!({ "path": rules }).to_string());
        self.put(&format!("sys/policies/acl/{name}"), json!({ "policy": text })).await;
        create_token(&self.root, json!({"policies": [name]})).await
    }

    /// Sends a request such as `GET sys/mounts`, in exactly this spelling.
    async fn send(&self, token: &str, line: &str, body: Value) -> RawReply {
        let head = format!("{} HTTP/1.1\r\nX-Vault-Token: {token}", line.replacen(' ', " /v1/", 1));
        raw(&self.server, &head, &body.to_string()).await
    }

    async fn json(&self, token: &str, line: &str, body: Value) -> Value {
        let reply = self.send(token, line, body).await;
        assert_eq!(reply.status, 200, "{line}: {reply:?}");
        serde_json::from_str(reply.text.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    /// Checks the status of a request, and that `capabilities` and `explain` predict it.
    async fn check(&self, token: &str, line: &str, status: u16) {
        let (operation, path) = match line.split_once(' ').unwrap() {
            ("GET", path) => ("read".to_owned(), path),
            ("POST", path) => ("update".to_owned(), path),
            (method, path) => (method.to_lowercase(), path),
        };
        let shown = self.json(token, "POST sys/capabilities-self", json!({ "path": path })).await;
        let is_shown = shown["capabilities"].as_array().unwrap().contains(&json!(operation));
        let question = json!({"path": path, "operation": operation});
        let told = self.json(token, "POST sys/policies/explain", question).await;
        let found = (
            self.send(token, line, json!({})).await.status,
            is_shown,
            told["data"]["allowed"] == true,
        );
        assert_eq!(found, (status, status != 403, status != 403), "{line}");
    }
}

#[tokio::test]
async fn a_rule_for_a_folder_gives_no_right_on_the_object_with_its_name() {
    let world = World::with(&["totp", "pki", "auth/approle"]).await;
    world.put("totp/keys/bank", json!({"key": "JBSWY3DPEHPK3PXP"})).await;
    for line in [
        "GET totp/code/bank",
        "DELETE auth/approle/role/a",
        "DELETE pki/root",
        "DELETE sys/mounts/pki",
    ] {
        let path = line.split_once(' ').unwrap().1;
        for end in ["/*", "/+", ""] {
            let token = world.token(&[&format!("{path}{end} read delete sudo")]).await;
            world.check(&token, &format!("{line}/"), 403).await;
        }
    }
    let token = world.token(&["totp/* read", "sys/mounts/pki/ read", "secret/data/a/* read"]).await;
    world.check(&token, "GET totp/code/bank/", 200).await;
    world.check(&token, "GET sys/mounts/pki/", 200).await;
    world.put("secret/data/a", json!({"data": {"a": "b"}})).await;
    world.check(&token, "GET secret/data/a/", 404).await;
}

#[tokio::test]
async fn a_rule_grants_in_its_own_case_and_restricts_in_every_case() {
    let world = World::with(&[]).await;
    world.put("sys/namespaces/Team", json!({})).await;
    for namespace in ["", "Team/"] {
        for mount in ["apps", "Apps"] {
            world.put(&format!("{namespace}sys/auth/{mount}"), json!({"type": "approle"})).await;
        }
        let at = format!("{namespace}auth/apps/role");
        world.put(&format!("{at}/MyApp"), json!({})).await;
        let token = world.token(&[&format!("{at}/MyApp/* update")]).await;
        world.check(&token, &format!("POST {at}/MyApp/secret-id"), 200).await;
        world.check(&token, &format!("POST {at}/myapp/secret-id"), 403).await;
        for rule in ["MyApp deny", "MyApp read", "myapp read", "MY* deny"] {
            let token =
                world.token(&[&format!("{namespace}auth/* delete"), &format!("{at}/{rule}")]).await;
            for name in ["myapp", "MYAPP", "myApp/"] {
                world.check(&token, &format!("DELETE {at}/{name}"), 403).await;
            }
            world.check(&token, &format!("DELETE {namespace}auth/Apps/role/myapp"), 204).await;
        }
    }
}

#[tokio::test]
async fn a_deny_holds_for_the_twins_of_its_path() {
    let world = World::with(&["ssh", "transit", "pki"]).await;
    for (denied, line) in [
        ("ssh/config/*", "POST ssh/issuers/import"),
        ("ssh/config/ca", "DELETE ssh/issuer/default"),
        ("transit/keys/+/config", "DELETE transit/keys/k/soft-delete"),
        ("transit/keys/k", "DELETE transit/keys/k/soft-delete"),
        ("sys/rotate", "POST sys/rotate/keyring"),
        ("sys/ha-status", "GET sys/ha-status/connectivity"),
        ("pki/certs", "LIST pki/certs/detailed/"),
        ("sys/policies/acl/*", "LIST sys/policies/detailed/acl/"),
        ("sys/policy/Admin", "GET sys/policies/acl/admin"),
        ("sys/policies/acl/admin", "GET sys/policy/ADMIN"),
        ("sys/generate-root/*", "POST sys/generate-root-token/attempt"),
        ("sys/rekey/*", "POST sys/rotate/root/init"),
    ] {
        let token =
            world.token(&["* read update delete list sudo", &format!("{denied} deny")]).await;
        world.check(&token, line, 403).await;
    }
    let token = world.token(&["secret/+/prod/* deny", "secret/detailed-metadata/* list"]).await;
    world.check(&token, "LIST secret/detailed-metadata/prod/", 403).await;
    for (rules, line, status) in [
        (&["ssh/* update", "ssh/config/* read"][..], "POST ssh/issuers/import", 403),
        (&["ssh/issue* update"], "POST ssh/issuers/import", 403),
        (&["ssh/* delete", "ssh/config/ca update"], "DELETE ssh/issuer/a", 403),
        (&["ssh/* update delete", "ssh/config/ca read"], "DELETE ssh/issuer/a/", 403),
        (&["ssh/issuer/* delete"], "DELETE ssh/issuer/a", 204),
    ] {
        let token = world.token(rules).await;
        assert_eq!(world.send(&token, line, json!({})).await.status, status, "{rules:?}");
    }
    // An older endpoint can be closed alone.
    let token = world.token(&["sys/* read sudo", "sys/mounts/* deny", "sys/policy/* deny"]).await;
    world.check(&token, "GET sys/auth/token/tune", 200).await;
    world.check(&token, "GET sys/policies/acl/default", 200).await;
    // An exception from a broad deny needs no rules for the twins.
    let token = world.token(&["sys/* deny", "sys/policies/* read update"]).await;
    world.check(&token, "GET sys/policies/acl/default", 200).await;
}

#[tokio::test]
async fn lists_leave_out_the_details_of_denied_entries() {
    let world = World::with(&[]).await;
    for name in ["hidden", "shown"] {
        world.put(&format!("sys/policies/acl/{name}"), json!({"policy": "# text"})).await;
        world.put(&format!("secret/metadata/a/{name}"), json!({"max_versions": 3})).await;
    }
    let token = world
        .token(&["* list scan", "sys/policies/acl/Hidden deny", "secret/metadata/a/hidden deny"])
        .await;
    for (line, folder) in [
        ("LIST sys/policies/detailed/acl", ""),
        ("LIST secret/detailed-metadata/a", ""),
        ("SCAN secret/detailed-metadata", "a/"),
    ] {
        let listed = world.json(&token, line, json!({})).await;
        let has = |name| listed["data"]["key_info"].get(format!("{folder}{name}")).is_some();
        assert_eq!((has("hidden"), has("shown")), (false, true), "{line}");
    }
    world.put("identity/entity/name/ada", json!({})).await;
    let token = world.token(&["identity/* deny", "identity/entity/id list"]).await;
    let listed = world.json(&token, "LIST identity/entity/id", json!({})).await;
    assert_eq!(listed["data"]["key_info"].as_object().unwrap().len(), 1, "{listed}");
}

#[tokio::test]
async fn a_protected_key_is_blocked_only_by_those_who_control_it() {
    let world = World::with(&["transit"]).await;
    world.put("transit/keys/k", json!({})).await;
    let block = async |rule| {
        let token = world.token(&[rule]).await;
        world.send(&token, "DELETE transit/keys/k/soft-delete", json!({})).await.status
    };
    assert_eq!(block("transit/keys/* delete").await, 403);
    let token = world.token(&["transit/keys/* update delete", "transit/keys/+/config read"]).await;
    let reply = world.send(&token, "DELETE transit/keys/k/soft-delete/", json!({})).await;
    assert_eq!(reply.status, 403);
    for rule in ["transit/keys/* delete update", "transit/keys/+/soft-delete delete"] {
        assert_eq!(block(rule).await, 200);
        world.put("transit/keys/k/soft-delete-restore", json!({})).await;
    }
    world.put("transit/keys/k/config", json!({"deletion_allowed": true})).await;
    assert_eq!(block("transit/keys/* delete").await, 200);
}

#[tokio::test]
async fn each_principal_of_a_certificate_is_judged() {
    let world = World::with(&["ssh"]).await;
    world.put("ssh/config/ca", json!({"key_type": "ed25519"})).await;
    world
        .put(
            "ssh/roles/r",
            json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*"}),
        )
        .await;
    for (kind, values) in [
        ("denied_parameters", json!({"valid_principals": ["root"]})),
        ("allowed_parameters", json!({"valid_principals": ["dev-*"], "*": []})),
    ] {
        let token =
            world.token_of(json!({"ssh/*": {"capabilities": ["update"], kind: values}})).await;
        for (names, status) in [("dev-a, dev-b", 200), ("dev-a,root", 403)] {
            let body = json!({"key_type": "ed25519", "valid_principals": names});
            assert_eq!(world.send(&token, "POST ssh/issue/r", body).await.status, status);
        }
    }
}

#[tokio::test]
async fn the_key_of_a_map_is_limited_by_the_role_and_not_by_a_denied_value() {
    let world = World::with(&["ssh"]).await;
    world.put("ssh/config/ca", json!({"key_type": "ed25519"})).await;
    let role = json!({"key_type": "ca", "allow_user_certificates": true, "default_user": "a",
        "allowed_users": "a", "allowed_extensions": "permit-pty"});
    world.put("ssh/roles/r", role).await;
    let denied = json!({"extensions": ["permit-pty"]});
    let rule = json!({"capabilities": ["update"], "denied_parameters": denied});
    let token = world.token_of(json!({ "ssh/*": rule })).await;
    for (name, status) in [("permit-pty", 200), ("permit-user-rc", 400)] {
        let body = json!({"key_type": "ed25519", "extensions": {name: ""}});
        assert_eq!(world.send(&token, "POST ssh/issue/r", body).await.status, status, "{name}");
    }
}

#[tokio::test]
async fn each_pair_in_the_metadata_of_a_secret_id_is_judged() {
    let world = World::with(&["auth/approle"]).await;
    world.put("auth/approle/role/a", json!({})).await;
    for (kind, value) in [("denied_parameters", "admin=yes"), ("allowed_parameters", "team=dev*")] {
        let rule = json!({"capabilities": ["update"], kind: {"metadata": [value]}});
        let token = world.token_of(json!({ "auth/*": rule })).await;
        for (text, status) in
            [("team=dev", 200), ("team=dev,admin=yes", 403), ("YWRtaW49eWVz", 403)]
        {
            let reply = world.send(
                &token,
                "POST auth/approle/role/a/secret-id",
                json!({ "metadata": text }),
            );
            assert_eq!(reply.await.status, status, "{kind} {text}");
        }
    }
}

#[tokio::test]
async fn a_path_in_a_body_passes_the_checks_of_a_url() {
    let world = World::with(&[]).await;
    world.put("secret/data/a", json!({"data": {"a": "b"}})).await;
    for (line, body) in [
        ("POST sys/kv/copy", json!({"source": "secret/a", "destination": "secret/b\u{202e}"})),
        ("POST sys/remount", json!({"from": "secret", "to": "b\u{200b}"})),
    ] {
        let reply = world.send("root", line, body).await;
        assert!(reply.status == 400 && reply.text.contains("must not contain"), "{reply:?}");
    }
    let rules =
        ["sys/leases/revoke update", "sys/leases/revoke/own/* update", "sys/revoke/bank/* deny"];
    let token = world.token(&rules).await;
    for (url, id, status) in [
        ("/own/1", "own/2", 204),
        ("/own/1", "other/2", 403),
        ("", "other/2", 204),
        ("", "bank/2", 403),
    ] {
        let line = format!("POST sys/leases/revoke{url}");
        assert_eq!(
            world.send(&token, &line, json!({ "lease_id": id })).await.status,
            status,
            "{id}"
        );
    }
}

#[tokio::test]
async fn no_spelling_evades_a_rate_limit() {
    let world = World::with(&[]).await;
    world.put("sys/namespaces/team", json!({})).await;
    let created =
        world.json("root", "POST team/auth/token/create", json!({"policies": "default"})).await;
    let tenant = created["auth"]["client_token"].as_str().unwrap();
    for (path, token, line) in [
        ("team/", tenant, "POST auth/token/renew-self"),
        ("team/", "root", "POST auth/token/lookup"),
        ("sys/policies/acl/*", "root", "GET sys/policy/default"),
        ("secret/metadata/a/*", "root", "GET secret/metadata/a?list=true"),
    ] {
        world
            .put("sys/quotas/rate-limit/q", json!({"path": path, "rate": 1, "interval": "1h"}))
            .await;
        assert_ne!(world.send(token, line, json!({ "token": tenant })).await.status, 429, "{line}");
        assert_eq!(world.send(token, line, json!({ "token": tenant })).await.status, 429, "{line}");
        world.send("root", "DELETE sys/quotas/rate-limit/q", json!({})).await;
    }
}

#[tokio::test]
async fn a_response_names_the_type_of_its_mount() {
    let world = World::with(&[]).await;
    for (line, kind) in [("GET secret/config", "kv"), ("GET sys/mounts", "system")] {
        assert_eq!(world.json("root", line, json!({})).await["mount_type"], kind);
    }
}

#[tokio::test]
async fn null_resets_a_setting() {
    let world = World::with(&["auth/userpass"]).await;
    for (path, name, before, after) in [
        ("auth/userpass/users/a", "token_type", json!("batch"), json!("default")),
        ("auth/userpass/users/a", "token_policies", json!("admin"), json!([])),
        ("secret/metadata/a", "custom_metadata", json!({"a": "b"}), json!(null)),
    ] {
        let password = path.starts_with("auth/").then_some("p");
        world.put(path, json!({"password": password, name: before})).await;
        world.put(path, json!({ name: null })).await;
        let shown = world.json("root", &format!("GET {path}"), json!({})).await;
        assert_eq!(shown["data"][name], after, "{name}");
    }
}

#[tokio::test]
async fn a_patch_cannot_restore_a_denied_default() {
    let world = World::with(&["pki"]).await;
    world.put("pki/roles/r", json!({"allow_ip_sans": false})).await;
    let rule = json!({"capabilities": ["patch"], "denied_parameters": {"allow_ip_sans": [true]}});
    let token = world.token_of(json!({ "pki/*": rule })).await;
    let headers = format!("{token}\r\nContent-Type: application/merge-patch+json");
    for (value, status) in [(json!(false), 200), (json!(null), 403)] {
        let reply =
            world.send(&headers, "PATCH pki/roles/r", json!({ "allow_ip_sans": value })).await;
        assert_eq!(reply.status, status);
    }
}

#[tokio::test]
async fn null_in_a_write_cannot_set_a_denied_value() {
    let world = World::with(&[]).await;
    let rule = json!({"capabilities": ["create", "update"], "denied_parameters": {"cas_required": [false]}});
    let token = world.token_of(json!({ "secret/metadata/*": rule })).await;
    for (value, status) in [(json!(true), 204), (json!(false), 403), (json!(null), 403)] {
        let body = json!({ "cas_required": value });
        assert_eq!(
            world.send(&token, "POST secret/metadata/a", body).await.status,
            status,
            "{value}"
        );
    }
}

#[tokio::test]
async fn null_that_restores_no_default_matches_no_denied_value() {
    let world = World::with(&[]).await;
    let rule = json!({"capabilities": ["create", "update"], "denied_parameters": {"cas": [7]}});
    let token = world.token_of(json!({ "sys/policies/acl/a": rule })).await;
    let body = json!({"policy": r#"path "a" { capabilities = ["read"] }"#, "cas": null});
    assert_eq!(world.send(&token, "POST sys/policies/acl/a", body).await.status, 204);
}

#[tokio::test]
async fn a_rule_for_the_source_of_a_copy_tells_a_folder_from_a_secret() {
    let world = World::with(&[]).await;
    for name in ["app", "app/a"] {
        world.put(&format!("secret/data/{name}"), json!({"data": {"a": "b"}})).await;
    }
    for (kind, values) in [
        ("allowed_parameters", json!({"source": ["secret/app"], "*": []})),
        ("denied_parameters", json!({"source": ["secret/app/*"]})),
    ] {
        let copy = json!({"capabilities": ["update"], kind: values});
        let all = json!({"capabilities": ["create", "read", "update", "list", "delete"]});
        let token = world.token_of(json!({"sys/kv/copy": copy, "secret/*": all})).await;
        for (source, status) in [("/secret/app", 200), ("secret/app/", 403), ("/secret/app/", 403)]
        {
            let body = json!({"source": source, "destination": "secret/new/", "dry_run": true});
            let reply = world.send(&token, "POST sys/kv/copy", body).await;
            assert_eq!(reply.status, status, "{kind}, {source}: {reply:?}");
        }
    }
    for (kind, values) in [
        ("allowed_parameters", json!({"destination": ["secret/new"], "*": []})),
        ("denied_parameters", json!({"destination": ["secret/new/*"]})),
    ] {
        let copy = json!({"capabilities": ["update"], kind: values});
        let all = json!({"capabilities": ["create", "read"]});
        let token = world.token_of(json!({"sys/kv/copy": copy, "secret/*": all})).await;
        for (target, status) in [("/secret/new", 200), ("secret/new/", 403), ("/secret/new/", 403)]
        {
            let body = json!({"source": "secret/app", "destination": target, "dry_run": true});
            let reply = world.send(&token, "POST sys/kv/copy", body).await;
            assert_eq!(reply.status, status, "{kind}, {target}: {reply:?}");
        }
    }
}

#[tokio::test]
async fn null_is_denied_for_statements_and_not_for_a_duration() {
    let world = World::with(&["database"]).await;
    let denied = json!({"revocation_statements": [[]], "delete_version_after": ["1s"]});
    let rule = json!({"capabilities": ["create", "update"], "denied_parameters": denied});
    let token = world.token_of(json!({ "*": rule })).await;
    for (line, name, status) in [
        ("POST database/roles/r", "revocation_statements", 403),
        ("POST secret/metadata/a", "delete_version_after", 204),
    ] {
        assert_eq!(world.send(&token, line, json!({name: null})).await.status, status, "{line}");
    }
}

#[tokio::test]
async fn a_built_in_mount_takes_the_tune_request_of_vaults_command_line() {
    let world = World::with(&[]).await;
    let body = json!({"options": null, "audit_non_hmac_request_keys": ["a"]});
    world.put("sys/mounts/sys/tune", body).await;
    let tuned = world.json("root", "GET sys/mounts/sys/tune", json!({})).await;
    assert_eq!(tuned["data"]["audit_non_hmac_request_keys"], json!(["a"]));
}

#[tokio::test]
async fn the_command_line_revokes_a_lease_with_either_rule() {
    let world = World::with(&[]).await;
    let unmatched = "no lease matched";
    for (end, cause) in [("", unmatched), ("/own/*", unmatched), ("/other/*", "Code: 403")] {
        let token = world.token(&[&format!("sys/leases/revoke{end} update")]).await;
        let mut command = std::process::Command::new(binary());
        command.args(["lease", "revoke", "own/1"]).env_clear().env("HOME", world.server.folder());
        command.env("VAULT_ADDR", world.server.url()).env("VAULT_TOKEN", token);
        let error = String::from_utf8(command.output().unwrap().stderr).unwrap();
        assert!(error.contains(cause), "{end}: {error}");
    }
}
