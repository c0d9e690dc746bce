//! Users of a directory.

use serde_json::{Value, json};
use testkit::slapd::{PASSWORD, Slapd};

use super::{Api, Login, Seen, enable, merged, read, read_all, status, with_token_params};

pub(super) struct Ldap {
    _directory: Slapd,
    logins: [Login; 2],
}

fn password() -> Value {
    json!({ "password": PASSWORD })
}

/// Creates a mount with an account in the directory, and with a client certificate.
async fn fill_with_account(vault: &Api, slapd: &Slapd) {
    enable(vault, "ldap", "ldap").await;
    let authority = &slapd.authority;
    authority.issue("client", "root", "/CN=client", &[]);
    let config = with_token_params(json!({
        "starttls": true, "certificate": authority.pem(&["root"]), "tls_max_version": "tls13",
        "client_tls_cert": authority.pem(&["client"]), "client_tls_key": authority.read("client.key"),
        "password_policy": "logins-long", "rotation_url": slapd.url(),
        "connection_timeout": 50, "request_timeout": 80, "max_page_size": 2,
        "dereference_aliases": "always", "username_as_alias": true, "case_sensitive_names": true,
        "userfilter": "(&({{.UserAttr}}={{.Username}})(objectClass=inetOrgPerson))",
    }));
    vault.write("auth/logins-ldap/config", merged(slapd.config(), &config)).await;
    // This group has no effect after the next write, because of its capital letter.
    vault.write("auth/logins-ldap/groups/Extra", json!({"policies": "logins-unused"})).await;
    vault.write("auth/logins-ldap/config", json!({"case_sensitive_names": false})).await;
    for (path, mapping) in [
        ("groups/staff", json!({"policies": "logins-staff"})),
        ("groups/a/b", json!({"policies": "logins-slash"})),
        ("groups/own", json!({"policies": "logins-own"})),
        ("users/ada", json!({"policies": "logins-ada", "groups": "own,extra"})),
    ] {
        vault.write(&format!("auth/logins-ldap/{path}"), mapping).await;
    }
}

impl Ldap {
    pub(super) async fn fill(vault: &Api) -> Self {
        let slapd = Slapd::start();
        fill_with_account(vault, &slapd).await;
        for _ in 0..2 {
            status(vault, "ldap/login/bob", json!({"password": "wrong"})).await;
        }
        enable(vault, "anonymous", "ldap").await;
        let config = json!({
            "binddn": "", "bindpass": "", "discoverdn": true, "anonymous_group_search": true,
            "max_page_size": 10, "token_ttl": "4h", "use_pre111_group_cn_behavior": true,
        });
        vault.write("auth/logins-anonymous/config", merged(slapd.config(), &config)).await;
        vault.write("auth/logins-anonymous/users/ada", json!({"groups": "own"})).await;
        let group = json!({"name": "logins-external", "type": "external"});
        let group = vault.write("identity/group", group).await;
        let accessor = vault.read("sys/auth/logins-anonymous").await["accessor"].take();
        let alias = json!({"name": "a/b", "canonical_id": group["id"], "mount_accessor": accessor});
        vault.write("identity/group-alias", alias).await;
        let logins = [
            Login::new(vault, "ldap/login/ada", password()).await,
            Login::new(vault, "anonymous/login/ada", password()).await,
        ];
        let policies = logins[0].auth["token_policies"].to_string();
        assert!(policies.contains("logins-slash") && !policies.contains("unused"), "{policies}");
        Self { _directory: slapd, logins }
    }

    pub(super) async fn after(&self, api: &Api) {
        for login in &self.logins {
            // An imported token has no password, so its renewal only returns the remaining TTL.
            let holder = login.holder(api);
            let before = holder.read("auth/token/lookup-self").await;
            let renewed = holder.ok("POST auth/token/renew-self", json!({})).await;
            let after = holder.read("auth/token/lookup-self").await;
            assert_eq!(after["expire_time"], before["expire_time"]);

            let again = api.with_token("").ok(&login.line, password()).await;
            assert_eq!(again["auth"]["lease_duration"], login.auth["lease_duration"]);
            for field in ["token_policies", "metadata", "entity_id", "token_type"] {
                assert_eq!(again["auth"][field], login.auth[field], "{field} of {}", login.line);
                assert_eq!(renewed["auth"][field], login.auth[field], "{field} of {}", login.line);
            }
        }
        assert_eq!(status(api, "ldap/login/bob", password()).await, 403);
    }
}

pub(super) async fn observe(api: &Api, seen: &Seen) {
    for path in ["ldap/config", "anonymous/config", "ldap/groups/staff", "ldap/groups/a/b"] {
        read(api, seen, path).await;
    }
    // Vault lists the names with a slash last.
    let mut list = api.ok("LIST auth/logins-ldap/groups", Value::Null).await["data"]["keys"].take();
    list.as_array_mut().unwrap().sort_by_key(Value::to_string);
    seen.add("LDAP groups", list);
    read_all(api, seen, "ldap/users").await;
}
