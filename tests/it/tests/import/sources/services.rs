//! Imports from each storage service, which a real Vault has filled.

use std::{fmt::Debug, fs};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use testkit::{
    consul::{self, Consul},
    mysql::{self, Flavor},
    network,
    objects::{ACCOUNT, ACCOUNT_KEY, BUCKET, Cloud, Service},
    postgresql,
};

use super::{VERSION, check_change_is_noticed, check_moves, check_refused, config, fill, secrets};
use crate::{
    cluster::store::{Store, StoreKind},
    dynamodb::Dynamodb,
    formats::databases::etcd_dump,
    import::harness::{Destination, OldVault, files},
    support::{FILE, TestServer, cluster_listener, free_address},
};

/// The tables that an operator creates for Vault, which creates none itself.
const TABLES: &str = r#"
    CREATE TABLE vault_kv_store (
        parent_path TEXT COLLATE "C" NOT NULL, path TEXT COLLATE "C", key TEXT COLLATE "C",
        value BYTEA, PRIMARY KEY (path, key)
    );
    CREATE TABLE vault_ha_locks (
        ha_key TEXT COLLATE "C" PRIMARY KEY, ha_identity TEXT COLLATE "C" NOT NULL,
        ha_value TEXT COLLATE "C", valid_until TIMESTAMP WITH TIME ZONE NOT NULL
    );"#;
/// Number of secrets that need several pages of the SQL databases, and several batches of Consul.
const SECRETS: usize = 260;

/// Fills a Vault, and checks that its import needs a stopped and unchanged source, moves all
/// secrets, and leaves the `dump` of the service as it was.
async fn check_storage<T: PartialEq + Debug>(
    stanza: &str,
    has_lock: bool,
    count: usize,
    dump: impl Fn() -> T,
) -> OldVault {
    let mut vault = OldVault::start(VERSION, stanza).await;
    fill(&vault, count).await;
    let from = config(&vault, stanza);
    if has_lock {
        check_refused(&vault, &from, "a server holds the HA lock").await;
    }
    vault.stop().await;
    check_change_is_noticed(&mut vault, &from, async |vault| {
        vault.start_again().await;
        let (path, content) = secrets(count).remove(0);
        vault.api.write(&path, content).await;
        vault.stop().await;
    })
    .await;
    let before = dump();
    check_moves(&vault, &vault.config(), count).await;
    assert!(dump() == before, "the import has changed its source");
    vault
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn postgresql_is_read_by_a_user_who_cannot_write() {
    let server = postgresql::Server::start().unwrap();
    server.sql(TABLES).unwrap();
    let stanza = |url: &str, more: &str| {
        format!("storage \"postgresql\" {{\n connection_url = {url:?}\n {more}\n}}\n")
    };
    let dump =
        || server.sql("SELECT md5(string_agg(it::text, '')) FROM vault_kv_store it").unwrap();
    let vault =
        check_storage(&stanza(&server.url(), "ha_enabled = true"), true, SECRETS, dump).await;

    let reader = "CREATE USER reader PASSWORD 'canary-9e1b'; GRANT pg_read_all_data TO reader";
    server.sql(reader).unwrap();
    let url = format!("postgres://reader:canary-9e1b@{}/postgres", server.address());
    let missing = config(&vault, &stanza(&url, "table = \"missing\""));
    check_refused(&vault, &missing, "is empty").await;
    let wrong = config(&vault, &stanza(&url.replace("9e1b", "0000"), ""));
    assert!(!check_refused(&vault, &wrong, "authentication failed").await.contains("canary"));
    let mut destination = Destination::new(&vault, FILE);
    destination.variables.push(("VAULT_PG_CONNECTION_URL", url.clone()));
    let outcome = destination.import(&vault, &wrong, &["-dry-run"]).await;
    assert!(outcome.succeeded, "{}", outcome.text);

    server.sql("CREATE TABLE openbao_kv_store AS TABLE vault_kv_store").unwrap();
    let from = config(&vault, &stanza(&url, "ha_enabled = true"));
    check_refused(&vault, &from, "name one with the setting \"table\"").await;
    server.sql("DROP TABLE vault_kv_store").unwrap();
    check_moves(&vault, &from, SECRETS).await;
}

#[tokio::test]
async fn etcd_is_read_below_its_path() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let stanza = etcd.stanza("storage").replace('}', " path = \"old/vault\"\n}");
    let vault = check_storage(&stanza, true, 20, || etcd_dump(&etcd)).await;
    check_refused(&vault, &config(&vault, &etcd.stanza("storage")), "is empty").await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn etcd_is_read_in_pages_that_fit_into_a_response() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let mut vault = OldVault::start(VERSION, &etcd.stanza("storage")).await;
    fill(&vault, 4200).await;
    for number in 0..80 {
        let content = json!({ "text": "x".repeat(900_000) });
        vault.api.write(&format!("kv/big/{number}"), content).await;
    }
    vault.stop().await;
    check_moves(&vault, &vault.config(), 4200).await;
}

