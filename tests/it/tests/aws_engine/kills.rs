//! Kills the server after each call that changes IAM, before it gets the response.

use client::{ApiRequest, InitResult};
use serde_json::{Value, json};
use testkit::poll;

use super::{Caller, Moto};
use crate::{
    cluster::{nodes::Cluster, store::StoreKind},
    support::{FILE, TestServer},
};

struct Scene {
    server: TestServer,
    keys: InitResult,
    root: Caller,
    moto: Moto,
}

impl Scene {
    async fn start() -> Self {
        let ((server, root, keys), moto) = (TestServer::unsealed(FILE).await, Moto::start());
        let root = Caller(root);
        root.mount(&moto).await;
        Self { server, keys, root, moto }
    }

    /// Sends a write, and kills and starts the server when IAM has carried out `action`.
    async fn kill_after(&mut self, action: &str, path: &str, body: Value) {
        self.moto.control(json!({ "hold": action }));
        let (client, request) = (self.root.0.clone(), ApiRequest::post(path, body));
        let sending = tokio::spawn(async move { drop(client.send(&request).await) });
        self.moto.until_held().await;
        self.server.kill_and_restart().await;
        sending.await.unwrap();
        self.moto.control(json!({"held": false}));
        self.server.unseal(&self.keys).await;
    }

    /// Waits until the log names the key whose secret a kill has lost, and deletes that key.
    async fn delete_lost_key(&self, user: &str, known: &[(String, Value)]) {
        let lost = self.moto.other_key(user, known);
        self.server.logged(&lost).await;
        self.moto.control(json!({ "remove_key": lost }));
    }

    /// Checks that one lease exists, and that its revocation leaves no user.
    async fn revoke_the_only_lease(&self, action: &str) {
        assert_eq!(self.root.leases().await, 1, "{action}");
        // After the restart, the server cannot tell a deleted user from one that IAM hides.
        let way = if action == "DeleteUser" { "force" } else { "prefix" };
        self.root.write(&format!("sys/leases/revoke-{way}/aws/creds"), json!({})).await;
        poll::until("the lease ends", async || self.root.leases().await == 0).await;
        self.moto.until_no_users().await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn no_kill_leaves_an_iam_user_without_a_lease() {
    let mut scene = Scene::start().await;
    for action in [
        "CreateUser",
        "AttachUserPolicy",
        "PutUserPolicy",
        "AddUserToGroup",
        "TagUser",
        "CreateAccessKey",
    ] {
        scene.kill_after(action, "aws/creds/app", json!({})).await;
        assert_eq!(scene.moto.created().len(), 1, "{action}");
        scene.revoke_the_only_lease(action).await;
    }
    for action in [
        "DeleteAccessKey",
        "RemoveUserFromGroup",
        "DeleteUserPolicy",
        "DetachUserPolicy",
        "DeleteUser",
    ] {
        let user = scene.root.read("aws/creds/app").await;
        let revocation = json!({"lease_id": user["lease_id"], "sync": true});
        scene.kill_after(action, "sys/leases/revoke", revocation).await;
        scene.revoke_the_only_lease(action).await;
    }
}

#[tokio::test]
async fn no_kill_loses_a_key_in_use_and_the_log_names_a_key_whose_secret_is_lost() {
    let mut scene = Scene::start().await;
    for action in ["CreateAccessKey", "DeleteAccessKey"] {
        let old = scene.moto.keys("server");
        scene.kill_after(action, "aws/config/rotate-root", json!({})).await;
        if action == "CreateAccessKey" {
            scene.delete_lost_key("server", &old).await;
        }
        let is_done = async || {
            let (config, keys) =
                (scene.root.read("aws/config/root").await, scene.moto.keys("server"));
            keys.len() == 1 && keys != old && config["data"]["access_key"] == keys[0].0
        };
        poll::until("the rotation ends", is_done).await;
        scene.root.revoke(&scene.root.read("aws/creds/app").await).await;
    }
    scene.moto.control(json!({"add_key": "billing"}));
    let foreign = scene.moto.keys("billing").remove(0);
    let role = json!({"username": "billing", "rotation_period": "1h"});
    scene.kill_after("CreateAccessKey", "aws/static-roles/billing", role).await;
    scene.delete_lost_key("billing", std::slice::from_ref(&foreign)).await;
    let read = async || scene.root.send("GET aws/static-creds/billing", Value::Null).await;
    poll::until("the role has a key", async || read().await.0 == 200).await;
    assert!(scene.moto.accepts(&read().await.1["data"]));
    assert!(scene.moto.keys("billing").contains(&foreign));
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_standby_forwards_and_the_next_active_node_has_the_lease() {
    let (mut cluster, moto) = (Cluster::start(StoreKind::Etcd).await, Moto::start());
    let active = cluster.active().await;
    let standby = Caller(cluster[(active + 1) % 3].root.clone());
    cluster.wait_until_serving().await;
    standby.mount(&moto).await;
    assert!(moto.accepts(&standby.read("aws/creds/app").await["data"]));
    standby
        .write("aws/static-roles/b", json!({"username": "billing", "rotation_period": "1h"}))
        .await;
    assert!(moto.accepts(&standby.read("aws/static-creds/b").await["data"]));

    moto.control(json!({"hold": "CreateUser"}));
    let kill = async {
        moto.until_held().await;
        cluster.kill(active);
        moto.control(json!({"held": false}));
    };
    let (answer, ()) = tokio::join!(standby.send("POST aws/creds/app", json!({})), kill);
    assert!(answer.0 >= 400, "{answer:?}");
    let next = Caller(cluster[cluster.active_except(active).await].root.clone());
    assert_eq!([moto.created().len(), next.leases().await], [2, 2]);
    // Nobody has the key of the second user, so its lease lasts only two minutes.
    poll::until("the lease expires", async || next.leases().await == 1).await;
    assert_eq!(moto.created().len(), 1);
}
