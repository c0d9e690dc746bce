//! Tests that rules hold for equivalent routes and parameters, and that explicit grants keep working.

use super::*;

const ALL: &str = "create read update delete list sudo";

impl World {
    /// Creates a token with all capabilities on one pattern, and a `deny` for another.
    async fn token_except(&self, allowed: &str, denied: &str) -> String {
        self.token(&[&format!("{allowed} {ALL}"), &format!("{denied} deny")]).await
    }
}

#[tokio::test]
async fn a_deny_holds_for_each_route_with_the_same_handler() {
    let world = World::with(&["pki", "transit", "aws", "auth/approle", "auth/userpass"]).await;
    for (denied, line) in [
        ("pki/root/sign-intermediate", "POST pki/issuer/default/sign-intermediate"),
        ("pki/issuer/+/sign-intermediate", "POST pki/root/sign-intermediate"),
        ("pki/root/*", "POST pki/issuer/a/sign-self-issued"),
        ("pki/root/*", "POST pki/issuers/generate/root/internal"),
        ("pki/root/generate/exported", "POST pki/root/rotate/exported"),
        ("pki/config/ca", "POST pki/issuers/import/bundle"),
        ("pki/config/issuers", "POST pki/root/replace"),
        ("pki/sign-verbatim", "POST pki/issuer/a/sign-verbatim/web"),
        ("pki/issue/admin", "POST pki/issuer/a/issue/admin"),
        ("pki/issuer/+/sign/admin", "POST pki/sign/admin"),
        ("transit/export/+/k", "GET transit/export/hmac-key/k/1/"),
        ("transit/export/hmac-key/k/*", "GET transit/export/hmac-key/k"),
        ("transit/sign/k", "POST transit/sign/k/sha2-256"),
        ("aws/creds/admin", "POST aws/sts/admin"),
        ("auth/userpass/users/admin", "POST auth/userpass/users/Admin/password"),
        ("auth/approle/role/admin", "POST auth/approle/role/admin/policies"),
        ("identity/persona/id/a", "GET identity/entity-alias/id/a"),
        ("sys/tools/random", "POST sys/tools/random/8"),
        ("sys/auth/token/*", "GET sys/mounts/auth/token/tune"),
        ("sys/mounts/auth/token/*", "GET sys/auth/token/tune"),
        ("sys/rekey/recovery-key-backup", "GET sys/rotate/recovery/backup"),
    ] {
        // `+` ranks below a longer prefix, so the grant is as broad as possible.
        world.check(&world.token_except("*", denied).await, line, 403).await;
    }
}

#[tokio::test]
async fn a_deny_spares_other_objects_and_explicit_grants() {
    let world = World::with(&["pki", "transit", "auth/github"]).await;
    for (allowed, denied, line, status) in [
        (
            "pki/issuer/a/sign-intermediate",
            "pki/root/*",
            "POST pki/issuer/a/sign-intermediate",
            400,
        ),
        ("pki/issuer/*", "pki/root/*", "POST pki/issuer/a/sign-intermediate", 403),
        ("pki/issuer/a/issue/*", "pki/issue/*", "POST pki/issuer/a/issue/web", 400),
        ("pki/issuer/a/issue/*", "pki/issue/web", "POST pki/issuer/a/issue/web", 403),
        ("pki/sign-verbatim/*", "pki/sign-verbatim", "POST pki/sign-verbatim/web", 400),
        ("transit/sign/k/sha2-512", "transit/sign/k", "POST transit/sign/k/sha2-512", 400),
        ("sys/policy/default", "sys/policies/acl/default", "GET sys/policy/default", 403),
        ("*", "pki/issuer/*", "POST pki/issue/web", 400),
        ("*", "pki/issuer/*", "POST pki/acme/new-eab", 200),
        ("*", "pki/issuer/*", "POST pki/roles/web/acme/new-eab", 200),
        ("pki/roles/web/acme/*", "pki/acme/*", "POST pki/roles/web/acme/new-eab", 200),
        ("*", "pki/roles/web/*", "POST pki/issuer/a/roles/web/acme/new-eab", 403),
        ("*", "pki/keys/generate/exported", "POST pki/keys/generate/kms", 400),
        ("*", "auth/github/map/teams/a", "DELETE auth/github/map/users/a", 204),
        ("*", "identity/entity", "GET identity/entity/id/a", 404),
        ("*", "sys/auth", "GET sys/mounts", 200),
        ("*", "sys/rekey-recovery-key/*", "GET sys/rotate/root/init", 200),
    ] {
        world.check(&world.token_except(allowed, denied).await, line, status).await;
    }
}

