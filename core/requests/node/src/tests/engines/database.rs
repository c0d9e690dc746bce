//! Tests of the engine `database` with a real PostgreSQL server.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use futures_util::future::select_all;
use logical::Code;
use serde_json::{Value, json};
use testkit::postgresql;
use tokio::{net::TcpListener, task::spawn_blocking};

use crate::tests::{
    READ, WRITE,
    server::{Server, TestRequest},
    site::until,
    topology::everywhere,
};

mod faults;
mod probes;

const CREATE: &str = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;

/// A PostgreSQL server whose client does not block the nodes, which run on the test's thread.
struct Database(Arc<postgresql::Server>);

/// The users of one mount in a server that several mounts share. Their names start alike.
struct Tenant<'d> {
    database: &'d Database,
    prefix: String,
}

impl Database {
    fn start() -> Self {
        Self(Arc::new(postgresql::Server::start().unwrap()))
    }

    async fn sql(&self, statements: &str) -> String {
        let (server, statements) = (Arc::clone(&self.0), statements.to_owned());
        spawn_blocking(move || server.sql(&statements)).await.unwrap().unwrap()
    }

    async fn accepts(&self, user: &str, password: &str) -> bool {
        let (server, user, password) = (Arc::clone(&self.0), user.to_owned(), password.to_owned());
        spawn_blocking(move || server.accepts(&user, &password)).await.unwrap()
    }
}

impl<'d> Tenant<'d> {
    /// Mounts the engine at `db/`, with the connection `main` and the role `app`.
    async fn mount(server: &Server, database: &'d Database) -> Self {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let prefix = format!("t{}_", COUNT.fetch_add(1, SeqCst));
        let admin = format!("CREATE ROLE {prefix}admin SUPERUSER LOGIN PASSWORD 'first'");
        database.sql(&format!("{admin}; CREATE ROLE {prefix}static LOGIN")).await;
        // The lock of the engine is valid in one database. So no mount waits for another one.
        database.sql(&format!("CREATE DATABASE {prefix}db TEMPLATE template0")).await;
        server.write("sys/mounts/db", json!({"type": "database"})).await;
        let mut config = connection(&format!("{}/{prefix}db", database.0.address()));
        config["username"] = format!("{prefix}admin").into();
        config["username_template"] = format!("{prefix}v{{{{random 12}}}}").into();
        server.write("db/config/main", config).await;
        let role = json!({"db_name": "main", "creation_statements": CREATE});
        server.write("db/roles/app", role).await;
        Self { database, prefix }
    }

    fn static_role(&self) -> Value {
        let user = format!("{}static", self.prefix);
        json!({"db_name": "main", "username": user, "rotation_period": "1h"})
    }

    /// Returns the names of the dynamic users in the database.
    async fn users(&self) -> Vec<String> {
        let all = self.database.sql("SELECT rolname FROM pg_roles").await;
        let start = format!("{}v", self.prefix);
        all.lines().filter(|name| name.starts_with(&start)).map(str::to_owned).collect()
    }

    async fn accepts(&self, credentials: &Value) -> bool {
        let [user, password] = ["username", "password"].map(|it| credentials[it].as_str().unwrap());
        self.database.accepts(user, password).await
    }
}

fn connection(address: &str) -> Value {
    json!({
        "plugin_name": "postgresql-database-plugin", "allowed_roles": "*",
        "connection_url": format!("postgresql://{address}"),
        "username": "admin", "password": "first", "verify_connection": false,
    })
}

