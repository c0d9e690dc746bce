//! Sends the same requests to Vault, and compares the responses and what AWS receives.

use client::{Client, ClientSettings};
use serde_json::{Value, json};
use testkit::{poll, vault::Vault};

use super::{Caller, DOCUMENT, Moto, POLICY_ARN, ROLE_ARN, no_metadata, user_role};
use crate::support::TestServer;

/// Fields whose values are random or depend on the time.
const VARYING: &str = "access_key secret_key session_token security_token ttl expiration id";
/// Fields of features of Vault Enterprise, which only Vault shows.
const ENTERPRISE: &str = "assume_role_arn assume_role_session_name disable_automated_rotation \
    identity_token_audience identity_token_ttl role_arn rotation_policy rotation_schedule \
    rotation_window";

fn roles() -> Vec<(&'static str, Value)> {
    let assumed = json!({
        "credential_type": "assumed_role", "role_arns": ROLE_ARN, "iam_groups": "readers",
        "policy_document": DOCUMENT, "external_id": "abc", "session_tags": {"k": "v"},
        "default_sts_ttl": 1000, "max_sts_ttl": 2000,
    });
    vec![
        ("user@a", user_role()),
        ("assumed", assumed),
        ("federated", json!({"credential_type": "federation_token", "policy_arns": POLICY_ARN})),
        ("bare", json!({"credential_type": "federation_token"})),
        (
            "session",
            json!({"credential_type": "session_token", "mfa_serial_number": "GAHT12345678"}),
        ),
        ("old-policy", json!({ "policy": DOCUMENT })),
        ("old-role", json!({ "arn": ROLE_ARN })),
        ("old-managed", json!({ "arn": POLICY_ARN })),
        ("wrong", json!({"credential_type": "iam_user", "default_sts_ttl": 900})),
    ]
}

/// Returns the parts of a response that must be equal.
fn comparable((status, mut body): (u16, Value)) -> Value {
    let mut data = body.get_mut("data").map(Value::take).unwrap_or_default();
    if let Some(fields) = data.as_object_mut() {
        fields.retain(|name, _| !ENTERPRISE.split(' ').any(|it| it == name));
        // Only the reads of `config/root` and of static roles have these fields as empty values.
        fields.retain(|name, it| name != "rotation_period" || *it != 0);
        fields.retain(|name, it| name != "external_id" || *it != "");
        fields.retain(|name, it| {
            !name.starts_with("sts_fallback") || *it != Value::Null && *it != json!([])
        });
        for (name, value) in fields.iter_mut().filter(|(_, value)| !value.is_null()) {
            if VARYING.split(' ').any(|it| it == name) || name.ends_with("_endpoint") {
                *value = "…".into();
            }
        }
    }
    let minutes = body["lease_duration"].as_u64().map(|seconds| (seconds + 15) / 60);
    let has_lease = body["lease_id"].as_str().is_some_and(|id| !id.is_empty());
    json!([status, data, minutes, body["renewable"], has_lease, body["warnings"].is_array()])
}

/// Returns labeled facts about one server.
async fn journey(root: Caller, moto: Moto) -> Vec<(String, Value)> {
    root.mount(&moto).await;
    let mut requests = vec![
        ("GET config/root".to_owned(), Value::Null),
        ("GET config/lease".to_owned(), Value::Null),
        ("POST config/lease".to_owned(), json!({"lease": "1h"})),
        ("POST config/lease".to_owned(), json!({"lease": "30m", "lease_max": "90m"})),
        ("GET config/lease".to_owned(), Value::Null),
    ];
    for (name, role) in roles() {
        requests.extend([
            (format!("POST roles/{name}"), role),
            (format!("GET roles/{name}"), Value::Null),
        ]);
        let order = json!({"role_session_name": "a b", "mfa_code": "123456"});
        requests.extend(["creds", "sts"].map(|it| (format!("POST {it}/{name}"), order.clone())));
    }
    let role = json!({"username": "billing", "rotation_period": "1h"});
    requests
        .push(("POST sts/assumed".to_owned(), json!({"ttl": "2h", "role_session_name": "a b"})));
    requests.push(("POST static-roles/b".to_owned(), role));
    let plain = "LIST roles,GET static-roles/b,GET static-creds/b,LIST static-roles,\
                 DELETE static-roles/b,GET static-creds/b,DELETE roles/bare,GET roles/bare";
    requests.extend(plain.split(',').map(|line| (line.to_owned(), Value::Null)));
    let mut facts = Vec::new();
    for (line, body) in requests {
        facts.push((line.clone(), comparable(root.send(&line.replace(' ', " aws/"), body).await)));
    }
    facts.extend(effects(&root, &moto).await);
    facts
}

/// Returns what has arrived at AWS, and what remains after the revocations and a rotation.
async fn effects(root: &Caller, moto: &Moto) -> Vec<(String, Value)> {
    let mut facts = Vec::new();
    for action in ["AssumeRole", "GetFederationToken", "GetSessionToken"] {
        let mut call = moto.last(action);
        call["Name"] = call["Name"].as_str().map(str::len).into();
        call["Policy"] = call["Policy"].as_str().map(|it| it.parse::<Value>().unwrap()).into();
        facts.push((action.to_owned(), call));
    }
    for (name, mut user) in moto.created() {
        // The ID is random.
        user["id"].take();
        user["keys"] = user["keys"].as_object().unwrap().len().into();
        facts.push((name.rsplitn(3, '-').last().unwrap().to_owned(), user));
    }
    let user = root.read("aws/creds/app").await;
    assert_eq!(moto.last("CreateUser")["PermissionsBoundary"], POLICY_ARN);
    for increment in [600, 0, 100_000] {
        let renewal = json!({"lease_id": user["lease_id"], "increment": increment});
        let mut renewed = comparable(root.send("POST sys/leases/renew", renewal).await);
        // Neither has data. Vault writes that as `null`.
        renewed[1].take();
        facts.push((format!("renewal by {increment}"), renewed));
    }
    let rotated = root.send("POST aws/config/rotate-root", json!({})).await;
    poll::until("the old key is deleted", async || moto.keys("server").len() == 1).await;
    assert_eq!(rotated.1["data"]["access_key"], moto.keys("server")[0].0);
    root.write("sys/leases/revoke-prefix/aws", json!({})).await;
    moto.until_no_users().await;
    facts.push(("keys of billing".to_owned(), moto.keys("billing").len().into()));
    facts
}

#[tokio::test]
async fn clients_and_aws_see_what_they_see_with_vault() {
    let (vault, (_server, root)) = (Vault::start(""), TestServer::dev_with(no_metadata()).await);
    let settings = ClientSettings::at(format!("http://{}", vault.address()));
    let theirs = Caller(Client::from_settings(settings.with_token(vault.root_token())).unwrap());
    let named = async |root: Caller, moto: Moto| {
        let token = crate::support::create_token(&root.0, json!({"display_name": "ci"})).await;
        journey(Caller(root.0.with_token(client::Token::parse(&token))), moto).await
    };
    let (theirs, ours) =
        tokio::join!(named(theirs, Moto::ideal()), named(Caller(root), Moto::start()));
    let different: Vec<_> = theirs.iter().zip(&ours).filter(|(a, b)| a != b).collect();
    let lines: Vec<_> =
        different.iter().map(|(a, b)| format!("{}: {}\n{}: {}", a.0, a.1, b.0, b.1)).collect();
    assert!(
        lines.is_empty() && theirs.len() == ours.len(),
        "Vault, then ours:\n{}",
        lines.join("\n")
    );
}
