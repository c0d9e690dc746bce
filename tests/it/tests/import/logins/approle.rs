//! Roles with their secret IDs.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Api, Login, Seen, enable, read_all, status, with_token_params};
use crate::import::harness::MARKER;

const ROLES: &str = "auth/logins-approle/role";
const LOGIN: &str = "approle/login";

pub(super) struct AppRole {
    logins: [Login; 4],
    /// Credentials with one remaining use.
    once: Value,
    /// Credentials that are destroyed, used up, expired, or for another network.
    invalid: [Value; 4],
    locked: Value,
}

/// Creates a secret ID, and returns the credentials with it.
async fn credentials(vault: &Api, role: &str, endpoint: &str, settings: Value) -> Value {
    let role_id = vault.read(&format!("{ROLES}/{role}/role-id")).await["role_id"].take();
    let created = vault.write(&format!("{ROLES}/{role}/{endpoint}"), settings).await;
    json!({"role_id": role_id, "secret_id": created["secret_id"]})
}

async fn create_roles(vault: &Api) {
    let web = with_token_params(json!({
        "secret_id_ttl": "40h", "secret_id_num_uses": 9, "secret_id_bound_cidrs": "127.0.0.0/8",
    }));
    let open =
        json!({"bind_secret_id": false, "bound_cidr_list": "127.0.0.1/32", "role_id": "open"});
    for (name, role) in [
        ("Web", web),
        ("local", json!({"local_secret_ids": true, "policies": "logins-a", "period": "4h"})),
        ("open", open),
        ("plain", json!({"token_ttl": "6h"})),
        ("locked", json!({})),
    ] {
        vault.write(&format!("{ROLES}/{name}"), role).await;
    }
    vault.write(&format!("{ROLES}/open"), json!({"token_ttl": "7h"})).await;
}

impl AppRole {
    pub(super) async fn fill(vault: &Api) -> Self {
        enable(vault, "approle", "approle").await;
        create_roles(vault).await;
        let new = async |role, settings| credentials(vault, role, "secret-id", settings).await;
        let expired = new("plain", json!({"ttl": 1})).await;
        let end = Instant::now() + Duration::from_secs(1);
        let destroyed = new("plain", json!({})).await;
        let destroy = json!({"secret_id": destroyed["secret_id"]});
        vault.write(&format!("{ROLES}/plain/secret-id/destroy"), destroy).await;
        let used = new("plain", json!({"num_uses": 1})).await;
        let once = new("plain", json!({"num_uses": 2})).await;
        for given in [&used, &once] {
            assert_eq!(status(vault, LOGIN, given.clone()).await, 200);
        }
        let away = new("web", json!({"cidr_list": "127.9.0.0/16"})).await;
        let locked = new("locked", json!({})).await;
        for _ in 0..2 {
            status(vault, LOGIN, json!({"role_id": locked["role_id"], "secret_id": "wrong"})).await;
        }
        let web = json!({
            "metadata": r#"{"Host":"One"}"#, "cidr_list": "127.0.0.0/24", "ttl": "30h",
            "token_bound_cidrs": "127.0.0.1/32",
        });
        let custom = credentials(vault, "plain", "custom-secret-id", json!({"secret_id": MARKER}));
        let logins = [
            Login::new(vault, LOGIN, new("web", web).await).await,
            Login::new(vault, LOGIN, new("local", json!({})).await).await,
            Login::new(vault, LOGIN, custom.await).await,
            Login::new(vault, LOGIN, json!({"role_id": "open"})).await,
        ];
        // The secret ID must have expired before the import, whose clock the test cannot set.
        tokio::time::sleep_until(end.into()).await;
        Self { logins, once, invalid: [destroyed, used, expired, away], locked }
    }

    pub(super) async fn observe(&self, api: &Api, seen: &Seen) {
        read_all(api, seen, "approle/role").await;
        for role in ["web", "local", "open", "plain"] {
            seen.read(api, &format!("{ROLES}/{role}/role-id")).await;
        }
        for role in ["web", "local"] {
            let list = api.ok(&format!("LIST {ROLES}/{role}/secret-id"), Value::Null).await;
            let mut accessors = list["data"]["keys"].as_array().unwrap().clone();
            accessors.sort_by_key(Value::to_string);
            for accessor in accessors {
                let line = format!("POST {ROLES}/{role}/secret-id-accessor/lookup");
                seen.call(api, &line, json!({ "secret_id_accessor": accessor })).await;
            }
        }
        let line = format!("POST {ROLES}/plain/secret-id/lookup");
        seen.call(api, &line, json!({"secret_id": self.once["secret_id"]})).await;
    }

    pub(super) async fn after(&self, api: &Api) {
        for login in &self.logins {
            login.check(api).await;
        }
        // Only the custom secret ID and the one with a remaining use have moved.
        let list = api.ok(&format!("LIST {ROLES}/plain/secret-id"), Value::Null).await;
        assert_eq!(list["data"]["keys"].as_array().unwrap().len(), 2);
        assert_eq!(status(api, LOGIN, self.once.clone()).await, 200);
        for given in self.invalid.iter().chain([&self.once]) {
            assert_eq!(status(api, LOGIN, given.clone()).await, 400);
            // A correct login resets the count of failures.
            assert_eq!(status(api, LOGIN, self.logins[2].credentials.clone()).await, 200);
        }
        assert_eq!(status(api, LOGIN, self.locked.clone()).await, 403);
        let new = credentials(api, "local", "secret-id", json!({})).await;
        assert_eq!(status(api, LOGIN, new).await, 200);
    }
}
