//! Tests that the restart check tells the data and the HA lock of a node from copies.

use std::fs;

use client::Client;
use conformance::Proxy;
use futures_util::future::OptionFuture;
use testkit::{
    objects::{BUCKET, Cloud, Service},
    postgresql,
};

use super::storage_reload::tuning;
use crate::{
    cluster::store::{Store, StoreKind},
    dynamodb::Dynamodb,
    support::TestServer,
};

const OTHER_DATA: &str = "does not lead to the data that this node serves";
const OTHER_LOCK: &str = "does not lead to the HA lock that this node uses";
const ENDED: &str = "the condition has ended";
const COPY: &str = "CREATE TABLE copied (LIKE live INCLUDING ALL); INSERT INTO copied TABLE live";

/// Changes the configuration without SIGHUP. Returns the earlier length of the log.
fn change(server: &TestServer, old: &str, new: &str) -> usize {
    let config = fs::read_to_string(server.config()).unwrap();
    assert!(config.contains(old), "{config}");
    let earlier = server.log().len();

    let draft = server.config().with_extension("new");
    fs::write(&draft, config.replace(old, new)).unwrap();
    fs::rename(draft, server.config()).unwrap();
    earlier
}

/// Changes the configuration, and waits for a new log line with this text.
async fn edit(server: &TestServer, old: &str, new: &str, expected: &str) {
    let earlier = change(server, old, new);
    let is_logged = async |_: &Client| server.log().split_off(earlier).contains(expected);
    server.until(&format!("log {expected:?}"), is_logged).await;
}

/// Changes the configuration, and waits until the restart check has no finding any more.
async fn correct(server: &TestServer, old: &str, new: &str) {
    let earlier = change(server, old, new);
    let log = || server.log().split_off(earlier);
    let is_end = |line: &str| line.contains(ENDED) && line.contains("restart");
    server.until("accept the change", async |_| log().lines().any(is_end)).await;

    // A finding that replaces another one is logged first.
    let is_begin = |line: &str| line.contains("a restart of this node") && !line.contains(ENDED);
    assert!(!log().lines().any(is_begin), "{}", log());
}

fn stanza(name: &str, database: &postgresql::Server, lock_table: &str) -> String {
    format!(
        "{name} \"postgresql\" {{\n connection_url = \"{}\"\n table = \"live\"\n \
         ha_table = \"{lock_table}\"\n ha_enabled = true\n}}\n",
        database.url()
    )
}

async fn start(stanzas: &str) -> TestServer {
    TestServer::unsealed(&format!("{stanzas}disable_clustering = true\n")).await.0
}

/// Runs the body of a trigger function for each test entry that is written to the table `live`.
fn on_test_entry(database: &postgresql::Server, body: &str) {
    let statements = format!(
        "CREATE OR REPLACE FUNCTION react() RETURNS trigger LANGUAGE plpgsql AS \
         $$BEGIN {body}; RETURN NEW; END$$; \
         DROP TRIGGER IF EXISTS react ON live; \
         CREATE TRIGGER react AFTER INSERT ON live FOR EACH ROW \
         WHEN (NEW.key LIKE '%reload-probe%') EXECUTE FUNCTION react()"
    );
    database.sql(&statements).unwrap();
}

