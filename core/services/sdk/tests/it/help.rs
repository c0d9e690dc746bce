//! Tests of help texts and OpenAPI documents.

use std::collections::BTreeSet;

use sdk::{
    Code, Context, Engine, Help, JsonSchema, Keys, Nothing, PathAuth, Reply, Result, Routes,
    Seconds, Sensitive,
    openapi::{Document, Placement},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::banners::Banners;

struct Signer;

#[derive(Deserialize, JsonSchema, Serialize)]
struct Key {
    /// Name of the key.
    name: String,
    /// Time between two rotations.
    #[serde(default)]
    #[schemars(extend("x-aliases" = ["interval"]))]
    period: Seconds,
    secret: Sensitive,
}

async fn key(_: &Signer, _: Context<'_>, key: Key) -> Result<Reply<Key>> {
    Reply::new(&key)
}

async fn keys(_: &Signer, _: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    Ok(Reply::none())
}

impl Engine for Signer {
    const HELP: &'static str = "Signs.";

    fn routes(routes: &mut Routes<Self>) {
        routes
            .at("keys/:name*", "Manages a key.")
            .auth(PathAuth::Sudo)
            .write(key)
            .list(keys)
            .scan(keys);
        routes.at("ocsp", "Checks.").auth(PathAuth::None).body("application/x-a", 9).write(keys);
        routes.at("hidden", "Is hidden.").hidden().read(keys);
    }
}

/// Returns the document of an engine that is mounted at `a/` and `b/`.
fn document(engine: impl Engine) -> Value {
    let (described, mut document) = (sdk::backend(engine).describe(), Document::default());
    for prefix in ["a/", "b/"] {
        let place = Placement { prefix, name: "test", tag: "secrets", ..Placement::default() };
        described.endpoints.iter().for_each(|endpoint| document.add(&place, endpoint));
    }
    serde_json::to_value(document).unwrap()
}

fn names(object: &Value) -> Vec<&str> {
    object.as_object().unwrap().keys().map(String::as_str).collect()
}

#[test]
fn a_resource_has_its_methods_and_unique_operation_ids() {
    let document = document(Banners);
    let paths = &document["paths"];
    assert_eq!(names(paths)[..3], ["/a/banners/", "/a/banners/{name}", "/a/show/{name}"]);
    assert_eq!(
        names(&paths["/a/banners/{name}"]),
        ["delete", "description", "get", "parameters", "patch", "post", "x-vault-createSupported"]
    );
    let list = &paths["/a/banners/"]["get"]["parameters"];
    assert_eq!((&list[0]["name"], &list[0]["required"]), (&json!("list"), &json!(true)));
    assert_eq!((&list[1]["name"], &list[1]["in"]), (&json!("after"), &json!("query")));
    let items = paths.as_object().unwrap().values();
    let members = items.flat_map(|item| item.as_object().unwrap().values());
    let ids: BTreeSet<_> = members.filter_map(|it| it["operationId"].as_str()).collect();
    assert_eq!(ids.len(), 12);
    assert_eq!(names(&document["components"]["schemas"]).len(), 4, "mounts share their schemas");
}

#[test]
fn schemas_show_what_clients_send_and_get() {
    let document = document(Signer);
    let schemas = &document["components"]["schemas"];
    let request = &schemas["TestWriteKeysNameRequest"];
    assert_eq!(names(&request["properties"]), ["interval", "period", "secret"]);
    assert_eq!(request["required"], json!(["secret"]));
    assert_eq!(request["properties"]["interval"]["deprecated"], true);
    assert_eq!(request["properties"]["period"]["type"], "string");
    assert_eq!(request["properties"]["period"]["default"], "0");
    let response = &schemas["TestWriteKeysNameResponse"];
    assert_eq!(names(&response["properties"]), ["name", "period"]);
    assert_eq!(response["properties"]["period"]["type"], "integer");
}

#[test]
fn paths_show_their_authorization_and_body() {
    let paths = &document(Signer)["paths"];
    assert_eq!(
        names(paths)[..4],
        ["/a/keys/{name}", "/a/keys/{name}/", "/a/ocsp", "/b/keys/{name}"]
    );
    assert_eq!(paths["/a/keys/{name}"]["x-vault-sudo"], true);
    assert_eq!(paths["/a/keys/{name}/"]["get"]["parameters"][1]["name"], "scan");
    assert_eq!(
        names(&paths["/a/ocsp"]),
        ["description", "post", "x-twins", "x-vault-unauthenticated"]
    );
    assert_eq!(names(&paths["/a/ocsp"]["post"]["requestBody"]["content"]), ["application/x-a"]);
}

#[test]
fn help_explains_a_mount_or_a_path() {
    let described = sdk::backend(Signer).describe();
    let help = |path| Help::new(&described, &Placement::default(), path).map(|it| it.help);
    let overview = help("").unwrap();
    assert!(overview.starts_with("## DESCRIPTION\n\nSigns.\n\n## PATHS\n"), "{overview}");
    assert!(
        overview.ends_with("    keys/{name}\n        Manages a key.\n\n    ocsp\n        Checks.")
    );
    let details = help("keys/a/b").unwrap();
    for part in [
        "Request:        keys/a/b\nMatching Route: keys/{name}\n\nManages a key.\n\n## PARAMETERS",
        "    period (duration (sec))\n\n        Time between two rotations.\n\n    secret (string)",
        "update (needs sudo)",
    ] {
        assert!(details.contains(part), "{details}");
    }
    assert_eq!(help("hidden").unwrap_err().code, Code::UnsupportedPath);
}
