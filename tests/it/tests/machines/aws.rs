//! Tests of the auth method `aws` with moto, which checks signatures and permissions.

use std::sync::mpsc::Receiver;

use serde_json::{Value, json};
use testkit::{emulation::Emulation, http::call};

use super::{Answer, Mount, closed_proxy, merged};
use crate::support::binary;

/// Start of the ARNs in the account of the server.
pub(crate) const HOME: &str = "arn:aws:iam::123456789012";
/// Start of the ARNs in another account.
pub(crate) const OTHER: &str = "arn:aws:iam::210987654321";

/// The emulation, and a server that runs on its instance.
pub(crate) struct Aws {
    pub(crate) mount: Mount,
    emulation: Emulation,
    /// The requests for other hosts than the emulation.
    proxied: Receiver<String>,
}

impl Aws {
    pub(crate) async fn start() -> Self {
        let emulation = Emulation::start("tests/it/tests/machines/aws_double.py", &[]);
        let (url, (proxy, proxied)) = (format!("http://{}", emulation.address()), closed_proxy());
        let variables = vec![("AWS_EC2_METADATA_SERVICE_ENDPOINT", url.clone())];
        let mount = Mount::start("aws", &proxy, variables).await;
        let config =
            json!({"endpoint": url, "iam_endpoint": url, "sts_endpoint": url, "max_retries": 1});
        mount.write("config/client", config).await;
        Self { mount, emulation, proxied }
    }

    pub(crate) fn control(&self, changes: Value) -> Value {
        call(&self.emulation.address(), "POST /control", "", &changes).unwrap().1
    }

    /// Logs in with a request that botocore has signed for a caller. `wish` changes the request.
    pub(crate) async fn login_with(&self, role: &str, caller: &str, wish: Value) -> Answer {
        let wish = merged(wish, &json!({ "caller": caller }));
        let signed = call(&self.emulation.address(), "POST /sign", "", &wish).unwrap().1;
        self.mount.login(role, signed).await
    }

    pub(crate) async fn login(&self, role: &str, caller: &str) -> Answer {
        self.login_with(role, caller, json!({})).await
    }

    pub(crate) async fn bind(&self, role: &str, arn: &str) -> Answer {
        self.mount.try_write(&format!("role/{role}"), json!({"bound_iam_principal_arn": arn})).await
    }
}

#[tokio::test]
async fn users_and_roles_log_in() {
    let aws = Aws::start().await;
    with_wrong_settings(&aws).await;
    by_unique_id_or_name(&aws).await;
    after_throttling(&aws).await;
    with_each_alias(&aws).await;
    with_each_client(&aws).await;
    as_an_instance(&aws).await;
    assert_eq!(aws.proxied.try_iter().collect::<Vec<_>>(), [""; 0]);
    in_the_region_of_the_client(&aws).await;
}

async fn with_wrong_settings(aws: &Aws) {
    let (mount, arn) = (&aws.mount, "bound_iam_principal_arn");
    for (path, body, text) in [
        ("role/a", json!({}), "at least one bound parameter"),
        ("role/a", json!({"auth_type": "ec2", "bound_ami_id": "a"}), "ec2 is not supported"),
        ("role/a", json!({arn: "*", "bound_region": "eu-west-1"}), "bound_region"),
        ("role/a", json!({arn: "*", "bound_vpc_id": "a"}), "bound_vpc_id but not inferring"),
        ("role/a", json!({arn: "arn:aws:iam::*:role/web"}), "only at its end"),
        ("role/a", json!({arn: format!("{HOME}:role/nobody")}), "NoSuchEntity"),
        ("role/a", json!({arn: "web"}), "unable to resolve ARN"),
        ("config/client", json!({"sts_region": "a.b/"}), "sts_region must be"),
        ("config/client", json!({"access_key": "a"}), "set both"),
        ("config/client", json!({"rotation_period": "1h"}), "rotation_period is not supported"),
        ("config/client", json!({"allowed_sts_header_values": "x-amz-target"}), "except"),
        ("config/identity", json!({"iam_metadata": "x"}), "unavailable field"),
        ("config/sts/1", json!({}), "missing sts role"),
        ("config/certificate/a", json!({}), "ec2 is not supported"),
        ("login", json!({"pkcs7": "a"}), "ec2 is not supported"),
        ("login", json!({}), "didn't supply required authentication values"),
    ] {
        mount.try_write(path, body).await.refused(400, text);
    }
    assert_eq!(mount.read("role/a").await, Value::Null);
}

