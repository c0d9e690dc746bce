//! Users with passwords.

use serde_json::{Value, json};

use super::{Api, Login, Seen, enable, read_all, status, with_token_params};
use crate::import::harness::MARKER;

/// bcrypt hash of the password `hashed` with the cost 5.
const HASH: &str = "$2a$05$abcdefghijklmnopqrstuuNSpFWQRb2wqHbvI.3Wr9izcr8hQxuCi";

pub(super) struct Userpass {
    logins: [Login; 2],
}

fn password(text: &str) -> Value {
    json!({ "password": text })
}

impl Userpass {
    pub(super) async fn fill(vault: &Api) -> Self {
        enable(vault, "userpass", "userpass").await;
        let older = json!({
            "password_hash": HASH, "policies": "logins-a", "ttl": "2h", "max_ttl": "9h",
            "bound_cidrs": "127.0.0.0/8", "token_no_default_policy": false,
        });
        let batch =
            json!({"password_hash": HASH, "token_type": "batch", "token_no_default_policy": true});
        for (name, user) in [
            ("Ada", with_token_params(password(MARKER))),
            ("older", older),
            ("batch", batch),
            ("away", json!({"password_hash": HASH, "token_bound_cidrs": "10.0.0.0/8"})),
            ("locked", json!({"password_hash": HASH, "token_period": "3h"})),
        ] {
            vault.write(&format!("auth/logins-userpass/users/{name}"), user).await;
        }
        for _ in 0..2 {
            status(vault, "userpass/login/locked", password("wrong")).await;
        }
        assert_eq!(status(vault, "userpass/login/locked", password("hashed")).await, 403);
        let ada = Login::new(vault, "userpass/login/ADA", password(MARKER)).await;
        Self { logins: [ada, Login::new(vault, "userpass/login/older", password("hashed")).await] }
    }

    pub(super) async fn after(&self, api: &Api) {
        let [ada, older] = &self.logins;
        ada.check(api).await;
        older.check(api).await;
        assert_eq!(status(api, "userpass/login/ada", password("hashed")).await, 400);
        assert_eq!(status(api, "userpass/login/away", password("hashed")).await, 403);
        assert_eq!(status(api, "userpass/login/locked", password("hashed")).await, 403);
        let mount = api.read("sys/auth/logins-userpass").await;
        let unlock =
            format!("sys/locked-users/{}/unlock/locked", mount["accessor"].as_str().unwrap());
        api.write(&unlock, json!({})).await;
        assert_eq!(status(api, "userpass/login/locked", password("hashed")).await, 200);
        api.ok("DELETE auth/logins-userpass/users/older", Value::Null).await;
        assert_eq!(older.holder(api).status("GET auth/token/lookup-self", Value::Null).await, 403);
        // The imported token has the path `login/ADA`.
        api.write("sys/leases/revoke-prefix/auth/logins-userpass/login/Ada", json!({})).await;
        assert_eq!(ada.holder(api).status("GET auth/token/lookup-self", Value::Null).await, 403);
    }
}

pub(super) async fn observe(api: &Api, seen: &Seen) {
    read_all(api, seen, "userpass/users").await;
}
