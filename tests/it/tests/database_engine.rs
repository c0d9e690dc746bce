//! Runs the commands of `docs/database.md` with a real PostgreSQL server.

use client::Client;
use serde_json::json;
use testkit::postgresql;

use crate::{page::Page, support::TestServer};

async fn password(client: &Client) -> String {
    let reply = client.read("database/static-creds/billing").await.unwrap().unwrap();
    reply.member("data").unwrap()["password"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn the_first_steps_work_and_the_server_rotates_by_time() {
    let ((server, root), database) =
        (TestServer::dev().await, postgresql::Server::start().unwrap());
    let users = "CREATE ROLE admin CREATEROLE LOGIN PASSWORD 'first-password';
        CREATE ROLE billing LOGIN; GRANT billing TO admin WITH ADMIN OPTION";
    database.sql(users).unwrap();
    database.sql("CREATE DATABASE shop OWNER admin").unwrap();
    let page = Page::read("docs/database.md").replace("db.example.com:5432", &database.address());
    page.follow("First steps", &server);
    let first = password(&root).await;
    assert_eq!(database.sql("SELECT rolname FROM pg_roles WHERE rolname ~ '^v-'").unwrap(), "");
    assert!(database.accepts("billing", &first) && !database.accepts("admin", "first-password"));
    root.write("database/static-roles/billing", &json!({"rotation_period": 5})).await.unwrap();
    server.until("the password is rotated", async |_| password(&root).await != first).await;
    assert!(!database.accepts("billing", &first));
}