async fn by_unique_id_or_name(aws: &Aws) {
    let mount = &aws.mount;
    assert_eq!(aws.bind("alice", &format!("{HOME}:user/people/alice")).await.0, 204);
    let by_name = json!({"bound_iam_principal_arn": format!("{HOME}:user/alice"), "resolve_aws_unique_ids": false});
    mount.write("role/named", by_name).await;
    let with_path = json!({"bound_iam_principal_arn": format!("{HOME}:user/a/b"), "resolve_aws_unique_ids": false});
    assert!(mount.notice("role/useless", with_path).await.contains("matches nobody"));
    // Without a role, the name of the user chooses it.
    let auth = aws.login("", "alice").await.auth();
    aws.login_with("alice", "alice", json!({"presigned": true})).await.auth();
    for wish in [json!({"secret": "wrong"}), json!({"secret": "wrong", "presigned": true})] {
        aws.login_with("alice", "alice", wish).await.refused(400, "error code 403 from STS");
    }
    aws.login("alice", "web").await.refused(400, "does not belong to the role");
    aws.control(json!({"recreate_alice": true}));
    mount.write("role/alice", json!({"token_ttl": 60})).await;
    aws.login("alice", "alice").await.refused(400, "does not belong to the role");
    aws.login("named", "alice").await.auth();
    let back = mount.try_write("role/alice", json!({"resolve_aws_unique_ids": false})).await;
    back.refused(400, "is not allowed");
    assert_eq!(mount.renew(&auth).await.auth()["lease_duration"], 60);
    aws.bind("alice", &format!("{HOME}:user/people/alice")).await;
    mount.renew(&auth).await.refused(400, "does not belong to the role");
    aws.bind("web", &format!("{HOME}:role/apps/*")).await;
    aws.login("web", "web").await.auth();
    aws.login("web", "node").await.refused(400, "does not belong to the role");
}

async fn after_throttling(aws: &Aws) {
    let body = "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>";
    let throttle = || aws.control(json!({"reply": {"status": 400, "headers": {}, "body": body}}));
    throttle();
    aws.login("web", "web").await.auth();
    throttle();
    assert_eq!(aws.bind("retried", &format!("{HOME}:role/node")).await.0, 204);
    aws.mount.write("config/client", json!({"max_retries": 0})).await;
    throttle();
    aws.login("web", "web").await.refused(502, "Throttling");
    aws.mount.write("config/client", json!({"max_retries": -1})).await;
}

async fn with_each_alias(aws: &Aws) {
    let (mount, id) = (&aws.mount, aws.mount.read("role/web").await["role_id"].take());
    let auth = aws.login("web", "web").await.auth();
    let expected = json!({"account_id": "123456789012", "auth_type": "iam", "role_id": id});
    assert_eq!((&auth["metadata"], &mount.alias(&auth).await["name"]), (&expected, &id));
    for (alias, key, start) in [
        ("unique_id", "client_user_id", "AROA"),
        ("full_arn", "client_arn", "arn:aws:sts::123456789012:assumed-role/web/one"),
        ("canonical_arn", "canonical_arn", "arn:aws:iam::123456789012:role/web"),
    ] {
        mount.write("config/identity", json!({"iam_alias": alias, "iam_metadata": key})).await;
        let alias = mount.alias(&aws.login("web", "web").await.auth()).await;
        assert!(alias["name"].as_str().unwrap().starts_with(start), "{alias}");
        assert_eq!(alias["metadata"], json!({key: alias["name"]}));
    }
}

