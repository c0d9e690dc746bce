//! Tokens and leases that must not move as they are: unfinished revocations, skipped mounts, damage.

use serde_json::{Value, json};

use super::{Password, prepare, works};
use crate::{
    import::harness::{Api, Destination, OldVault},
    support::FILE,
};

/// A token with a child, and what this child has created.
struct Family {
    tokens: Vec<String>,
    password: Password,
    accessor: String,
    /// Paths of the first token's record and of its lease in `sys/raw`.
    record: String,
    lease: String,
}

impl Family {
    async fn create(vault: &Api, path: &str, body: Value) -> Self {
        let folder = format!("sys/raw/sys/expire/id/{path}");
        let names = async || {
            let reply = vault.call(&format!("LIST {folder}"), Value::Null).await;
            reply.member("data").and_then(|it| it["keys"].as_array().cloned()).unwrap_or_default()
        };
        let before = names().await;
        let auth = vault.ok(&format!("POST {path}"), body).await["auth"].clone();
        let name = names().await.into_iter().find(|name| !before.contains(name)).unwrap();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let mut tokens = vec![text(&auth["client_token"])];
        for kind in ["service", "batch"] {
            let parent = vault.with_token(tokens.last().unwrap());
            tokens.push(parent.token("auth/token/create", json!({ "type": kind })).await);
        }
        let child = vault.with_token(&tokens[1]);
        child.write("cubbyhole/entry", json!({"a": 1})).await;
        Self {
            tokens,
            password: Password::create(&child).await,
            accessor: text(&auth["accessor"]),
            record: format!("sys/raw/sys/token/id/{}", text(&name)),
            lease: format!("{folder}/{}", text(&name)),
        }
    }

    async fn check(&self, api: &Api, is_valid: bool) {
        for token in &self.tokens {
            assert_eq!(works(api, token).await, is_valid, "{}", self.lease);
        }
    }
}

/// Changes one field of a stored record.
async fn change(vault: &Api, path: &str, field: &str, value: Value) {
    let mut record: Value =
        serde_json::from_str(vault.read(path).await["value"].as_str().unwrap()).unwrap();
    record[field] = value;
    vault.write(path, json!({ "value": record.to_string() })).await;
}

async fn start() -> OldVault {
    let vault = OldVault::start("2.0.1", OldVault::FILE).await;
    prepare(&vault.api).await;
    vault
}

async fn family(vault: &Api) -> Family {
    Family::create(vault, "auth/token/create", json!({"policies": ["tokens"]})).await
}

#[tokio::test]
async fn unfinished_revocations_are_complete_after_the_import() {
    let mut vault = start().await;
    let api = &vault.api.clone();
    let valid = family(api).await;
    let ended = [family(api).await, family(api).await, family(api).await, family(api).await];
    // The states in which a crash can leave a revocation or an expiry.
    change(api, &ended[0].record, "num_uses", json!(-1)).await;
    change(api, &ended[1].lease, "expire_time", json!("2020-01-01T00:00:00Z")).await;
    api.ok(&format!("DELETE {}", ended[2].lease), Value::Null).await;
    api.ok(&format!("DELETE {}", ended[3].record), Value::Null).await;
    let irrevocable = Password::create(api).await;
    let lease = format!("sys/raw/sys/expire/id/{}", irrevocable.lease);
    change(api, &lease, "revokeErr", json!("the host is gone")).await;
    vault.stop().await;

    let destination = Destination::new(&vault, FILE);
    let outcome = destination.import(&vault, &vault.config(), &[]).await;
    let words = outcome.text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(outcome.succeeded && words.contains("or were revoked: 7."), "{}", outcome.text);
    assert!(words.contains("stay behind with their tokens: 4."), "{}", outcome.text);
    let _server = destination.start(&vault).await;
    for family in &ended {
        family.check(api, false).await;
        family.password.check_revocation(api).await;
    }
    valid.check(api, true).await;
    assert!(valid.password.works(api).await);
    irrevocable.check_revocation(api).await;
}

