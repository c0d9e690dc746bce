//! Tests of `service_registration "kubernetes"` on a single server.

use client::InitRequest;
use serde_json::json;
use testkit::kubernetes::ApiServer;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

use super::{ACTIVE, SEALED, labels, state};
use crate::support::{INMEM, TestServer, Variables, free_address};

async fn start(variables: Variables) -> TestServer {
    let config = format!("{INMEM}service_registration \"kubernetes\" {{}}");
    let server = TestServer::launch_at(free_address(), &config, "", variables);
    server.ready().await;
    server
}

#[tokio::test]
async fn a_server_outside_of_a_pod_starts_and_warns() {
    let mut server = start(vec![("VAULT_K8S_POD_NAME", "one".into())]).await;
    server.logged("does not run in a Kubernetes pod").await;
    assert!(server.stop().success());
    assert_eq!(server.log().matches("cannot label the pod").count(), 1);
}

pub(super) async fn labels_follow_the_node_after_faults(api: &ApiServer) {
    api.create_namespace("single");
    api.create_pod("single", "one", &json!({"app": "kept", "vault-active": "true"}));
    let mut variables = api.service_account("single", "server", &[]).variables();
    let relay = free_address();
    variables.push(("KUBERNETES_SERVICE_PORT", relay.rsplit(':').next().unwrap().to_owned()));
    variables.push(("VAULT_K8S_POD_NAME", "one".into()));
    let mut server = start(variables).await;

    // The node works while the API server is away.
    server.logged("cannot label the pod").await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let relay = tokio::spawn(forward(TcpListener::bind(relay).await.unwrap(), api.port()));
    server.logged("bind a Role that allows the verb").await;
    api.allow("single", "server", "patch");
    server.logged("the labels of the pod are up to date again").await;
    let version = server.client(None).health().await.unwrap().member("version").cloned().unwrap();
    let version = version.as_str().unwrap().replace('+', "-");
    let want = json!({
        "app": "kept", "vault-active": "true", "vault-initialized": "true", "vault-sealed": "false",
        "vault-perf-standby": "false", "vault-version": version,
        "openbao-active": "true", "openbao-initialized": "true", "openbao-sealed": "false",
        "openbao-perf-standby": "false", "openbao-version": version,
    });
    assert_eq!(labels(api, "single", "one"), want);

    let shows = |want| state(&labels(api, "single", "one")) == Some(want);
    server.client(Some(&keys.root_token)).write("sys/seal", &json!({})).await.unwrap();
    server.until("label its pod as sealed", async |_| shows(SEALED)).await;
    server.unseal(&keys).await;
    server.until("label its pod as active", async |_| shows(ACTIVE)).await;

    // `stop` blocks the thread of the relay, so the API server accepts the request and is silent.
    assert!(server.stop().success());
    assert!(server.log().contains("the pod may keep its labels"));
    relay.abort();
}

/// Passes all connections to a local port.
async fn forward(listener: TcpListener, port: u16) {
    while let Ok((mut client, _)) = listener.accept().await {
        let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
    }
}
