//! An issued credential, and how its holder uses it.

use std::{fs, path::PathBuf, process::Command, time::Duration};

use jose::{Algorithm, Jwk, Jwt};
use serde_json::{Value, json};
use testkit::poll;

use super::world::World;
use crate::{
    import::harness::Api,
    mfa::{self, text},
    oidc_provider::{App, PROVIDER},
};

/// A line such as `POST auth/token/revoke`, and a body.
pub(super) type Request = (String, Value);

pub(super) struct Credential<'w> {
    pub(super) world: &'w World,
    pub(super) kind: &'static str,
    /// Name of the cell and of its namespace.
    pub(super) name: String,
    pub(super) folder: PathBuf,
    /// A client with the root token in the cell's namespace.
    pub(super) admin: Api,
    /// The token that has requested the credential.
    pub(super) parent: Option<String>,
    pub(super) entity: Option<String>,
    pub(super) mount: Option<String>,
    pub(super) mount_type: &'static str,
    pub(super) role: Option<String>,
    /// Path of the request that has issued the credential.
    pub(super) path: String,
    pub(super) response: Value,
    pub(super) lease: Option<String>,
    pub(super) own: Option<Request>,
    pub(super) by_accessor: Option<Request>,
    pub(super) app: Option<App>,
    /// The TOTP codes that are still unused.
    pub(super) codes: Vec<String>,
}

