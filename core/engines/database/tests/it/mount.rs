//! A mount of the engine with the connection `db`.

use std::{
    ops::{Deref, DerefMut},
    time::{Duration, Instant},
};

use logical::{Operation, PASSWORD_POLICIES};
use sdk::{Code, LeaseTerms, Result, View, testing::Kit};
use serde_json::{Value, json};
use testkit::postgresql;

pub(crate) const POSTGRESQL: &str = "postgresql-database-plugin";
pub(crate) const CREATE_ROLE: &str = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;

pub(crate) struct Mount(Kit);

/// A dynamic user.
pub(crate) struct User {
    pub(crate) name: String,
    pub(crate) password: String,
    pub(crate) lease: LeaseTerms,
}

impl Mount {
    pub(crate) fn new() -> Self {
        let mut kit = Kit::new(engine_database::open());
        kit.now = jiff::Timestamp::now();
        Self(kit)
    }

    /// Returns a mount whose connection allows all roles.
    pub(crate) async fn connected(plugin: &str, url: &str, user: &str, password: &str) -> Self {
        let config = json!({
            "plugin_name": plugin, "connection_url": url, "username": user, "password": password,
            "allowed_roles": "*",
        });
        let mut mount = Self::new();
        mount.write("config/db", config).await.unwrap();
        mount
    }

    pub(crate) async fn on(server: &postgresql::Server) -> Self {
        Self::connected(POSTGRESQL, &url_of(server), postgresql::USER, postgresql::PASSWORD).await
    }

    /// Writes, and runs the tasks.
    pub(crate) async fn set(&mut self, path: &str, parameters: Value) {
        self.write(path, parameters).await.unwrap();
        self.work().await.unwrap();
    }

    /// Writes the role `app`.
    pub(crate) async fn role(&mut self, creation: impl Into<Value>, revocation: &str) {
        let role = json!({
            "db_name": "db", "creation_statements": creation.into(),
            "revocation_statements": revocation,
        });
        self.write("roles/app", role).await.unwrap();
    }

    /// Makes the connection generate passwords that have each of these characters.
    pub(crate) async fn use_charset(&mut self, charset: &str) {
        let rule = |it: char| json!({"charset": {"charset": it.to_string(), "min-chars": 1}});
        let rules: Vec<Value> = charset.chars().map(rule).collect();
        let record = json!({"policy": json!({"length": 40, "rule": rules}).to_string()});
        self.storage.put(&format!("{PASSWORD_POLICIES}odd"), record.to_string().into()).unwrap();
        self.write("config/db", json!({"password_policy": "odd"})).await.unwrap();
    }

    /// Requests a user of the role `app`, but does not run the task that creates it.
    pub(crate) async fn request_user(&mut self) -> Result<User> {
        let response = self.send(Operation::Read, "creds/app", Value::Null).await?;
        let text = |name: &str| response.data.as_ref().unwrap()[name].as_str().unwrap().to_owned();
        let (name, password) = (text("username"), text("password"));
        Ok(User { name, password, lease: response.lease.unwrap() })
    }

    pub(crate) async fn user(&mut self) -> User {
        let user = self.request_user().await.unwrap();
        self.work().await.unwrap();
        user
    }

    pub(crate) async fn end(&mut self, user: &User) {
        self.revoke(&user.lease).await.unwrap();
        self.work().await.unwrap();
    }

    /// Returns the password of a static role.
    pub(crate) async fn password(&mut self, role: &str) -> String {
        let credentials = self.read(&format!("static-creds/{role}")).await.unwrap();
        credentials["password"].as_str().unwrap().to_owned()
    }

    /// Returns a stored record.
    pub(crate) fn stored(&self, key: &str) -> Value {
        serde_json::from_slice(&self.storage.entries()[key]).unwrap()
    }

    /// Lets time pass, and runs the periodic work and the tasks.
    pub(crate) async fn wait(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.work().await.unwrap();
    }

    /// Checks that a write gets status 400 with this text, and stores nothing.
    pub(crate) async fn refuses(&mut self, path: &str, parameters: Value, text: &str) {
        let before = self.storage.entries();
        let error = self.write(path, parameters.clone()).await.unwrap_err();
        let is_expected = error.code == Code::InvalidRequest && error.public.contains(text);
        assert!(is_expected && !error.public.contains("canary"), "{parameters}: {error}");
        assert_eq!(self.storage.entries(), before);
    }
}

impl Deref for Mount {
    type Target = Kit;

    fn deref(&self) -> &Kit {
        &self.0
    }
}

impl DerefMut for Mount {
    fn deref_mut(&mut self) -> &mut Kit {
        &mut self.0
    }
}

pub(crate) fn url_of(server: &postgresql::Server) -> String {
    ["postgresql://{{username}}:{{password}}@", &server.address(), "/postgres"].concat()
}

/// Keeps a session open while a condition holds. The kit makes each call twice, and the second
/// call need not wait for the locks of that session. Panics after two minutes.
pub(crate) async fn keep_while<T>(_session: T, holds: impl Fn() -> bool) -> Result<()> {
    let start = Instant::now();
    while holds() {
        assert!(start.elapsed() < Duration::from_secs(120), "the condition still holds");
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}

/// Returns the text of the error that a call must have.
#[track_caller]
pub(crate) fn failure<T>(result: Result<T>) -> String {
    result.map(drop).unwrap_err().to_string()
}

/// Returns an object with the members of both.
pub(crate) fn with(base: &Value, changes: Value) -> Value {
    let mut all = base.as_object().unwrap().clone();
    all.extend(changes.as_object().unwrap().clone());
    all.into()
}
