//! Tests of the client against a real API server.

#![cfg(test)]

use std::{collections::BTreeMap, fs};

use kubernetes::{Client, Pod, PodPort, Selectors};
use plugin_api::Result;
use serde_json::json;
use testkit::kubernetes::{Account, ApiServer};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
};

fn with_variables(variables: &[(&str, String)]) -> Result<Client> {
    Client::in_cluster(kubernetes::Resolver::Standard, &|name| {
        variables.iter().find(|it| it.0 == name).map(|it| it.1.clone())
    })
}

fn in_cluster(account: &Account) -> Client {
    with_variables(&account.variables()).unwrap()
}

async fn names(client: &Client, labels: &str, fields: &str) -> Result<Vec<String>> {
    let pods = client.list_pods("a", &Selectors { labels, fields }).await?;
    Ok(pods.into_iter().map(|pod| pod.name).collect())
}

#[track_caller]
fn assert_fails<T>(result: Result<T>, want: &str) {
    let error = result.err().expect(want);
    assert!(error.message.contains(want) && !error.retryable, "{want}: {error:?}");
}

#[test]
fn incomplete_settings_of_a_pod_are_explained() {
    let folder = tempfile::tempdir().unwrap();
    let host = ("KUBERNETES_SERVICE_HOST", "127.0.0.1".to_owned());
    let port = |port: &str| ("KUBERNETES_SERVICE_PORT", port.to_owned());
    let files = ("STRONGROOM_K8S_SERVICE_ACCOUNT_DIRECTORY", folder.path().display().to_string());
    assert_fails(with_variables(&[]), "KUBERNETES_SERVICE_HOST is not set");
    assert_fails(with_variables(&[host.clone(), port("x")]), "must be a port number");
    assert_fails(with_variables(&[host, port("1"), files]), "automountServiceAccountToken");
}

#[tokio::test]
async fn no_pods_are_listed_before_the_time_in_retry_after() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    let config = json!({
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": server}}],
        "users": [{"name": "a", "user": {}}],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, config.to_string()).unwrap();
    let client =
        Client::from_kubeconfig(kubernetes::Resolver::Standard, file.path(), &|_| None).unwrap();
    tokio::spawn(async move {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        while stream.read_line(&mut String::new()).await.unwrap() > 2 {}
        stream.write_all(b"HTTP/1.1 429 Busy\r\nretry-after: 300\r\n\r\n").await.unwrap();
    });
    for want in ["status 429 Too Many Requests; try again later", "Retry-After"] {
        let error = names(&client, "", "").await.unwrap_err();
        assert!(error.message.contains(want), "{error}");
    }
}

/// The parts share one API server, because its start takes seconds.
#[tokio::test]
async fn the_client_works_with_a_real_api_server() {
    let api = ApiServer::start();
    api.create_namespace("a");
    api.create_pod("a", "one", &json!({"app": "x"}));
    api.create_pod("a", "two", &json!({"app": "y"}));
    let account = api.service_account("a", "full", &["list", "patch"]);
    let client = in_cluster(&account);
    assert_eq!(client.namespace(), Some("a"));
    pods_are_selected_and_labelled(&api, &client).await;
    refusals_are_explained(&api, &client).await;
    for path in [account.kubeconfig(), api.kubeconfig()] {
        let client =
            Client::from_kubeconfig(kubernetes::Resolver::Standard, &path, &|_| None).unwrap();
        assert_eq!(names(&client, "", "").await.unwrap(), ["one", "two"]);
    }
    // The kubelet replaces the token while the client exists.
    let (file, token) = (account.folder().join("token"), api.token("a", "full"));
    fs::write(&file, "expired").unwrap();
    assert_fails(names(&client, "", "").await, "check that the credentials are valid");
    fs::write(&file, token + "\n").unwrap();
    // The list has more than one page.
    for number in 0..100 {
        api.create_pod("a", &format!("pod-{number}"), &json!({}));
    }
    let all = names(&client, "", "").await.unwrap();
    assert_eq!((all.len(), all.last().unwrap().as_str()), (102, "two"));
}

async fn pods_are_selected_and_labelled(api: &ApiServer, client: &Client) {
    let status = json!({
        "phase": "Running", "podIP": "127.0.0.2", "hostIP": "127.0.0.3",
        "conditions": [{"type": "Initialized", "status": "True"}, {"type": "Ready", "status": "False"}],
    });
    api.set_pod_status("a", "one", &status);
    assert_eq!(names(client, "app in (y, z),!other", "").await.unwrap(), ["two"]);
    assert_eq!(names(client, "app=z", "").await.unwrap(), [""; 0]);
    client.set_pod_labels("a", "one", &BTreeMap::from([("new", "1".into())])).await.unwrap();
    let running = Selectors { fields: "status.phase=Running", ..Selectors::default() };
    let want = Pod {
        name: "one".into(),
        labels: BTreeMap::from([("app".into(), "x".into()), ("new".into(), "1".into())]),
        annotations: BTreeMap::new(),
        phase: "Running".into(),
        ready: Some(false),
        pod_ip: Some("127.0.0.2".into()),
        host_ip: Some("127.0.0.3".into()),
        ports: vec![PodPort { name: Some("api".into()), container_port: 8200, host_port: None }],
    };
    assert_eq!(client.list_pods("a", &running).await.unwrap(), [want]);
}

async fn refusals_are_explained(api: &ApiServer, client: &Client) {
    let labels = BTreeMap::new();
    let weak = in_cluster(&api.service_account("a", "weak", &["get"]));
    assert_fails(names(&weak, "", "").await, "allows the verb \"list\"");
    assert_fails(weak.set_pod_labels("a", "one", &labels).await, "allows the verb \"patch\"");
    assert_fails(client.set_pod_labels("a", "gone", &labels).await, "pods \"gone\" not found");
    assert_fails(client.set_pod_labels("a", "one/status", &labels).await, "is not the name");
    assert_fails(client.list_pods("..", &Selectors::default()).await, "is not the name");
    assert_fails(names(client, "", "colour=red").await, "field label not supported");
}
