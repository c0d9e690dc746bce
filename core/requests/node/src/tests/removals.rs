//! Tests that the deletion of a user or role, and the reset of a password, revoke tokens.

use std::time::Duration;

use access::{LoginContext, TtlLimits};
use logical::{Code, Login};
use mount::TransactionView;
use serde_json::json;

use crate::tests::{
    LIST, WRITE,
    database::{Database, create_user},
    server::{Server, TestRequest},
    site::until,
};

/// The leases of the tokens of `auth/approle`.
const LEASES: &str = "sys/expire/id/auth/approle/login/";

/// Hash of the password `secret`, with the lowest cost.
const HASH: &str = "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";

impl Server {
    /// Creates an AppRole role whose role ID is its name, and which has the secret ID `s`.
    pub(super) async fn add_app(&self, name: &str) {
        let role = format!("auth/approle/role/{name}");
        self.write(&role, json!({"role_id": name, "token_policies": "all"})).await;
        self.write(&format!("{role}/custom-secret-id"), json!({"secret_id": "s"})).await;
    }

    /// Returns a token of a role from [`add_app`](Self::add_app), which is then in the cache.
    pub(super) async fn app_token(&self, name: &str) -> String {
        let credentials = json!({"role_id": name, "secret_id": "s"});
        let auth = self.log_in("auth/approle/login", credentials).await.unwrap();
        assert!(self.accepts(auth.client_token.expose()).await);
        auth.client_token.expose().clone()
    }

    pub(super) async fn accepts(&self, token: &str) -> bool {
        self.may_read(token, "auth/token/lookup-self").await
    }

    /// Waits until `auth/approle` has this number of stored tokens.
    pub(super) async fn until_app_tokens(&self, count: usize) {
        until("the sweep has ended", async || self.names(LEASES).await.len() == count).await;
    }

    /// Enables an auth method, and writes the policy `all`.
    async fn enable_with_policy(&self, kind: &str) {
        let policy = r#"path "*" { capabilities = ["create", "read", "update"] }"#;
        self.write("sys/policies/acl/all", json!({ "policy": policy })).await;
        self.write(&format!("sys/auth/{kind}"), json!({ "type": kind })).await;
    }

    /// Issues the token of a login whose handler has run earlier, or in an older release.
    async fn issue(&self, path: &str, internal: serde_json::Value) -> logical::Result<String> {
        let active = self.active();
        let transaction = active.begin();
        let login = Login { internal: internal.as_object().unwrap().clone(), ..Login::default() };
        let hour = Duration::from_secs(3600);
        let limits = TtlLimits { default: hour, max: hour };
        let at = LoginContext { path, limits, now: active.clock.now() };

        let tokens = &active.namespaces.root().access.tokens;
        let (auth, _) = tokens.login(&TransactionView(&transaction), &login, at).await?;
        active.commit(transaction).await?;
        Ok(auth.client_token.expose().clone())
    }
}

#[tokio::test]
async fn the_tokens_of_a_deleted_role_end_at_once_and_are_deleted_after_a_restart() {
    let server = Server::start().await;
    let database = Database::mount(&server).await;
    server.enable_with_policy("approle").await;
    server.add_app("app").await;
    server.add_app("other").await;
    let other = server.app_token("other").await;

    // These are more tokens than one transaction can revoke.
    let mut old = Vec::new();
    for _ in 0..60 {
        old.push(server.app_token("app").await);
    }
    let create = TestRequest { token: &old[0], ..TestRequest::new(WRITE, "auth/token/create") };
    let child = server.send(create).await.unwrap().auth.unwrap().client_token.expose().clone();
    server.send(TestRequest { token: &child, ..create_user() }).await.unwrap();
    assert_eq!(database.users.lock().len(), 1);
    old.push(child);

    server.stop_workers();
    server.delete("auth/approle/role/APP").await;
    server.add_app("app").await;
    let new = server.app_token("app").await;
    for token in &old {
        assert!(!server.accepts(token).await);
    }
    let listed = server.ask("", LIST, "auth/token/accessors/", json!({})).await;
    assert_eq!(listed.unwrap()["keys"].as_array().unwrap().len(), 3);
    assert_eq!(server.names(LEASES).await.len(), 62);

    server.unseal_again().await.unwrap();
    server.until_app_tokens(2).await;
    until("the lease is revoked", async || database.users.lock().is_empty()).await;
    assert!(server.accepts(&new).await && server.accepts(&other).await);

    // Routine changes end no token, but a second deletion does.
    server.write("auth/approle/role/app", json!({"token_ttl": "1h"})).await;
    server.write("auth/approle/role/app/secret-id/destroy", json!({"secret_id": "s"})).await;
    assert!(server.accepts(&new).await);
    server.delete("auth/approle/role/app").await;
    assert!(!server.accepts(&new).await && server.accepts(&other).await);
    server.until_app_tokens(1).await;
}

