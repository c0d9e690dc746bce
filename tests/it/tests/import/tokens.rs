//! The area `tokens` of the import: tokens, token roles, cubbyholes, wrapping and leases.

mod agent;
mod ended;

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use super::harness::{Api, Area, MARKER, Seen};

const POLICY: &str = r#"
path "auth/token/create*" { capabilities = ["update"] }
path "tokens-ssh/creds/*" { capabilities = ["update"] }
"#;

const ROLES: [&str; 4] = ["full", "older", "batch", "plain"];
const CUBBYHOLES: [&str; 3] = ["parent", "custom", "login"];

/// The tokens and the one-time passwords that clients hold, by names of the test.
#[derive(Default)]
pub(super) struct Tokens {
    tokens: BTreeMap<&'static str, String>,
    wrapped: BTreeMap<&'static str, String>,
    passwords: BTreeMap<&'static str, Password>,
}

/// A secret with a lease, whose revocation needs no other system.
struct Password {
    lease: String,
    key: String,
}

impl Area for Tokens {
    async fn fill(vault: &Api) -> Self {
        prepare(vault).await;
        fill_roles(vault).await;
        let mut this = Self::default();
        this.fill_tokens(vault).await;
        this.fill_wrapped(vault).await;
        for name in CUBBYHOLES {
            let data = json!({ "owner": name, "secret": MARKER, "number": 1.5 });
            this.client(vault, name).write("cubbyhole/folder/entry", data).await;
        }
        for name in ["child", "batch", "orphan batch", "custom"] {
            this.passwords.insert(name, Password::create(&this.client(vault, name)).await);
        }
        vault.write("auth/token/revoke", this.named("revoked")).await;
        vault.write("auth/token/revoke-orphan", this.named("left")).await;
        this.client(vault, "login")
            .write("auth/token/renew-self", json!({"increment": "2h"}))
            .await;
        this.client(vault, "uses").read("auth/token/lookup-self").await;
        this
    }

    async fn observe(&self, api: &Api, seen: &Seen) {
        seen.read(api, "auth/token/lookup-self").await;
        let accessors = api.ok("LIST auth/token/accessors", Value::Null).await;
        for name in self.tokens.keys() {
            let data =
                observe_countdown(api, seen, name, "auth/token/lookup", self.named(name)).await;
            if let Some(accessor) = data["accessor"].as_str().filter(|it| !it.is_empty()) {
                let body = json!({ "accessor": accessor });
                observe_countdown(api, seen, name, "auth/token/lookup-accessor", body).await;
                let listed = accessors["data"]["keys"].as_array().unwrap();
                seen.add(&format!("{name} is listed"), listed.contains(&data["accessor"]));
            }
            if !data.is_null() {
                let body = json!({ "token": self.tokens[name], "paths": ["tokens-ssh/creds/otp"] });
                seen.call(api, "POST sys/capabilities", body).await;
            }
            if *name != "uses" {
                seen.add(&format!("{name} works"), works(api, &self.tokens[name]).await);
            }
        }
        for name in CUBBYHOLES {
            seen.read(&self.client(api, name), "cubbyhole/folder/entry").await;
            seen.list(&self.client(api, name), "cubbyhole").await;
        }
        seen.list(&self.client(api, "child"), "cubbyhole").await;
        for role in ROLES {
            seen.read(api, &format!("auth/token/roles/tokens-{role}")).await;
        }
        for token in self.wrapped.values() {
            seen.call(api, "POST sys/wrapping/lookup", json!({ "token": token })).await;
        }
        for (name, password) in &self.passwords {
            let body = json!({ "lease_id": password.lease });
            observe_countdown(api, seen, name, "sys/leases/lookup", body).await;
        }
        seen.list(api, "sys/leases/lookup/tokens-ssh/creds/otp").await;
    }

    async fn after(&self, api: &Api) {
        self.check_validity(api).await;
        self.check_forgeries(api).await;
        self.check_renewals(api).await;
        self.check_wrapping(api).await;
        self.check_revocations(api).await;
    }
}

