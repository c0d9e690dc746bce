//! Opens the provider with the permissions that the manual lists.

use std::{sync::Arc, time::Duration};

use plugin_api::{HaLock, Op, Provider, Result, Settings};
use serde_json::{Value, json};
use storage_kubernetes::KubernetesProvider;
use testkit::kubernetes::{Account, ApiServer};

pub(crate) const NAMESPACE: &str = "secrets";

pub(crate) fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

/// Opens the lock with settings and environment variables.
pub(crate) async fn open(
    settings: &[(&str, &str)],
    variables: Vec<(&'static str, String)>,
) -> Result<Arc<dyn HaLock>> {
    let lookup = move |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.clone());
    let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let opened = KubernetesProvider::new(Arc::new(lookup)).open(Settings::new(settings)).await?;
    Ok(opened.ha_lock.unwrap())
}

/// Starts an API server with the Role and the RoleBinding of the manual, and returns their account.
pub(crate) fn start() -> (ApiServer, Account) {
    let api = ApiServer::start();
    api.create_namespace(NAMESPACE);
    let account = api.service_account(NAMESPACE, "strongroom", &[]);
    let page = include_str!("../../../../docs/reference/storage/kubernetes.md");
    let yaml = page.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    for (document, resource) in yaml.split("---\n").zip(["roles", "rolebindings"]) {
        create(&api, resource, &serde_norway::from_str(document).unwrap());
    }
    wait_for_permission(&api, "strongroom", "get");
    (api, account)
}

/// Creates an account that may use only these verbs on Leases.
pub(crate) fn account(api: &ApiServer, name: &str, verbs: &[&str]) -> Account {
    let account = api.service_account(NAMESPACE, name, &[]);
    let rule =
        json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": verbs});
    create(api, "roles", &json!({"metadata": {"name": name}, "rules": [rule]}));
    let binding = json!({
        "metadata": {"name": name},
        "roleRef": {"kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name}],
    });
    create(api, "rolebindings", &binding);
    wait_for_permission(api, name, verbs[0]);
    account
}

fn create(api: &ApiServer, resource: &str, object: &Value) {
    let path = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{NAMESPACE}/{resource}");
    api.call("POST", &path, object);
}

fn wait_for_permission(api: &ApiServer, account: &str, verb: &str) {
    let review = json!({"spec": {
        "user": format!("system:serviceaccount:{NAMESPACE}:{account}"),
        "resourceAttributes": {
            "namespace": NAMESPACE, "verb": verb, "group": "coordination.k8s.io", "resource": "leases",
        },
    }});
    let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    testkit::poll::block_until(&format!("the role of {account} has an effect"), || {
        api.call("POST", path, &review)["status"]["allowed"] == true
    });
}
