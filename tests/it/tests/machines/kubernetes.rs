//! Tests of the auth method `kubernetes` with a real API server.

use std::{fs, net::TcpListener, process::Command};

use serde_json::{Value, json};
use testkit::{
    emulation::python,
    http::scripted,
    kubernetes::{Account, ApiServer},
};

use super::{Answer, Mount, closed_proxy, merged};
use crate::support::binary;

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
/// A Python program that signs claims with ES256. Its arguments are the key file and the claims.
const SIGN: &str = r#"
import base64, sys
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils
encode = lambda data: base64.urlsafe_b64encode(data).decode().rstrip("=")
text = encode(b'{"alg":"ES256"}') + "." + encode(sys.argv[2].encode())
key = serialization.load_pem_private_key(open(sys.argv[1], "rb").read(), None)
numbers = utils.decode_dss_signature(key.sign(text.encode(), ec.ECDSA(hashes.SHA256())))
print(text + "." + encode(b"".join(n.to_bytes(32, "big") for n in numbers)))
"#;

/// A cluster with the accounts `apps/web` and `apps/server`, and a server in a pod of the latter.
pub(crate) struct Cluster {
    pub(crate) api: ApiServer,
    pub(crate) mount: Mount,
    web: Account,
}

impl Cluster {
    pub(crate) async fn start() -> Self {
        let api = ApiServer::start();
        api.create_namespace("apps");
        let [web, server] = ["web", "server"].map(|name| api.service_account("apps", name, &[]));
        let mount = Mount::start("kubernetes", &closed_proxy().0, server.variables()).await;
        let cluster = Self { api, mount, web };
        // This is the binding that Vault's Helm chart creates.
        cluster.bind(
            "server",
            "system:auth-delegator",
            ("authentication.k8s.io", "tokenreviews", "create"),
        );
        cluster.configure(json!({})).await;
        cluster.role("web", json!({})).await;
        cluster
    }

    /// Gives a cluster role to an account, and waits until it has one of the role's rights.
    fn bind(&self, account: &str, role: &str, right: (&str, &str, &str)) {
        let binding = json!({
            "metadata": {"name": format!("{account}-{role}")},
            "roleRef": {"kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": "apps"}],
        });
        self.api.call("POST", &format!("{RBAC}/clusterrolebindings"), &binding);
        self.api.await_right(&format!("system:serviceaccount:apps:{account}"), right);
    }

    /// Allows the server to read objects of a kind.
    pub(crate) fn allow_reading(&self, resource: &str) {
        let rules = json!([{"apiGroups": [""], "resources": [resource], "verbs": ["get"]}]);
        let role = json!({"metadata": {"name": resource}, "rules": rules});
        self.api.call("POST", &format!("{RBAC}/clusterroles"), &role);
        self.bind("server", resource, ("", resource, "get"));
    }

    async fn configure(&self, changes: Value) {
        let host = json!({"kubernetes_host": format!("https://127.0.0.1:{}", self.api.port())});
        self.mount.write("config", merged(host, &changes)).await;
    }

    async fn role(&self, name: &str, changes: Value) {
        let role = json!({"bound_service_account_names": "web", "bound_service_account_namespaces": "apps"});
        self.mount.write(&format!("role/{name}"), merged(role, &changes)).await;
    }

    pub(crate) async fn login(&self, role: &str, jwt: &str) -> Answer {
        self.mount.login(role, json!({ "jwt": jwt })).await
    }

    /// Returns a token of `web` as External Secrets and the Vault Secrets Operator request it.
    fn token_for(&self, audience: &str) -> String {
        let spec = json!({"spec": {"audiences": [audience], "expirationSeconds": 600}});
        let path = "/api/v1/namespaces/apps/serviceaccounts/web/token";
        self.api.call("POST", path, &spec)["status"]["token"].as_str().unwrap().to_owned()
    }

    /// Returns a token with these claims and a signature of the cluster's key.
    pub(crate) fn sign(&self, claims: &Value) -> String {
        let key = self.api.kubeconfig().with_file_name("admin.key");
        let mut command = Command::new(python());
        let output = command.args(["-c", SIGN]).arg(key).arg(claims.to_string()).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.web.folder().join(name)).unwrap()
    }
}

#[tokio::test]
async fn service_accounts_log_in() {
    let cluster = Cluster::start().await;
    crate::integrate::kubernetes::follow_the_manual(&cluster).await;
    with_each_client(&cluster).await;
    within_the_bounds_of_a_role(&cluster).await;
    with_the_token_of_a_secret(&cluster).await;
    with_a_selector(&cluster).await;
    with_annotations(&cluster).await;
    with_keys_and_an_issuer(&cluster).await;
    with_each_reviewer(&cluster).await;
}