impl Tokens {
    fn client(&self, api: &Api, name: &str) -> Api {
        api.with_token(&self.tokens[name])
    }

    fn named(&self, name: &str) -> Value {
        json!({ "token": self.tokens[name] })
    }

    async fn fill_tokens(&mut self, vault: &Api) {
        let policies = ["tokens"];
        let limited = json!({"policies": policies, "ttl": "5h", "explicit_max_ttl": "9h",
            "display_name": "My Job", "meta": {"team": "a", "empty": ""}});
        let batch = json!({"type": "batch", "ttl": "3h", "meta": {"team": "b", "empty": ""}});
        let password = json!({"password": "secret"});
        let tokens = [
            ("parent", "", "token/create", limited),
            ("child", "parent", "token/create", json!({"ttl": "4h", "renewable": false})),
            ("grandchild", "child", "token/create", json!({})),
            ("batch", "child", "token/create", batch),
            ("orphan batch", "", "token/create/tokens-batch", json!({})),
            ("custom", "", "token/create", json!({"id": "tokens-custom", "policies": policies})),
            ("batch of custom", "custom", "token/create", json!({"type": "batch"})),
            ("periodic", "", "token/create-orphan", json!({"policies": policies, "period": "6h"})),
            ("root", "", "token/create", json!({})),
            ("uses", "", "token/create", json!({"policies": policies, "num_uses": 3})),
            ("role", "", "token/create/tokens-older", json!({"policies": policies})),
            ("elsewhere", "", "token/create/tokens-full", json!({"entity_alias": "job-1"})),
            ("revoked", "", "token/create", json!({ "policies": policies })),
            ("child of revoked", "revoked", "token/create", json!({})),
            ("batch of revoked", "revoked", "token/create", json!({"type": "batch"})),
            ("left", "", "token/create", json!({ "policies": policies })),
            ("orphaned", "left", "token/create", json!({})),
            ("login", "", "tokens-users/login/service", password.clone()),
            ("batch login", "", "tokens-users/login/batch", password),
            ("batch elsewhere", "", "token/create/tokens-remote", json!({})),
        ];
        for (name, parent, path, body) in tokens {
            let creator =
                if parent.is_empty() { vault.clone() } else { self.client(vault, parent) };
            self.tokens.insert(name, creator.token(&format!("auth/{path}"), body).await);
        }
    }

    async fn fill_wrapped(&mut self, vault: &Api) {
        let (data, login) = (json!({ "secret": MARKER }), json!({"password": "secret"}));
        for (name, path, body) in [
            ("own", "sys/wrapping/wrap", &data),
            ("named", "sys/wrapping/wrap", &data),
            ("rewrapped", "sys/wrapping/wrap", &data),
            ("jwt", "sys/wrapping/wrap", &data),
            ("used", "sys/wrapping/wrap", &data),
            ("login", "auth/tokens-users/login/service", &login),
        ] {
            let wrapping = vault.with(|settings| {
                settings.wrap_ttl = "2h".to_owned();
                let format = ("X-Vault-Wrap-Format".to_owned(), "jwt".to_owned());
                settings.headers.extend((name == "jwt").then_some(format));
            });
            let response = wrapping.ok(&format!("POST {path}"), body.clone()).await;
            self.wrapped.insert(name, response["wrap_info"]["token"].as_str().unwrap().to_owned());
        }
        vault.write("sys/wrapping/unwrap", json!({ "token": self.wrapped["used"] })).await;
        // The path of this token ends in a slash, and the key of its lease has no empty segment.
        let wrapping = vault.with(|settings| settings.wrap_ttl = "2h".to_owned());
        let response = wrapping.ok("LIST tokens-ssh/roles", Value::Null).await;
        self.wrapped.insert("list", response["wrap_info"]["token"].as_str().unwrap().to_owned());
    }