#[tokio::test]
async fn consul_is_read_with_its_token() {
    let server = Consul::start_with(&json!({ "acl": consul::acl() }));
    let stanza = server.stanza().replace('}', " disable_registration = true\n}");
    let with_token =
        stanza.replace('}', &format!(" scheme = \"\"\n token = {:?}\n}}", consul::ROOT_TOKEN));
    // The web interface of Consul creates such a key for a folder.
    server.put("vault/", "");
    let vault = check_storage(&with_token, true, 70, || server.dump()).await;
    check_refused(&vault, &config(&vault, &stanza), "denied the access").await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn dynamodb_is_read_by_a_user_who_cannot_write() {
    let dynamodb = Dynamodb::start();
    let mut vault = OldVault::start(VERSION, &dynamodb.stanza_for("admin", "")).await;
    fill(&vault, 3).await;
    // These secrets need a second page.
    for number in 0..4 {
        vault.api.write(&format!("kv/big/{number}"), json!({ "text": "x".repeat(300_000) })).await;
    }
    // Vault's key `oidc_tokens/config/` of the identity engine has such an item, too.
    vault.api.write("kv/oidc_tokens/config/config", json!({ "n": 1 })).await;
    let from = config(&vault, &dynamodb.stanza_for("reader", ""));
    check_refused(&vault, &from, "a server holds the HA lock").await;
    vault.stop().await;
    let before = dynamodb.dump();
    check_moves(&vault, &from, 3).await;

    let same = Destination::new(&vault, &dynamodb.stanza()).import(&vault, &from, &[]).await;
    assert!(!same.succeeded && same.says("nothing was changed"), "{}", same.text);
    let new = Destination::new(&vault, &dynamodb.stanza_for("server", "table = \"new\""));
    for (flags, tables) in [(vec!["-dry-run"], 1), (vec![], 2)] {
        let outcome = new.import(&vault, &from, &flags).await;
        assert!(outcome.succeeded, "{}", outcome.text);
        assert_eq!(dynamodb.tables().as_array().unwrap().len(), tables);
    }
    let server = new.start(&vault).await;
    assert_eq!(vault.api.read("kv/big/3").await["text"].as_str().unwrap().len(), 300_000);
    drop(server);
    assert!(dynamodb.dump() == before, "the import has changed its source");

    for (table, expected) in
        [("new", "contains data of Strongroom"), ("missing", "name of the table")]
    {
        let from = config(&vault, &dynamodb.stanza_for("reader", &format!("table = {table:?}")));
        check_refused(&vault, &from, expected).await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_lock_in_dynamodb_counts_unless_its_table_is_deleted() {
    let dynamodb = Dynamodb::start();
    let stanzas = format!("{}ha_{}", OldVault::FILE, dynamodb.stanza_for("admin", ""));
    let vault = check_storage(&stanzas, true, 1, || dynamodb.dump()).await;
    dynamodb.control("call/DeleteTable", &json!({ "TableName": dynamodb.tables()[0] }));
    check_moves(&vault, &vault.config(), 1).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_change_of_dynamodb_during_the_import_is_noticed() {
    let dynamodb = Dynamodb::start();
    check_storage(&dynamodb.stanza_for("admin", ""), true, 20, || dynamodb.dump()).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn mysql_is_read_and_no_table_is_created() {
    let server = mysql::Server::start(Flavor::Mariadb, &[]).unwrap();
    let line = |(name, value): (String, String)| format!(" {name} = {value:?}\n");
    let settings: String = server.settings().into_iter().map(line).collect();
    let stanza = |more: &str| format!("storage \"mysql\" {{\n{settings} {more}\n}}\n");
    let dump = || server.sql("CHECKSUM TABLE vault.vault; SHOW DATABASES").unwrap();
    let vault = check_storage(&stanza("ha_enabled = true"), true, SECRETS, dump).await;
    let before = dump();
    check_refused(&vault, &config(&vault, &stanza("database = \"missing\"")), "is empty").await;
    assert_eq!(dump(), before);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn the_lock_in_a_separate_ha_storage_counts() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let stanzas = format!("{}{}", OldVault::FILE, etcd.stanza("ha_storage"));
    check_storage(&stanzas, true, 1, || etcd_dump(&etcd)).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn s3_is_read_below_its_path() {
    let service = Service::start(Cloud::S3);
    service.put(BUCKET, "old/vault2/core/keyring", b"another server");
    service.put(BUCKET, "old/vault/logical/", b"");
    let stanza =
        format!("storage \"s3\" {{\n{} path = \"old/vault\"\n}}\n", service.stanza(BUCKET));
    check_storage(&stanza, false, 1100, || service.names(BUCKET)).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn s3_with_a_lock_in_dynamodb_moves_as_its_error_says() {
    let (service, dynamodb) = (Service::start(Cloud::S3), Dynamodb::start());
    let (bucket, lock) = (service.stanza(BUCKET), dynamodb.stanza_for("admin", ""));
    let stanzas = format!("storage \"s3\" {{\n{bucket}}}\nha_{lock}");
    let mut vault = OldVault::start(VERSION, &stanzas).await;
    fill(&vault, 1).await;
    let from = config(&vault, &stanzas);
    check_refused(&vault, &from, "a server holds the HA lock").await;
    vault.stop().await;
    let before = (service.names(BUCKET), dynamodb.dump());

    // The access key `vault` has Vault's IAM policy, with which the lock does not open.
    let old_policy = dynamodb.stanza_for("vault", "");
    let new_policy = dynamodb.stanza_for("server", "");
    for (tried, remedy) in [(&old_policy, "ConditionCheckItem"), (&new_policy, "operator import")] {
        let stanzas = stanzas.replace(&lock, tried);
        let mut refused =
            TestServer::launch_at(free_address(), &stanzas, &cluster_listener(), Vec::new());
        assert!(!refused.ended().success());
        assert!(refused.log().contains(remedy), "{}", refused.log());
    }

    service.create_bucket("new-bucket");
    let new_bucket = service.stanza("new-bucket");
    let new_lock = dynamodb.stanza_for("server", "table = \"new\"");
    let new =
        Destination::new(&vault, &format!("storage \"s3\" {{\n{new_bucket}}}\nha_{new_lock}"));
    let outcome = new.import(&vault, &from, &[]).await;
    assert!(outcome.succeeded, "{}", outcome.text);
    let _server = new.start(&vault).await;
    for (path, content) in secrets(1) {
        assert!(vault.api.read(&path).await == content, "{path}");
    }
    assert_eq!((service.names(BUCKET), dynamodb.dump()), before);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn azure_is_read() {
    // Without the undocumented setting `testHost`, Vault would call the real service.
    if !network::is_isolated() {
        return;
    }
    let service = Service::start(Cloud::Azure);
    let stanza = format!(
        "storage \"azure\" {{\n accountName = {ACCOUNT:?}\n accountKey = {ACCOUNT_KEY:?}\n \
         container = {BUCKET:?}\n testHost = {:?}\n}}\n",
        service.address()
    );
    check_storage(&stanza, false, 70, || service.names(BUCKET)).await;
}

/// Vault needs the JSON API of GCS, which the double lacks. So this test writes Vault's layout.
#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn gcs_is_read_in_pages() {
    let service = Service::start(Cloud::Gcs);
    let mut vault = OldVault::start(VERSION, OldVault::FILE).await;
    fill(&vault, 1).await;
    vault.stop().await;
    let data = vault.folder().join("data");
    for (path, content) in files(&data) {
        let (folder, name) = path.to_str().unwrap().rsplit_once("/_").unwrap();
        let key = format!("{}/{name}", &folder[data.as_os_str().len() + 1..]);
        let key = key.replace("oidc_tokens/config", "oidc_tokens/config/");
        let file: Value = serde_json::from_slice(&content).unwrap();
        service.put(BUCKET, &key, &STANDARD.decode(file["Value"].as_str().unwrap()).unwrap());
    }
    fs::remove_dir_all(data).unwrap();
    service.put(BUCKET, "logical/", b"");
    service.set_faults(&json!({ "page": 7 }));
    let stanza = format!("storage \"gcs\" {{\n{} ha_enabled = true\n}}\n", service.stanza(BUCKET));
    let (from, before) = (config(&vault, &stanza), service.names(BUCKET));
    check_moves(&vault, &from, 1).await;
    assert_eq!(service.names(BUCKET), before);
    let add = async |_: &mut OldVault| service.put(BUCKET, "sys/policy/new", b"content");
    check_change_is_noticed(&mut vault, &from, add).await;
    service.put(BUCKET, "sys/policy/new", b"");
    check_refused(&vault, &from, "sys/policy/new is damaged").await;
    service.put(BUCKET, "core/lock", b"");
    check_refused(&vault, &from, "a server holds the HA lock").await;
}
