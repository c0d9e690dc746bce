//! Tests of one-time passwords.

use std::time::Duration;

use logical::{LeaseTerms, Operation};
use sdk::testing::Kit;
use serde_json::{Value, json};

use crate::{merged, refuses, set_role, with_role};

fn otp_role(fields: Value) -> Value {
    merged(json!({"key_type": "otp", "cidr_list": "10.0.0.0/8, fd00::/8"}), fields)
}

/// Creates a password. Returns the parameters of its verification, and its lease.
async fn create(kit: &mut Kit) -> (Value, LeaseTerms) {
    let response = kit.send(Operation::Update, "creds/r", json!({"ip": "10.1.2.3"})).await.unwrap();
    (json!({"otp": response.data.unwrap()["key"]}), response.lease.unwrap())
}

/// Reports whether the role issues a password for an address, and checks that `lookup` agrees.
async fn covers(kit: &mut Kit, ip: &str) -> bool {
    let is_issued = kit.write("creds/r", json!({"ip": ip})).await.is_ok();
    let found = kit.write("lookup", json!({"ip": ip})).await.unwrap();
    assert_eq!(found["roles"], if is_issued { json!(["r"]) } else { Value::Null }, "{ip}");
    is_issued
}

#[tokio::test]
async fn a_password_works_once_and_is_not_stored() {
    let mut kit = with_role(otp_role(json!({"port": 2222}))).await;
    let before = kit.storage.entries();
    let created = kit.write("creds/r", json!({"ip": "::ffff:10.1.2.3"})).await.unwrap();
    let key = created["key"].as_str().unwrap();
    let expected = json!({"key": key, "key_type": "otp", "ip": "10.1.2.3", "port": 2222, "username": "deploy"});
    assert_eq!(created, expected);
    assert!(!format!("{:?}", kit.storage.entries()).contains(key));
    for wrong in ["", "../roles/r", &format!("{key} "), &key[1..]] {
        refuses(&mut kit, "verify", json!({"otp": wrong}), "OTP not found").await;
    }
    let login = kit.write("verify", json!({"otp": key})).await.unwrap();
    assert_eq!(login, json!({"username": "deploy", "ip": "10.1.2.3", "role_name": "r"}));
    refuses(&mut kit, "verify", json!({"otp": key}), "OTP not found").await;
    assert_eq!(kit.storage.entries(), before);
    let echo = kit.write("verify", json!({"otp": "verify-echo-request"})).await.unwrap();
    assert_eq!(echo, json!({"message": "verify-echo-response"}));
}

#[tokio::test]
async fn a_password_ends_with_its_lease() {
    let mut kit = with_role(otp_role(json!({"max_ttl": 60}))).await;
    let (revoked, lease) = create(&mut kit).await;
    assert_eq!((lease.ttl, lease.renewable), (Duration::from_secs(60), false));
    assert!(!format!("{:?}", lease.internal).contains(revoked["otp"].as_str().unwrap()));
    kit.revoke(&lease).await.unwrap();
    refuses(&mut kit, "verify", revoked, "OTP not found").await;
    let [(timely, _), (late, _)] = [create(&mut kit).await, create(&mut kit).await];
    kit.now += jiff::SignedDuration::from_secs(59);
    kit.write("verify", timely).await.unwrap();
    kit.now += jiff::SignedDuration::from_secs(1);
    refuses(&mut kit, "verify", late, "OTP not found").await;
}

#[tokio::test]
async fn the_role_limits_users() {
    let mut kit = with_role(json!({})).await;
    refuses(&mut kit, "creds/r", json!({"ip": "10.0.0.1"}), "issues certificates").await;
    refuses(&mut kit, "creds/other", json!({"ip": "10.0.0.1"}), "not found").await;
    for (allowed_users, username, is_allowed) in [
        ("", "deploy", true),
        ("", "web", false),
        ("a, web", "web", true),
        ("a, web", "Web", false),
        ("a,*", "web", false),
        ("*", "web", true),
        ("*", "web\n", false),
    ] {
        set_role(&mut kit, otp_role(json!({"allowed_users": allowed_users}))).await;
        let created = kit.write("creds/r", json!({"ip": "10.0.0.1", "username": username})).await;
        let name = created.ok().map(|created| created["username"].clone());
        assert_eq!(name, is_allowed.then(|| username.into()), "{allowed_users}: {username}");
    }
}

#[tokio::test]
async fn the_role_limits_addresses() {
    let role = otp_role(json!({"exclude_cidr_list": "10.9.0.0/16"}));
    let mut kit = with_role(role.clone()).await;
    assert!(covers(&mut kit, "10.0.0.1").await && covers(&mut kit, "FD00::1").await);
    for ip in ["11.0.0.1", "10.9.0.1", "::ffff:10.9.0.1", "::1"] {
        assert!(!covers(&mut kit, ip).await, "{ip}");
    }
    for (ip, text) in [("", "Missing ip"), ("host", "Invalid IP"), ("010.0.0.1", "Invalid IP")] {
        refuses(&mut kit, "creds/r", json!({"ip": ip}), text).await;
    }
    refuses(&mut kit, "config/zeroaddress", json!({}), "Missing roles").await;
    refuses(&mut kit, "config/zeroaddress", json!({"roles": "r,x"}), "\"x\" does not exist").await;
    for deleted in ["config/zeroaddress", "roles/r"] {
        kit.write("config/zeroaddress", json!({"roles": "r"})).await.unwrap();
        assert_eq!(kit.read("config/zeroaddress").await.unwrap(), json!({"roles": ["r"]}));
        assert!(covers(&mut kit, "11.0.0.1").await && !covers(&mut kit, "10.9.0.1").await);
        kit.send(Operation::Delete, deleted, Value::Null).await.unwrap();
        set_role(&mut kit, role.clone()).await;
        assert!(!covers(&mut kit, "11.0.0.1").await, "{deleted}");
    }
}
