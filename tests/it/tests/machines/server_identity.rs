//! Tests of the setting that keeps the server's cloud and pod identity from mounts in namespaces.

use std::{fs, sync::mpsc::Receiver};

use client::{ApiRequest, Client};
use serde_json::{Value, json};
use testkit::{authority::Authority, http::scripted};

use super::{Answer, Mount, closed_proxy, kubernetes::unsigned_token};
use crate::support::{FILE, TestServer};

const SETTING: &str = "disable_server_identity_in_namespaces";
/// The session token of AWS, and the token of the pod.
const CANARY: &str = "token-of-the-server";

/// A client, and the service to which all its mounts send their requests.
struct Tenants {
    root: Client,
    url: String,
    heads: Receiver<String>,
}

impl Tenants {
    async fn post(&self, path: &str, body: Value) -> Answer {
        Mount::send(&self.root, ApiRequest::post(path, body)).await
    }

    async fn write(&self, path: &str, body: Value) {
        let answer = self.post(path, body).await;
        assert!(answer.0 < 300, "{path}: {answer:?}");
    }

    async fn configure(&self, namespace: &str) {
        let pods =
            json!({"bound_service_account_names": "*", "bound_service_account_namespaces": "*"});
        for (path, body) in [
            ("sys/auth/aws", json!({"type": "aws"})),
            ("sys/auth/kubernetes", json!({"type": "kubernetes"})),
            ("auth/aws/config/client", json!({"iam_endpoint": self.url, "sts_endpoint": self.url})),
            ("auth/kubernetes/config", json!({"kubernetes_host": self.url})),
            ("auth/kubernetes/role/a", pods),
        ] {
            self.write(&format!("{namespace}{path}"), body).await;
        }
    }

    /// Makes both mounts call the service. Reports for each call whether it has the server's token.
    async fn calls(&self, namespace: &str) -> Vec<bool> {
        let role = json!({"bound_iam_principal_arn": "arn:aws:iam::123456789012:role/a"});
        self.post(&format!("{namespace}auth/aws/role/a"), role).await;
        let login = json!({"role": "a", "jwt": unsigned_token()});
        self.post(&format!("{namespace}auth/kubernetes/login"), login).await;
        self.heads.try_iter().map(|head| head.contains(CANARY)).collect()
    }
}

#[tokio::test]
async fn mounts_in_namespaces_need_their_own_credentials() {
    let allowed = format!("{SETTING} = false\n");
    let (mut server, root, keys) = TestServer::unsealed(&format!("{FILE}{allowed}")).await;
    let (url, heads) = scripted(&[("403", ""); 9]).unwrap();
    fs::write(server.folder().join("token"), CANARY).unwrap();
    fs::write(server.folder().join("ca.crt"), Authority::default().pem(&["root"])).unwrap();
    let (folder, proxy) = (server.folder().display().to_string(), closed_proxy().0);
    server.variables.extend([
        ("STRONGROOM_K8S_SERVICE_ACCOUNT_DIRECTORY", folder),
        ("AWS_ACCESS_KEY_ID", "key".to_owned()),
        ("AWS_SECRET_ACCESS_KEY", "secret".to_owned()),
        ("AWS_SESSION_TOKEN", CANARY.to_owned()),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", proxy.clone()),
        ("AZURE_POD_IDENTITY_AUTHORITY_HOST", proxy.clone()),
        ("HTTPS_PROXY", proxy),
    ]);
    server.restart().await;
    server.unseal(&keys).await;
    let tenants = Tenants { root, url, heads };
    tenants.write("sys/namespaces/team", json!({})).await;
    for namespace in ["", "team/"] {
        tenants.configure(namespace).await;
    }
    assert_eq!(tenants.calls("team/").await, [true; 2]);

    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config.replace(&allowed, "")).unwrap();
    server.restart().await;
    server.unseal(&keys).await;
    tenants.write("team/sys/auth/aws/tune", json!({"max_lease_ttl": 60})).await;
    assert_eq!(tenants.calls("team/").await, [true; 0]);
    assert_eq!(tenants.calls("").await, [true; 2]);
    writes_name_the_remedy(&tenants).await;
    assert_eq!(tenants.calls("team/").await, [false; 2]);
    tenants.write("team/sys/mounts/db", json!({"type": "database"})).await;
    let socket = format!("a@unix({}/socket)/", server.folder().display());
    let connection = json!({"plugin_name": "mysql-database-plugin", "connection_url": socket});
    tenants.post("team/db/config/a", connection).await.refused(400, "not a Unix socket");
}

async fn writes_name_the_remedy(tenants: &Tenants) {
    tenants.write("team/sys/auth/azure", json!({"type": "azure"})).await;
    let placed = json!({"bound_service_principal_ids": "a", "bound_resource_groups": "a"});
    for (path, body, remedy) in [
        ("aws/role/b", json!({"bound_iam_principal_arn": "*"}), "set access_key"),
        ("aws/config/client", json!({"access_key": "a", "secret_key": "b"}), ""),
        ("kubernetes/config", json!({"kubernetes_host": tenants.url}), "set token_reviewer_jwt"),
        (
            "kubernetes/config",
            json!({"kubernetes_host": tenants.url, "token_reviewer_jwt": "a"}),
            "",
        ),
        ("azure/config", json!({"tenant_id": "a", "resource": "b"}), ""),
        ("azure/role/a", placed.clone(), "set client_id and client_secret"),
        ("azure/config", json!({"client_id": "a", "client_secret": "b"}), ""),
        ("azure/role/a", placed, ""),
        ("azure/config", json!({"client_secret": " "}), "set client_id and client_secret"),
    ] {
        let path = format!("team/auth/{path}");
        match remedy {
            "" => tenants.write(&path, body).await,
            _ => tenants.post(&path, body).await.refused(400, &format!("({SETTING}); {remedy}")),
        }
    }
}
