//! Tests with MariaDB and MySQL.

use std::time::Duration;

use mysql_async::{Conn, OptsBuilder, prelude::Queryable};
use serde_json::json;
use testkit::mysql::{Flavor, PASSWORD, Server, USER};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
};

use crate::mount::{Mount, failure, keep_while};

pub(crate) const MYSQL: &str = "mysql-database-plugin";
const CREATE: &str = "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'; # it's a user
    GRANT SELECT, INSERT ON app.* TO `{{name}}`@`%`; -- the end";
const REVOKE: &str =
    "REVOKE ALL PRIVILEGES, GRANT OPTION FROM '{{name}}'@'%'; DROP USER '{{name}}'@'%';";

#[tokio::test]
async fn users_and_rotations_of_mariadb() {
    let server = Server::start(Flavor::Mariadb, &[]).unwrap();
    all_cases(&server).await;
    an_unsupported_plugin_is_named(&server).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn users_and_rotations_of_mysql() {
    all_cases(&Server::start(Flavor::Mysql, &["--password-history=5"]).unwrap()).await;
}

async fn all_cases(server: &Server) {
    a_user_lives_as_long_as_its_lease(server).await;
    a_probe_needs_no_password(server).await;
    names_and_passwords_stay_text(server).await;
    a_partly_created_user_is_dropped(server).await;
    a_statement_reads_no_local_file(server).await;
    a_user_with_two_hosts_keeps_its_lease(server).await;
    tokio::join!(a_kept_lock_prevents_no_revocation(server), a_blocked_revocation_locks(server));
    no_session_is_ended_through_a_proxy(server).await;
    hidden_sessions_keep_the_lease(server).await;
    a_trial_needs_only_the_password(server).await;
    a_revoked_user_has_no_access(server).await;
    the_addresses_of_go_work(server).await;
    passwords_are_rotated(server).await;
    an_account_that_cannot_list_users_works(server).await;
}

pub(crate) fn url_of(server: &Server, parameters: &str) -> String {
    ["{{username}}:{{password}}@tcp(", &server.address(), ")/", parameters].concat()
}

async fn log_in(server: &Server, user: &str, password: &str) -> mysql_async::Result<Conn> {
    let port = server.address().rsplit_once(':').unwrap().1.parse().unwrap();
    let host = OptsBuilder::default().ip_or_hostname("127.0.0.1").tcp_port(port);
    Conn::new(host.prefer_socket(false).user(Some(user)).pass(Some(password))).await
}

async fn accepts(server: &Server, user: &str, password: &str) -> bool {
    log_in(server, user, password).await.is_ok()
}

fn exists(server: &Server, user: &str) -> bool {
    let names = server.sql("SELECT LOWER(HEX(user)) FROM mysql.user").unwrap();
    names.lines().any(|name| name == hex::encode(user))
}

async fn a_user_lives_as_long_as_its_lease(server: &Server) {
    for (plugin, start, length, revocation) in
        [(MYSQL, "v-token-app-", 32, ""), ("mysql-legacy-database-plugin", "v-app-", 16, REVOKE)]
    {
        let url = url_of(server, "?parseTime=true&timeout=20s&tls=preferred");
        let mut mount = Mount::connected(plugin, &url, USER, PASSWORD).await;
        mount.role(CREATE, revocation).await;
        let user = mount.user().await;
        assert!(user.name.starts_with(start) && user.name.len() == length, "{}", user.name);
        assert!(accepts(server, &user.name, &user.password).await);
        assert!(
            server.sql(&format!("SHOW GRANTS FOR '{}'", user.name)).unwrap().contains("INSERT")
        );
        assert!(mount.renew(&user.lease, Duration::from_secs(60)).await.unwrap().renewable);
        mount.end(&user).await;
        assert!(!exists(server, &user.name));
    }
}

async fn names_and_passwords_stay_text(server: &Server) {
    for mode in ["", "NO_BACKSLASH_ESCAPES", "ANSI_QUOTES"] {
        let url = url_of(server, &format!("?charset=gbk&sql_mode=%27{mode}%27"));
        let mut mount = Mount::connected(MYSQL, &url, USER, PASSWORD).await;
        mount.use_charset("'\"\\`;#-%ä").await;
        mount.set("config/db", json!({"username_template": r#"a'b"c\;`{{random 4}}"#})).await;
        mount.role(format!(r#"{CREATE}{}GRANT DELETE ON app.* TO "{{{{name}}}}""#, '\n'), "").await;
        let user = mount.user().await;
        assert!(accepts(server, &user.name, &user.password).await, "{mode}");
        mount.end(&user).await;
        assert!(!exists(server, &user.name));
    }
}

async fn a_partly_created_user_is_dropped(server: &Server) {
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), USER, PASSWORD).await;
    mount.role("CREATE USER '{{name}}'@'10.%'; wrong '{{password}}'", "").await;
    let user = mount.request_user().await.unwrap();
    let error = failure(mount.work().await);
    assert!(error.ends_with("wrong '[password]") && exists(server, &user.name), "{error}");
    // The default statement drops only the user of the host "%", so the lease stays.
    assert!(failure(mount.revoke(&user.lease).await).contains("another host"));
    mount.role(CREATE, "DROP USER '{{name}}'@'10.%'").await;
    mount.end(&user).await;
    assert!(!exists(server, &user.name));
}

/// GHSA-g232-fw5f-824v: `allowAllFiles` let SQL statements read the files of the server.
async fn a_statement_reads_no_local_file(server: &Server) {
    server.sql("SET GLOBAL local_infile = 1; CREATE DATABASE loaded").unwrap();
    server.sql("CREATE TABLE loaded.file (line TEXT)").unwrap();
    let url = url_of(server, "?allowAllFiles=true");
    let mut mount = Mount::connected(MYSQL, &url, USER, PASSWORD).await;

    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    mount.role(format!("LOAD DATA LOCAL INFILE '{file}' INTO TABLE loaded.file"), "").await;
    mount.request_user().await.unwrap();
    let error = failure(mount.work().await);
    assert!(error.contains("local infile request"), "{error}");
    assert_eq!(server.sql("SELECT COUNT(*) FROM loaded.file").unwrap().trim(), "0");
}

async fn a_user_with_two_hosts_keeps_its_lease(server: &Server) {
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), USER, PASSWORD).await;
    mount.role("CREATE USER '{{name}}'@'%', '{{name}}'@'127.%'", "").await;
    let user = mount.user().await;
    assert!(accepts(server, &user.name, "").await);
    assert!(failure(mount.revoke(&user.lease).await).contains("another host"));
    assert!(!accepts(server, &user.name, "").await);
}

/// MySQL lets this administrator drop no user that has defined a view, while MariaDB does.
async fn a_revoked_user_has_no_access(server: &Server) {
    let is_mariadb = server.sql("SELECT VERSION()").unwrap().contains("MariaDB");
    let kill = if is_mariadb { "CONNECTION ADMIN" } else { "CONNECTION_ADMIN, ROLE_ADMIN" };
    let setup = format!(
        "CREATE DATABASE shop; CREATE USER keeper IDENTIFIED BY 'keeper';
         GRANT SELECT, CREATE USER, PROCESS, {kill} ON *.* TO keeper;
         GRANT ALL ON shop.* TO keeper WITH GRANT OPTION;
         CREATE ROLE buyers; GRANT buyers TO keeper WITH ADMIN OPTION"
    );
    server.sql(&setup).unwrap();
    let creation = "CREATE USER '{{name}}' IDENTIFIED BY '{{password}}';
        GRANT ALL ON shop.* TO '{{name}}'; GRANT buyers TO '{{name}}'";
    let cases = [("", is_mariadb), ("DROP USER '{{name}}'", is_mariadb), ("wrong", false)];
    for (number, (revocation, is_dropped)) in cases.into_iter().enumerate() {
        let mut mount = Mount::connected(MYSQL, &url_of(server, ""), "keeper", "keeper").await;
        mount.role(creation, revocation).await;
        let user = mount.user().await;
        let mut session = log_in(server, &user.name, &user.password).await.unwrap();
        session.query_drop(format!("CREATE VIEW shop.v{number} AS SELECT 1")).await.unwrap();
        assert_eq!(mount.revoke(&user.lease).await.is_ok(), is_dropped, "{revocation}");
        assert!(!accepts(server, &user.name, &user.password).await, "{revocation}");
        assert!(session.query_drop("DO 1").await.is_err(), "{revocation}");
        let grants = format!("SELECT db FROM mysql.db WHERE user = '{}'", user.name);
        assert_eq!(server.sql(&grants).unwrap(), "");
        if !is_dropped {
            let grants = server.sql(&format!("SHOW GRANTS FOR '{}'", user.name)).unwrap();
            assert!(!grants.contains("buyers"), "{grants}");
        }
    }
}

async fn a_blocked_revocation_locks(server: &Server) {
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), USER, PASSWORD).await;
    mount.role(CREATE, "DROP TABLE busy.t; DROP USER '{{name}}'").await;
    let user = mount.user().await;
    server.sql("CREATE DATABASE busy; CREATE TABLE busy.t (a INT)").unwrap();
    let mut holder = log_in(server, USER, PASSWORD).await.unwrap();
    holder.query_drop("LOCK TABLES busy.t READ").await.unwrap();
    assert!(failure(mount.revoke(&user.lease).await).contains("error 1205"));
    assert!(!accepts(server, &user.name, &user.password).await);
}

