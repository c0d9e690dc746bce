//! Starts the emulation of DynamoDB, and tests a server on it.

use client::Client;
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::{emulation::Emulation, http};

use crate::support::{TestServer, Variables, cluster_listener, free_address, mount_kv};

const SECRET_KEY: &str = "test-secret-key-52ce";
/// The default table of Vault and of this server.
const TABLE: &str = "vault-dynamodb-backend";

/// moto behind the proxy that `plugins/storage-dynamodb/tests/proxy.py` describes.
pub(crate) struct Dynamodb(Emulation);

impl Dynamodb {
    pub(crate) fn start() -> Self {
        Self(Emulation::start("plugins/storage-dynamodb/tests/proxy.py", &[]))
    }

    /// Returns the address of the proxy, as `host:port`.
    pub(crate) fn address(&self) -> String {
        self.0.address()
    }

    /// Returns a stanza with the HA lock, and with the IAM policy of the manual.
    pub(crate) fn stanza(&self) -> String {
        self.stanza_for("server", "")
    }

    /// Returns a stanza with an access key of the proxy, and with further settings.
    pub(crate) fn stanza_for(&self, access_key: &str, more: &str) -> String {
        format!(
            "storage \"dynamodb\" {{\n endpoint = \"http://{}\"\n access_key = {access_key:?}\n \
             secret_key = {SECRET_KEY:?}\n ha_enabled = true\n {more}\n}}\n",
            self.0.address()
        )
    }

    /// Sends a request to the proxy.
    pub(crate) fn control(&self, path: &str, body: &Value) -> Value {
        let line = format!("POST /{path}");
        let (status, body) = http::call(&self.0.address(), &line, "", body).unwrap();
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// Returns the names of all tables.
    pub(crate) fn tables(&self) -> Value {
        self.control("call/ListTables", &json!({}))["TableNames"].take()
    }

    /// Returns all items of the default table.
    pub(crate) fn dump(&self) -> Vec<Value> {
        let (mut items, mut request) = (Vec::new(), json!({"TableName": TABLE}));
        loop {
            let mut page = self.control("call/Scan", &request);
            items.append(page["Items"].as_array_mut().unwrap());
            let Some(last) = page.get("LastEvaluatedKey") else { return items };
            request["ExclusiveStartKey"] = last.clone();
        }
    }

    /// Creates the default table with these items.
    pub(crate) fn load(&self, items: &[Value]) {
        let key = |name, role| json!({"AttributeName": name, "KeyType": role});
        let text = |name| json!({"AttributeName": name, "AttributeType": "S"});
        let table = json!({
            "TableName": TABLE,
            "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [key("Path", "HASH"), key("Key", "RANGE")],
            "AttributeDefinitions": [text("Path"), text("Key")],
        });
        self.control("call/CreateTable", &table);
        for item in items {
            self.control("call/PutItem", &json!({"TableName": TABLE, "Item": item}));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn large_work_fits_into_transactions() {
    let dynamodb = Dynamodb::start();
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(&dynamodb.stanza(), &cluster_listener()).await;
    mount_kv(&root).await;
    let (paths, secret) = ((0..120).map(|n| format!("kv/many/{n}")), json!({"n": 1}));
    let paths: Vec<String> = paths.collect();
    for written in join_all(paths.iter().map(|path| root.write(path, &secret))).await {
        written.unwrap();
    }
    for number in 0..12 {
        root.write(&format!("kv/large/{number}"), &json!({"text": "x".repeat(390 << 10)}))
            .await
            .unwrap();
    }
    let error = root.write("kv/large", &json!({"text": "x".repeat(400 << 10)})).await.unwrap_err();
    assert!(error.to_string().contains("too large"), "{error}");

    server.restart().await;
    server.unseal(&keys).await;
    assert_eq!(root.list("kv/many").await.unwrap().len(), paths.len());
    root.send(&client::ApiRequest::delete("sys/mounts/kv")).await.unwrap().check().unwrap();
    let is_secret = |item: &Value| item["Key"]["S"].as_str().unwrap().contains("/many/");
    server.until("delete the secrets", async |_| !dynamodb.dump().iter().any(is_secret)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_variables_of_vault_replace_settings() {
    let dynamodb = Dynamodb::start();
    let variables: Variables = vec![
        ("AWS_DYNAMODB_TABLE", "named".to_owned()),
        ("AWS_DYNAMODB_ENDPOINT", format!("http://{}", dynamodb.0.address())),
        ("AWS_REGION", "eu-west-1".to_owned()),
        ("AWS_DYNAMODB_REGION", "us-east-1".to_owned()),
        ("AWS_DYNAMODB_WRITE_CAPACITY", "7".to_owned()),
        ("AWS_DYNAMODB_ALLOW_UPDATES", "true".to_owned()),
        ("AWS_ACCESS_KEY_ID", "server".to_owned()),
        ("AWS_SECRET_ACCESS_KEY", SECRET_KEY.to_owned()),
    ];
    let stanza = "storage \"dynamodb\" {\n table = \"other\"\n endpoint = \"127.0.0.1:1\"\n}\n";
    let server = TestServer::launch_at(free_address(), stanza, "", variables);
    server.logged("the table named has fewer than 25 read or write units").await;
    server.logged("\"dynamodb_allow_updates\" has no effect").await;
    assert_eq!(dynamodb.tables(), json!(["named"]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_active_node_steps_down_while_dynamodb_throttles_or_fails() {
    let dynamodb = Dynamodb::start();
    let config = format!("{}ha_lock_ttl = 4\n", dynamodb.stanza());
    let (server, root, _) = TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    mount_kv(&root).await;
    for fault in ["throttle", "error"] {
        root.write("kv/a", &json!({"fault": fault})).await.unwrap();
        let faults = ["GetItem", "PutItem", "TransactGetItems", "TransactWriteItems", "Query"]
            .map(|action| json!({"action": action, "fault": fault, "times": 1 << 30}));
        dynamodb.control("faults", &json!(faults));
        let is_passive = async |client: &Client| {
            client.health().await.is_ok_and(|reply| reply.status.as_u16() != 200)
        };
        server.until("step down", is_passive).await;
        dynamodb.control("faults", &json!([]));
        server.active().await;
        assert_eq!(root.read("kv/a").await.unwrap().unwrap().data().unwrap()["fault"], fault);
    }
}