async fn with_each_client(cluster: &Cluster) {
    let (mount, file) = (&cluster.mount, cluster.web.folder().join("token"));
    let auth = cluster.login("WEB", &format!("{}\r\n", cluster.file("token"))).await.auth();
    let account =
        cluster.api.call("GET", "/api/v1/namespaces/apps/serviceaccounts/web", &Value::Null);
    let expected = json!({
        "role": "web",
        "service_account_name": "web",
        "service_account_namespace": "apps",
        "service_account_secret_name": "",
        "service_account_uid": account["metadata"]["uid"],
    });
    assert_eq!(auth["metadata"], expected);
    assert_eq!(mount.alias(&auth).await["name"], account["metadata"]["uid"]);
    assert_eq!(mount.run_agent(json!({"role": "web", "token_path": file})).await, expected);
    let line = format!("write -field=token auth/kubernetes/login role=web jwt=@{}", file.display());
    assert_eq!(mount.run("vault", &line).await, expected);
    let line =
        format!("login -token-only -method=kubernetes role=web token_path={}", file.display());
    assert_eq!(mount.run(binary(), &line).await, expected);
    cluster.role("own", json!({"bound_service_account_names": "server"})).await;
    let own = mount.run(binary(), "login -token-only -method=kubernetes role=own").await;
    assert_eq!(own["service_account_name"], "server");
}

async fn within_the_bounds_of_a_role(cluster: &Cluster) {
    let (names, namespaces) = ("bound_service_account_names", "bound_service_account_namespaces");
    let jwt = cluster.token_for("strongroom");
    for (changes, refusal) in [
        (json!({names: "*", namespaces: "*", "audience": "strongroom"}), ""),
        (json!({names: "db,w*b", namespaces: "*p*s"}), ""),
        (json!({names: "we,*e,web*b"}), "service account name not authorized"),
        (json!({namespaces: "app,apps-*"}), "namespace not authorized"),
        (json!({"audience": "other"}), "invalid audience"),
    ] {
        cluster.role("bound", changes).await;
        let answer = cluster.login("bound", &jwt).await;
        if refusal.is_empty() { drop(answer.auth()) } else { answer.refused(403, refusal) }
    }
    // The claims of one account with the signature of another.
    let other = cluster.api.token("apps", "server");
    let mixed =
        format!("{}.{}", jwt.rsplit_once('.').unwrap().0, other.rsplit_once('.').unwrap().1);
    for jwt in [mixed.as_str(), "text"] {
        cluster.login("web", jwt).await.refused(403, "permission denied");
    }
    cluster.login("unknown", &jwt).await.refused(400, "invalid role name \"unknown\"");
}

/// The API server has no controller that would fill the Secret.
async fn with_the_token_of_a_secret(cluster: &Cluster) {
    let account =
        cluster.api.call("GET", "/api/v1/namespaces/apps/serviceaccounts/web", &Value::Null);
    let jwt = cluster.sign(&json!({
        "iss": "kubernetes/serviceaccount",
        "sub": "system:serviceaccount:apps:web",
        "kubernetes.io/serviceaccount/namespace": "apps",
        "kubernetes.io/serviceaccount/secret.name": "old",
        "kubernetes.io/serviceaccount/service-account.name": "web",
        "kubernetes.io/serviceaccount/service-account.uid": account["metadata"]["uid"],
    }));
    let secret = json!({"metadata": {"name": "old"}, "stringData": {"token": jwt}});
    cluster.api.call("POST", "/api/v1/namespaces/apps/secrets", &secret);
    let auth = cluster.login("web", &jwt).await.auth();
    assert_eq!(auth["metadata"]["service_account_secret_name"], "old");
}