impl Credential<'_> {
    pub(super) fn token(&self) -> Option<&str> {
        self.response["auth"]["client_token"].as_str().filter(|token| !token.is_empty())
    }

    pub(super) fn works_once(&self) -> bool {
        matches!(self.kind, "wrapping-token" | "pending-mfa" | "oidc-code" | "ssh-otp")
    }

    /// Waits for a revocation in the background, without spending a credential that works once.
    pub(super) async fn wait_for_revocation(&mut self) {
        let what = format!("the {} of {} is revoked", self.kind, self.name);
        let lease = json!({"lease_id": self.lease});
        poll::until(&what, async || match self.works_once() {
            true => self.admin.status("POST sys/leases/lookup", lease.clone()).await != 200,
            false => !self.works().await,
        })
        .await;
    }

    /// Waits until a static role of AWS has replaced this access key.
    pub(super) async fn wait_for_rotation(&self) {
        let key = &self.response["data"]["access_key"];
        let is_replaced = async || self.admin.read(&self.path).await["access_key"] != *key;
        poll::until("the access key is rotated", is_replaced).await;
    }

    /// Uses the credential, and reports whether it was accepted.
    pub(super) async fn works(&mut self) -> bool {
        let data = &self.response["data"];
        match self.kind {
            "identity-jwks" => self.has_valid_signature("identity/oidc", &data["token"]).await,
            "oidc-id-token" => self.has_valid_signature(PROVIDER, &self.response["id_token"]).await,
            "pki-certificate" | "pki-leased" => self.passes_openssl().await,
            "ssh-certificate" => self.passes_openssh(),
            "database-user" | "database-static" => {
                self.world.database.accepts(&text(&data["username"]), &text(&data["password"]))
            }
            "aws-user" | "aws-static" => self.world.moto.accepts(data),
            "aws-sts" => {
                let call = "Action=GetCallerIdentity&Version=2011-06-15";
                self.world.call_aws(data, "sts", call).contains("assumed-role/deploy")
            }
            "plugin-secret" => self.folder.join("account").exists(),
            _ => self.passes_server().await,
        }
    }

    async fn passes_server(&mut self) -> bool {
        let (code, response) = (self.codes.pop().unwrap_or_default(), &self.response);
        let (data, mount) = (&response["data"], self.mount.as_deref().unwrap_or_default());
        let nobody = self.admin.with_token("");
        let reply = match self.kind {
            "wrapping-token" => {
                let holder = nobody.with_token(&text(&response["wrap_info"]["token"]));
                holder.call("POST sys/wrapping/unwrap", json!({})).await
            }
            "secret-id" => {
                let body = json!({"role_id": "app", "secret_id": data["secret_id"]});
                nobody.call(&format!("POST {mount}/login"), body).await
            }
            "pending-mfa" => {
                mfa::validate(
                    &nobody,
                    &response["auth"]["mfa_requirement"],
                    &[("phone", code.as_str())],
                )
                .await
            }
            "identity-token" => {
                self.admin
                    .call("POST identity/oidc/introspect", json!({"token": data["token"]}))
                    .await
            }
            "oidc-code" => {
                self.app
                    .as_ref()
                    .unwrap()
                    .redeem(&nobody, &text(&response["code"]), json!({}))
                    .await
            }
            "oidc-access" => {
                let bearer = format!("Bearer {}", text(&response["access_token"]));
                let holder = nobody.with(|it| it.headers.push(("Authorization".into(), bearer)));
                holder.call(&format!("GET {PROVIDER}/userinfo"), Value::Null).await
            }
            "ssh-otp" => {
                nobody.call(&format!("POST {mount}/verify"), json!({"otp": data["key"]})).await
            }
            _ => {
                let holder = nobody.with_token(self.token().unwrap());
                holder.call("GET auth/token/lookup-self", Value::Null).await
            }
        };
        assert!(!reply.status.is_server_error(), "{}: {}", self.kind, reply.text);
        reply.status == 200 && reply.member("active") != Some(&json!(false))
    }

    /// Downloads a public document. Like a real client, keeps the previous copy after a failure.
    async fn refresh(&self, path: &str, file: &str) -> String {
        let reply = self.admin.with_token("").call(&format!("GET {path}"), Value::Null).await;
        if reply.status == 200 && !reply.text.is_empty() {
            fs::write(self.folder.join(file), &reply.text).unwrap();
        }
        fs::read_to_string(self.folder.join(file)).unwrap()
    }

    /// Verifies a JWT with the published keys, without asking the server about the token.
    async fn has_valid_signature(&self, issuer: &str, token: &Value) -> bool {
        let document = self.refresh(&format!("{issuer}/.well-known/keys"), "keys").await;
        let mut document: Value = serde_json::from_str(&document).unwrap();
        let keys: Option<Vec<Jwk>> = serde_json::from_value(document["keys"].take()).unwrap();
        let keys = Vec::from_iter(keys.iter().flatten().filter_map(Jwk::public_key));
        let claims = Jwt::parse(&text(token)).unwrap().verify(&keys, &[Algorithm::Es256]);
        claims.is_ok_and(|it| it.check_times(self.world.now(), Duration::from_secs(60)).is_ok())
    }

    async fn passes_openssl(&self) -> bool {
        self.refresh(&format!("{}/crl/pem", self.mount.as_ref().unwrap()), "crl").await;
        let now = self.world.now().as_second();
        self.run(&format!(
            "openssl verify -attime {now} -crl_check -CRLfile crl -CAfile issuing_ca certificate"
        ))
    }

    /// Signs a file with the certificate, and verifies the signature with the key of the CA.
    fn passes_openssh(&self) -> bool {
        let now = self.world.now().strftime("%Y%m%d%H%M%S");
        self.run(&format!(
            "chmod 600 private_key; cp signed_key private_key-cert.pub
             ssh-keygen -Y sign -n test -f private_key-cert.pub <trusted >signature
             ssh-keygen -Y verify -n test -f trusted -I deploy -s signature -Overify-time={now} <trusted"
        ))
    }

    /// Runs a script in a folder that has a file for each text in the data of the response.
    fn run(&self, script: &str) -> bool {
        for (name, value) in self.response["data"].as_object().unwrap() {
            fs::write(self.folder.join(name), value.as_str().unwrap_or_default()).unwrap();
        }
        let mut shell = Command::new("sh");
        shell.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("TZ", "UTC");
        shell
            .args(["-e", "-c", script])
            .current_dir(&self.folder)
            .output()
            .unwrap()
            .status
            .success()
    }
}