#[tokio::test]
async fn skipped_tokens_stay_behind_with_their_descendants() {
    let mut vault = start().await;
    let api = &vault.api.clone();
    let (valid, inline) = (family(api).await, family(api).await);
    change(api, &inline.record, "inline_policy", json!("path \"a\" { policy = \"deny\" }")).await;
    let password = json!({"password": "secret"});
    let login = Family::create(api, "auth/tokens-users/login/service", password.clone()).await;
    let batch = api.token("auth/tokens-users/login/batch", password).await;
    api.write("auth/token/roles/job", json!({"allowed_entity_aliases": "job"})).await;
    let body = json!({"policies": ["tokens"], "entity_alias": "job"});
    let job = Family::create(api, "auth/token/create/job", body).await;
    let entity = api.with_token(&job.tokens[0]).read("auth/token/lookup-self").await;
    let entity = format!("-skip=identity/entity/id/{}", entity["entity_id"].as_str().unwrap());
    api.mount("skipped", "ssh").await;
    let role = json!({"key_type": "otp", "default_user": "app", "cidr_list": "127.0.0.0/8"});
    api.write("skipped/roles/otp", role).await;
    let lease =
        api.ok("POST skipped/creds/otp", json!({"ip": "127.0.0.1"})).await["lease_id"].clone();
    vault.stop().await;

    let destination = Destination::new(&vault, FILE);
    let path = format!("auth/token/accessors/{}", inline.accessor);
    let refused = destination.import(&vault, &vault.config(), &[]).await;
    assert!(!refused.succeeded && refused.text.contains(&path), "{}", refused.text);
    let flags = [&format!("-skip={path}"), &entity, "-skip=auth/tokens-users", "-skip=skipped"];
    let outcome = destination.import(&vault, &vault.config(), &flags).await;
    assert!(outcome.succeeded, "{}", outcome.text);
    let words = outcome.text.split_whitespace().collect::<Vec<_>>().join(" ");
    for count in ["skipped tokens: 6", "skipped leases: 1"] {
        assert!(words.contains(count), "{}", outcome.text);
    }
    let _server = destination.start(&vault).await;
    api.write("sys/auth/tokens-users", json!({"type": "userpass"})).await;
    assert!(!works(api, &batch).await);
    valid.check(api, true).await;
    for family in [inline, login, job] {
        family.check(api, false).await;
        let lease =
            api.write("sys/leases/lookup", json!({ "lease_id": family.password.lease })).await;
        assert!(lease["ttl"].as_u64().unwrap() > 3600 && family.password.works(api).await);
    }
    assert_eq!(api.status("POST sys/leases/lookup", json!({ "lease_id": lease })).await, 400);
}

#[tokio::test]
async fn damage_to_a_token_or_a_lease_ends_no_other_lease() {
    let mut vault = start().await;
    let api = &vault.api.clone();
    let damaged = [family(api).await, family(api).await];
    let unknown = Password::create(api).await;
    change(api, &format!("sys/raw/sys/expire/id/{}", unknown.lease), "unknown", json!(1)).await;
    vault.stop().await;
    for path in [&damaged[0].record, &damaged[1].lease] {
        vault.damage(path.strip_prefix("sys/raw/").unwrap());
    }

    let destination = Destination::new(&vault, FILE);
    let refused = destination.import(&vault, &vault.config(), &[]).await;
    let (_, secret) = unknown.lease.rsplit_once('/').unwrap();
    assert!(!refused.succeeded && !refused.says(secret), "{}", refused.text);
    let outcome = destination.import(&vault, &vault.config(), &refused.skips()).await;
    assert!(outcome.succeeded && outcome.says("skipped leases: 1"), "{}", outcome.text);
    assert!(outcome.says("Nothing revokes the secrets"), "{}", outcome.text);
    let _server = destination.start(&vault).await;
    for family in damaged {
        family.check(api, false).await;
        let lease = json!({ "lease_id": family.password.lease });
        assert!(api.write("sys/leases/lookup", lease).await["ttl"].as_u64().unwrap() > 3600);
    }
}
