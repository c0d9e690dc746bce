//! Tests of the settings, of the creation of the table, and of tables that must be refused.

use std::{sync::Arc, time::Duration};

use plugin_api::{Error, ErrorKind, Result, Storage};
use serde_json::{Value, json};
use testkit::{authority::Authority, emulation::Emulation};

use crate::support::{PROGRAM, SECRET_KEY, Service, apply, delete, op, open, open_in, put};

#[track_caller]
fn refused<T>(result: Result<T>, kind: ErrorKind, text: &str) -> Error {
    let error = result.err().unwrap();
    assert!(error.kind == kind && error.message.contains(text), "{text}: {error:?}");
    error
}

fn items(service: &Service) -> Value {
    service.call("Scan", json!({}))["Items"].take()
}

#[tokio::test]
async fn a_missing_table_is_created_with_the_configured_capacity() {
    let service = Service::start();
    let skipped = service.storage_with(&[("skip_create_table", "true")]).await;
    refused(skipped, ErrorKind::ConfigInvalid, "tables are missing");
    assert_eq!(service.control("call/ListTables", &json!({}))["TableNames"], json!([]));
    for (settings, mode, units) in [
        (vec![], "PAY_PER_REQUEST", [0, 0]),
        (
            vec![("billing_mode", "PAY_PER_REQUEST"), ("read_capacity", "9")],
            "PAY_PER_REQUEST",
            [0, 0],
        ),
        (vec![("billing_mode", "provisioned")], "PROVISIONED", [5, 5]),
        (
            vec![("write_capacity", "70"), ("dynamodb_allow_updates", "true")],
            "PROVISIONED",
            [5, 70],
        ),
    ] {
        // Two nodes start at the same time.
        let (one, two) =
            tokio::join!(service.storage_with(&settings), service.storage_with(&settings));
        one.and(two).unwrap().health(op()).await.unwrap();
        assert_eq!(items(&service), json!([]));
        let table = &service.call("DescribeTable", json!({}))["Table"];
        assert_eq!(table["BillingModeSummary"]["BillingMode"], mode);
        let found = ["Read", "Write"]
            .map(|it| table["ProvisionedThroughput"][format!("{it}CapacityUnits")].as_u64());
        assert_eq!(found.map(Option::unwrap_or_default), units);
        service.call("DeleteTable", json!({}));
    }
}

