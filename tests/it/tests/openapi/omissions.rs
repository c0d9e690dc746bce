//! A test that somebody has decided, for each endpoint that stores a record, what its write does with
//! omitted fields.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{DOCUMENT, mount_engines};
use crate::support::TestServer;

/// The endpoints, one a line. `#` begins a heading.
const LISTED: &str = include_str!("../../corpus/omitted-fields.txt");

/// Returns the fields of the JSON body of a request or a response.
fn fields<'a>(document: &'a Value, message: &Value) -> BTreeSet<&'a String> {
    let reference = message["content"]["application/json"]["schema"]["$ref"].as_str();
    let schema = reference.and_then(|it| document.pointer(&it[1..]));
    schema
        .and_then(|it| it["properties"].as_object())
        .into_iter()
        .flat_map(|it| it.keys())
        .collect()
}

#[tokio::test]
async fn each_endpoint_with_a_record_is_listed_with_its_handling_of_omitted_fields() {
    let (_server, root) = TestServer::dev().await;
    mount_engines(&root).await;
    let document = root.read(DOCUMENT).await.unwrap().unwrap().json.unwrap();

    let has_record = |item: &Value| {
        let shown = fields(&document, &item["get"]["responses"]["200"]);
        !fields(&document, &item["post"]["requestBody"]).is_disjoint(&shown)
    };
    let listed: BTreeSet<&str> = LISTED.lines().collect();
    let paths = document["paths"].as_object().unwrap().iter();
    let found: Vec<&str> =
        paths.filter(|(_, item)| has_record(item)).map(|(path, _)| path.as_str()).collect();
    assert!(found.contains(&"/pki/roles/{name}"));

    let missing: Vec<&str> = found.into_iter().filter(|path| !listed.contains(path)).collect();
    assert!(
        missing.is_empty(),
        "add these paths to corpus/omitted-fields.txt. A write that replaces its record must call \
         check_omissions, as docs/internals/writing-engines.md explains:\n{}",
        missing.join("\n")
    );
}
