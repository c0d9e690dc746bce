//! A PostgreSQL server in which the database secrets engine creates users.

use bench::{Error, Result};
use serde_json::{Value, json};
use testkit::postgresql::{PASSWORD, Server, USER};
use tokio_postgres::{Client, NoTls};

use crate::cluster::Cluster;

/// A running PostgreSQL server, and a connection to it.
pub(crate) struct Database {
    client: Client,
    server: Server,
}

impl Database {
    pub(crate) async fn start() -> Result<Self> {
        let server = Server::start().map_err(Error::io("starting PostgreSQL"))?;
        let connected = tokio_postgres::connect(&server.url(), NoTls).await;
        let (client, connection) = connected.map_err(Error::unexpected)?;
        tokio::spawn(connection);
        Ok(Self { client, server })
    }

    /// Enables the database secrets engine, with the role `app` for this server.
    pub(crate) async fn mount(&self, cluster: &Cluster, mount: &str, ttl: &str) -> Result<()> {
        cluster.write(&format!("/v1/sys/mounts/{mount}"), r#"{"type": "database"}"#).await?;
        add_role(cluster, mount, "app", &self.server.address(), ttl).await
    }

    /// Returns the number of users that the secrets engine has created and not yet dropped.
    pub(crate) async fn count_users(&self) -> Result<usize> {
        let rows = self.client.query("SELECT 1 FROM pg_roles WHERE rolname LIKE 'v-%'", &[]).await;
        rows.map(|rows| rows.len()).map_err(Error::unexpected)
    }
}

/// Adds a connection to the database at `address`, and a role of the same name.
pub(crate) async fn add_role(
    cluster: &Cluster,
    mount: &str,
    name: &str,
    address: &str,
    ttl: &str,
) -> Result<()> {
    let login = "{{username}}:{{password}}";
    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "allowed_roles": name,
        "connection_url": format!("postgresql://{login}@{address}/postgres?sslmode=disable"),
        "username": USER, "password": PASSWORD, "verify_connection": false,
    });
    let role = json!({
        "db_name": name, "default_ttl": ttl,
        "creation_statements": r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#,
        "revocation_statements": r#"DROP ROLE IF EXISTS "{{name}}""#,
    });
    cluster.write(&format!("/v1/{mount}/config/{name}"), &connection.to_string()).await?;
    cluster.write(&format!("/v1/{mount}/roles/{name}"), &role.to_string()).await
}

/// Creates a user of the role `app`, and returns the response.
pub(crate) async fn create_user(cluster: &Cluster, mount: &str) -> Result<Value> {
    cluster.active()?.json("GET", &format!("/v1/{mount}/creds/app"), &cluster.token, "").await
}
