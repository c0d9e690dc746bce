//! Tests of the labels of pods and of the Helm chart, with a real Kubernetes API server.

mod chart;
mod pods;
mod registration;

use serde_json::Value;
use testkit::kubernetes::ApiServer;

/// The values of the labels `vault-initialized`, `vault-sealed` and `vault-active`.
type State = [bool; 3];

const UNINITIALIZED: State = [false, true, false];
const SEALED: State = [true, true, false];
const STANDBY: State = [true, false, false];
const ACTIVE: State = [true, false, true];

fn labels(api: &ApiServer, namespace: &str, pod: &str) -> Value {
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}");
    api.call("GET", &path, &Value::Null)["metadata"]["labels"].take()
}

/// Returns the state that the labels of a pod show, or `None` if a label is missing.
fn state(labels: &Value) -> Option<State> {
    let label = |name: &str| labels[name].as_str()?.parse().ok();
    Some([label("vault-initialized")?, label("vault-sealed")?, label("vault-active")?])
}

/// The parts share one API server, because its start takes seconds.
#[tokio::test]
async fn nodes_label_their_pods() {
    let api = ApiServer::start();
    registration::labels_follow_the_node_after_faults(&api).await;
    chart::the_installed_chart_forms_a_cluster(&api).await;
}