/// The sessions are those of imported tokens and of release 0.6.0, which have no counter.
#[tokio::test]
async fn each_method_ends_older_tokens_and_unfinished_logins_of_a_deleted_role() {
    let server = Server::start().await;
    let aws = json!({
        "bound_iam_principal_arn": "arn:aws:iam::123456789012:user/a",
        "resolve_aws_unique_ids": false,
    });
    let kubernetes =
        json!({"bound_service_account_names": "a", "bound_service_account_namespaces": "a"});
    let jwt = json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": "a"});

    for (kind, folder, field, settings) in [
        ("approle", "role", "role_name", json!({})),
        ("aws", "role", "role", aws),
        ("azure", "role", "role", json!({"bound_service_principal_ids": "a"})),
        ("jwt", "role", "role", jwt),
        ("kubernetes", "role", "role", kubernetes),
        ("userpass", "users", "username", json!({"password_hash": HASH})),
    ] {
        server.enable_with_policy(kind).await;
        let (record, path) = (format!("auth/{kind}/{folder}/a"), format!("auth/{kind}/login"));
        let issue = |name: &str| server.issue(&path, json!({"session": {field: name}}));
        server.write(&record, settings).await;
        let (own, other) = (issue("a").await.unwrap(), issue("b").await.unwrap());
        assert!(server.accepts(&own).await, "{kind}");

        server.delete(&record).await;
        assert!(!server.accepts(&own).await && server.accepts(&other).await, "{kind}");
        assert_eq!(issue("a").await.unwrap_err().code, Code::InvalidRequest, "{kind}");
    }
}

#[tokio::test]
async fn only_a_different_password_from_another_person_ends_tokens() {
    const USER: &str = "auth/userpass/users/Ada";
    const PASSWORD: &str = "auth/userpass/users/Ada/password";

    let server = Server::start().await;
    server.enable_with_policy("userpass").await;
    let log_in = async |name: &str| {
        let user = json!({"password_hash": HASH, "token_policies": "all"});
        server.write(&format!("auth/userpass/users/{name}"), user).await;
        let path = format!("auth/userpass/login/{name}");
        let auth = server.log_in(&path, json!({"password": "secret"})).await.unwrap();
        auth.client_token.expose().clone()
    };
    let bob = log_in("bob").await;
    let lookalike = json!({"display_name": "userpass-ada", "meta": {"username": "ada"}});
    let lookalike = server.token(lookalike).await;

    let other_hash = json!({"password_hash": HASH.replace("$2a$", "$2b$")});
    for (path, setter, data, is_kept) in [
        (USER, "bob", json!({"password": "secret"}), true),
        (PASSWORD, "bob", json!({"password_hash": HASH}), true),
        (USER, "bob", json!({"token_policies": "other"}), true),
        (PASSWORD, "ada", other_hash.clone(), true),
        (USER, "bob", other_hash, false),
        (PASSWORD, "lookalike", json!({"password": "new"}), false),
    ] {
        let ada = log_in("ada").await;
        let token = match setter {
            "ada" => &ada,
            "bob" => &bob,
            _ => &lookalike,
        };
        server.ask(token, WRITE, path, data.clone()).await.unwrap();
        assert_eq!(server.accepts(&ada).await, is_kept, "{path} {setter} {data}");
    }
    assert!(server.accepts(&bob).await);
}
