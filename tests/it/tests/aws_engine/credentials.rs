//! Tests of IAM users and temporary credentials.

use client::{Client, ClientSettings};
use serde_json::{Value, json};
use testkit::{http::scripted, poll};

use super::{Caller, Moto, ROLE_ARN, no_metadata};
use crate::{
    page::Page,
    support::{FILE, TestServer, create_token},
};

#[tokio::test]
async fn users_and_sessions_are_issued_and_wrong_requests_are_refused() {
    let ((server, root), moto) = (TestServer::dev_with(no_metadata()).await, Moto::start());
    let root = Caller(root);
    root.mount(&moto).await;
    wrong_settings(&root).await;
    wrong_orders(&root).await;
    wrapped_and_with_the_token(&server, &root, &moto).await;
    failures_leave_no_user(&root, &moto).await;
    with_a_fallback(&root, &moto).await;
    with_a_fixed_name(&root, &moto).await;
    root.read("aws/creds/app").await;
    assert_eq!(root.send("DELETE sys/mounts/aws", Value::Null).await.0, 204);
    // This mount has the same key, so it would prevent the manual's rotation.
    assert_eq!(root.send("DELETE sys/mounts/other", Value::Null).await.0, 204);
    moto.until_no_users().await;

    let (config, url) = (moto.config(), moto.url());
    let secret = config["secret_key"].as_str().unwrap();
    let key = format!(
        "access_key={} secret_key={secret} iam_endpoint={url} sts_endpoint={url}",
        config["access_key"]
    );
    let page =
        Page::read("docs/secrets/aws.md").replace("access_key=AKIA… secret_key=@secret", &key);
    page.follow("Connect to AWS", &server);
    page.follow("Assume an IAM role with STS", &server);
    page.follow("Create temporary IAM users", &server);
    page.follow("Rotate an IAM user's access keys", &server);
    assert!(!server.log().contains(secret));
}

async fn wrong_settings(root: &Caller) {
    let user = |name: &str, value: Value| json!({"credential_type": "iam_user", name: value});
    for (path, body, text) in [
        ("roles/a", json!({}), "credential_type must be"),
        ("roles/a b", user("user_path", json!("/")), "a role name"),
        ("roles/a", user("policy_document", json!("{")), "as JSON"),
        ("roles/a", user("policy_document", json!(" ".repeat(200_000))), "at most"),
        ("roles/a", user("user_path", json!("apps")), "user_path must"),
        ("roles/a", user("role_arns", json!(ROLE_ARN)), "role_arns is not valid"),
        ("roles/a", user("permissions_boundary_arn", json!(ROLE_ARN)), "an IAM policy"),
        ("roles/a", user("arn", json!(ROLE_ARN)), "cannot be combined"),
        ("roles/a", json!({"arn": "deploy"}), "set either"),
        ("config/root", json!({"secret_key": ""}), "set both"),
        ("config/root", json!({"region": "a.b/"}), "region must be"),
        ("config/root", json!({"iam_endpoint": "ftp://a"}), "iam_endpoint must be"),
        ("config/root", json!({"sts_fallback_regions": "eu-west-1"}), "one region for each"),
        ("config/root", json!({"username_template": "{{.RoleName}}"}), "the only fields"),
        ("config/root", json!({"username_template": "a b"}), "AWS takes at most 64"),
        ("config/root", json!({"rotation_period": "1h"}), "not supported"),
        ("config/lease", json!({"lease": "soon", "lease_max": "1h"}), "lease must be"),
    ] {
        root.refused(&format!("aws/{path}"), body, 400, text).await;
    }
    assert_eq!(root.send("GET aws/roles/a", Value::Null).await.0, 404);
}

async fn wrong_orders(root: &Caller) {
    let two =
        json!({"credential_type": "assumed_role", "role_arns": [ROLE_ARN, format!("{ROLE_ARN}2")]});
    root.write("aws/roles/two", two).await;
    root.refused("aws/sts/two", json!({}), 400, "choose one with role_arn").await;
    root.refused("aws/sts/two", json!({"role_arn": format!("{ROLE_ARN}3")}), 400, "not among")
        .await;
    let order = json!({"role_arn": ROLE_ARN});
    root.write("aws/sts/two", order.clone()).await;
    for (group, text) in [("empty", "have no policies"), ("missing", "does not exist")] {
        root.write("aws/roles/two", json!({ "iam_groups": group })).await;
        root.refused("aws/sts/two", order.clone(), 400, text).await;
    }
}

async fn wrapped_and_with_the_token(server: &TestServer, root: &Caller, moto: &Moto) {
    let policy = r#"path "aws/creds/app" { capabilities = ["read"] }"#;
    root.write("sys/policies/acl/app", json!({ "policy": policy })).await;
    let token = create_token(&root.0, json!({"policies": ["app"], "display_name": "ci"})).await;
    let settings = ClientSettings::at(server.url()).with_token(&token);
    let settings = ClientSettings { wrap_ttl: "60".to_owned(), ..settings };
    let wrapped = Caller(Client::from_settings(settings).unwrap()).read("aws/creds/app").await;
    assert_eq!(wrapped["data"], Value::Null);
    let user =
        root.write("sys/wrapping/unwrap", json!({"token": wrapped["wrap_info"]["token"]})).await;
    assert!(moto.accepts(&user["data"]) && root.leases().await == 1, "{user}");
    let lease = root.write("sys/leases/lookup", json!({"lease_id": user["lease_id"]})).await;
    assert!(lease["data"]["ttl"].as_u64().unwrap() > 3600, "{lease}");
    assert!(moto.created()[0].0.starts_with("vault-token-ci-app-"), "{:?}", moto.created());
    root.write("auth/token/revoke", json!({ "token": token })).await;
    moto.until_no_users().await;
}

