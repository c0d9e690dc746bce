//! Tests of the conversion of parameters, and of what else comes from their declaration.

use std::collections::BTreeMap;

use logical::{FieldType, Operation, ValueFormat};
use sdk::{
    Base64, Change, Cidr, Collection, Context, Data, Engine, JsonSchema, Object, PolicyNames,
    Reply, Resource, Result, Routes, Seconds, Sensitive, testing::Kit,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

struct Roles;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
struct Role {
    /// Whether the role is in use.
    enabled: bool,
    port: u16,
    mode: Option<Mode>,
    labels: BTreeMap<String, String>,
    salt: Base64,
    password: Sensitive,
    replicas: Vec<Replica>,
    #[serde(flatten)]
    token: Token,
}

#[derive(Deserialize, JsonSchema, Serialize)]
#[serde(rename_all = "lowercase")]
enum Mode {
    /// The first mode.
    Fast,
    /// The second mode.
    Safe,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct Replica {
    host: String,
    key: Option<Sensitive>,
}

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
struct Token {
    #[schemars(extend("x-aliases" = ["policies"]))]
    token_policies: PolicyNames,
    token_ttl: Seconds,
    token_bound_cidrs: Vec<Cidr>,
}

#[derive(Deserialize, JsonSchema)]
struct Echo {
    name: String,
    #[serde(default)]
    data: Change<Object>,
}

impl Engine for Roles {
    const HELP: &'static str = "Roles.";

    fn routes(routes: &mut Routes<Self>) {
        let roles = Resource::new(Collection::<Role>::new("role/"));
        routes.resource("role/:name", "A role.", roles.ignoring_case());
        routes.resource("whole/:name", "A role.", roles.replacing());
        routes.at("echo/:name", "Echo.").also_at("repeat/:name").write(echo);
        routes.at("replica", "A replica.").read(replica);
    }
}

async fn replica(_: &Roles, _: Context<'_>, _: sdk::Nothing) -> Result<Reply<Replica>> {
    let replica = Replica { host: "h".to_owned(), key: Some("hunter2".to_owned().into()) };
    Ok(Reply::encoded(&sdk::Encoded::new(&replica)?))
}

#[tokio::test]
async fn encoded_data_is_an_object_without_secrets() {
    assert_eq!(kit().read("replica").await.unwrap(), json!({ "host": "h" }));
    assert!(sdk::Encoded::new(&[1]).is_err());
}

async fn echo(_: &Roles, _: Context<'_>, input: Echo) -> Result<Reply<Data>> {
    let text = match input.data {
        Change::Keep => "missing".to_owned(),
        Change::Clear => "null".to_owned(),
        Change::Set(object) => object.0.get().to_owned(),
    };
    Ok(Reply::data(Data::from_iter([(input.name, text.into())])))
}

fn kit() -> Kit {
    Kit::new(sdk::backend(Roles))
}

#[tokio::test]
async fn texts_are_converted_and_secrets_are_not_shown() {
    let mut kit = kit();
    let given = json!({
        "enabled": "true", "port": "8200", "mode": "safe", "labels": "a=b", "salt": "AQ\nI=",
        "password": "hunter2", "replicas": [{ "host": "h", "key": "hunter3" }],
        "policies": "B, a,b", "token_ttl": "1m", "token_bound_cidrs": "10.0.0.0/8,::1",
    });
    kit.write("role/Web", given).await.unwrap();
    let shown = json!({
        "enabled": true, "port": 8200, "mode": "safe", "labels": { "a": "b" }, "salt": "AQI=",
        "replicas": [{ "host": "h" }],
        "token_policies": ["a", "b"], "token_ttl": 60, "token_bound_cidrs": ["10.0.0.0/8", "::1"],
    });
    assert_eq!(kit.read("role/WEB").await.unwrap(), shown);
    kit.write("role/web", json!({ "port": 1 })).await.unwrap();
    let stored: Value = serde_json::from_slice(&kit.storage.entries()["role/web"]).unwrap();
    assert_eq!((&stored["password"], &stored["token_ttl"]), (&json!("hunter2"), &json!(60)));
    kit.write("whole/web", json!({ "port": 2 })).await.unwrap();
    assert_eq!(kit.read("role/web").await.unwrap()["token_ttl"], 0);
}

#[tokio::test]
async fn the_two_names_of_a_parameter_cannot_have_different_values() {
    for current in [json!("new"), json!([]), json!(""), json!(null)] {
        let mut kit = kit();
        let body = json!({ "policies": "old", "token_policies": current });
        let error = kit.write("role/a", body).await.unwrap_err();
        assert!(error.public.contains("send only token_policies"), "{error}");
        assert!(kit.storage.entries().is_empty());
    }
}

#[tokio::test]
async fn null_empties_all_but_durations_and_enums() {
    for (name, before, after) in [
        ("token_policies", json!("a"), json!([])),
        ("labels", json!("a=b"), json!({})),
        ("enabled", json!(true), json!(false)),
        ("port", json!(1), json!(0)),
        ("salt", json!("AQI="), json!("")),
        ("token_ttl", json!(60), json!(60)),
        ("mode", json!("safe"), json!("safe")),
    ] {
        let mut kit = kit();
        kit.write("role/a", json!({ name: before })).await.unwrap();
        kit.write("role/a", json!({ name: null })).await.unwrap();
        assert_eq!(kit.read("role/a").await.unwrap()[name], after, "{name}");
    }
}

#[tokio::test]
async fn errors_name_the_parameter_and_not_its_value() {
    for (name, value, why) in [
        ("port", json!(70_000), "the number is negative or too large"),
        ("token_ttl", json!(-5), "the number is negative or too large"),
        ("mode", json!("hunter2"), "expected \"fast\" or \"safe\""),
        ("salt", json!("hunter2!"), "expected base64"),
        ("token_bound_cidrs", json!("hunter2"), "expected an address or a network like 10.0.0.0/8"),
        ("replicas", json!(["hunter2"]), "expected struct Replica"),
    ] {
        let given = json!({ "enabled": true, "token_ttl": 1, name: value });
        let error = kit().write("role/a", given).await.unwrap_err();
        assert!(error.public.ends_with(&format!("field \"{name}\": {why}")), "{error}");
    }
}

#[tokio::test]
async fn missing_null_and_set_differ() {
    let mut kit = kit();
    let digits = r#"{"n":0.10000000000000000000001}"#;
    let data: Value = serde_json::from_str(digits).unwrap();
    for (given, text) in [
        (json!({}), "missing"),
        (json!({ "data": null }), "null"),
        (json!({ "data": data }), digits),
    ] {
        assert_eq!(kit.write("repeat/x", given).await.unwrap(), json!({ "x": text }));
    }
}

#[tokio::test]
async fn a_parameter_that_would_be_ignored_is_rejected() {
    let mut kit = kit();
    assert!(kit.write("echo/x", json!({ "name": "x", "colour": "" })).await.is_ok());
    for (given, text) in [
        (json!({ "name": "y" }), r#"the parameter "name" differs from the path"#),
        (json!({ "colour": 0 }), r#"unknown parameter "colour""#),
    ] {
        let error = kit.write("echo/x", given).await.unwrap_err();
        assert!(error.public.starts_with(text), "{error:?}");
    }
}

#[test]
fn policies_and_descriptions_come_from_the_declaration() {
    let backend = sdk::backend(Roles);
    let info = backend.endpoint("role/a", Operation::Update);
    let field = |name: &str| info.fields.iter().find(|it| it.name == name).unwrap();
    assert!(info.ignores_case);
    assert_eq!(field("token_ttl").kind, FieldType::Duration);
    assert_eq!(field("mode").kind, FieldType::String);
    let alias = field("policies");
    assert_eq!((alias.alias_of, alias.format), (Some("token_policies"), ValueFormat::PolicyNames));
    let endpoints = backend.describe().endpoints;
    let role = endpoints.iter().find(|it| it.pattern.0 == "role/:name").unwrap();
    let write = role.operations.iter().find(|it| it.operation == Operation::Update).unwrap();
    let enabled = json!({ "type": "boolean", "default": false, "description": "Whether the role is in use." });
    assert_eq!(write.input["properties"]["enabled"], enabled);
    assert!(role.distinguishes_create && write.output.is_none());
}

#[test]
fn a_size_may_reach_its_limit() {
    sdk::check_size("names", 2, 2, "items").unwrap();
    let error = sdk::check_size("names", 3, 2, "items").unwrap_err();
    assert_eq!(error.public, "names can have at most 2 items");
}
