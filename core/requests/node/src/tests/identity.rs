//! Tests of entities and groups in the pipeline, on a storage with the small batches of Consul.

use std::time::Duration;

use logical::{Auth, Code, Operation, Result};
use serde_json::{Value, json};

use crate::tests::server::{Server, TestRequest};

mod api;
mod delegation;
pub(crate) mod directory;
mod large;
mod logins;
mod policies;
mod restrictions;
mod spelling;

/// Number of checks and of writes in a batch of Consul.
const BATCH_MAX: usize = 32;

/// A server with the auth method `auth/dir`, the mount `kv`, and the policies `a` and `b`, which
/// allow reads of the secret with their name.
struct World {
    server: Server,
    /// Accessor of `auth/dir`.
    accessor: String,
}

impl World {
    async fn start() -> Self {
        let server = Server::start().await;
        server.storage.limit_batches(BATCH_MAX);
        let mut world = Self { server, accessor: String::new() }.restarted().await;
        world.accessor = world.enable("dir").await;
        world.write("sys/mounts/kv", json!({"type": "kv"})).await;
        for name in ["a", "b"] {
            world.write(&format!("kv/{name}"), json!({"value": name})).await;
            world.policy(name, &format!(r#"path "kv/{name}" {{ capabilities = ["read"] }}"#)).await;
        }
        world
    }

    /// Replaces the node by a new one, which has nothing in memory.
    async fn restarted(self) -> Self {
        self.server.node.seal().await.unwrap();
        let server = self.server.with_node(Server::node(self.server.storage.clone()).await);
        server.unseal().await.unwrap();
        Self { server, ..self }
    }

    /// Enables a further directory, and returns its accessor.
    async fn enable(&self, path: &str) -> String {
        self.write(&format!("sys/auth/{path}"), json!({"type": "directory"})).await;
        self.server.namespace().mounts.at(&format!("auth/{path}")).unwrap().info.accessor.clone()
    }

    async fn call(
        &self,
        token: &str,
        operation: Operation,
        path: &str,
        data: Value,
    ) -> Result<Value> {
        let request = TestRequest { token, ..TestRequest::new(operation, path).with(data) };
        let mut response = self.server.send(request).await?;
        response.decode()?;
        Ok(response.data.map_or(Value::Null, Value::Object))
    }

    async fn write(&self, path: &str, data: Value) -> Value {
        self.call("", Operation::Update, path, data).await.unwrap()
    }

    async fn read(&self, path: &str) -> Value {
        self.call("", Operation::Read, path, json!({})).await.unwrap()
    }

    async fn list(&self, path: &str) -> Vec<String> {
        let data = self.call("", Operation::List, path, json!({})).await.unwrap();
        serde_json::from_value(data["keys"].clone()).unwrap_or_default()
    }

    async fn delete(&self, path: &str) {
        self.call("", Operation::Delete, path, json!({})).await.unwrap();
    }

    /// Checks that a write is refused as invalid, with an error that contains `text`.
    async fn refuses(&self, path: &str, data: Value, text: &str) {
        let error = self.call("", Operation::Update, path, data).await.unwrap_err();
        assert_eq!(error.code, Code::InvalidRequest, "{path}: {error}");
        assert!(error.public.contains(text), "{path}: {error}");
    }

    /// Creates something below `identity/`, and returns its ID.
    async fn create(&self, kind: &str, data: Value) -> String {
        self.write(&format!("identity/{kind}"), data).await["id"].as_str().unwrap().to_owned()
    }

    /// Changes the entity or group with an ID.
    async fn change(&self, kind: &str, id: &str, data: Value) {
        self.write(&format!("identity/{kind}/id/{id}"), data).await;
    }

    async fn show(&self, kind: &str, id: &str) -> Value {
        self.read(&format!("identity/{kind}/id/{id}")).await
    }

    /// Creates an external group with an alias in `auth/dir`. Returns the IDs of both.
    async fn external(&self, name: &str, policies: &[&str]) -> (String, String) {
        let group = self.create("group", json!({"type": "external", "policies": policies})).await;
        let alias = json!({"name": name, "mount_accessor": self.accessor, "canonical_id": group});
        (group, self.create("group-alias", alias).await)
    }

    async fn policy(&self, name: &str, text: &str) {
        self.write(&format!("sys/policies/acl/{name}"), json!({"policy": text})).await;
    }

    async fn auth(&self, token: &str, path: &str, data: Value) -> Result<Auth> {
        let request = TestRequest { token, ..TestRequest::new(Operation::Update, path).with(data) };
        Ok(*self.server.send(request).await?.auth.unwrap())
    }

    /// Logs a user in, and returns the token and the ID of its entity.
    async fn login(&self, user: &str) -> (String, String) {
        let auth = self.auth("none", "auth/dir/login", json!({"user": user})).await.unwrap();
        (auth.client_token.expose().clone(), auth.entity_id)
    }

    async fn may_read(&self, token: &str, path: &str) -> bool {
        match self.call(token, Operation::Read, path, json!({})).await {
            Ok(_) => true,
            Err(error) if error.code == Code::PermissionDenied => false,
            Err(error) => panic!("{path}: {}", error.with_cause()),
        }
    }

    /// Returns the names in a storage folder of the identity mount.
    async fn stored(&self, folder: &str) -> Vec<String> {
        let mount = self.server.namespace().mounts.at("identity").unwrap();
        self.server.names(&format!("{}{folder}", mount.data_prefix())).await
    }

    /// Waits until all tasks are done.
    async fn settle(&self) {
        let done = async {
            while !self.server.names(logical::INTENTS).await.is_empty() {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(120), done).await.expect("tasks remain");
    }
}