    async fn check_validity(&self, api: &Api) {
        assert!(
            self.tokens["parent"].starts_with("hvs.CAES") && self.wrapped["jwt"].starts_with("eyJ")
        );
        for (name, token) in &self.tokens {
            let is_valid = !["revoked", "left", "elsewhere"].iter().any(|it| name.ends_with(it));
            assert_eq!(works(api, token).await, is_valid, "{name}");
        }
        // Vault has counted the first use, and the loop above the second.
        assert!(works(api, &self.tokens["uses"]).await);
        assert!(!works(api, &self.tokens["uses"]).await);
    }

    async fn check_forgeries(&self, api: &Api) {
        for name in ["parent", "orphan batch"] {
            let (prefix, text) = self.tokens[name].split_at(4);
            let bytes = URL_SAFE_NO_PAD.decode(text).unwrap();
            for position in [0, 3, 4, 10, 40, bytes.len() - 1] {
                let mut changed = bytes.clone();
                changed[position] ^= 3;
                let token = format!("{prefix}{}", URL_SAFE_NO_PAD.encode(changed));
                assert!(!works(api, &token).await, "{name} with another byte at {position}");
            }
        }
        let own = api.token("auth/token/create/tokens-batch", json!({})).await;
        assert!(works(api, &own).await && !works(api, &format!("hv{own}")).await);
    }

    async fn check_renewals(&self, api: &Api) {
        let renew = async |name, increment: &str| {
            let body = json!({ "token": self.tokens[name], "increment": increment });
            let auth = api.ok("POST auth/token/renew", body).await["auth"].clone();
            assert_eq!(auth["client_token"], self.tokens[name]);
            auth["lease_duration"].as_u64().unwrap()
        };
        assert_eq!(renew("login", "3h").await, 3 * 3600);
        assert!((6 * 3600..=7 * 3600).contains(&renew("login", "20h").await));
        assert!((8 * 3600..=9 * 3600).contains(&renew("parent", "20h").await));
        assert_eq!(renew("periodic", "1h").await, 6 * 3600);
        assert_eq!(renew("role", "1h").await, 2 * 3600);
        for name in ["child", "batch"] {
            assert_eq!(api.status("POST auth/token/renew", self.named(name)).await, 400, "{name}");
        }
    }

    async fn check_wrapping(&self, api: &Api) {
        let named = |name| json!({ "token": self.wrapped[name] });
        let new = api.ok("POST sys/wrapping/rewrap", named("rewrapped")).await["wrap_info"].clone();
        assert_eq!(
            (&new["ttl"], &new["creation_path"]),
            (&json!(7200), &json!("sys/wrapping/wrap"))
        );
        for (client, body) in [
            (api.with_token(&self.wrapped["own"]), json!({})),
            (api.with_token(&self.wrapped["jwt"]), json!({})),
            (api.clone(), named("named")),
            (api.clone(), json!({ "token": new["token"] })),
        ] {
            assert_eq!(
                client.write("sys/wrapping/unwrap", body).await,
                json!({ "secret": MARKER })
            );
        }
        assert!(works(api, &api.token("sys/wrapping/unwrap", named("login")).await).await);
        assert_eq!(api.write("sys/wrapping/unwrap", named("list")).await["keys"], json!(["otp"]));
        for name in self.wrapped.keys() {
            assert_eq!(api.status("POST sys/wrapping/unwrap", named(name)).await, 400, "{name}");
        }
    }

    async fn check_revocations(&self, api: &Api) {
        let new = self.client(api, "grandchild").token("auth/token/create", json!({})).await;
        self.client(api, "parent").write("auth/token/revoke-self", json!({})).await;
        assert!(!works(api, &new).await);
        for name in ["child", "batch"] {
            self.passwords[name].check_revocation(api).await;
        }
        assert!(self.passwords["orphan batch"].works(api).await);
        api.write("auth/token/revoke", self.named("custom")).await;
        self.passwords["custom"].check_revocation(api).await;
        api.ok("DELETE sys/auth/tokens-users", Value::Null).await;
        api.write("sys/auth/tokens-users", json!({"type": "userpass"})).await;
        for name in
            ["parent", "child", "grandchild", "batch", "batch of custom", "login", "batch login"]
        {
            assert!(!works(api, &self.tokens[name]).await, "{name}");
        }
        assert!(works(api, &self.tokens["orphaned"]).await);
    }
}

