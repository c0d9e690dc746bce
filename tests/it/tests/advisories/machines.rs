//! Advisories about the auth methods `kubernetes`, `aws` and `azure`.

use std::time::{Duration, SystemTime};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use crate::machines::{
    aws::{Aws, HOME, OTHER},
    azure::{Azure, MACHINE, id, on},
    kubernetes::Cluster,
};

/// CVE-2026-115356
#[tokio::test]
async fn a_deleted_service_account_renews_no_token() {
    let cluster = Cluster::start().await;
    let (mount, jwt) = (&cluster.mount, cluster.api.token("apps", "web"));
    // The API server issues no token for less than 10 minutes.
    let payload = BASE64_URL_SAFE_NO_PAD.decode(jwt.split('.').nth(1).unwrap()).unwrap();
    let mut claims: Value = serde_json::from_slice(&payload).unwrap();
    claims["exp"] = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs().into();
    // Both servers accept a token for a minute after its expiry.
    let expired = cluster.login("web", &cluster.sign(&claims)).await.auth();
    let valid = cluster.login("web", &jwt).await.auth();
    mount.renew(&valid).await.auth();
    // The usual reviewer may not read the account.
    mount.renew(&expired).await.auth();
    cluster.allow_reading("serviceaccounts");
    mount.renew(&expired).await.auth();
    cluster.api.call("DELETE", "/api/v1/namespaces/apps/serviceaccounts/web", &Value::Null);
    mount.renew(&expired).await.refused(403, "permission denied");
    cluster.api.service_account("apps", "web", &[]);
    mount.renew(&expired).await.refused(403, "permission denied");
    // The API server remembers the result of a review for 10 s.
    let deadline = SystemTime::now() + Duration::from_secs(120);
    while mount.renew(&valid).await.is_accepted() {
        assert!(SystemTime::now() < deadline, "the token is still renewed");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    mount.renew(&valid).await.refused(403, "permission denied");
    cluster.login("web", &jwt).await.refused(403, "permission denied");
}

/// CVE-2025-11621, CVE-2025-59048
#[tokio::test]
async fn a_role_of_another_aws_account_is_another_role() {
    let aws = Aws::start().await;
    let by_name = json!({"bound_iam_principal_arn": format!("{HOME}:role/web"), "resolve_aws_unique_ids": false});
    aws.mount.write("role/name", by_name).await;
    aws.bind("id", &format!("{HOME}:role/apps/web")).await;
    aws.bind("path", &format!("{HOME}:role/apps/*")).await;
    aws.bind("any", "arn:aws:iam::*").await;
    aws.bind("guest-apps", &format!("{OTHER}:role/apps/*")).await;
    for role in ["name", "id", "path", "any"] {
        aws.login(role, "web").await.auth();
        aws.login(role, "other-web").await.refused(400, "");
    }
    // IAM answers with the role of the server's own account.
    let guest = format!("{OTHER}:role/web");
    aws.bind("guest", &guest).await.refused(400, "config/sts/210987654321");
    aws.mount
        .write("config/sts/210987654321", json!({"sts_role": format!("{HOME}:role/node")}))
        .await;
    aws.bind("guest", &guest).await.refused(400, "belong to another account");
    aws.mount
        .write("config/sts/210987654321", json!({"sts_role": format!("{OTHER}:role/reader")}))
        .await;
    aws.bind("guest", &guest).await;
    for role in ["guest", "any"] {
        aws.login(role, "other-web").await.auth();
    }
    for (role, caller) in [("guest", "web"), ("path", "other-web"), ("guest-apps", "other-web")] {
        aws.login(role, caller).await.refused(400, "does not belong to the role");
    }
}

/// CVE-2020-16250
#[tokio::test]
async fn only_get_caller_identity_reaches_sts() {
    const ID: &str = "X-Vault-AWS-IAM-Server-ID";
    let aws = Aws::start().await;
    aws.bind("web", &format!("{HOME}:role/web")).await;
    let (calls, form) = (aws.control(json!({}))["calls"].take(), "Action=GetCallerIdentity");
    let hidden = "AWS4-HMAC-SHA256 Credential=a/1/us-east-1/sts/aws4_request, SignedHeaders=host, \
                  SignedHeaders=host;x-vault-aws-iam-server-id, Signature=0";
    for (wish, text) in [
        (json!({"body": "Action=AssumeRoleWithWebIdentity"}), "must have only"),
        (json!({"body": format!("{form}&%41ction=GetSessionToken")}), "must have only"),
        (json!({"body": format!("{form};Action=GetSessionToken")}), "must have only"),
        (json!({"url": "https://sts.amazonaws.com/?Action=GetSessionToken"}), "must have only"),
        (json!({"url": "https://sts.amazonaws.com/other"}), "must be the URL of STS"),
        (json!({"url": "https://sts.example.test/"}), "the host"),
        (json!({"url": "https://sts.s3-eu-west-1.amazonaws.com/"}), "the host"),
        (json!({"headers": {"Host": "127.0.0.1:1"}}), "the host"),
        (json!({"region": "example.test#"}), "one signature"),
        (json!({"service": "iam"}), "one signature"),
        (json!({"added": {"Authorization": hidden}}), "one signature"),
        (json!({"presigned": true, "added": {"Authorization": "a"}}), "one signature"),
        (json!({"added": {"authorization": "a"}}), "one value per header"),
        (json!({"added": {"X-A": "a\r\nHost: b"}}), "one value per header"),
        (json!({"added": {"X-Amz-Target": "a"}}), "invalid request header"),
        (json!({"headers": {"X-Amz-Own": "a"}}), "invalid request header"),
        (json!({"headers": {"Content-Encoding": "gzip"}}), "invalid request header"),
        (json!({"headers": {"Content-Type": "application/json"}}), "invalid request header"),
    ] {
        aws.login_with("web", "web", wish).await.refused(400, text);
    }
    let config =
        json!({"iam_server_id_header_value": "a", "allowed_sts_header_values": "x-amz-own"});
    aws.mount.write("config/client", config).await;
    for wish in [json!({}), json!({"headers": {ID: "b"}}), json!({"added": {ID: "a"}})] {
        aws.login_with("web", "web", wish).await.refused(400, "error validating X-Vault-AWS-IAM");
    }
    assert_eq!(aws.control(json!({}))["calls"], calls);
    aws.login_with("web", "web", json!({"headers": {ID: "a", "X-Amz-Own": "a"}})).await.auth();
    only_the_whole_response_counts(&aws).await;
}

async fn only_the_whole_response_counts(aws: &Aws) {
    let role = json!({"bound_iam_principal_arn": format!("{HOME}:user/a"), "resolve_aws_unique_ids": false});
    aws.mount.write("role/a", role).await;
    aws.mount.write("config/client", json!({"iam_server_id_header_value": ""})).await;
    let arn = format!("<Arn>{HOME}:user/a</Arn>");
    let good = format!(
        "<GetCallerIdentityResponse><GetCallerIdentityResult>{arn}<UserId>A</UserId>\
         <Account>123456789012</Account></GetCallerIdentityResult></GetCallerIdentityResponse>"
    );
    let login = async |status: u16, media_type: &str, body: &str| {
        let headers = json!({"Content-Type": media_type, "Location": "/"});
        aws.control(json!({"reply": {"status": status, "headers": headers, "body": body}}));
        aws.login("a", "web").await
    };
    login(200, "text/xml", &good).await.auth();
    aws.mount.write("config/client", json!({"max_retries": 0})).await;
    for (status, media_type, body) in [
        (200, "application/json", good.clone()),
        (200, "text/xml", json!({"Subject": good}).to_string()),
        (200, "text/xml", format!("<Other>{good}</Other>")),
        (200, "text/xml", format!("<Other/>{good}")),
        (200, "text/xml", good.replace(&arn, &arn.repeat(2))),
        (200, "text/xml", good.replace(">123456789012<", ">210987654321<")),
        (307, "text/xml", good.clone()),
        (
            400,
            "text/xml",
            "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>".into(),
        ),
    ] {
        login(status, media_type, &body).await.refused(502, "STS");
    }
}

/// CVE-2025-3879. All machines share one identity, and only `prod/web` is in West Europe.
#[tokio::test]
async fn an_azure_machine_cannot_name_another_place() {
    let azure = Azure::start().await;
    azure.role("west", json!({"bound_locations": "westeurope"})).await;
    azure.role("prod", json!({"bound_resource_groups": "prod"})).await;
    let web = id("prod", MACHINE, "web");
    for role in ["west", "prod"] {
        azure.login(role, &on(&web), json!({"vm_name": "web"})).await.auth();
    }
    let (east, test) = (on(&id("prod", MACHINE, "web2")), on(&id("test", MACHINE, "web")));
    let in_test = json!({"resource_group_name": "test", "vm_name": "web"});
    for (role, claims, names, status, text) in [
        ("west", &east, json!({"vm_name": "web2"}), 403, "location not authorized"),
        ("west", &east, json!({"vm_name": "web"}), 403, "do not match"),
        ("west", &east, json!({"resource_id": web}), 403, "do not match"),
        ("west", &east, json!({"vmss_name": "uniform"}), 403, "not in the scale set"),
        ("west", &json!({"oid": "shared"}), json!({"vm_name": "web"}), 403, "identities of"),
        ("prod", &test, json!({"vm_name": "web"}), 403, "do not match"),
        ("prod", &test, in_test, 403, "resource group not authorized"),
        ("prod", &test, json!({}), 400, "must be provided"),
        ("prod", &test, json!({"resource_id": id("test", MACHINE, "web")}), 400, "does not match"),
    ] {
        azure.login(role, claims, names).await.refused(status, text);
    }
}