/// Gives a client the greeting of a database with another session number. Returns both streams.
async fn greet(listener: &TcpListener, database: &str) -> (TcpStream, TcpStream) {
    let (mut client, _) = listener.accept().await.unwrap();
    let mut server = TcpStream::connect(database).await.unwrap();
    let length = server.read_u32_le().await.unwrap();
    let mut greeting = vec![0; length.try_into().unwrap()];
    server.read_exact(&mut greeting).await.unwrap();
    *greeting.iter_mut().skip_while(|byte| **byte != 0).nth(1).unwrap() ^= 1;
    client.write_all(&[&length.to_le_bytes(), &*greeting].concat()).await.unwrap();
    (client, server)
}

async fn no_session_is_ended_through_a_proxy(server: &Server) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("tcp({})/", listener.local_addr().unwrap());
    let database = server.address();
    tokio::spawn(async move {
        loop {
            let (mut client, mut server) = greet(&listener, &database).await;
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    let mut mount = Mount::connected(MYSQL, &url, USER, PASSWORD).await;
    mount.role(CREATE, "").await;
    let user = mount.user().await;
    let mut session = log_in(server, &user.name, &user.password).await.unwrap();
    assert!(failure(mount.revoke(&user.lease).await).contains("sessions stay open"));
    assert!(!exists(server, &user.name));
    session.ping().await.unwrap();

    session.disconnect().await.unwrap();
    let open = format!("SELECT 1 FROM information_schema.processlist WHERE user = '{}'", user.name);
    testkit::poll::until("the session ends", async || server.sql(&open).unwrap().is_empty()).await;
    mount.end(&user).await;
}

async fn hidden_sessions_keep_the_lease(server: &Server) {
    let setup = "CREATE USER blind IDENTIFIED BY 'blind'; CREATE USER fixed;
        GRANT CREATE USER ON *.* TO blind";
    server.sql(setup).unwrap();
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), "blind", "blind").await;
    let creation = "CREATE USER IF NOT EXISTS '{{name}}' IDENTIFIED BY '{{password}}'";
    let role = json!({"db_name": "db", "creation_statements": creation});
    mount.refuses("roles/app", role.clone(), "GRANT PROCESS").await;

    // A static role ends no sessions.
    let fixed = json!({"db_name": "db", "username": "fixed", "rotation_period": 3600});
    mount.set("static-roles/fixed", fixed).await;

    mount.set("config/db", json!({"verify_connection": false})).await;
    mount.set("roles/app", role.clone()).await;
    let user = mount.user().await;
    let mut session = log_in(server, &user.name, &user.password).await.unwrap();
    for _ in 0..2 {
        assert!(failure(mount.revoke(&user.lease).await).contains("GRANT PROCESS"));
        assert!(!exists(server, &user.name));
        session.ping().await.unwrap();
    }

    let is_mariadb = server.sql("SELECT VERSION()").unwrap().contains("MariaDB");
    let kill = if is_mariadb { "CONNECTION ADMIN" } else { "CONNECTION_ADMIN" };
    server.sql(&format!("GRANT PROCESS, {kill} ON *.* TO blind")).unwrap();
    mount.end(&user).await;
    assert!(session.query_drop("DO 1").await.is_err());

    mount.set("config/db", json!({"verify_connection": true})).await;
    mount.set("roles/app", role).await;
}