#[tokio::test]
async fn a_deny_holds_for_an_object_that_a_parameter_names() {
    let world = World::with(&["transit"]).await;
    for (path, denied, body, is_denied) in [
        ("identity/entity", "/id/7", json!({"id": 7}), true),
        ("identity/group", "/name/admins", json!({"name": "Admins"}), true),
        ("identity/group", "/name/*", json!({"name": "new"}), false),
        ("transit/restore", "/k", json!({"name": "k"}), true),
        ("transit/sign/k", "/sha1", json!({"hash_algorithm": "sha1"}), true),
        ("transit/sign/k", "/*", json!({"hash_algorithm": "sha1"}), false),
    ] {
        let token = world.token_except(path, &format!("{path}{denied}")).await;
        let question = json!({"path": path, "operation": "update", "parameters": body});
        let told = world.json(&token, "POST sys/policies/explain", question).await;
        let status = world.send(&token, &format!("POST {path}"), body).await.status;
        let found = (status == 403, told["data"]["allowed"] == false);
        assert_eq!(found, (is_denied, is_denied), "{path}{denied}");
    }
}

#[tokio::test]
async fn a_denied_issuer_signs_under_none_of_its_names() {
    let world = World::with(&["pki"]).await;
    let generate = async |kind: &str, name: &str| {
        let body = json!({"common_name": name, "issuer_name": name, "key_type": "ec"});
        world.json("root", &format!("POST pki/{kind}/generate/internal"), body).await["data"].take()
    };
    let main = generate("root", "main").await;
    generate("root", "team").await;
    let csr = generate("intermediate", "new").await["csr"].take();
    let id = main["issuer_id"].as_str().unwrap();
    let token = world.token_except("pki/*", "pki/issuer/main/*").await;
    for (reference, status) in [("main", 403), (id, 403), ("default", 403), ("team", 200)] {
        let body = json!({"csr": csr, "common_name": "new", "ttl": "1h", "issuer_ref": reference});
        world.put("pki/roles/web", json!({"issuer_ref": reference, "key_type": "any"})).await;
        let order = json!({"csr": csr, "ttl": "1h"});
        let reply = world.send(&token, "POST pki/sign-verbatim/web", order).await;
        assert_eq!(reply.status, status, "role with {reference}: {reply:?}");
        for line in [
            "POST pki/root/sign-intermediate".to_owned(),
            format!("POST pki/issuer/{reference}/sign-intermediate"),
            format!("POST pki/issuer/{reference}/sign-verbatim"),
        ] {
            let reply = world.send(&token, &line, body.clone()).await;
            assert_eq!(reply.status, status, "{line}, {reference}: {reply:?}");
        }
    }
}

#[tokio::test]
async fn no_export_contains_a_denied_version() {
    let world = World::with(&["transit"]).await;
    world.put("transit/keys/to", json!({"type": "rsa-2048"})).await;
    world.put("transit/keys/k", json!({"exportable": true})).await;
    world.put("transit/keys/k/rotate", json!({})).await;
    for path in ["transit/export/hmac-key/k", "transit/byok-export/to/k"] {
        let token = world.token_except("transit/*", &format!("{path}/2")).await;
        for (end, status) in [("", 403), ("/latest", 403), ("/v2", 403), ("/02", 403), ("/1", 200)]
        {
            let reply = world.send(&token, &format!("GET {path}{end}"), json!({})).await;
            assert_eq!(reply.status, status, "{path}{end}");
        }
        let token = world.token_except(&format!("{path}/latest"), &format!("{path}/*")).await;
        world.check(&token, &format!("GET {path}/latest"), 200).await;
    }
}

