//! Checks the manual's Kubernetes workloads with a real API server. No controller runs, so the test
//! logs in and reads the secret with the values of each manifest.

use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;

use super::{block, read_with_jwt, step, text, yaml};
use crate::{
    machines::kubernetes::Cluster,
    page::{self, Page},
    support::TestServer,
};

/// Follows the page on a new server. The caller shares its cluster, which is expensive to start.
pub(crate) async fn follow_the_manual(cluster: &Cluster) {
    let (server, _root) = TestServer::dev_with(cluster.mount.server.variables.clone()).await;
    let api = &cluster.api;
    let page = Page::read("docs/integrate/kubernetes.md")
        .replace("kubernetes.default.svc", &format!("127.0.0.1:{}", api.port()));
    let mut steps = page.steps("Set up Kubernetes authentication");
    steps.retain(|it| it.needs.as_deref() != Some("kubectl"));
    steps.push(step("rm .vault-token", ""));
    let manifest = |heading: &str| yaml(&block(&page, heading, "yaml"));
    let reads = [
        operator(api, &manifest("Sync with External Secrets Operator (ESO)")),
        injector(api, &manifest("Inject a Vault Agent sidecar")[0]),
        csi(api, &manifest("Mount a CSI volume")),
    ];
    steps.extend(reads.map(|command| step(&command, "prints: s3cret")));
    let default = read_with_jwt("kubernetes", "web", &api.token("apps", "web"), "secret/data/web");
    steps.push(step(&default, "fails: invalid audience"));
    page::run(&steps, &server);
}

/// Returns a token of a service account in the namespace of `object`.
fn token(api: &ApiServer, object: &Value, account: &Value, audience: &Value) -> String {
    let (namespace, account) = (text(&object["metadata"]["namespace"]), text(account));
    let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token");
    let response = api.call("POST", &path, &json!({"spec": {"audiences": [audience]}}));
    text(&response["status"]["token"]).to_owned()
}

/// Has the API server validate a pod, and returns a token of the pod's service account.
fn pod_token(api: &ApiServer, pod: &Value, audience: &Value) -> String {
    api.call("POST", "/api/v1/namespaces/apps/pods?dryRun=All&fieldValidation=Strict", pod);
    token(api, pod, &pod["spec"]["serviceAccountName"], audience)
}

/// Returns a command that reads the secret as External Secrets Operator does.
fn operator(api: &ApiServer, objects: &Value) -> String {
    let (store, secret) = (&objects[0], &objects[1]["spec"]);
    assert_eq!(secret["secretStoreRef"]["name"], store["metadata"]["name"]);
    let vault = &store["spec"]["provider"]["vault"];
    let auth = &vault["auth"]["kubernetes"];
    let account = &auth["serviceAccountRef"];
    let jwt = token(api, store, &account["name"], &account["audiences"][0]);
    let key = text(&secret["dataFrom"][0]["extract"]["key"]);
    let path = format!("{}/data/{key}", text(&vault["path"]));
    read_with_jwt(text(&auth["mountPath"]), text(&auth["role"]), &jwt, &path)
}

/// Returns a command that runs Vault's agent with the role and the template of a pod's annotations.
fn injector(api: &ApiServer, pod: &Value) -> String {
    let annotation =
        |name: &str| pod["metadata"]["annotations"][format!("vault.hashicorp.com/{name}")].clone();
    let volume = &pod["spec"]["volumes"][0];
    assert_eq!(annotation("agent-service-account-token-volume-name"), volume["name"]);
    let source = &volume["projected"]["sources"][0]["serviceAccountToken"];
    let jwt = pod_token(api, pod, &source["audience"]);
    let login = json!({"role": annotation("role"), "token_path": "jwt"});
    let template = annotation("agent-inject-template-app.conf");
    let config = json!({
        "auto_auth": {"method": [{"type": "kubernetes", "exit_on_err": true, "config": login}]},
        "template": [{"destination": "app.conf", "contents": template}],
    });
    format!(
        "printf %s {jwt} > jwt; printf %s '{config}' > agent.json; \
         vault agent -config=agent.json -exit-after-auth; cat app.conf"
    )
}

/// Returns a command that reads the secret as the CSI provider does.
fn csi(api: &ApiServer, objects: &Value) -> String {
    let (class, pod) = (&objects[0], &objects[1]);
    let attributes = &pod["spec"]["volumes"][0]["csi"]["volumeAttributes"];
    assert_eq!(attributes["secretProviderClass"], class["metadata"]["name"]);
    let parameters = &class["spec"]["parameters"];
    let jwt = pod_token(api, pod, &parameters["audience"]);
    let files = yaml(text(&parameters["objects"]));
    let (path, key) = (text(&files[0][0]["secretPath"]), text(&files[0][0]["secretKey"]));
    let read = read_with_jwt("kubernetes", text(&parameters["roleName"]), &jwt, path);
    format!("{read} | jq .data.data.{key}")
}