async fn with_a_selector(cluster: &Cluster) {
    let (jwt, path) = (cluster.file("token"), "/api/v1/namespaces/apps");
    let choose = async |selector: &str| {
        let role = json!({
            "bound_service_account_namespaces": [],
            "bound_service_account_namespace_selector": selector,
        });
        cluster.role("chosen", role).await;
        cluster.login("chosen", &jwt).await
    };
    cluster.api.call("PATCH", path, &json!({"metadata": {"labels": {"team": "a"}}}));
    choose("matchLabels: {team: a}").await.refused(403, "needs the verb get on namespaces");
    cluster.allow_reading("namespaces");
    choose(r#"{"matchLabels": {"team": "b"}}"#).await.refused(403, "namespace not authorized");
    for (operator, is_met) in [
        ("In, values: [a]", true),
        ("NotIn, values: [a]", false),
        ("Exists", true),
        ("DoesNotExist", false),
    ] {
        let answer =
            choose(&format!("matchExpressions:\r\n- {{key: team, operator: {operator}}}")).await;
        assert_eq!(answer.0, if is_met { 200 } else { 403 }, "{operator}: {answer:?}");
    }
    let auth = choose(r#"{"matchLabels": {"team": "a"}}"#).await.auth();
    cluster.mount.renew(&auth).await.auth();
    cluster.api.call("PATCH", path, &json!({"metadata": {"labels": {"team": null}}}));
    cluster.mount.renew(&auth).await.refused(403, "namespace not authorized");
}

async fn with_annotations(cluster: &Cluster) {
    let annotate = |key: &str| {
        let annotations =
            json!({format!("vault.hashicorp.com/alias-metadata-{key}"): "x", "a": "b"});
        let path = "/api/v1/namespaces/apps/serviceaccounts/web";
        cluster.api.call("PATCH", path, &json!({"metadata": {"annotations": annotations}}));
    };
    cluster.allow_reading("serviceaccounts");
    cluster.configure(json!({"use_annotations_as_alias_metadata": true})).await;
    cluster.role("named", json!({"alias_name_source": "serviceaccount_name"})).await;
    cluster.role("named", json!({"alias_name_source": ""})).await;
    annotate("tier");
    let auth = cluster.login("named", &cluster.file("token")).await.auth();
    let alias = cluster.mount.alias(&auth).await;
    let facts = [&alias["name"], &alias["metadata"]["tier"], &alias["metadata"]["a"]];
    assert_eq!(json!(facts), json!(["apps/web", "x", null]));
    annotate("service_account_namespace");
    cluster.login("named", &cluster.file("token")).await.refused(400, "is reserved");
}

async fn with_keys_and_an_issuer(cluster: &Cluster) {
    let signer = fs::read_to_string(cluster.api.kubeconfig().with_file_name("admin.crt")).unwrap();
    let (jwt, other) =
        (cluster.file("token"), rcgen::KeyPair::generate().unwrap().public_key_pem());
    cluster.configure(json!({"pem_keys": [other, signer]})).await;
    cluster.login("web", &jwt).await.auth();
    cluster.configure(json!({"pem_keys": [other]})).await;
    cluster.login("web", &jwt).await.refused(403, "permission denied");
    let issuer = json!({"issuer": "test", "disable_iss_validation": false, "pem_keys": ""});
    cluster.configure(issuer).await;
    cluster.login("web", &jwt).await.auth();
    cluster.configure(json!({"issuer": "other", "disable_iss_validation": false})).await;
    cluster.login("web", &jwt).await.refused(403, "invalid issuer");
    cluster.configure(json!({"disable_iss_validation": true})).await;
}

async fn with_each_reviewer(cluster: &Cluster) {
    let outside =
        json!({"disable_local_ca_jwt": true, "kubernetes_ca_cert": cluster.file("ca.crt")});
    let (jwt, reviewer) = (cluster.file("token"), cluster.api.token("apps", "server"));
    cluster.configure(merged(outside.clone(), &json!({"token_reviewer_jwt": reviewer}))).await;
    cluster.login("web", &jwt).await.auth();
    let shown = cluster.mount.read("config").await;
    assert!(shown["token_reviewer_jwt_set"] == true && !shown.to_string().contains(&reviewer));
    cluster.configure(outside).await;
    cluster.login("web", &jwt).await.refused(403, "needs the cluster role system:auth-delegator");
    cluster.bind(
        "web",
        "system:auth-delegator",
        ("authentication.k8s.io", "tokenreviews", "create"),
    );
    cluster.login("web", &jwt).await.auth();
    cluster.configure(json!({"disable_local_ca_jwt": true, "kubernetes_ca_cert": ""})).await;
    cluster.login("web", &jwt).await.refused(502, "certificate");
}

#[tokio::test]
async fn wrong_settings_are_not_stored_and_a_silent_cluster_delays_only_its_logins() {
    let folder = tempfile::TempDir::new().unwrap();
    let variables =
        vec![("STRONGROOM_K8S_SERVICE_ACCOUNT_DIRECTORY", folder.path().display().to_string())];
    let mount = Mount::start("kubernetes", &closed_proxy().0, variables).await;
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let host = format!("http://{}", silent.local_addr().unwrap());
    let config = json!({"kubernetes_host": host, "disable_local_ca_jwt": true});
    let role = json!({"bound_service_account_names": "a", "bound_service_account_namespaces": "b"});
    let selector = "bound_service_account_namespace_selector";
    let expression = format!("{{key: a, operator: In, values: [{}a]}}", "a,".repeat(1000));
    let nested = format!("matchExpressions: [&e {expression}{}]", ", *e".repeat(100));
    for (path, changes, text) in [
        ("config", json!({"kubernetes_host": ""}), "no host provided"),
        ("config", json!({"kubernetes_host": "ftp://127.0.0.1"}), "kubernetes_host must be"),
        ("config", json!({"disable_local_ca_jwt": false}), "outside a pod"),
        ("config", json!({"kubernetes_ca_cert": "text"}), "kubernetes_ca_cert asks for TLS"),
        (
            "config",
            json!({"kubernetes_host": host.replace("http:", "https:"), "kubernetes_ca_cert": "text"}),
            "cannot use the CA certificates",
        ),
        ("config", json!({"pem_keys": "text"}), "pem_keys"),
        ("config", json!({"token_reviewer_jwt": "a\nb"}), "token_reviewer_jwt"),
        ("role/a", json!({"bound_service_account_names": ""}), "can not be empty"),
        ("role/a", json!({"bound_service_account_namespaces": "*,a"}), "can not mix"),
        ("role/a", json!({"alias_name_source": "x"}), "alias_name_source"),
        ("role/a", json!({selector: nested}), "expand to more than 2 MiB"),
        ("role/a", json!({selector: "{}"}), "needs matchLabels"),
        ("role/a", json!({selector: "matchLabel: {a: b}"}), "unknown field"),
        (
            "role/a",
            json!({selector: "matchExpressions: [{key: a, operator: NotIn}]"}),
            "need values",
        ),
    ] {
        let valid = if path == "config" { &config } else { &role };
        mount.try_write(path, merged(valid.clone(), &changes)).await.refused(400, text);
        assert_eq!(mount.read(path).await, Value::Null);
    }
    mount.write("config", config).await;
    mount.write("role/a", role).await;
    let login = mount.login("a", json!({"jwt": unsigned_token()}));
    let meanwhile = async {
        let connection = tokio::task::spawn_blocking(move || silent.accept()).await.unwrap();
        assert_eq!(mount.read("role/a").await["alias_name_source"], "serviceaccount_uid");
        mount.delete("role/A").await;
        drop(connection);
    };
    tokio::join!(login, meanwhile).0.refused(502, "http://127.0.0.1");
    assert_eq!(mount.read("role/a").await, Value::Null);
}

/// Returns a token of the account `b/a` that only a scripted API server accepts.
pub(super) fn unsigned_token() -> String {
    let account = json!({"namespace": "b", "serviceaccount": {"name": "a", "uid": "1"}});
    let parts = [json!({"alg": "ES256"}), json!({"kubernetes.io": account}), json!("signature")];
    let encode = |part: Value| {
        base64::Engine::encode(&base64::prelude::BASE64_URL_SAFE_NO_PAD, part.to_string())
    };
    parts.map(encode).join(".")
}

#[tokio::test]
async fn throttling_delays_a_login_and_an_outage_ends_no_token() {
    let user = json!({"username": "system:serviceaccount:b:a", "uid": "1"});
    let valid = json!({"status": {"authenticated": true, "user": user}}).to_string();
    let (host, _) =
        scripted(&[("429", ""), ("201", &valid), ("201", r#"{"status": {}}"#)]).unwrap();
    let mount = Mount::start("kubernetes", &closed_proxy().0, Vec::new()).await;
    mount.write("config", json!({"kubernetes_host": host, "disable_local_ca_jwt": true})).await;
    let role = json!({"bound_service_account_names": "a", "bound_service_account_namespaces": "b"});
    mount.write("role/a", role).await;
    let auth = mount.login("a", json!({"jwt": unsigned_token()})).await.auth();
    mount.renew(&auth).await.refused(403, "permission denied");
    // The API server has stopped after its last response.
    mount.renew(&auth).await.auth();
    mount.server.logged("renews a token without a check of its account").await;
    mount.write("role/a", json!({"bound_service_account_names": "other"})).await;
    mount.renew(&auth).await.refused(403, "name not authorized");
}
