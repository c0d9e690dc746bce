//! The rows of the matrix: how each kind of credential is issued.

use std::fs;

use serde_json::{Value, json};

use super::{credential::Credential, ways::mount_endpoint, world::World};
use crate::{
    aws_engine::ROLE_ARN,
    import::harness::Api,
    mfa::{self, User, text},
    oidc_provider::{App, PROVIDER},
};

const POLICY: &str = r#"path "*" { capabilities = ["create", "read", "update", "sudo"] }"#;

/// Returns an AppRole role for which the role ID `app` is enough.
fn open_role(token_type: &str, ttl: &str) -> Value {
    json!({
        "role_id": "app", "bind_secret_id": false, "secret_id_bound_cidrs": "127.0.0.1/32",
        "token_policies": "all", "token_type": token_type, "token_ttl": ttl,
    })
}

impl<'w> Credential<'w> {
    /// Issues a credential, and checks that it works. If it works only once, returns a second one.
    pub(super) async fn issue(world: &'w World, kind: &'static str) -> Self {
        let mut credential = Box::pin(Self::with_parent(world, kind)).await;
        let body = Box::pin(credential.configure()).await;
        Box::pin(credential.request(body.clone())).await;
        assert!(Box::pin(credential.works()).await, "{kind} fails: {}", credential.response);
        if credential.works_once() {
            Box::pin(credential.request(body)).await;
        }
        credential.find_lease().await;
        credential.find_revocations();
        credential
    }

    /// Creates the namespace, and the token that will request the credential.
    async fn with_parent(world: &'w World, kind: &'static str) -> Self {
        let (name, folder) = world.next_cell();
        let mut admin = world.root.clone();
        let login = if kind == "root-token" {
            admin.ok("POST auth/token/create", json!({})).await
        } else {
            admin.write(&format!("sys/namespaces/{name}"), json!({})).await;
            admin = admin.with(|it| it.namespace.clone_from(&name));
            admin.write("sys/policies/acl/all", json!({ "policy": POLICY })).await;
            admin.write("sys/auth/parents", json!({"type": "approle"})).await;
            admin.write("auth/parents/role/app", open_role("service", "24h")).await;
            admin.ok("POST auth/parents/login", json!({"role_id": "app"})).await
        };
        Self {
            world,
            kind,
            name,
            folder,
            admin,
            parent: Some(text(&login["auth"]["client_token"])),
            entity: Some(text(&login["auth"]["entity_id"])).filter(|id| !id.is_empty()),
            mount: None,
            mount_type: "",
            role: None,
            path: String::new(),
            response: Value::Null,
            lease: None,
            own: None,
            by_accessor: None,
            app: None,
            codes: Vec::new(),
        }
    }

    /// Creates the mount and the role. Returns the body of the request, or null for a read.
    async fn configure(&mut self) -> Value {
        match self.kind.split_once('-').unwrap().0 {
            "login" | "secret" => self.configure_approle().await,
            "pending" => self.configure_mfa().await,
            "identity" | "oidc" => self.configure_identity().await,
            "pki" => self.configure_pki().await,
            "ssh" => self.configure_ssh().await,
            "database" => self.configure_database().await,
            "aws" => self.configure_aws().await,
            "plugin" => {
                self.enable("own", "probe").await;
                self.path = "own/creds".to_owned();
                json!({"name": self.folder.join("account")})
            }
            _ => self.configure_token().await,
        }
    }

    async fn enable(&mut self, mount: &str, mount_type: &'static str) {
        let body = json!({"type": mount_type, "config": {"default_lease_ttl": "1h"}});
        self.admin.write(&mount_endpoint(mount), body).await;
        (self.mount, self.mount_type) = (Some(mount.to_owned()), mount_type);
    }

    /// Creates a role whose credentials come from `path`.
    async fn add_role(&mut self, role: &str, settings: Value, path: &str) {
        self.admin.write(role, settings).await;
        (self.role, self.path) = (Some(role.to_owned()), path.to_owned());
    }