fn has_no_rows(database: &postgresql::Server, rows: &str) -> bool {
    database.sql(&format!("SELECT count(*) FROM {rows}")).unwrap() == "0"
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fresh_copy_is_reported_and_a_second_address_is_not() {
    let database = postgresql::Server::start().unwrap();
    let link = Proxy::start(&database.address()).await.unwrap();
    let server = start(&stanza("storage", &database, "locks")).await;
    database.sql(COPY).unwrap();

    edit(&server, "\"live\"", "\"copied\"", OTHER_DATA).await;
    let health = server.client(None).health().await.unwrap();
    assert_eq!(health.status, 200);

    let direct = format!("{}\"\n table = \"copied\"", database.url());
    let second = direct.replace(&database.address(), &link.address()).replace("copied", "live");
    correct(&server, &direct, &second).await;
    assert!(link.peak() > 0);

    for table in ["live", "copied"] {
        assert!(has_no_rows(&database, &format!("{table} WHERE key LIKE '%reload-probe%'")));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sealed_node_reports_a_replica_and_a_reload_advises_no_restart() {
    let database = postgresql::Server::start().unwrap();
    let mut server = start(&stanza("storage", &database, "locks")).await;
    server.kill_and_restart().await;
    assert!(server.client(None).seal_status().await.unwrap().sealed);

    database.sql(COPY).unwrap();
    on_test_entry(&database, "INSERT INTO copied SELECT NEW.*");
    edit(&server, "\"live\"", "\"copied\"", OTHER_DATA).await;

    server.reload().await;
    let log = server.log();
    assert!(log.contains("the old instance does not see the writes of the new one"), "{log}");
    assert!(!log.contains("restart the server"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proven_copy_stays_reported_during_an_outage_and_after_a_reload() {
    let database = postgresql::Server::start().unwrap();
    let server = start(&stanza("storage", &database, "locks")).await;
    database.sql(COPY).unwrap();
    edit(&server, "\"live\"", "\"copied\"", OTHER_DATA).await;

    // No comparison reaches a result now. Each new fault of the seal shows that a check has run.
    on_test_entry(&database, "RAISE 'down' USING ERRCODE = 'cannot_connect_now'");
    let seal = "seal \"absent\" {}\ndisable_clustering";
    edit(&server, "disable_clustering", seal, "absent").await;
    server.reload().await;
    edit(&server, "absent", "missing_seal", "missing_seal").await;

    let has_ended =
        |cause: &str| server.log().lines().any(|line| line.contains(ENDED) && line.contains(cause));
    change(&server, "seal \"missing_seal\" {}\n", "");
    server.until("accept the seals", async |_| has_ended("missing_seal")).await;
    assert!(!has_ended(OTHER_DATA), "{}", server.log());

    // The verdict does not apply to another stanza.
    edit(&server, "ha_enabled", "max_parallel = 17\n ha_enabled", "is untested").await;
    server.until("end the verdict", async |_| has_ended(OTHER_DATA)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_replica_is_a_problem() {
    let database = postgresql::Server::start().unwrap();
    let server = start(&stanza("storage", &database, "locks")).await;
    database.sql(COPY).unwrap();
    on_test_entry(&database, "INSERT INTO copied SELECT NEW.*");

    let refuse = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS \
        $$BEGIN RAISE 'read-only' USING ERRCODE = 'read_only_sql_transaction'; END$$; \
        CREATE TRIGGER refuse BEFORE INSERT ON copied FOR EACH ROW \
        WHEN (pg_trigger_depth() = 0) EXECUTE FUNCTION refuse()";
    database.sql(refuse).unwrap();

    edit(&server, "\"live\"", "\"copied\"", "can read the data but cannot write").await;
    let log = server.log();
    assert!(log.contains("a restart of this node would fail"), "{log}");
    assert!(!log.contains("is untested"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unchanged_stanza_writes_nothing_and_a_lost_test_entry_proves_nothing() {
    let database = postgresql::Server::start().unwrap();
    let server = start(&stanza("storage", &database, "locks")).await;

    // The trigger removes each test entry, as a restore or a failover can.
    database.sql("CREATE TABLE lost (key text)").unwrap();
    let lose = "INSERT INTO lost VALUES (NEW.key); DELETE FROM live WHERE key = NEW.key";
    on_test_entry(&database, lose);

    let broken = "pid_file = \"/dev/null/pid\"\ndisable_clustering";
    edit(&server, "disable_clustering", broken, "cannot write the pid_file").await;
    correct(&server, broken, "disable_clustering").await;
    assert!(has_no_rows(&database, "lost"));

    edit(&server, "ha_enabled", "max_parallel = 17\n ha_enabled", "has lost a test entry").await;
    assert!(!has_no_rows(&database, "lost"));
    assert!(!server.log().contains("is unsafe"), "{}", server.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn another_lock_is_reported_wherever_it_is_configured() {
    let database = postgresql::Server::start().unwrap();
    let storage = stanza("storage", &database, "locks");
    let server = start(&storage).await;
    database.sql("CREATE TABLE other (LIKE locks INCLUDING ALL)").unwrap();

    let with_lock = |table| format!("{}{storage}", stanza("ha_storage", &database, table));
    edit(&server, "\"locks\"", "\"other\"", OTHER_LOCK).await;
    correct(&server, &stanza("storage", &database, "other"), &with_lock("locks")).await;
    edit(&server, &with_lock("locks"), &with_lock("other"), OTHER_LOCK).await;
    assert!(has_no_rows(&database, "other"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_ha_storage_is_reported_and_a_reload_advises_no_restart() {
    let database = postgresql::Server::start().unwrap();
    let lock = stanza("ha_storage", &database, "other");
    let server = start(&(stanza("storage", &database, "locks") + &lock)).await;

    edit(&server, &lock, "", OTHER_LOCK).await;
    server.reload().await;
    assert!(!server.log().contains("restart the server"), "{}", server.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_from_a_database_to_a_new_directory_is_reported() {
    let database = postgresql::Server::start().unwrap();
    let storage = stanza("storage", &database, "locks");
    let server = start(&storage).await;

    let directory = server.folder().join("new");
    let local = format!("storage \"file\" {{ path = {directory:?} }}\n");
    edit(&server, &storage, &local, OTHER_DATA).await;

    server.reload().await;
    assert!(!server.log().contains("restart the server"), "{}", server.log());
    assert!(!directory.exists());
}

/// Checks that one setting selects other data, and that a harmless setting does not.
async fn compare(label: &str, stanza: &str, elsewhere: &str) -> TestServer {
    let server = start(stanza).await;
    let head = format!("storage \"{label}\" {{");

    edit(&server, &head, &format!("{head}\n {elsewhere}\n"), OTHER_DATA).await;
    correct(&server, elsewhere, tuning(label)).await;
    server
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn every_database_is_compared() {
    let dynamodb = Dynamodb::start();
    for (label, kind, elsewhere) in [
        ("etcd", Some(StoreKind::Etcd), "path = \"other/\""),
        ("consul", Some(StoreKind::Consul), "path = \"other/\""),
        ("mysql", Some(StoreKind::Mysql), "table = \"other\""),
        ("dynamodb", None, "table = \"other\""),
    ] {
        let store = OptionFuture::from(kind.map(Store::start)).await;
        let stanza = store.as_ref().map_or(dynamodb.stanza(), |it| it.stanza("storage"));
        compare(label, &stanza, elsewhere).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_compared_object_storage_keeps_its_lease() {
    for cloud in [Cloud::S3, Cloud::Azure, Cloud::Gcs] {
        let service = Service::start(cloud);
        let label = cloud.provider();
        let stanza = format!("storage \"{label}\" {{\n{}}}\n", service.stanza(BUCKET));
        let server = compare(label, &stanza, "path = \"other\"").await;

        let owner = || String::from_utf8(service.get(BUCKET, "!!owner").unwrap()).unwrap();
        let held = owner();
        assert!(held.contains("\"released\":false"), "{held}");
        server.until("renew its lease", async |_| owner() != held).await;
    }
}
