//! The engine `aws` in an import, with moto.

use serde_json::{Value, json};

use super::harness::{Api, Area, Destination, OldVault, Seen};
use crate::{
    aws_engine::{Caller, DOCUMENT, Moto, POLICY_ARN, ROLE_ARN, no_metadata},
    support::{FILE, Variables},
};

/// Fields of `config/root` that belong to Vault Enterprise, or that older versions lack.
const NOT_COMPARED: [&str; 10] = [
    "disable_automated_rotation",
    "identity_token_audience",
    "identity_token_ttl",
    "role_arn",
    "rotation_period",
    "rotation_policy",
    "rotation_schedule",
    "rotation_window",
    "sts_fallback_endpoints",
    "sts_fallback_regions",
];

pub(super) struct Aws {
    moto: Moto,
    /// The responses with an IAM user, and with temporary credentials.
    user: Value,
    session: Value,
}

impl Area for Aws {
    async fn fill(vault: &Api) -> Self {
        let (root, moto) = (Caller(vault.client.clone()), Moto::ideal());
        root.mount(&moto).await;
        let assumed = json!({
            "credential_type": "assumed_role", "role_arns": ROLE_ARN, "external_id": "abc",
            "session_tags": {"k": "v"}, "default_sts_ttl": 1000, "max_sts_ttl": 2000,
        });
        for (path, body) in [
            ("config/lease", json!({"lease": "2h", "lease_max": "5h"})),
            ("config/rotate-root", json!({})),
            ("roles/assumed", assumed),
            ("roles/old", json!({ "policy": DOCUMENT })),
            ("roles/old-managed", json!({ "arn": POLICY_ARN })),
            ("static-roles/billing", json!({"username": "billing", "rotation_period": "24h"})),
        ] {
            root.write(&format!("aws/{path}"), body).await;
        }
        let (user, session) =
            (root.read("aws/creds/app").await, root.read("aws/sts/assumed").await);
        // This user stays behind, and only the write-ahead log names it.
        moto.control(json!({"fail": "CreateAccessKey"}));
        assert!(root.send("GET aws/creds/app", Value::Null).await.0 >= 400);
        moto.control(json!({"fail": null}));
        assert_eq!(moto.created().len(), 2);
        Self { moto, user, session }
    }

    fn variables(&self) -> Variables {
        no_metadata()
    }

    async fn observe(&self, api: &Api, seen: &Seen) {
        seen.read_without(api, "aws/config/root", &NOT_COMPARED).await;
        for path in ["config/lease", "roles/app", "roles/assumed", "roles/old"] {
            seen.read(api, &format!("aws/{path}")).await;
        }
        let enterprise = ["assume_role_arn", "assume_role_session_name", "external_id"];
        seen.read_without(api, "aws/static-roles/billing", &enterprise).await;
        let mut key = api.read("aws/static-creds/billing").await;
        // Go and Rust may print another number of digits of a second.
        key["expiration"] = key["expiration"].as_str().map(|time| time[..19].to_owned()).into();
        seen.add("static-creds", key);
        seen.list(api, "aws/roles").await;
        seen.list(api, "sys/leases/lookup/aws/creds/app").await;
        seen.add("sts", api.status("GET aws/sts/old-managed", Value::Null).await);
    }

    async fn after(&self, strongroom: &Api) {
        let (root, moto) = (Caller(strongroom.client.clone()), &self.moto);
        moto.control(json!({"is_ideal": false}));
        testkit::poll::until("the unfinished user is deleted", async || moto.created().len() == 1)
            .await;
        let renewal = json!({"lease_id": self.user["lease_id"], "increment": "3h"});
        assert_eq!(root.write("sys/leases/renew", renewal).await["lease_duration"], 3 * 3600);
        assert!(moto.accepts(&self.user["data"]));
        root.revoke(&self.user).await;
        root.revoke(&self.session).await;
        assert!(moto.created().is_empty());
        assert!(moto.accepts(&root.read("aws/creds/old").await["data"]));
        root.send("DELETE aws/static-roles/billing", Value::Null).await;
        assert!(moto.keys("billing").is_empty());
    }
}

#[tokio::test]
async fn a_mount_does_not_move_without_its_key() {
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let destination = Destination::new(&vault, FILE);
    vault.api.mount("aws", "aws").await;
    vault.api.write("aws/config/root", json!({"access_key": "a", "secret_key": "b"})).await;
    vault.stop().await;
    let refused = destination.import(&vault, &vault.config(), &["-skip=aws/config/root"]).await;
    assert!(!refused.succeeded && refused.says("identity of the server"), "{}", refused.text);
}

#[tokio::test]
async fn a_skipped_mount_names_its_static_roles() {
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let destination = Destination::new(&vault, FILE);
    vault.api.mount("aws", "aws").await;
    vault.api.mount("idle", "aws").await;
    let mount = vault.api.read("sys/mounts/aws").await;
    let key = format!("sys/raw/logical/{}/static-roles/app", mount["uuid"].as_str().unwrap());
    vault.api.write(&key, json!({"value": "{}"})).await;
    vault.stop().await;

    let outcome = destination.import(&vault, &vault.config(), &["-skip=aws", "-skip=idle"]).await;
    let warning = "Nothing rotates the passwords of these roles.\n    aws/\n";
    assert!(outcome.succeeded && outcome.text.contains(warning), "{}", outcome.text);
    assert!(!outcome.text.contains("    idle/\n"), "{}", outcome.text);
}