#[tokio::test]
async fn users_and_rotations() {
    if testkit::system::lacks("postgres") {
        return;
    }
    let database = Database::start();
    everywhere(async |server| {
        let tenant = Tenant::mount(server, &database).await;
        let policy = r#"length = 33 rule "charset" { charset = "abc'" }"#;
        server.write("sys/policies/password/long", json!({"policy": policy})).await;
        server.write("db/config/main", json!({"password_policy": "long"})).await;
        server.write("db/rotate-root/main", json!({})).await;
        assert!(!database.accepts(&format!("{}admin", tenant.prefix), "first").await);
        server.write("db/reset/main", json!({})).await;
        let issued = server.send(TestRequest::new(READ, "db/creds/app")).await.unwrap();
        let user = Value::Object(issued.data.unwrap());
        assert!(tenant.accepts(&user).await && user["password"].as_str().unwrap().len() == 33);
        let lease = json!({"lease_id": issued.lease_id, "sync": true});
        server.write("sys/leases/renew", json!({"lease_id": issued.lease_id})).await;
        server.write("sys/leases/revoke", lease).await;
        assert!(tenant.users().await.is_empty());
        server.write("db/static-roles/s", tenant.static_role()).await;
        let first = server.read("db/static-creds/s").await;
        server.write("db/rotate-role/s", json!({})).await;
        assert!(
            tenant.accepts(&server.read("db/static-creds/s").await).await
                && !tenant.accepts(&first).await
        );
        // The statements fail, so the client gets no user.
        let role = json!({"db_name": "main", "creation_statements": [CREATE, "nonsense"]});
        server.write("db/roles/wrong", role).await;
        let error = server.ask("", READ, "db/creds/wrong", json!({})).await.unwrap_err();
        assert!(error.code == Code::Unconfirmed && error.public.contains("syntax error"));
        server.read("db/creds/app").await;
        assert_eq!(tenant.users().await.len(), 1);
        server.delete("sys/mounts/db").await;
        until("the user is dropped", async || tenant.users().await.is_empty()).await;
    })
    .await;
    a_database_that_hangs_delays_only_its_mount(&database).await;
}

async fn a_database_that_hangs_delays_only_its_mount(database: &Database) {
    let (server, silent) = (Server::start().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let tenant = Tenant::mount(&server, database).await;
    server.write("sys/mounts/silent", json!({"type": "database"})).await;
    server.write("silent/config/main", connection(&silent.local_addr().unwrap().to_string())).await;
    server
        .write("silent/roles/app", json!({"db_name": "main", "creation_statements": CREATE}))
        .await;
    let reads = (0..100).map(|_| TestRequest::new(READ, "silent/creds/app"));
    let requests = reads.chain([TestRequest::new(WRITE, "silent/rotate-root/main")]);
    let hanging = select_all(requests.map(|request| server.send(request)));
    let others = async {
        let _connection = silent.accept().await.unwrap();
        assert!(tenant.accepts(&server.read("db/creds/app").await).await);
        assert_eq!(server.read("silent/roles/app").await["db_name"], "main");
    };
    tokio::select! {
        biased;
        () = others => {}
        (answer, ..) = hanging => panic!("a request has ended: {:?}", answer.err()),
    }
}

#[tokio::test]
async fn a_skipped_grant_gives_a_warning() {
    if testkit::system::lacks("postgres") {
        return;
    }
    let (database, server) = (Database::start(), Server::start().await);
    let objects =
        "CREATE ROLE admin LOGIN CREATEROLE PASSWORD 'first'; CREATE TABLE orders (id int);
        GRANT ALL ON orders TO admin";
    database.sql(objects).await;
    server.write("sys/mounts/db", json!({"type": "database"})).await;
    server.write("db/config/main", connection(&format!("{}/postgres", database.0.address()))).await;
    let warnings = async |statement: &str| {
        let role = json!({"db_name": "main", "creation_statements": [CREATE, statement]});
        server.write("db/roles/app", role).await;
        server.send(TestRequest::new(READ, "db/creds/app")).await.unwrap().warnings.body().concat()
    };
    let grant = r#"GRANT SELECT ON orders TO "{{name}}""#;
    assert!(warnings(grant).await.contains("no privileges were granted for \"orders\""));
    let quoting = "DO $$ BEGIN RAISE WARNING '{{password}}' USING ERRCODE = '01007'; END $$";
    assert!(warnings(quoting).await.contains("REVOKE: [password]. The"));
    database.sql("ALTER TABLE orders OWNER TO admin").await;
    assert_eq!(warnings(grant).await, "");
}