impl Password {
    async fn create(client: &Api) -> Self {
        let response = client.ok("POST tokens-ssh/creds/otp", json!({"ip": "127.0.0.1"})).await;
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        Self { lease: text(&response["lease_id"]), key: text(&response["data"]["key"]) }
    }

    /// Uses the password, and reports whether it was valid.
    async fn works(&self, api: &Api) -> bool {
        api.status("POST tokens-ssh/verify", json!({ "otp": self.key })).await == 200
    }

    /// Waits until the lease is gone, and checks that the engine has revoked the password.
    async fn check_revocation(&self, api: &Api) {
        let start = std::time::Instant::now();
        while api.status("POST sys/leases/lookup", json!({ "lease_id": self.lease })).await == 200 {
            assert!(start.elapsed().as_secs() < 120, "the lease {} was not revoked", self.lease);
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        assert!(!self.works(api).await);
    }
}

/// Adds a policy, an auth method and an engine with leases.
async fn prepare(vault: &Api) {
    vault.write("sys/policies/acl/tokens", json!({ "policy": POLICY })).await;
    vault.mount("tokens-ssh", "ssh").await;
    let role = json!({"key_type": "otp", "default_user": "app", "cidr_list": "127.0.0.0/8"});
    vault.write("tokens-ssh/roles/otp", role).await;
    vault.write("sys/auth/tokens-users", json!({"type": "userpass"})).await;
    for kind in ["service", "batch"] {
        let user = json!({"password": "secret", "token_type": kind, "token_policies": "tokens",
            "token_ttl": "1h", "token_max_ttl": "7h", "token_bound_cidrs": "127.0.0.1/32,10.0.0.0/8"});
        vault.write(&format!("auth/tokens-users/users/{kind}"), user).await;
    }
}

async fn fill_roles(vault: &Api) {
    let full = json!({
        "allowed_policies": "tokens", "allowed_policies_glob": "team-*", "disallowed_policies": "admin",
        "disallowed_policies_glob": "team-x*", "allowed_entity_aliases": "job-*", "orphan": true,
        "path_suffix": "v1-2", "renewable": false, "token_bound_cidrs": "192.0.2.0/24",
        "token_explicit_max_ttl": "8h", "token_no_default_policy": true, "token_num_uses": 7,
        "token_period": "3h", "token_type": "service",
    });
    let older = json!({"period": "2h", "explicit_max_ttl": "9h", "bound_cidrs": "127.0.0.1/32"});
    let mut batch = json!({"token_type": "batch", "orphan": true, "renewable": false, "allowed_policies": "tokens"});
    for (name, role) in ROLES.into_iter().zip([full, older, batch.clone(), json!({})]) {
        vault.write(&format!("auth/token/roles/tokens-{name}"), role).await;
    }
    batch["token_bound_cidrs"] = "192.0.2.0/24".into();
    vault.write("auth/token/roles/tokens-remote", batch).await;
}

/// Reports whether the server accepts a token.
async fn works(api: &Api, token: &str) -> bool {
    let status = api.with_token(token).status("GET auth/token/lookup-self", Value::Null).await;
    assert!([200, 403].contains(&status), "status {status}");
    status == 200
}

/// Records a lookup without its remaining time, and returns its data.
async fn observe_countdown(api: &Api, seen: &Seen, name: &str, path: &str, body: Value) -> Value {
    let reply = api.call(&format!("POST {path}"), body).await;
    let mut data = reply.member("data").cloned().unwrap_or_default();
    if let Some(fields) = data.as_object_mut() {
        // Strongroom also shows the path of a lease, as OpenBao does.
        fields.retain(|name, _| name != "ttl" && (name != "path" || path != "sys/leases/lookup"));
    }
    seen.add(
        &format!("{path} of {name}"),
        json!({ "status": reply.status.as_u16(), "data": data }),
    );
    data
}