async fn a_trial_needs_only_the_password(server: &Server) {
    server.sql("CREATE USER tried").unwrap();
    let url = url_of(server, "mysql?sql_log_bin=0");
    let mut mount = Mount::connected(MYSQL, &url, USER, PASSWORD).await;
    let role = json!({"db_name": "db", "username": "tried", "rotation_period": 5});
    mount.set("static-roles/a", role).await;
    mount.set("static-roles/a", json!({"rotation_statements": "DO '{{password}}'"})).await;
    mount.write("rotate-role/a", json!({})).await.unwrap();
    assert!(failure(mount.work().await).contains("the previous one is kept"));
    assert!(accepts(server, "tried", &mount.password("a").await).await);
}

async fn an_unsupported_plugin_is_named(server: &Server) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("tcp({})/", listener.local_addr().unwrap());
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), USER, PASSWORD).await;
    // The installed package of MariaDB has no plugins, so only the greeting is its own.
    let ask = async {
        let (mut client, _) = greet(&listener, &server.address()).await;
        client.write_all(b"\x30\0\0\x02\xfeclient_ed25519\0").await.unwrap();
        client.write_all(&[7; 32]).await.unwrap();
        client
    };
    tokio::join!(ask, mount.refuses("config/db", json!({"connection_url": url}), "ed25519"));
}