async fn failures_leave_no_user(root: &Caller, moto: &Moto) {
    for (action, status) in [("AddUserToGroup", 409), ("CreateAccessKey", 502)] {
        moto.control(json!({ "fail": action }));
        root.refused("aws/creds/app", json!({}), status, &format!("{action} failed")).await;
        moto.until_no_users().await;
        poll::until("the lease ends", async || root.leases().await == 0).await;
    }
    moto.control(json!({"fail": "DeleteUser", "is_ideal": true}));
    let user = root.read("aws/creds/app").await;
    let revocation = json!({"lease_id": user["lease_id"], "sync": true});
    assert!(root.send("POST sys/leases/revoke", revocation).await.0 >= 400);
    assert!(root.leases().await == 1 && !moto.accepts(&user["data"]));
    moto.control(json!({"fail": null, "is_ideal": false}));
    root.revoke(&user).await;

    // The revocation finds no user, because its creation is still on the way.
    moto.control(json!({"hold": "CreateUser", "is_early": true}));
    let revoke = async {
        moto.until_held().await;
        root.write("sys/leases/revoke-prefix/aws/creds", json!({})).await;
        poll::until("the lease ends", async || root.leases().await == 0).await;
        moto.control(json!({"held": false, "is_early": false}));
    };
    let (answer, ()) = tokio::join!(root.send("GET aws/creds/app", Value::Null), revoke);
    assert!(answer.0 >= 400, "{answer:?}");
    moto.until_no_users().await;
}

async fn with_a_fallback(root: &Caller, moto: &Moto) {
    let (broken, heads) = scripted(&[("503", ""), ("503", "")]).unwrap();
    let config = json!({
        "sts_endpoint": broken, "sts_region": "eu-west-1",
        "sts_fallback_endpoints": moto.url(), "sts_fallback_regions": "eu-north-1",
    });
    root.write("aws/config/root", config).await;
    root.write("aws/roles/own", json!({"credential_type": "session_token"})).await;
    assert!(root.read("aws/sts/own").await["data"]["session_token"].is_string());
    assert!(heads.try_recv().unwrap().contains("/eu-west-1/sts/"));
}

async fn with_a_fixed_name(root: &Caller, moto: &Moto) {
    root.write("aws/config/root", json!({"username_template": "billing"})).await;
    root.refused("aws/creds/app", json!({}), 400, "exists already").await;
    assert!(root.leases().await == 0 && moto.keys("billing").is_empty());

    // Another mount creates the user after this one has found the name unused.
    root.write("sys/mounts/other", json!({"type": "aws"})).await;
    root.write("other/config/root", moto.config()).await;
    root.write("other/roles/app", super::user_role()).await;
    for path in ["aws/config/root", "other/config/root"] {
        root.write(path, json!({"username_template": "vault-shared"})).await;
    }
    moto.control(json!({"hold": "CreateUser", "is_early": true}));
    let overtake = async {
        moto.until_held().await;
        let user = root.read("other/creds/app").await;
        moto.control(json!({"held": false, "is_early": false}));
        user
    };
    let late = root.refused("aws/creds/app", json!({}), 409, "by somebody else");
    let ((), user) = tokio::join!(late, overtake);
    poll::until("the lease ends", async || root.leases().await == 0).await;
    assert!(moto.accepts(&user["data"]));
    root.revoke(&user).await;
    assert!(moto.created().is_empty());
    root.write("aws/config/root", json!({"username_template": ""})).await;
}

#[tokio::test]
async fn a_mount_in_a_namespace_needs_its_own_key_if_the_operator_says_so() {
    let config = format!("{FILE}disable_server_identity_in_namespaces = true\n");
    let ((mut server, root, keys), moto) = (TestServer::unsealed(&config).await, Moto::start());
    let (root, config) = (Caller(root), moto.config());
    server.variables = no_metadata();
    for (variable, field) in
        [("AWS_ACCESS_KEY_ID", "access_key"), ("AWS_SECRET_ACCESS_KEY", "secret_key")]
    {
        server.variables.push((variable, config[field].as_str().unwrap().to_owned()));
    }
    server.restart().await;
    server.unseal(&keys).await;
    root.write("sys/namespaces/team", json!({})).await;
    for namespace in ["", "team/"] {
        root.write(&format!("{namespace}sys/mounts/aws"), json!({"type": "aws"})).await;
        root.write(&format!("{namespace}aws/config/root"), json!({"iam_endpoint": moto.url()}))
            .await;
        root.write(&format!("{namespace}aws/roles/app"), super::user_role()).await;
    }
    root.refused("team/aws/creds/app", json!({}), 400, "set access_key and secret_key").await;
    assert_eq!(moto.control(json!({}))["calls"], json!([]));
    assert!(moto.accepts(&root.read("aws/creds/app").await["data"]));
    root.refused("aws/config/rotate-root", json!({}), 400, "no key to rotate").await;
    root.write("team/aws/config/root", config).await;
    let user = root.read("team/aws/creds/app").await;
    assert!(moto.accepts(&user["data"]));
    root.write("team/sys/leases/revoke", json!({"lease_id": user["lease_id"], "sync": true})).await;
    assert!(!moto.accepts(&user["data"]));
}