    async fn configure_token(&mut self) -> Value {
        let role = match self.kind {
            "service-token" | "wrapping-token" => {
                let path =
                    if self.works_once() { "sys/wrapping/wrap" } else { "auth/token/create" };
                self.path = path.to_owned();
                return json!({"ttl": "1h"});
            }
            "root-token" | "grandchild-token" => json!({}),
            "periodic-token" => json!({"token_period": "1h"}),
            "limited-token" => json!({"token_num_uses": 10}),
            "orphan-token" => json!({"orphan": true}),
            "batch-token" => json!({"token_type": "default-batch", "renewable": false}),
            "orphan-batch" => json!({"token_type": "batch", "orphan": true, "renewable": false}),
            other => panic!("unknown kind {other}"),
        };
        let [role_path, path] =
            ["roles", "create"].map(|it| format!("auth/token/{it}/{}", self.name));
        self.add_role(&role_path, role, &path).await;
        json!({"ttl": "1h"})
    }

    /// Uses the entity of the login, and not that of the parent token.
    async fn configure_approle(&mut self) -> Value {
        self.enable("auth/own", "approle").await;
        let token_type = if self.kind == "login-batch" { "batch" } else { "service" };
        self.add_role("auth/own/role/app", open_role(token_type, "1h"), "auth/own/login").await;
        if self.kind != "secret-id" {
            self.parent = None;
            return json!({"role_id": "app"});
        }
        let login = self.admin.ok("POST auth/own/login", json!({"role_id": "app"})).await;
        self.entity = Some(text(&login["auth"]["entity_id"]));
        let bound = json!({"bind_secret_id": true, "secret_id_ttl": "1h"});
        self.add_role("auth/own/role/app", bound, "auth/own/role/app/secret-id").await;
        json!({})
    }

    async fn configure_mfa(&mut self) -> Value {
        let user = User::create(&self.admin).await;
        self.codes = vec![user.code(1), user.code(0)];
        let key = json!({"method_id": user.method, "entity_id": user.entity});
        self.own = Some(("POST identity/mfa/method/totp/admin-destroy".to_owned(), key));
        (self.parent, self.entity) = (None, Some(user.entity));
        (self.mount, self.mount_type) = (Some("auth/staff".to_owned()), "userpass");
        self.role = Some("auth/staff/users/ada".to_owned());
        self.path = "auth/staff/login/ada".to_owned();
        mfa::password()
    }

    /// Gives the key a second role or client, because a key without one is not published.
    async fn configure_identity(&mut self) -> Value {
        let key = json!({"algorithm": "ES256", "allowed_client_ids": "*"});
        self.admin.write("identity/oidc/key/own", key).await;
        if self.kind.starts_with("identity") {
            let role = json!({"key": "own", "ttl": "1h"});
            self.admin.write("identity/oidc/role/other", role.clone()).await;
            self.add_role("identity/oidc/role/app", role, "identity/oidc/token/app").await;
        } else {
            let client = json!({"key": "own", "id_token_ttl": "1h", "access_token_ttl": "1h"});
            self.admin.write("identity/oidc/client/other", client.clone()).await;
            self.app = Some(App::create(&self.admin, client).await);
            self.role = Some("identity/oidc/client/app".to_owned());
            self.path =
                format!("{PROVIDER}/{}", if self.works_once() { "authorize" } else { "token" });
        }
        Value::Null
    }

    async fn configure_pki(&mut self) -> Value {
        self.enable("own", "pki").await;
        let root = json!({"common_name": "Root", "key_type": "ec", "ttl": "24h"});
        self.admin.write("own/root/generate/internal", root).await;
        let has_lease = self.kind == "pki-leased";
        let role = json!({"allow_any_name": true, "key_type": "ec", "generate_lease": has_lease});
        self.add_role("own/roles/app", role, "own/issue/app").await;
        json!({"common_name": "app.example.com"})
    }

