//! Attacks through the secrets engine `database`.

use serde_json::json;
use testkit::postgresql;

use super::Shared;

/// CVE-2026-39946 (GHSA-6vgr-cp5c-ffx3): a revocation put the name of a schema into SQL unquoted.
#[tokio::test]
async fn names_from_a_database_stay_text_in_a_revocation() {
    let (shared, database) = (Shared::get().await, postgresql::Server::start().unwrap());
    let (root, odd) = (&shared.root, r#""public FROM postgres; CREATE ROLE evil; --""'""#);
    database.sql(&format!("CREATE SCHEMA {odd}; CREATE TABLE {odd}.{odd} (a int)")).unwrap();
    let config = json!({
        "plugin_name": "postgresql-database-plugin", "connection_url": database.url(),
        "allowed_roles": "app",
    });
    let statements = [
        r#"CREATE ROLE "{{name}}""#.to_owned(),
        format!(r#"GRANT USAGE ON SCHEMA {odd} TO "{{{{name}}}}""#),
        format!(r#"GRANT SELECT ON {odd}.{odd} TO "{{{{name}}}}""#),
    ];
    let role = json!({"db_name": "db", "creation_statements": statements});
    root.write("sys/mounts/odd-names", &json!({"type": "database"})).await.unwrap();
    root.write("odd-names/config/db", &config).await.unwrap();
    root.write("odd-names/roles/app", &role).await.unwrap();
    root.read("odd-names/creds/app").await.unwrap();
    let added = || database.sql("SELECT rolname FROM pg_roles WHERE rolname !~ '^p'").unwrap();
    assert!(added().starts_with("v-root-app-"));
    root.write("sys/leases/revoke-prefix/odd-names", &json!({"sync": true})).await.unwrap();
    assert_eq!(added(), "");
}
