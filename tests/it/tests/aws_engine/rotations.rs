//! Tests of static roles and of the rotation of the mount's own key, also on a secondary.

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::poll;

use super::{Caller, Moto, no_metadata};
use crate::{
    cluster::clock::{adjustable_clock, jump},
    replication::site::{Site, Storage},
    snapshots,
    support::TestServer,
};

async fn key(root: &Caller) -> Value {
    root.read("aws/static-creds/billing").await["data"].take()
}

#[tokio::test]
async fn a_rotation_spares_the_key_of_another_mount() {
    let moto = Moto::ideal();
    let (_server, root) = TestServer::dev_with(no_metadata()).await;
    let root = Caller(root);
    root.mount(&moto).await;
    root.write("sys/namespaces/team", json!({})).await;
    let mut config = moto.config();

    root.write("sys/auth/aws", json!({"type": "aws"})).await;
    let mut client = config.clone();
    client.as_object_mut().unwrap().remove("region");
    client["endpoint"] = config["iam_endpoint"].clone();
    client["sts_region"] = config["region"].clone();
    root.write("auth/aws/config/client", client).await;
    root.refused("aws/config/rotate-root", json!({}), 400, "lock out another mount").await;
    root.send("DELETE sys/auth/aws", Value::Null).await;

    for namespace in ["", "team/"] {
        root.write(&format!("{namespace}sys/mounts/second"), json!({"type": "aws"})).await;
        root.write(&format!("{namespace}second/config/root"), config.clone()).await;
        root.refused("aws/config/rotate-root", json!({}), 400, "lock out another mount").await;
        root.send("DELETE sys/mounts/second", Value::Null).await;
    }
    assert_eq!(moto.keys("server").len(), 1);

    // Another namespace blocks the rotation only with the secret.
    config["secret_key"] = "guess".into();
    root.write("team/second/config/root", config.clone()).await;
    let rotated = root.write("aws/config/rotate-root", json!({})).await;
    assert_ne!(rotated["data"]["access_key"], config["access_key"]);
}

#[tokio::test]
async fn a_static_role_rotates_by_time_and_keeps_the_previous_key() {
    let (folder, moto) = (TempDir::new().unwrap(), Moto::start());
    let variables = [adjustable_clock(folder.path()), no_metadata()].concat();
    let (mut server, root) = TestServer::dev_with(variables).await;
    let (root, path) = (Caller(root), "aws/static-roles/billing");
    root.mount(&moto).await;
    let role = |user: &str, period: u32| json!({"username": user, "rotation_period": period});
    root.write(path, role("billing", 3600)).await;
    for (path, body, text) in [
        (path, role("billing", 59), "at least one minute"),
        (path, role("reports", 60), "cannot be changed"),
        ("aws/static-roles/b", role("Billing", 60), "already rotates"),
        ("aws/static-roles/b", role("server", 60), "use config/rotate-root"),
        ("aws/static-roles/b", role("nobody", 60), "NoSuchEntity"),
        ("aws/static-roles/b", json!({"username": "reports"}), "missing rotation_period"),
    ] {
        root.refused(path, body, 400, text).await;
    }
    root.write(path, json!({"rotation_period": 100})).await;
    let mut keys = vec![key(&root).await];
    for seconds in [120, 240] {
        jump(&server, folder.path(), seconds).await;
        let last = keys.last().unwrap()["access_key"].clone();
        poll::until("the key is rotated", async || key(&root).await["access_key"] != last).await;
        keys.push(key(&root).await);
    }
    let valid = || keys.iter().map(|key| moto.accepts(key)).collect::<Vec<_>>();
    assert_eq!(valid(), [false, true, true]);
    assert_eq!(root.send(&format!("DELETE {path}"), Value::Null).await.0, 204);
    assert!(!moto.accepts(&keys[2]));
    poll::until("the previous key is deleted", async || !moto.accepts(&keys[1])).await;
    root.write("aws/static-roles/again", role("billing", 3600)).await;
    // As after a restore, the user has two keys that the role does not know.
    for (id, _) in moto.keys("billing") {
        moto.control(json!({ "remove_key": id }));
    }
    for _ in 0..2 {
        moto.control(json!({"add_key": "billing"}));
    }
    jump(&server, folder.path(), 4000).await;
    let works = async || moto.accepts(&root.read("aws/static-creds/again").await["data"]);
    poll::until("the role has a valid key", works).await;
    a_deleted_role_leaves_no_new_key(&root, &moto).await;
    unknown_keys_stay(&root, &moto).await;
    a_new_key_survives_a_conflict(&root, &moto).await;
    server.stop();
}

