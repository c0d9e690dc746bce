//! Generates the manual's reference of the API, and checks that the stored pages are current.

use client::ApiRequest;
use serde_json::Value;
use testkit::manual::{check_generated, escape};

use super::{DOCUMENT, fetch, members, mount_engines};
use crate::support::TestServer;

/// The end of each page's name, its title, and the starts of its paths. The last page has the others.
const PAGES: [(&str, &str, &[&str]); 3] = [
    ("system", "System API", &["/sys/", "/identity/"]),
    ("logins", "Auth methods API", &["/auth/"]),
    ("secrets", "Secrets engines API", &["/"]),
];
const START: &str = "This page is generated from the server's [OpenAPI document](api-help.md), which also describes the responses.
All paths begin with `/v1`. Each mount is shown at a path named after its type, except `secret` (KV version 2) and `kv` (version 1).
Instead of `LIST` or `SCAN`, a client can send `GET` with `?list=true` or `?scan=true`.
";

fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    value["$ref"].as_str().map_or(value, |target| document.pointer(&target[1..]).unwrap())
}

fn parameter(name: &str, schema: &Value, description: &Value) -> String {
    let format = schema["format"].as_str().unwrap_or_default();
    let is_duration = format.contains("duration") || format.contains("seconds");
    let kind = if is_duration { "duration" } else { schema["type"].as_str().unwrap_or("any") };
    let text = escape(description.as_str().unwrap_or_default());
    format!("- `{name}` ({kind}){}{text}\n", if text.is_empty() { "" } else { ": " })
}

/// Returns the HTTP methods of an operation. The document shows `LIST` and `SCAN` as parameters.
pub(super) fn methods_of(path: &str, method: &str, operation: &Value) -> Vec<String> {
    let mut names = vec![method.to_uppercase()];
    for given in operation["parameters"].as_array().into_iter().flatten() {
        if let Some(name @ ("list" | "scan")) = given["name"].as_str() {
            names.retain(|name| name != "GET" || !path.ends_with('/'));
            names.push(name.to_uppercase());
        }
    }
    names
}

/// Describes the methods and the parameters of a path.
fn endpoint(document: &Value, path: &str, item: &Value) -> String {
    let (mut methods, mut parameters) = (Vec::new(), Vec::new());
    for (method, operation) in members(item).filter(|(_, it)| it["responses"].is_object()) {
        for given in operation["parameters"].as_array().into_iter().flatten() {
            let name = given["name"].as_str().unwrap();
            if !matches!(name, "list" | "scan") {
                parameters.push(parameter(name, &given["schema"], &given["description"]));
            }
        }
        methods.extend(methods_of(path, method, operation).iter().map(|name| format!("`{name}`")));
        for (_, content) in members(&operation["requestBody"]["content"]) {
            for (name, field) in members(&resolve(document, &content["schema"])["properties"]) {
                parameters.push(parameter(name, resolve(document, field), &field["description"]));
            }
        }
    }
    parameters.sort();
    parameters.dedup_by(|a, b| a.split('`').nth(1) == b.split('`').nth(1));
    let token = match (item["x-vault-sudo"] == true, item["x-vault-unauthenticated"] == true) {
        (true, _) => " Requires `sudo`.",
        (_, true) => " Unauthenticated.",
        _ => "",
    };
    let about = escape(item["description"].as_str().unwrap_or_default());
    let gap = if parameters.is_empty() { "" } else { "\n" };
    format!("{}. {about}{token}\n{gap}{}", methods.join(", "), parameters.concat())
}

#[tokio::test]
async fn the_reference_of_the_api_is_current() {
    let (_server, root) = TestServer::dev().await;
    mount_engines(&root).await;
    let document = fetch(&root, ApiRequest::get(DOCUMENT)).await;
    let mut paths: Vec<_> = members(&document["paths"]).collect();
    paths.sort_by_key(|(path, _)| path.split('/').collect::<Vec<_>>());
    for (name, title, starts) in PAGES {
        let (mut page, mut group) = (format!("# {title}\n\n{START}"), String::new());
        let is_own = |path: &str| starts.iter().any(|start| path.starts_with(start));
        for (path, item) in paths.extract_if(.., |(path, _)| is_own(path)) {
            let depth = if path.starts_with("/auth/") { 2 } else { 1 };
            let mount = path.split('/').skip(1).take(depth).collect::<Vec<_>>().join("/");
            if mount != group {
                page += &format!("\n## {mount}\n");
                group = mount;
            }
            page += &format!("\n### `{path}`\n\n{}", endpoint(&document, path, item));
        }
        check_generated(&format!("reference/api-{name}.md"), &page);
    }
}
