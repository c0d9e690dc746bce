//! Tests with more lag and throttling than the emulation has by default.

use serde_json::json;
use testkit::poll;

use super::{Caller, Moto, no_metadata};
use crate::support::TestServer;

#[tokio::test]
async fn no_key_outlasts_its_lease_while_iam_lags_or_throttles() {
    let ((server, root), moto) = (TestServer::dev_with(no_metadata()).await, Moto::start());
    let root = Caller(root);
    root.mount(&moto).await;
    root.write("aws/config/root", json!({"max_retries": -1})).await;
    moto.control(json!({"throttle": {"CreateAccessKey": 4}}));
    let user = root.read("aws/creds/app").await;
    assert_eq!(moto.keys(&moto.created()[0].0).len(), 1);

    // Only the refused deletion shows that the user exists.
    moto.control(json!({"miss": ["Get", "List"]}));
    let revocation = json!({"lease_id": user["lease_id"], "sync": true});
    let (status, body) = root.send("POST sys/leases/revoke", revocation.clone()).await;
    assert!(status >= 400 && body.to_string().contains("DeleteConflict"), "{body}");
    assert_eq!(root.leases().await, 1);

    // Only the server knows that the user exists.
    moto.control(json!({"miss": ["Get", "List", "Delete"]}));
    let (status, body) = root.send("POST sys/leases/revoke", revocation).await;
    assert!(status >= 400 && body.to_string().contains("may still be valid"), "{body}");
    assert!(root.leases().await == 1 && moto.accepts(&user["data"]));
    moto.control(json!({"miss": []}));
    root.revoke(&user).await;
    assert!(!moto.accepts(&user["data"]));

    // A failed creation leaves no key, so its lease ends although IAM hides the user.
    moto.control(json!({"miss": ["Get", "List", "Delete"], "fail": "AddUserToGroup"}));
    root.refused("aws/creds/app", json!({}), 409, "AddUserToGroup failed").await;
    server.logged("IAM does not show the user").await;
    assert_eq!([root.leases().await, moto.created().len()], [0, 1]);
    moto.control(json!({"miss": []}));
    moto.until_no_users().await;
}

#[tokio::test]
async fn a_new_key_does_not_outlast_its_static_role() {
    let ((_server, root), moto) = (TestServer::dev_with(no_metadata()).await, Moto::start());
    let root = Caller(root);
    root.mount(&moto).await;
    root.write("aws/static-roles/a", json!({"username": "reports", "rotation_period": "1h"})).await;
    let key = root.read("aws/static-creds/a").await;
    moto.control(json!({"miss": ["Delete"]}));
    let (status, body) = root.send("DELETE aws/static-roles/a", json!(null)).await;
    assert!(status >= 400 && body.to_string().contains("may still be valid"), "{body}");
    assert!(moto.accepts(&key["data"]));
    moto.control(json!({"miss": []}));
    poll::until("the key is deleted", async || !moto.accepts(&key["data"])).await;

    // A key from before the role stays, and only then does the deletion warn.
    moto.control(json!({"is_ideal": true}));
    for has_key in [false, true] {
        if has_key {
            moto.control(json!({"add_key": "reports"}));
        }
        let before = moto.keys("reports");
        let role = json!({"username": "reports", "rotation_period": "1h"});
        root.write("aws/static-roles/b", role).await;
        let reply = root.0.send(&client::ApiRequest::delete("aws/static-roles/b")).await.unwrap();
        assert_eq!(reply.header_warning().is_some(), has_key, "{reply:?}");
        assert!(before.iter().all(|(id, _)| reply.header_warning().unwrap().contains(id.as_str())));
        assert_eq!(moto.keys("reports"), before);
    }
}
