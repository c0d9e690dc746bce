//! Lists pods and sets their labels.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::Method;
use plugin_api::{Error, Result};
use serde::Deserialize;
use serde_json::json;

use crate::client::{ApiRequest, Client, Resource, check_name};

const PODS: Resource = Resource { group: "api/v1", name: "pods" };
/// Number of pods that one request asks for.
const PAGE_SIZE: usize = 100;
/// Maximum number of requests for one list.
const PAGES_MAX: usize = 50;

/// Conditions for pods, in the syntax of `kubectl`. An empty text selects all pods.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selectors<'a> {
    /// Conditions for labels, such as `app=vault,component=server`.
    pub labels: &'a str,
    /// Conditions for fields, such as `status.phase=Running`.
    pub fields: &'a str,
}

/// The parts of a pod that tell whether and where it can be reached.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Pod {
    /// Name of the pod in its namespace.
    pub name: String,
    /// Labels of the pod.
    pub labels: BTreeMap<String, String>,
    /// Annotations of the pod.
    pub annotations: BTreeMap<String, String>,
    /// Phase of the pod, such as `Pending` or `Running`.
    pub phase: String,
    /// Whether the condition `Ready` is true, if the pod has this condition.
    pub ready: Option<bool>,
    /// IP address of the pod, once it has one.
    pub pod_ip: Option<String>,
    /// IP address of the machine that runs the pod.
    pub host_ip: Option<String>,
    /// Ports of all containers.
    pub ports: Vec<PodPort>,
}

/// A port that a container declares.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq)]
#[serde(default, rename_all = "camelCase")]
pub struct PodPort {
    /// Name of the port.
    pub name: Option<String>,
    /// Number of the port at the pod's address.
    pub container_port: u16,
    /// Number of the port at the machine's address.
    pub host_port: Option<u16>,
}

impl Client {
    /// Returns the selected pods of a namespace. Needs the RBAC verb `list`.
    pub async fn list_pods(&self, namespace: &str, selectors: &Selectors<'_>) -> Result<Vec<Pod>> {
        let mut pods = Vec::new();
        let mut position = String::new();

        for _ in 0..PAGES_MAX {
            let page = self.pod_page(namespace, query(selectors, &position)).await?;
            pods.extend(page.items.into_iter().flatten().map(Pod::from));
            position = page.metadata.position;
            if position.is_empty() {
                return Ok(pods);
            }
        }

        Err(Error::config(format!(
            "the namespace {namespace} has more than {} matching pods; use a narrower selector",
            PAGES_MAX * PAGE_SIZE
        )))
    }

    async fn pod_page(&self, namespace: &str, query: String) -> Result<Page> {
        let request = ApiRequest {
            resource: PODS,
            method: Method::GET,
            verb: "list",
            namespace,
            suffix: query,
            body: Bytes::new(),
        };
        let body = self.send(&request).await?;

        serde_json::from_slice(&body).map_err(|_| {
            Error::config("the response is no list of pods; check the address of the API server")
        })
    }

    /// Sets labels of a pod in one step, and keeps its other labels. Needs the RBAC verb `patch`.
    pub async fn set_pod_labels(
        &self,
        namespace: &str,
        pod: &str,
        labels: &BTreeMap<&str, String>,
    ) -> Result<()> {
        check_name("pod", pod)?;

        let suffix = format!("/{pod}");
        let body = Bytes::from(json!({"metadata": {"labels": labels}}).to_string());
        let request = ApiRequest {
            resource: PODS,
            method: Method::PATCH,
            verb: "patch",
            namespace,
            suffix,
            body,
        };
        self.send(&request).await.map(drop)
    }
}

/// Returns the query for one page. `position` is the `continue` token of the previous page, or
/// empty.
fn query(selectors: &Selectors<'_>, position: &str) -> String {
    let pairs = [
        ("labelSelector", selectors.labels),
        ("fieldSelector", selectors.fields),
        ("continue", position),
    ];
    // The query starts at offset 1, after the `?`.
    let mut query = form_urlencoded::Serializer::for_suffix(format!("?limit={PAGE_SIZE}"), 1);
    query.extend_pairs(pairs.iter().filter(|(_, value)| !value.is_empty())).finish()
}

// === the JSON of the API server ===

#[derive(Deserialize)]
struct Page {
    metadata: PageMetadata,
    items: Option<Vec<Item>>,
}

#[derive(Deserialize)]
struct PageMetadata {
    #[serde(default, rename = "continue")]
    position: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Item {
    metadata: Metadata,
    spec: Spec,
    status: PodStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    name: String,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    containers: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Container {
    ports: Vec<PodPort>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodStatus {
    phase: String,
    conditions: Vec<Condition>,
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    #[serde(rename = "hostIP")]
    host_ip: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Condition {
    r#type: String,
    status: String,
}

impl From<Item> for Pod {
    fn from(Item { metadata, spec, status }: Item) -> Self {
        let ready = status.conditions.iter().find(|condition| condition.r#type == "Ready");
        Self {
            name: metadata.name,
            labels: metadata.labels,
            annotations: metadata.annotations,
            ready: ready.map(|condition| condition.status == "True"),
            phase: status.phase,
            pod_ip: status.pod_ip,
            host_ip: status.host_ip,
            ports: spec.containers.into_iter().flat_map(|container| container.ports).collect(),
        }
    }
}