async fn with_each_client(aws: &Aws) {
    let (mount, key) = (&aws.mount, aws.control(json!({}))["alice"].take());
    mount.write("config/client", json!({"iam_server_id_header_value": "vault.test"})).await;
    aws.bind("node", &format!("{HOME}:role/node")).await;
    let [id, secret] = [0, 1].map(|it| key[it].as_str().unwrap());
    let login = "login -token-only -method=aws header_value=vault.test";
    let with_key = format!("{login} aws_access_key_id={id} aws_secret_access_key={secret}");
    for (program, line, arn) in [
        (binary(), with_key.clone(), "user/alice"),
        (binary(), format!("{login} region=eu-west-1"), "role/node"),
        ("vault".into(), with_key, "user/alice"),
    ] {
        assert_eq!(mount.run(program, &line).await["canonical_arn"], format!("{HOME}:{arn}"));
    }
    let settings = json!({
        "type": "iam", "role": "alice", "header_value": "vault.test", "region": "us-east-1",
        "access_key": id, "secret_key": secret,
    });
    assert_eq!(mount.run_agent(settings).await["canonical_arn"], format!("{HOME}:user/alice"));
    // The configured key replaces the role of the instance, and alice may not read IAM.
    mount.write("config/client", json!({"access_key": id, "secret_key": secret})).await;
    assert!(!mount.read("config/client").await.to_string().contains(secret));
    aws.bind("a", &format!("{HOME}:role/web"))
        .await
        .refused(400, "iam:GetRole failed with status 403");
    mount.write("config/client", json!({"access_key": "", "iam_server_id_header_value": ""})).await;
}

async fn as_an_instance(aws: &Aws) {
    let (mount, facts) = (&aws.mount, aws.control(json!({})));
    let bounds = json!({
        "bound_account_id": "123456789012",
        "bound_ami_id": "ami-1",
        "bound_ec2_instance_id": facts["instance"],
        "bound_iam_instance_profile_arn": format!("{HOME}:instance-profile/*"),
        "bound_iam_role_arn": format!("{HOME}:role/node"),
        "bound_subnet_id": facts["subnet"],
        "bound_vpc_id": facts["vpc"],
    });
    let inferred =
        json!({"inferred_entity_type": "ec2_instance", "inferred_aws_region": "eu-west-1"});
    let role = merged(inferred, &bounds);
    for field in bounds.as_object().unwrap().keys() {
        mount.write("role/instance", merged(role.clone(), &json!({field: "other"}))).await;
        aws.login("instance", "node").await.refused(400, field);
    }
    mount.write("role/instance", role).await;
    mount.write("config/identity", json!({"iam_metadata": "inferred_entity_id"})).await;
    let auth = aws.login("instance", "node").await.auth();
    assert_eq!(auth["metadata"]["inferred_entity_id"], facts["instance"]);
    aws.login("instance", "web-as-instance").await.refused(400, "not the role of the instance");
    mount.renew(&auth).await.auth();
    aws.control(json!({"stop_instance": true}));
    mount.renew(&auth).await.refused(400, "not running");
}

/// The proxy shows which endpoint the server chooses, and ends each connection.
async fn in_the_region_of_the_client(aws: &Aws) {
    let wish = json!({"region": "eu-west-1", "url": "https://sts.eu-west-1.amazonaws.com/"});
    for (by_client, host) in [(false, "sts.amazonaws.com"), (true, "sts.eu-west-1.amazonaws.com")] {
        let config =
            json!({"sts_endpoint": "", "use_sts_region_from_client": by_client, "max_retries": 0});
        aws.mount.write("config/client", config).await;
        aws.login_with("web", "web", wish.clone()).await.refused(502, host);
        assert_eq!(aws.proxied.recv().unwrap(), format!("CONNECT {host}:443 HTTP/1.1\r\n"));
    }
    aws.mount.delete("config/client").await;
    assert_eq!(aws.mount.read("config/client").await, Value::Null);
}