#[tokio::test]
async fn only_a_value_that_takes_effect_meets_a_requirement() {
    let world = World::with(&["transit"]).await;
    let mount = |config: Value| json!({"type": "kv", "config": config});
    let hash = json!({"input": "", "algorithm": "sha2-512"});
    for (path, name, body, status) in [
        ("sys/mounts/a", "local", mount(json!({"local": true})), 403),
        ("sys/mounts/a", "config", mount(json!({"local": true})), 403),
        ("sys/mounts/a", "max_lease_ttl", mount(json!({"max_lease_ttl": null})), 403),
        ("sys/mounts/a", "max_lease_ttl", mount(json!({"MAX_LEASE_TTL": "1h"})), 403),
        ("sys/mounts/a", "max_lease_ttl", mount(json!({"max_lease_ttl": "1h"})), 204),
        ("sys/mounts/b", "options", json!({"type": "kv", "options": {}}), 403),
        ("sys/mounts/b", "local", json!({"type": "kv", "local": false}), 204),
        ("secret/data/a", "options", json!({"data": {"options": "a"}}), 403),
        ("secret/data/a", "version", json!({"data": {}, "version": 1}), 403),
        ("secret/data/a", "version", json!({"data": {"version": 1}}), 200),
        ("transit/hash/sha2-224", "algorithm", hash.clone(), 403),
        ("transit/hash", "algorithm", hash, 200),
    ] {
        let rule = json!({"capabilities": ["create", "update"], "required_parameters": [name]});
        let token = world.token_of(json!({ path: rule })).await;
        let reply = world.send(&token, &format!("POST {path}"), body.clone()).await;
        assert_eq!(reply.status, status, "{path} {name} {body}");
    }
    let rule = json!({"capabilities": ["patch"], "required_parameters": ["owner"]});
    let token = world.token_of(json!({ "secret/*": rule })).await;
    let headers = format!("{token}\r\nContent-Type: application/merge-patch+json");
    for (owner, status) in [(json!("ada"), 200), (json!(null), 403)] {
        let body = json!({"data": {"owner": owner}});
        assert_eq!(world.send(&headers, "PATCH secret/data/a", body).await.status, status);
    }
}

#[tokio::test]
async fn a_rule_can_close_an_older_name_and_holds_for_each_other_name() {
    let world = World::with(&["transit"]).await;
    let rule = json!({"capabilities": ["update"], "denied_parameters": {"lease": []},
        "allowed_parameters": {"ttl": ["1h"], "algorithm": ["sha2-512"], "*": []}});
    let token = world.token_of(json!({ "*": rule })).await;
    for (line, name, value, status) in [
        ("POST auth/token/create", "ttl", "1h", 200),
        ("POST auth/token/create", "lease", "1h", 403),
        ("POST transit/hash", "urlalgorithm", "sha2-512", 200),
        ("POST transit/hash", "urlalgorithm", "sha2-224", 403),
    ] {
        let reply = world.send(&token, line, json!({"input": "", name: value})).await;
        assert_eq!(reply.status, status, "{name} {value}");
    }
}

#[tokio::test]
async fn a_denied_issuer_or_key_is_managed_under_none_of_its_names() {
    let world = World::with(&["pki"]).await;
    let body = json!({"common_name": "a", "issuer_name": "a", "key_name": "a", "key_type": "ec"});
    let root = world.json("root", "POST pki/root/generate/internal", body).await;
    for (method, kind, denied, end, status) in [
        ("GET", "issuer", "a", "", 403),
        ("GET", "issuer", "a/*", "", 200),
        ("GET", "issuer", "a/*", "/json", 200),
        ("DELETE", "issuer", "a", "/", 403),
        ("POST", "issuer", "a/*", "/revoke", 403),
        ("POST", "issuer", "a/*", "/resign-crls", 403),
        ("POST", "issuer", "a/*", "/sign-revocation-list", 403),
        ("POST", "issuer", "a/*", "/acme/new-eab", 403),
        ("POST", "key", "a", "", 403),
        ("GET", "key", "b", "", 200),
    ] {
        let token = world.token_except("pki/*", &format!("pki/{kind}/{denied}")).await;
        for reference in [root["data"][format!("{kind}_id")].as_str().unwrap(), "default"] {
            let line = format!("{method} pki/{kind}/{reference}{end}");
            assert_eq!(world.send(&token, &line, json!({})).await.status, status, "{line}");
        }
    }
    let token = world.token(&["pki/key/default read", "pki/key/a deny"]).await;
    world.check(&token, "GET pki/key/default", 200).await;
}