    async fn configure_ssh(&mut self) -> Value {
        self.enable("own", "ssh").await;
        if self.kind == "ssh-otp" {
            let role =
                json!({"key_type": "otp", "default_user": "deploy", "cidr_list": "127.0.0.0/8"});
            self.add_role("own/roles/app", role, "own/creds/app").await;
            return json!({"ip": "127.0.0.1"});
        }
        let ca = self.admin.write("own/config/ca", json!({"key_type": "ed25519"})).await;
        let trusted = format!("deploy cert-authority {}\n", text(&ca["public_key"]));
        fs::write(self.folder.join("trusted"), trusted).unwrap();
        let role = json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "*"});
        self.add_role("own/roles/app", role, "own/issue/app").await;
        json!({"key_type": "ed25519", "valid_principals": "deploy"})
    }

    async fn configure_database(&mut self) -> Value {
        self.enable("own", "database").await;
        let connection = json!({
            "plugin_name": "postgresql-database-plugin", "allowed_roles": "*",
            "connection_url": self.world.database.url(),
        });
        self.admin.write("own/config/db", connection).await;
        if self.kind == "database-user" {
            let create = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;
            let role = json!({"db_name": "db", "creation_statements": create});
            self.add_role("own/roles/app", role, "own/creds/app").await;
        } else {
            self.world.database.sql(&format!("CREATE ROLE {} LOGIN", self.name)).unwrap();
            let role = json!({"db_name": "db", "username": self.name, "rotation_period": "1h"});
            self.add_role("own/static-roles/app", role, "own/static-creds/app").await;
        }
        Value::Null
    }

    async fn configure_aws(&mut self) -> Value {
        self.enable("own", "aws").await;
        let config = self.world.moto.config();
        self.admin.write("own/config/root", config.clone()).await;
        if self.kind == "aws-static" {
            let call = format!("Action=CreateUser&UserName={}&Version=2010-05-08", self.name);
            self.world.call_aws(&config, "iam", &call);
            let role = json!({"username": self.name, "rotation_period": "1h"});
            self.add_role("own/static-roles/app", role, "own/static-creds/app").await;
        } else {
            let role = match self.kind {
                "aws-user" => json!({"credential_type": "iam_user", "iam_groups": "readers"}),
                _ => json!({"credential_type": "assumed_role", "role_arns": ROLE_ARN}),
            };
            self.add_role("own/roles/app", role, "own/creds/app").await;
        }
        Value::Null
    }

    async fn requester(&self) -> Api {
        let parent = self.admin.with_token(self.parent.as_deref().unwrap_or_default());
        match self.kind {
            "grandchild-token" => {
                parent.with_token(&parent.token("auth/token/create", json!({})).await)
            }
            "wrapping-token" => parent.with(|it| it.wrap_ttl = "1h".to_owned()),
            _ => parent,
        }
    }

    async fn request(&mut self, body: Value) {
        let (client, method) =
            (self.requester().await, if body.is_null() { "GET" } else { "POST" });
        self.response = match &self.app {
            Some(app) if self.works_once() => app.authorize(&client, json!({})).await.json.unwrap(),
            Some(app) => app.log_in(&client).await.json.unwrap(),
            None => client.ok(&format!("{method} {}", self.path), body).await,
        };
        if self.kind.starts_with("login") {
            self.entity = Some(text(&self.response["auth"]["entity_id"]));
        }
    }

    /// Finds the lease ID. Only a list shows that of a token.
    async fn find_lease(&mut self) {
        let own = self.response["lease_id"].as_str().filter(|id| !id.is_empty());
        self.lease = own.map(str::to_owned);
        if self.token().is_some() || self.kind == "wrapping-token" {
            let line = format!("LIST sys/leases/lookup/{}", self.path);
            let listed = self.admin.call(&line, Value::Null).await.json.unwrap_or_default();
            self.lease = listed["data"]["keys"][0].as_str().map(|it| format!("{}/{it}", self.path));
        }
    }

    /// Sets the requests that revoke the credential by its value and by its accessor.
    fn find_revocations(&mut self) {
        let post = |path: &str, name: &str, value: &Value| {
            (!value.is_null() && value != "")
                .then(|| (format!("POST {path}"), json!({ name: value })))
        };
        let [data, auth, wrap] = ["data", "auth", "wrap_info"].map(|name| &self.response[name]);
        let own = match self.kind {
            "wrapping-token" => post("auth/token/revoke", "token", &wrap["token"]),
            "secret-id" => post(&format!("{}/destroy", self.path), "secret_id", &data["secret_id"]),
            "identity-token" | "identity-jwks" | "oidc-id-token" => {
                post("identity/oidc/key/own/rotate", "verification_ttl", &json!(0))
            }
            "pki-certificate" | "pki-leased" => {
                post("own/revoke", "serial_number", &data["serial_number"])
            }
            "database-static" => Some(("POST own/rotate-role/app".to_owned(), json!({}))),
            _ => post("auth/token/revoke", "token", &auth["client_token"]),
        };
        self.own = own.or(self.own.take());
        self.by_accessor = match self.kind {
            "wrapping-token" => post("auth/token/revoke-accessor", "accessor", &wrap["accessor"]),
            "secret-id" => {
                let name = "secret_id_accessor";
                post(&format!("{}-accessor/destroy", self.path), name, &data[name])
            }
            _ => post("auth/token/revoke-accessor", "accessor", &auth["accessor"]),
        };
    }
}
