//! Finds tasks with the calls `ListClusters`, `ListTasks` and `DescribeTasks` of ECS.

use plugin_api::Result;
use serde_json::{Map, Value, json};

use super::{Tag, client::Client};
use crate::{
    calls::{PAGES_MAX, refused, too_many_pages, unexpected},
    keys::Keys,
    provider::Peer,
};

/// Maximum number of tasks that ECS describes in one call.
const DESCRIBED_MAX: usize = 100;

/// The tasks in which a search looks. A missing value means all.
#[derive(Clone)]
pub(super) struct Scope {
    cluster: Option<String>,
    family: Option<String>,
}

impl Scope {
    pub(super) fn new(keys: &mut Keys) -> Self {
        Self { cluster: keys.take("ecs_cluster"), family: keys.take("ecs_family") }
    }
}

/// Returns the addresses of the running tasks that have the tag.
pub(super) async fn peers(client: &Client, tag: &Tag, scope: &Scope) -> Result<Vec<Peer>> {
    let clusters = match &scope.cluster {
        Some(cluster) => vec![json!(cluster)],
        None => list(client, "ListClusters", Map::new(), "clusterArns").await?,
    };

    let mut peers = Vec::new();
    for cluster in clusters {
        let mut filter = Map::new();
        filter.insert("cluster".to_owned(), cluster.clone());
        filter.insert("desiredStatus".to_owned(), json!("RUNNING"));
        filter.extend(scope.family.iter().map(|family| ("family".to_owned(), json!(family))));

        for tasks in list(client, "ListTasks", filter, "taskArns").await?.chunks(DESCRIBED_MAX) {
            let request = json!({ "cluster": cluster, "tasks": tasks, "include": ["TAGS"] });
            let response = call(client, "DescribeTasks", &request).await?;
            peers.extend(items(&response, "tasks").filter_map(|task| peer(task, tag)));
        }
    }
    Ok(peers)
}

/// Returns the private IPv4 address of a task, if the task runs and has the tag.
fn peer(task: &Value, tag: &Tag) -> Option<Peer> {
    let has =
        |object: &Value, name: &str, text: &str| object.get(name).is_some_and(|it| it == text);
    let mut tags = items(task, "tags");
    let is_tagged = tags.any(|it| has(it, "key", &tag.key) && has(it, "value", &tag.value));
    if !is_tagged || !has(task, "desiredStatus", "RUNNING") {
        return None;
    }

    let mut details = items(task, "attachments").flat_map(|it| items(it, "details"));
    Peer::parse(details.find(|it| has(it, "name", "privateIPv4Address"))?.get("value")?.as_str()?)
}

/// Repeats the API call `name` for all pages, and returns the items of the array `member` in each.
async fn list(
    client: &Client,
    name: &str,
    mut request: Map<String, Value>,
    member: &'static str,
) -> Result<Vec<Value>> {
    let mut all = Vec::new();
    for _ in 0..PAGES_MAX {
        let page = call(client, name, &Value::Object(request.clone())).await?;
        all.extend(items(&page, member).cloned());
        match page.get("nextToken").and_then(Value::as_str) {
            None | Some("") => return Ok(all),
            Some(token) => request.insert("nextToken".to_owned(), json!(token)),
        };
    }
    Err(too_many_pages(name))
}

/// Makes one API call, such as `ListTasks`, and returns its JSON response.
async fn call(client: &Client, name: &str, request: &Value) -> Result<Value> {
    let target = format!("AmazonEC2ContainerServiceV20141113.{name}");
    let headers = [("content-type", "application/x-amz-json-1.1"), ("x-amz-target", &target)];
    let response = client.post(&headers, request.to_string()).await?;

    let body = serde_json::from_slice::<Value>(response.body()).ok();
    if response.status().is_success() {
        return body.ok_or_else(|| unexpected(name));
    }

    let text = |member| body.as_ref()?.get(member)?.as_str();
    let code = text("__type").unwrap_or_default();
    let message = text("message").or(text("Message")).unwrap_or_default();
    let explanation = format!("{code}: {message}");
    Err(refused(name, response.status().as_u16(), &explanation, &format!("ecs:{name}")))
}

fn items<'a>(object: &'a Value, member: &'static str) -> impl Iterator<Item = &'a Value> {
    object.get(member).and_then(Value::as_array).into_iter().flatten()
}