#[tokio::test]
async fn restrictions_hold_for_each_route_with_the_same_handler() {
    let world = World::with(&["pki"]).await;
    let open = json!({"capabilities": ["update"]});
    let limited =
        json!({"capabilities": ["update"], "denied_parameters": {"ttl": [], "pem_bundle": []}});
    let wrapped = json!({"capabilities": ["update"], "min_wrapping_ttl": "1m"});
    let (root, twin) = ("pki/root/sign-intermediate", "pki/issuer/default/sign-intermediate");
    for (rules, path, name, status) in [
        (json!({"pki/*": open, root: limited}), twin, "ttl", 403),
        (json!({"pki/*": open, twin: limited}), root, "ttl", 403),
        (json!({"pki/*": open, root: limited}), twin, "csr", 400),
        (json!({"pki/*": open, root: wrapped}), twin, "csr", 403),
        (json!({twin: open, root: limited}), twin, "ttl", 400),
        (json!({"pki/issuer/*": open, "pki/*": limited}), twin, "ttl", 400),
        (json!({"pki/*": open, "pki/config/issuers": wrapped}), "pki/root/replace", "default", 400),
        (json!({"pki/*": limited}), "pki/config/ca", "certificate", 403),
    ] {
        let token = world.token_of(rules.clone()).await;
        let reply = world.send(&token, &format!("POST {path}"), json!({ name: "1h" })).await;
        assert_eq!(reply.status, status, "{rules} {path} {name}");
    }
}

#[tokio::test]
async fn a_batch_token_stays_invalid_when_its_auth_method_moves_back() {
    let world = World::with(&["auth/approle"]).await;
    let role = json!({"token_type": "batch", "bind_secret_id": false, "role_id": "a",
        "token_bound_cidrs": "127.0.0.0/8"});
    world.put("auth/approle/role/a", role).await;
    for _ in 0..2 {
        let login = world.json("root", "POST auth/approle/login", json!({"role_id": "a"})).await;
        let token = login["auth"]["client_token"].as_str().unwrap();
        let line = "GET auth/token/lookup-self";
        assert_eq!(world.json(token, line, json!({})).await["data"]["type"], "batch");
        for (from, to) in [("auth/approle", "auth/other"), ("auth/other", "auth/approle")] {
            world.put("sys/remount", json!({"from": from, "to": to})).await;
            assert_eq!(world.send(token, line, json!({})).await.status, 403, "{to}");
        }
    }
}

#[tokio::test]
async fn a_denied_issuer_is_not_chosen_renamed_or_deleted_with_all_others() {
    let world = World::with(&["pki", "ssh"]).await;
    for name in ["first", "a"] {
        let body =
            json!({"common_name": name, "issuer_name": name, "key_name": name, "key_type": "ec"});
        world.put("pki/root/generate/internal", body).await;
        world.put(&format!("ssh/issuers/import/{name}"), json!({"key_type": "ed25519"})).await;
    }
    let ssh_role = json!({"key_type": "ca", "allow_user_certificates": true, "issuer_ref": "a"});
    let other = world.token(&["* create update delete sudo", "+/issuer/z* deny"]).await;
    let token = world.token_except("*", "pki/key/a").await;
    assert_eq!(world.send(&token, "DELETE pki/root", json!({})).await.status, 403);
    for (denied, line, body) in [
        ("pki/issuer/a/*", "POST pki/roles/web", json!({"issuer_ref": "a"})),
        ("pki/issuer/a/issue/web", "POST pki/config/issuers", json!({"default": "a"})),
        ("pki/key/a", "POST pki/config/keys", json!({"default": "a"})),
        ("pki/issuer/a/*", "POST pki/issuer/a", json!({"issuer_name": "c"})),
        ("pki/issuer/c", "DELETE pki/root", json!({})),
        ("ssh/issuer/a", "POST ssh/roles/web", ssh_role),
        ("ssh/issuer/a", "POST ssh/config/issuers", json!({"default": "a"})),
        ("ssh/issuer/a", "DELETE ssh/config/ca", json!({})),
    ] {
        let token = world.token_except("*", denied).await;
        assert_eq!(world.send(&token, line, body.clone()).await.status, 403, "{line}");
        assert!(world.send(&other, line, body).await.status < 300, "{line}");
    }
}

