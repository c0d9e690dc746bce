//! Tests of dynamic users of PostgreSQL.

use std::{future::poll_fn, sync::Arc, task::Poll, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use sdk::Code;
use serde_json::json;
use testkit::postgresql::{PASSWORD, Server, USER};

use crate::mount::{CREATE_ROLE, Mount, POSTGRESQL, User, failure, keep_while};

#[tokio::test]
async fn dynamic_users_of_postgresql() {
    let server = Server::start().unwrap();
    a_user_lives_as_long_as_its_lease(&server).await;
    statements_have_several_forms(&server).await;
    names_and_passwords_stay_text(&server).await;
    values_that_cannot_be_escaped_are_refused(&server).await;
    templates_give_the_names(&server).await;
    an_existing_user_is_not_taken_over(&server).await;
    an_open_creation_ends_with_its_lease(&server).await;
    a_user_that_cannot_be_dropped_keeps_its_lease(&server).await;
    a_revoked_owner_has_no_access(&server).await;
    filled_statements_have_a_limit(&server).await;
    a_name_without_quotes_has_no_capitals(&server).await;
    a_revocation_overtakes_waiting_creations(&server).await;
    a_kept_lock_prevents_no_revocation(&server).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_call_without_an_answer_is_given_up() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("postgresql://u@{}?connect_timeout=900", silent.local_addr().unwrap());
    let config = json!({
        "plugin_name": POSTGRESQL, "connection_url": url, "verify_connection": false,
        "allowed_roles": "*",
    });
    let mut mount = Mount::new();
    mount.set("config/db", config).await;
    mount.role(CREATE_ROLE, "").await;
    let error = mount.read("creds/app").await.unwrap_err();
    assert!(error.code == Code::Upstream && error.public.contains("within 25 s"), "{error}");
    assert_eq!(mount.storage.keys(), ["config/db", "role/app"]);
}

fn exists(server: &Server, user: &User) -> bool {
    server.sql("SELECT rolname FROM pg_roles").unwrap().lines().any(|name| name == user.name)
}

fn column(server: &Server, expression: &str, user: &User) -> String {
    let query = format!("SELECT {expression} FROM pg_authid WHERE rolname = '{}'", user.name);
    server.sql(&query).unwrap()
}

async fn a_user_lives_as_long_as_its_lease(server: &Server) {
    let objects = "CREATE SCHEMA s; CREATE TABLE s.t (a serial); CREATE VIEW v AS SELECT 1 AS b;
        CREATE FUNCTION s.f(int) RETURNS int RETURN 1";
    server.sql(objects).unwrap();
    let grants = r#"GRANT USAGE ON SCHEMA s TO "{{name}}"; GRANT SELECT (b) ON v TO "{{name}}";
        GRANT SELECT, INSERT ON s.t TO "{{name}}"; GRANT USAGE ON s.t_a_seq TO "{{username}}";
        GRANT EXECUTE ON FUNCTION s.f TO "{{name}}"; GRANT TEMP ON DATABASE postgres TO "{{name}}""#;
    let mut mount = Mount::on(server).await;
    mount.role(json!([CREATE_ROLE, grants]), "").await;
    mount.set("roles/app", json!({"default_ttl": 1000, "max_ttl": 3000})).await;
    let (user, now) = (mount.user().await, mount.now.as_second());
    assert!(user.name.starts_with("v-token-app-") && user.name.ends_with(&format!("-{now}")));
    assert!(user.password.len() == 20 && server.accepts(&user.name, &user.password));
    let lifetime = format!("extract(epoch FROM rolvaliduntil)::bigint - {now}");
    assert_eq!(column(server, &lifetime, &user), "1005");
    for (increment, expected) in [(2000, "2005"), (0, "1005"), (9000, "3005")] {
        mount.renew(&user.lease, Duration::from_secs(increment)).await.unwrap();
        assert_eq!(column(server, &lifetime, &user), expected);
    }
    // The database ends the sessions of the pool, and the role is gone.
    let others = "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
        WHERE application_name = 'strongroom'";
    server.sql(others).unwrap();
    mount.send(logical::Operation::Delete, "roles/app", json!({})).await.unwrap();
    assert!(
        failure(mount.renew(&user.lease, Duration::ZERO).await).contains("could not find role")
    );
    mount.end(&user).await;
    assert!(!exists(server, &user));
    assert_eq!(mount.storage.keys(), ["config/db"]);
}

async fn a_revocation_overtakes_waiting_creations(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.set("config/db", json!({"max_open_connections": 1})).await;
    mount.role(CREATE_ROLE, "").await;
    let user = mount.user().await;
    let mut waiting = Vec::new();
    for _ in 0..40 {
        let mut client = Mount::new();
        client.backend = Arc::clone(&mount.backend);
        client.storage = mount.storage.fork();
        waiting.push(Box::pin(async move { client.request_user().await.unwrap() }));
    }
    let creations = poll_fn(|context| {
        waiting.retain_mut(|request| request.as_mut().poll(context).is_pending());
        if waiting.len() < 20 { Poll::Ready(()) } else { Poll::Pending }
    });
    tokio::select! {
        biased;
        () = creations => panic!("the revocation has waited behind most creations"),
        revoked = mount.revoke(&user.lease) => revoked.unwrap(),
    }
    assert!(!exists(server, &user));
}

async fn statements_have_several_forms(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.set("config/db", json!({"password_authentication": "scram-sha-256"})).await;
    let comment = r#"COMMENT ON ROLE "{{name}}" IS '{{password}}'"#;
    let both = format!("-- it's a user\r\n{CREATE_ROLE}; /* a /* \" */ */\r\n{comment};\r\n");
    for statements in [
        format!("\u{feff}{both}"),
        BASE64_STANDARD.encode(&both),
        json!([CREATE_ROLE, comment]).to_string(),
    ] {
        mount.role(statements, r#"DROP ROLE "{{name}}""#).await;
        let user = mount.user().await;
        assert!(server.accepts(&user.name, &user.password));
        let sent = column(server, "shobj_description(oid, 'pg_authid')", &user);
        assert!(sent.starts_with("SCRAM-SHA-256$"), "{sent}");
        mount.end(&user).await;
        assert!(!exists(server, &user));
    }
}

async fn names_and_passwords_stay_text(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.use_charset("'\"\\`;$-%{}ä").await;
    mount.caller.as_mut().unwrap().display_name = "o'n\"; -- $$\\".to_owned();
    let config = json!({
        "password_authentication": "password",
        "username_template": r#"a'b"c\;{{.DisplayName}}{{random 4}}"#,
        "connection_url": crate::mount::url_of(server) + "?standard_conforming_strings=off",
    });
    mount.set("config/db", config).await;
    for statement in [
        CREATE_ROLE,
        r#"CREATE ROLE "{{name}}" LOGIN PASSWORD E'{{password}}'"#,
        r#"CREATE ROLE "{{name}}" LOGIN PASSWORD $pw${{password}}$pw$"#,
        "DO $do$ BEGIN
            EXECUTE format('CREATE ROLE %I LOGIN PASSWORD %L', '{{name}}', '{{password}}');
        END $do$",
    ] {
        mount.role(statement, "").await;
        let user = mount.user().await;
        assert!(user.name.starts_with(r#"a'b"c\;o-n---------"#), "{}", user.name);
        assert!(server.accepts(&user.name, &user.password), "{statement}");
        mount.end(&user).await;
        assert!(!exists(server, &user));
    }
}

async fn values_that_cannot_be_escaped_are_refused(server: &Server) {
    for (statement, text) in [
        ("CREATE ROLE {{name}}", "put {{name}} in quotes"),
        ("DO 'BEGIN PERFORM ''{{password}}''; END'", "put {{password}} alone in quotes"),
        ("SELECT $${{password}}$$", "use a longer tag"),
        ("SELECT '{{password}}", "closing quote"),
        (r#"CREATE ROLE "{{name}}"; SELECT '{{password}}'::int"#, "integer: \"[password]"),
    ] {
        let mut mount = Mount::on(server).await;
        mount.use_charset(if text.contains("tag") { "$" } else { "'a" }).await;
        mount.role(statement, "").await;
        let user = mount.request_user().await.unwrap();
        let error = failure(mount.work().await);
        assert!(error.contains(text) && !exists(server, &user), "{error}");
        mount.end(&user).await;
    }
}

async fn templates_give_the_names(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.now = "2031-02-03T04:05:06.789Z".parse().unwrap();
    mount.role(CREATE_ROLE, "").await;
    // Vault 2.0.1 gives the same names, except for the times.
    for (template, name) in [
        ("{{.RoleName | uppercase}}_{{.DisplayName | replace \"o\" \"0\"}}\n", "APP_t0ken"),
        (r#"{{printf "%s-%.2s-%d%%" .RoleName .DisplayName 7 | truncate 9}}"#, "app-to-7%"),
        (r#"{{"abcdefghijklmnop" | truncate_sha256 12}}"#, "abcdc1bd5d19"),
        ("a {{- .RoleName | base64 -}} b{{sha256 `` | truncate 4}}", "aYXBwbe3b0"),
        (r#"{{if eq .RoleName "x"}}a{{else if (eq .RoleName "app")}}b{{else}}c{{end}}"#, "b"),
        (r#"{{timestamp "2006-01-02T15:04:05Z"}}"#, "2031-02-03T04:05:06Z"),
        ("t{{unix_time_millis}}", "t1927857906789"),
    ] {
        mount.write("config/db", json!({"username_template": template})).await.unwrap();
        assert_eq!(mount.request_user().await.unwrap().name, name);
    }
}

async fn an_existing_user_is_not_taken_over(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.role(CREATE_ROLE, "").await;
    mount.set("config/db", json!({"username_template": "postgres"})).await;
    assert!(failure(mount.request_user().await).contains("exists already"));
    mount.set("config/db", json!({"username_template": "fixed"})).await;
    let first = mount.request_user().await.unwrap();
    assert!(failure(mount.request_user().await).contains("is being created"));
    mount.revoke(&first.lease).await.unwrap();
    let second = mount.user().await;
    assert!(server.accepts("fixed", &second.password));
}

async fn an_open_creation_ends_with_its_lease(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.role(CREATE_ROLE, r#"DROP ROLE "{{name}}""#).await;
    let user = mount.request_user().await.unwrap();
    mount.revoke(&user.lease).await.unwrap();
    // The command of a deposed node arrives after the revocation.
    server.sql(&format!("CREATE ROLE \"{}\"", user.name)).unwrap();
    mount.work().await.unwrap();
    assert!(!exists(server, &user));
    // A forced revocation removes a lease without the engine.
    let user = mount.request_user().await.unwrap();
    mount.wait(121).await;
    assert!(!exists(server, &user));
}

async fn a_user_that_cannot_be_dropped_keeps_its_lease(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.role(json!([CREATE_ROLE, r#"CREATE SCHEMA own AUTHORIZATION "{{name}}""#]), "").await;
    let user = mount.user().await;
    assert_eq!(mount.revoke(&user.lease).await.unwrap_err().code, Code::Upstream);
    assert!(exists(server, &user) && !server.accepts(&user.name, &user.password));
    // A revocation uses the current statements of the role.
    mount.role(CREATE_ROLE, r#"DROP OWNED BY "{{name}}"; DROP ROLE "{{name}}""#).await;
    mount.end(&user).await;
    assert!(!exists(server, &user));
}

async fn log_in(server: &Server, user: &str, password: &str) -> tokio_postgres::Client {
    let url = format!("postgresql://{}/postgres", server.address());
    let mut login: tokio_postgres::Config = url.parse().unwrap();
    login.user(user).password(password);
    let (client, socket) = login.connect(tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(socket);
    client
}

async fn a_revoked_owner_has_no_access(server: &Server) {
    let setup = "CREATE ROLE keeper LOGIN CREATEROLE PASSWORD 'keeper' IN ROLE pg_signal_backend;
        CREATE ROLE readers ADMIN keeper; CREATE TABLE cards (); ALTER TABLE cards OWNER TO keeper;
        GRANT SELECT ON cards TO readers";
    server.sql(setup).unwrap();
    let grants = r#"GRANT readers TO "{{name}}"; GRANT INSERT ON cards TO "{{name}}""#;
    let (url, rights) =
        (crate::mount::url_of(server), "has_table_privilege(oid, 'cards', 'SELECT, INSERT')");
    for revocation in ["", r#"DROP ROLE "{{name}}""#, "SELECT 'unclosed"] {
        let mut mount = Mount::connected(POSTGRESQL, &url, "keeper", "keeper").await;
        mount.role(json!([CREATE_ROLE, grants]), revocation).await;
        let user = mount.user().await;
        let session = log_in(server, &user.name, &user.password).await;
        session.batch_execute("SELECT FROM cards; SELECT lo_create(0)").await.unwrap();
        assert_eq!(mount.revoke(&user.lease).await.unwrap_err().code, Code::Upstream);
        assert!(!server.accepts(&user.name, &user.password), "{revocation}");
        assert!(session.batch_execute("SELECT 1").await.is_err(), "{revocation}");
        assert_eq!(column(server, rights, &user), "f", "{revocation}");
    }
}

#[tokio::test]
async fn open_sessions_keep_the_lease() {
    let server = Server::start().unwrap();
    server.sql("CREATE ROLE weak LOGIN CREATEROLE PASSWORD 'weak'").unwrap();
    let url = crate::mount::url_of(&server);
    let mut mount = Mount::connected(POSTGRESQL, &url, "weak", "weak").await;
    mount.role(CREATE_ROLE, "").await;
    let (idle, user) = (mount.user().await, mount.user().await);
    mount.end(&idle).await;

    let session = log_in(&server, &user.name, &user.password).await;
    for _ in 0..2 {
        assert!(failure(mount.revoke(&user.lease).await).contains("grant pg_signal_backend"));
        assert!(exists(&server, &user) && !server.accepts(&user.name, &user.password));
    }

    server.sql("GRANT pg_signal_backend TO weak").unwrap();
    mount.end(&user).await;
    assert!(!exists(&server, &user) && session.batch_execute("SELECT 1").await.is_err());
}

#[tokio::test]
async fn a_new_connection_sends_verifiers_where_they_work() {
    let server = Server::start().unwrap();
    // The comment of the role shows the statement that the database has received.
    let echo = r#"DO $do$ BEGIN
        EXECUTE format('COMMENT ON ROLE %I IS %L', '{{name}}', current_query());
    END $do$"#;
    let sends_password = async |mount: &mut Mount, more: &str| {
        mount.role(format!("{CREATE_ROLE}; {more}; {echo}"), "").await;
        let user = mount.user().await;
        assert!(server.accepts(&user.name, &user.password));
        column(&server, "shobj_description(oid, 'pg_authid')", &user).contains(&user.password)
    };

    let mut mount = Mount::on(&server).await;
    mount.set("config/db", json!({"max_open_connections": 2})).await;
    assert!(!sends_password(&mut mount, "").await);
    assert!(sends_password(&mut mount, "SELECT '{{password}}'").await);
    server.sql("CREATE FOREIGN DATA WRAPPER w; CREATE SERVER s FOREIGN DATA WRAPPER w").unwrap();
    let mapping =
        r#"CREATE USER MAPPING FOR "{{name}}" SERVER s OPTIONS (password '{{password}}')"#;
    assert!(sends_password(&mut mount, mapping).await);

    // A connection of 0.6.0 keeps its meaning, also after a write.
    let mut record = mount.stored("config/db");
    record.as_object_mut().unwrap().remove("hashes_by_default").unwrap();
    sdk::View::put(&mount.storage, "config/db", record.to_string().into()).unwrap();
    mount.set("config/db", json!({"max_open_connections": 3})).await;
    assert!(sends_password(&mut mount, "").await);

    let mut mount = Mount::on(&server).await;
    mount.set("config/db", json!({"password_authentication": "password"})).await;
    assert!(sends_password(&mut mount, "").await);
}

#[tokio::test]
async fn a_database_that_checks_passwords_gets_them() {
    let server = Server::start_with(&[], &["shared_preload_libraries=passwordcheck"]).unwrap();
    let mut mount = Mount::on(&server).await;
    mount.role(CREATE_ROLE, "").await;
    mount.use_charset("ab").await;

    mount.request_user().await.unwrap();
    assert!(mount.work().await.unwrap_err().public.contains("letters and nonletters"));

    let mut mount = Mount::on(&server).await;
    mount.role(CREATE_ROLE, "").await;
    mount.use_charset("a1").await;
    let strong = mount.user().await;
    assert!(server.accepts(&strong.name, &strong.password));
}

async fn filled_statements_have_a_limit(server: &Server) {
    let names = "{{name}}".repeat(2000);
    for statements in [json!(names), json!(format!("'{names}'")), json!(vec!["{{name}}"; 2000])] {
        let mut mount = Mount::on(server).await;
        mount.set("config/db", json!({"username_template": "{{random 999 | lowercase}}"})).await;
        mount.role(statements, "").await;
        mount.request_user().await.unwrap();
        assert!(failure(mount.work().await).contains("more than 1048576 bytes"));
    }
}

async fn a_name_without_quotes_has_no_capitals(server: &Server) {
    let mut mount = Mount::on(server).await;
    mount.role("CREATE ROLE {{name}}", "").await;
    mount.set("config/db", json!({"username_template": "bare"})).await;
    assert!(exists(server, &mount.user().await));
    mount.set("config/db", json!({"username_template": "Folded"})).await;
    mount.request_user().await.unwrap();
    assert!(failure(mount.work().await).contains("has capitals"));
}

async fn a_kept_lock_prevents_no_revocation(server: &Server) {
    let (mut mount, mut other) = (Mount::on(server).await, Mount::on(server).await);
    mount.role(CREATE_ROLE, "").await;
    other.role(CREATE_ROLE, "").await;
    let (user, waiting) = (mount.user().await, other.request_user().await.unwrap());
    let holder = log_in(server, USER, PASSWORD).await;
    holder.batch_execute("SELECT pg_advisory_lock(1937011311, 1)").await.unwrap();
    let keep = async {
        assert!(failure(other.work().await).contains("keeps the lock"));
        keep_while(holder, || exists(server, &user)).await
    };
    tokio::try_join!(mount.revoke(&user.lease), keep).unwrap();
    assert!(!exists(server, &waiting));
}

#[tokio::test]
async fn a_stored_socket_gets_no_new_users_or_statements_without_the_identity_of_the_server() {
    let (mut mount, folder) = (Mount::new(), env!("CARGO_TARGET_TMPDIR"));
    let config = json!({
        "plugin_name": "mysql-database-plugin", "verify_connection": false, "allowed_roles": "*",
        "connection_url": format!("a@unix({folder}/absent)/"),
    });
    mount.write("config/db", config).await.unwrap();
    mount.role("A", "B").await;
    mount.mount.denies_server_identity = true;
    let text = "not a Unix socket";
    assert!(mount.read("creds/app").await.unwrap_err().public.contains(text));
    mount.refuses("roles/app", json!({"revocation_statements": "C"}), text).await;
    let role = json!({"db_name": "db", "username": "b", "rotation_period": 60});
    mount.refuses("static-roles/b", role, text).await;
}