#[tokio::test]
async fn other_tables_are_refused_without_a_change() {
    let service = Service::start();
    let storage: Arc<dyn Storage> = service.storage().await;
    let key = |path: &str, key: &str| json!({"Path": {"S": path}, "Key": {"S": key}});
    let add_newer = |path: &str, name: &str| {
        let mut item = key(path, name);
        item["Layout"] = json!({"N": "2"});
        service.call("PutItem", json!({"Item": item}));
    };
    for (path, name, kind, text) in [
        ("core", "_lock", ErrorKind::ConfigInvalid, "data of Vault or OpenBao"),
        ("strongroom/locks", "core/lock", ErrorKind::Corrupt, "layout 2"),
        ("strongroom/commits", "head", ErrorKind::Corrupt, "use a newer version"),
    ] {
        add_newer(path, name);
        let before = items(&service);
        refused(service.storage_with(&[]).await, kind, text);
        if name == "head" {
            refused(storage.apply(op(), &[], &[put("a", "1")]).await, kind, text);
        }
        assert_eq!(items(&service), before);
        service.call("DeleteItem", json!({"Key": key(path, name)}));
    }
    // Vault was started on the table of this server by mistake.
    apply(&storage, &[put("a", "1")]).await;
    add_newer("core", "keyring");
    service.storage().await;

    service.call("DeleteTable", json!({}));
    refused(storage.health(op()).await, ErrorKind::Unavailable, "check the name of the table");
    let other = json!({
        "KeySchema": [{"AttributeName": "Path", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "Path", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    });
    service.call("CreateTable", other);
    refused(service.storage_with(&[]).await, ErrorKind::ConfigInvalid, "another primary key");
}

/// Nodes of other releases read these items, so a change needs a new layout.
#[tokio::test]
async fn the_items_have_layout_1() {
    let service = Service::start();
    let opened = open(&service.address(), &[]).await.unwrap();
    apply(&opened.storage.unwrap(), &[put("a/b", "1"), delete("c")]).await;
    let ttl = Duration::from_micros(1_500_001);
    opened.ha_lock.unwrap().acquire(op(), "core/lock", "me", ttl).await.unwrap().unwrap();
    let mut found = items(&service).as_array().unwrap().clone();
    for item in &mut found {
        assert!(item.as_object_mut().unwrap().remove("Version").unwrap()["B"].is_string());
    }
    found.sort_by_key(|item| (item["Path"].to_string(), item["Key"].to_string()));
    let commit = |key: &str| {
        json!({
            "Path": {"S": "strongroom/commits"}, "Key": {"S": key}, "Layout": {"N": "1"},
            "Number": {"N": "1"}, "Written": {"L": [{"S": "a/b"}]}, "Deleted": {"L": [{"S": "c"}]},
        })
    };
    let entry =
        json!({"Path": {"S": "strongroom/entries"}, "Key": {"S": "a/b"}, "Value": {"B": "MQ=="}});
    let lock = json!({
        "Path": {"S": "strongroom/locks"}, "Key": {"S": "core/lock"}, "Layout": {"N": "1"},
        "Owner": {"S": "me"}, "Milliseconds": {"N": "1501"},
    });
    assert_eq!(found, [commit("0001"), commit("head"), entry, lock]);
}

#[tokio::test]
async fn bad_settings_and_missing_permissions_are_explained() {
    let service = Service::start();
    for (name, value, text) in [
        ("table", "a/b", "\"table\" must be a name"),
        ("region", "eu.example.com/", "region must be a name"),
        ("endpoint", "ftp://127.0.0.1", "must be a URL"),
        ("billing_mode", "free", "PROVISIONED or PAY_PER_REQUEST"),
        ("read_capacity", "-1", "a whole number"),
        ("secret_key", "", "set both access_key and secret_key"),
        ("tls_ca_file", "missing.pem", "\"tls_ca_file\" names missing.pem"),
    ] {
        refused(service.storage_with(&[(name, value)]).await, ErrorKind::ConfigInvalid, text);
    }
    let denied = service.storage_with(&[("access_key", "reader")]).await;
    refused(denied, ErrorKind::PermissionDenied, "dynamodb:DescribeTable");
    let old_policy = service.storage_with(&[("access_key", "vault")]).await;
    refused(old_policy, ErrorKind::PermissionDenied, "dynamodb:ConditionCheckItem");
    let elsewhere = service.storage_with(&[("region", "eu-west-1")]).await;
    refused(elsewhere, ErrorKind::Unauthenticated, "the region");

    let (address, no_key) = (service.address(), [("access_key", ""), ("secret_key", "")]);
    refused(open(&address, &no_key).await, ErrorKind::ConfigInvalid, "there are no credentials");
    let variables = [("AWS_ACCESS_KEY_ID", "server"), ("AWS_SECRET_ACCESS_KEY", SECRET_KEY)];
    open_in(&address, &no_key, &variables).await.unwrap();
    let url = format!("http://{address}");
    // The closed proxy keeps the test away from AWS if the variable is ignored.
    let variables = [("AWS_ENDPOINT_URL", url.as_str()), ("HTTPS_PROXY", "http://127.0.0.1:1")];
    open_in(&address, &[("endpoint", "")], &variables).await.unwrap();
    let without_host = url.replace("127.0.0.1", "");
    open(&address, &[("endpoint", without_host.as_str())]).await.unwrap();
    assert!(open(&address, &[("ha_enabled", "false")]).await.unwrap().ha_lock.is_none());
}

#[tokio::test]
async fn the_certificate_of_the_endpoint_is_verified() {
    let authority = Authority::default();
    authority.issue("service", "root", "/CN=service", &["subjectAltName=IP:127.0.0.1"]);
    let [certificate, key, root] = ["service.pem", "service.key", "root.pem"]
        .map(|it| authority.path(it).display().to_string());
    let service = Emulation::start(PROGRAM, &[&certificate, &key]);
    // An endpoint without a scheme uses TLS.
    let address = service.address();
    let endpoint = ("endpoint", address.as_str());
    let error = refused(open(&address, &[endpoint]).await, ErrorKind::Unavailable, "certificate");
    assert!(!error.retryable);
    open(&address, &[endpoint, ("tls_ca_file", &root)]).await.unwrap();
    open_in(&address, &[endpoint], &[("AWS_CA_BUNDLE", &root)]).await.unwrap();
}