#[tokio::test]
async fn constraints_hold_for_path_segments_and_other_references() {
    let world = World::with(&["pki", "transit"]).await;
    let body = json!({"common_name": "a", "issuer_name": "a", "key_type": "ec"});
    world.put("pki/root/generate/internal", body).await;
    let open = json!({"capabilities": ["update"]});
    let limited = json!({"capabilities": ["update"], "denied_parameters": {"ttl": []},
        "allowed_parameters": {"algorithm": ["sha2-512"], "*": []}});
    for (pattern, path, name, status) in [
        ("transit/hash", "transit/hash/sha2-224", "input", 403),
        ("transit/*", "transit/hash/sha2-224", "input", 403),
        ("transit/hash", "transit/hash/sha2-512", "input", 200),
        ("pki/issuer/a/*", "pki/issuer/default/sign-intermediate", "ttl", 403),
        ("pki/issuer/a/*", "pki/issuer/default/sign-intermediate", "csr", 400),
        ("+/issuer/a/*", "pki/issuer/default/sign-intermediate", "ttl", 403),
    ] {
        let token = world.token_of(json!({"+/*": open, pattern: limited})).await;
        let reply = world.send(&token, &format!("POST {path}"), json!({ name: "3600" })).await;
        assert_eq!(reply.status, status, "{pattern} {path} {name}");
    }
}

#[tokio::test]
async fn an_entity_or_group_is_denied_by_its_name_and_its_id() {
    let world = World::with(&["auth/userpass"]).await;
    let methods = world.json("root", "GET sys/auth", json!({})).await;
    let accessor = methods["data"]["userpass/"]["accessor"].as_str().unwrap();
    for kind in ["entity", "group"] {
        let at = format!("identity/{kind}");
        let created = world.json("root", &format!("POST {at}"), json!({"name": "Ada"})).await;
        let id = created["data"]["id"].as_str().unwrap();
        let (by_id, by_name) = (format!("{at}/id/{id}"), format!("{at}/name/aDa"));
        for (denied, other, body) in
            [(&by_name, &by_id, json!({"id": id})), (&by_id, &by_name, json!({"name": "ada"}))]
        {
            let token = world.token_except("*", denied).await;
            for line in [
                format!("GET {other}"),
                format!("POST {other}"),
                format!("DELETE {other}"),
                format!("POST {at}"),
                format!("POST identity/lookup/{kind}"),
            ] {
                assert_eq!(world.send(&token, &line, body.clone()).await.status, 403, "{line}");
            }
            let list = world.json(&token, &format!("LIST {at}/id"), json!({})).await;
            assert!(list["data"]["keys"][0] == id && list["data"]["key_info"][id].is_null());
            let alias = json!({"name": "a", "canonical_id": id, "mount_accessor": accessor});
            assert_eq!(world.send(&token, &format!("POST {at}-alias"), alias).await.status, 403);
            if kind == "entity" {
                for (line, body) in [
                    ("POST identity/entity/batch-delete", json!({"entity_ids": id})),
                    (
                        "POST identity/entity/merge",
                        json!({"from_entity_ids": id, "to_entity_id": "b"}),
                    ),
                ] {
                    assert_eq!(world.send(&token, line, body).await.status, 403, "{line}");
                }
            }
            world
                .check(&world.token_except(other, denied).await, &format!("GET {other}"), 200)
                .await;
        }
        let token = world.token_except("*", &format!("{at}/name/*")).await;
        world.check(&token, &format!("GET {by_id}"), 200).await;
    }
}

#[tokio::test]
async fn a_rule_need_not_list_the_parameter_that_names_its_object() {
    let world = World::with(&[]).await;
    let open = json!({"capabilities": ["update"]});
    let limited = json!({"capabilities": ["update"], "allowed_parameters": {"policies": ["a"]}});
    for path in ["identity/entity", "identity/group"] {
        let line = format!("POST {path}");
        let created = world.json("root", &line, json!({"name": "ada"})).await;
        let id = created["data"]["id"].as_str().unwrap();
        for pattern in [format!("{path}/name/ada"), format!("{path}/id/{id}")] {
            let token = world.token_of(json!({"*": open, pattern.as_str(): limited})).await;
            for (body, is_allowed) in [
                (json!({"name": "ada", "policies": "a"}), true),
                (json!({"id": id, "policies": "a"}), true),
                (json!({"name": "ada", "policies": "b"}), false),
                (json!({"id": id, "policies": "b"}), false),
                (json!({"id": id, "name": "eve"}), false),
            ] {
                let status = world.send(&token, &line, body.clone()).await.status;
                assert_eq!(
                    (status < 300, status != 403),
                    (is_allowed, is_allowed),
                    "{pattern} {body}"
                );
            }
        }
    }
}

