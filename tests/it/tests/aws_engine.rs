//! Tests of the secrets engine `aws` with moto on loopback, which checks signatures and permissions.

mod credentials;
mod kills;
mod lag;
mod rotations;
mod vault;

use client::{ApiRequest, Client, Method};
use serde_json::{Value, json};
use testkit::{emulation::Emulation, http::call, poll};

use crate::support::Variables;

pub(crate) const POLICY_ARN: &str = "arn:aws:iam::123456789012:policy/read";
pub(crate) const ROLE_ARN: &str = "arn:aws:iam::123456789012:role/deploy";
pub(crate) const DOCUMENT: &str = r#"{ "Version": "2012-10-17",
  "Statement": [{ "Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::a b&c=\"d\\" }] }"#;

/// The emulation of IAM and STS. `double.py` describes its controls.
pub(crate) struct Moto(Emulation);

/// A client that returns the responses to all requests.
pub(crate) struct Caller(pub(crate) Client);

/// Returns the variables of a server that must not ask a metadata service.
pub(crate) fn no_metadata() -> Variables {
    vec![("AWS_EC2_METADATA_DISABLED", "true".to_owned())]
}

/// Returns a role whose IAM users have each kind of permission.
pub(crate) fn user_role() -> Value {
    json!({
        "credential_type": "iam_user", "policy_arns": [POLICY_ARN], "policy_document": DOCUMENT,
        "iam_groups": ["readers"], "iam_tags": ["team=a b"], "user_path": "/apps/",
        "permissions_boundary_arn": POLICY_ARN,
    })
}

impl Moto {
    pub(crate) fn start() -> Self {
        Self(Emulation::start("tests/it/tests/aws_engine/double.py", &[]))
    }

    /// Starts an emulation that neither lags nor throttles, for Vault.
    pub(crate) fn ideal() -> Self {
        let moto = Self::start();
        moto.control(json!({"is_ideal": true}));
        moto
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.0.address())
    }

    pub(crate) fn control(&self, changes: Value) -> Value {
        call(&self.0.address(), "POST /control", "", &changes).unwrap().1
    }

    /// Returns the settings for `config/root`, with the only key of the user `server`.
    pub(crate) fn config(&self) -> Value {
        let [(id, secret)] = <[_; 1]>::try_from(self.keys("server")).unwrap();
        let url = self.url();
        json!({"access_key": id, "secret_key": secret, "iam_endpoint": url, "sts_endpoint": url, "region": "us-east-1", "max_retries": 1})
    }

    /// Returns the IDs and the secrets of the keys of a user.
    pub(crate) fn keys(&self, user: &str) -> Vec<(String, Value)> {
        let keys = self.control(json!({}))["users"][user]["keys"].take();
        keys.as_object().unwrap().clone().into_iter().collect()
    }

    /// Returns the ID of the key that a user has besides the `known` ones.
    fn other_key(&self, user: &str, known: &[(String, Value)]) -> String {
        self.keys(user).into_iter().find(|key| !known.contains(key)).unwrap().0
    }

    /// Reports whether IAM knows the key in the data of a response.
    pub(crate) fn accepts(&self, data: &Value) -> bool {
        let (state, id) = (self.control(json!({})), data["access_key"].as_str().unwrap());
        let mut users = state["users"].as_object().unwrap().values();
        users.any(|user| user["keys"].get(id) == Some(&data["secret_key"]))
    }

    /// Returns the names and the descriptions of the users that the engine has created.
    pub(crate) fn created(&self) -> Vec<(String, Value)> {
        let users = self.control(json!({}))["users"].as_object().unwrap().clone();
        users.into_iter().filter(|(name, _)| name.starts_with("vault-")).collect()
    }

    /// Returns the parameters of the last call of an action.
    fn last(&self, action: &str) -> Value {
        let calls = self.control(json!({}))["calls"].take();
        calls.as_array().unwrap().iter().rfind(|it| it["Action"] == action).unwrap().clone()
    }

    async fn until_held(&self) {
        poll::until("a call is held", async || self.control(json!({}))["held"] == true).await;
    }

    pub(crate) async fn until_no_users(&self) {
        poll::until("the IAM users are deleted", async || self.created().is_empty()).await;
    }
}

impl Caller {
    /// Sends a request such as `GET aws/creds/app`. Returns the status and the body.
    pub(crate) async fn send(&self, line: &str, body: Value) -> (u16, Value) {
        let (method, path) = line.split_once(' ').unwrap();
        let mut request = match method {
            "LIST" => ApiRequest::list(path),
            _ => ApiRequest::new(Method::from_bytes(method.as_bytes()).unwrap(), path),
        };
        request.body = Some(body).filter(|it| !it.is_null());
        let reply = self.0.without_retries().send(&request).await.unwrap();
        (reply.status.as_u16(), reply.json.unwrap_or_default())
    }

    /// Returns the body of the response to a write that must succeed.
    pub(crate) async fn write(&self, path: &str, body: Value) -> Value {
        let (status, body) = self.send(&format!("POST {path}"), body).await;
        assert!(status < 300, "{path}: {status} {body}");
        body
    }

    /// Returns the body of the response to a read that must succeed.
    pub(crate) async fn read(&self, path: &str) -> Value {
        let (status, body) = self.send(&format!("GET {path}"), Value::Null).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// Checks that a write gets this status, and an error with this text.
    pub(crate) async fn refused(&self, path: &str, body: Value, status: u16, text: &str) {
        let answer = self.send(&format!("POST {path}"), body).await;
        let error = answer.1["errors"][0].as_str().unwrap_or_default();
        assert!(
            answer.0 == status && error.contains(text),
            "{path}: no {status} {text:?}: {answer:?}"
        );
    }

    /// Mounts the engine at `aws/`, with the role `app`.
    pub(crate) async fn mount(&self, moto: &Moto) {
        self.write("sys/mounts/aws", json!({"type": "aws"})).await;
        self.write("aws/config/root", moto.config()).await;
        self.write("aws/roles/app", user_role()).await;
    }

    pub(crate) async fn revoke(&self, response: &Value) {
        self.write("sys/leases/revoke", json!({"lease_id": response["lease_id"], "sync": true}))
            .await;
    }

    /// Returns the number of leases of the role `app`.
    async fn leases(&self) -> usize {
        let (_, body) = self.send("LIST sys/leases/lookup/aws/creds/app", Value::Null).await;
        body["data"]["keys"].as_array().map_or(0, Vec::len)
    }
}