/// Sends a write that must succeed, and another request before IAM's response with the new key.
async fn overlap(root: &Caller, moto: &Moto, write: (&str, Value), other: (&str, Value)) -> Value {
    moto.control(json!({"hold": "CreateAccessKey"}));
    let meanwhile = async {
        moto.until_held().await;
        assert_eq!(root.send(other.0, other.1).await.0, 204);
        moto.control(json!({"held": false}));
    };
    let (response, ()) = tokio::join!(root.write(write.0, write.1), meanwhile);
    response
}

async fn a_deleted_role_leaves_no_new_key(root: &Caller, moto: &Moto) {
    let role = json!({"username": "reports", "rotation_period": "1h"});
    let deletion = ("DELETE aws/static-roles/brief", Value::Null);
    overlap(root, moto, ("aws/static-roles/brief", role), deletion).await;
    poll::until("the new key is deleted", async || moto.keys("reports").is_empty()).await;
}

/// Somebody creates keys while the rotations fail. The last step deletes the one of `server`.
async fn unknown_keys_stay(root: &Caller, moto: &Moto) {
    let own = moto.keys("server");
    let role = json!({"username": "reports", "rotation_period": "1h"});
    moto.control(json!({"fail": "CreateAccessKey"}));
    for (path, body, user) in [
        ("aws/static-roles/reports", role, "reports"),
        ("aws/config/rotate-root", json!({}), "server"),
    ] {
        root.refused(path, body.clone(), 409, "CreateAccessKey failed").await;
        for _ in moto.keys(user).len()..2 {
            moto.control(json!({ "add_key": user }));
        }
        let keys = moto.keys(user);
        root.refused(path, body, 409, &moto.other_key(user, &own)).await;
        assert_eq!(moto.keys(user), keys);
    }
    moto.control(json!({"fail": null, "remove_key": moto.other_key("server", &own)}));
}

async fn a_new_key_survives_a_conflict(root: &Caller, moto: &Moto) {
    let change = ("POST aws/config/root", json!({"max_retries": 2}));
    let rotated = overlap(root, moto, ("aws/config/rotate-root", json!({})), change).await;
    poll::until("the old key is deleted", async || moto.keys("server").len() == 1).await;
    assert_eq!(rotated["data"]["access_key"], moto.keys("server")[0].0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_names_the_key_that_the_overwritten_mount_has_not_deleted() {
    let site = Site::start("west", Storage::File).await;
    let moto = Moto::start();
    let root = Caller(site.client().await);
    root.mount(&moto).await;
    let server = &site[0].server;
    let file = server.folder().join("a.snap");
    snapshots::run(server, &site.token, &["save"], &file);

    let role = json!({"username": "billing", "rotation_period": "1h"});
    root.write("aws/static-roles/billing", role).await;
    let left = key(&root).await;
    moto.control(json!({"fail": "DeleteAccessKey"}));
    root.send("DELETE aws/static-roles/billing", Value::Null).await;

    for flag in ["-dry-run", "-reject-losses"] {
        let arguments = ["recover", "-mount=aws", "-overwrite", flag];
        let output = snapshots::command(server, &site.token, &arguments, &file).output().unwrap();
        let text = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{text}");
        assert!(text.contains(left["access_key"].as_str().unwrap()), "{text}");
    }
}

#[tokio::test]
async fn a_secondary_issues_users_itself_and_lets_the_primary_rotate() {
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    south.join(crate::replication::link::PERFORMANCE, &west).await;
    let (primary, secondary, moto) =
        (Caller(west.client().await), Caller(south.client().await), Moto::start());
    primary.mount(&moto).await;
    let has_role = async || secondary.send("GET aws/roles/app", Value::Null).await.0 == 200;
    poll::until("the role arrives", has_role).await;
    let user = secondary.read("aws/creds/app").await;
    assert!(moto.accepts(&user["data"]));
    assert_eq!([primary.leases().await, secondary.leases().await], [0, 1]);

    let rotated = secondary.write("aws/config/rotate-root", json!({})).await;
    south.catch_up(crate::replication::link::PERFORMANCE, &west).await;
    poll::until("the old key is deleted", async || moto.keys("server").len() == 1).await;
    assert_eq!(rotated["data"]["access_key"], moto.keys("server")[0].0);
    let role = json!({"username": "billing", "rotation_period": "1h"});
    secondary.write("aws/static-roles/billing", role).await;
    assert!(moto.accepts(&key(&secondary).await));
    secondary.revoke(&user).await;
    assert!(moto.created().is_empty());

    moto.control(json!({"add_key": "server"}));
    primary.refused("aws/config/rotate-root", json!({}), 400, "has 2 access keys").await;
    assert_eq!(moto.keys("server").len(), 2);
}