#[tokio::test]
async fn restrictions_for_an_issuer_hold_under_each_reference() {
    let world = World::with(&["pki"]).await;
    let body = json!({"common_name": "a", "issuer_name": "a", "key_type": "ec"});
    let root = world.json("root", "POST pki/root/generate/internal", body).await;
    let by_id = format!("issuer/{}", root["data"]["issuer_id"].as_str().unwrap());
    let body = json!({"common_name": "b", "key_type": "ec"});
    let new = world.json("root", "POST pki/intermediate/generate/internal", body).await;
    let body = json!({"csr": new["data"]["csr"], "common_name": "b", "ttl": "1h"});
    let open = json!({"capabilities": ["update"]});
    for pattern in ["pki/issuer/a/sign-intermediate", "pki/issuer/default/sign-intermediate"] {
        for (key, value, status) in [
            ("required_parameters", json!(["ttl"]), 200),
            ("required_parameters", json!(["permitted_dns_domains"]), 403),
            ("min_wrapping_ttl", json!("1m"), 403),
        ] {
            let rule = json!({"capabilities": ["update"], key: value});
            let token = world.token_of(json!({"*": open, pattern: rule})).await;
            for start in ["root", "issuer/default", "issuer/a", by_id.as_str()] {
                let line = format!("POST pki/{start}/sign-intermediate");
                let reply = world.send(&token, &line, body.clone()).await;
                assert_eq!(reply.status, status, "{pattern} {rule} {line}");
            }
        }
    }
    let rule = json!({"capabilities": ["update"], "required_parameters": ["ttl"]});
    for (pattern, status) in [("pki/issuer/a/sign/*", 403), ("pki/issuer/+/sign/*", 200)] {
        let token = world.token_of(json!({"*": open, pattern: rule})).await;
        let renamed = world.send(&token, "POST pki/issuer/a", json!({"issuer_name": "b"})).await;
        assert_eq!(renamed.status, status, "{pattern}");
    }
}

#[tokio::test]
async fn a_denied_key_signs_no_new_root_or_csr() {
    let world = World::with(&["pki"]).await;
    let body = json!({"common_name": "a", "key_name": "a", "key_type": "ec"});
    let root = world.json("root", "POST pki/root/generate/internal", body).await;
    for (denied, status) in [("pki/key/a", 403), ("pki/key/b", 200), ("pki/key/*", 200)] {
        let token = world.token_except("pki/*", denied).await;
        for reference in [root["data"]["key_id"].as_str().unwrap(), "a", "default"] {
            for kind in ["root", "intermediate"] {
                let line = format!("POST pki/{kind}/generate/existing");
                let body = json!({"common_name": "b", "key_ref": reference});
                let reply = world.send(&token, &line, body).await;
                assert_eq!(reply.status, status, "{denied} {kind} {reference}");
            }
        }
    }
}

#[tokio::test]
async fn a_denied_ssh_issuer_is_managed_under_none_of_its_names() {
    let world = World::with(&["ssh"]).await;
    let body = json!({"key_type": "ed25519", "set_default": true});
    let issuer = world.json("root", "POST ssh/issuers/import/a", body).await;
    for (method, denied, status) in
        [("GET", "a", 403), ("POST", "a", 403), ("DELETE", "a", 403), ("GET", "b", 200)]
    {
        let token = world.token_except("ssh/*", &format!("ssh/issuer/{denied}")).await;
        for reference in [issuer["data"]["issuer_id"].as_str().unwrap(), "default", "default/"] {
            let line = format!("{method} ssh/issuer/{reference}");
            // No write may end with a slash.
            let status = if line == "POST ssh/issuer/default/" { 400 } else { status };
            assert_eq!(world.send(&token, &line, json!({})).await.status, status, "{line}");
        }
    }
}