async fn the_addresses_of_go_work(server: &Server) {
    for form in ["(127.0.0.1:", "tcp4(127.0.0.1:", "tcp(:"] {
        let url = url_of(server, "?tls=False&timeTruncate=1s").replace("tcp(127.0.0.1:", form);
        let mut mount = Mount::connected(MYSQL, &url, USER, PASSWORD).await;
        mount.refuses("config/db", json!({"password": "wrong"}), "Access denied").await;
    }
}

async fn a_kept_lock_prevents_no_revocation(server: &Server) {
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), USER, PASSWORD).await;
    mount.role(CREATE, "").await;
    let user = mount.user().await;
    let mut holder = log_in(server, USER, PASSWORD).await.unwrap();
    let hash = hex::encode(crypto::hash::sha1(user.name.as_bytes()));
    let lock = format!("SELECT GET_LOCK('strongroom-{hash}', 60)");
    assert_eq!(holder.query_first::<u8, _>(lock).await.unwrap(), Some(1));
    let keep = keep_while(holder, || exists(server, &user.name));
    tokio::try_join!(mount.revoke(&user.lease), keep).unwrap();
}

async fn passwords_are_rotated(server: &Server) {
    let users = "CREATE USER app, admin IDENTIFIED BY 'p@ss/w:rd'; GRANT ALL ON *.* TO admin";
    server.sql(users).unwrap();
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), "admin", "p@ss/w:rd").await;
    mount.set("rotate-root/db", json!({})).await;
    assert!(!accepts(server, "admin", "p@ss/w:rd").await);
    let role = json!({"db_name": "db", "username": "app", "rotation_period": 5});
    mount.set("static-roles/app", role).await;
    let first = mount.password("app").await;
    mount.wait(5).await;
    assert!(accepts(server, "app", &mount.password("app").await).await);
    assert!(!accepts(server, "app", &first).await);
}

async fn an_account_that_cannot_list_users_works(server: &Server) {
    let setup =
        "CREATE USER small IDENTIFIED BY 'small'; GRANT CREATE USER, PROCESS ON *.* TO small";
    server.sql(setup).unwrap();
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), "small", "small").await;
    mount.role("CREATE USER IF NOT EXISTS '{{name}}' IDENTIFIED BY '{{password}}'", REVOKE).await;
    let user = mount.user().await;
    assert!(accepts(server, &user.name, &user.password).await);
    mount.end(&user).await;
    assert!(!exists(server, &user.name));
    mount.set("config/db", json!({"username_template": USER})).await;
    assert!(failure(mount.request_user().await).contains("cannot read mysql.user"));
}

async fn a_probe_needs_no_password(server: &Server) {
    let mut mount = Mount::connected(MYSQL, &url_of(server, ""), USER, PASSWORD).await;
    // The server has no certificate that the system trusts.
    for (parameters, is_reached) in [("", true), ("?tls=true", false)] {
        let url = url_of(server, parameters);
        let change = json!({"connection_url": url, "password": "old", "verify_connection": false});
        mount.write("config/db", change).await.unwrap();
        let found = mount.backend.dependencies(&mount.storage, &mount.mount).await.unwrap().pop();
        let Some(sdk::Dependency::Resource { check, .. }) = found else { unreachable!() };
        let result = check.await;
        assert_eq!(result.is_ok(), is_reached, "{result:?}");
    }
}
