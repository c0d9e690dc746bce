//! Tests of roles and their single settings.

use logical::Operation;
use serde_json::{Value, json};

use crate::{login, login_as, refuses, secret_id, with_role};

#[tokio::test]
async fn each_setting_is_read_set_and_reset_on_its_own() {
    let mut kit = with_role(json!({})).await;
    let defaults = kit.read("role/app").await.unwrap();
    for (path, name, value) in [
        ("period", "token_period", json!(5)),
        ("policies", "token_policies", json!(["a"])),
        ("secret-id-bound-cidrs", "secret_id_bound_cidrs", json!(["10.0.0.1/32"])),
        ("secret-id-num-uses", "secret_id_num_uses", json!(6)),
        ("secret-id-ttl", "secret_id_ttl", json!(7)),
        ("token-bound-cidrs", "token_bound_cidrs", json!(["10.0.0.0/8"])),
        ("token-max-ttl", "token_max_ttl", json!(8)),
        ("token-num-uses", "token_num_uses", json!(9)),
        ("token-ttl", "token_ttl", json!(10)),
    ] {
        let path = format!("role/App/{path}");
        refuses(&mut kit, &path, json!({}), &format!("missing {name}")).await;
        // The endpoint of one setting must not change another one.
        let two = json!({name: value, "token_no_default_policy": true});
        refuses(&mut kit, &path, two, "token_no_default_policy").await;
        kit.write(&path, json!({name: value})).await.unwrap();
        assert_eq!(kit.read(&path).await.unwrap(), json!({name: value}));
        let mut want = defaults.clone();
        want[name] = value;
        assert_eq!(kit.read("role/app").await.unwrap(), want);
        kit.send(Operation::Delete, &path, Value::Null).await.unwrap();
        assert_eq!(kit.read("role/app").await.unwrap(), defaults);
    }
}

#[tokio::test]
async fn a_role_keeps_at_least_one_constraint() {
    let mut kit = with_role(json!({})).await;
    let (bind, off) = ("role/app/bind-secret-id", json!({"bind_secret_id": false}));
    refuses(&mut kit, bind, off.clone(), "at least one constraint").await;
    kit.write("role/app/bound-cidr-list", json!({"bound_cidr_list": "10.0.0.0/8"})).await.unwrap();
    kit.write(bind, off.clone()).await.unwrap();
    assert_eq!(kit.read(bind).await.unwrap(), off);
    login(&mut kit, "").await.unwrap();
    refuses(&mut kit, "role/app/secret-id", json!({}), "bind_secret_id is not set").await;
    assert!(kit.send(Operation::Delete, "role/app/bound-cidr-list", Value::Null).await.is_err());
    kit.send(Operation::Delete, bind, Value::Null).await.unwrap();
    assert_eq!(login(&mut kit, "").await.unwrap_err().public, "missing secret_id");
}

#[tokio::test]
async fn a_new_role_id_replaces_the_old_one() {
    let mut kit = with_role(json!({})).await;
    let secret = secret_id(&mut kit, json!({})).await;
    kit.write("role/app/role-id", json!({"role_id": "new\r\n"})).await.unwrap();
    assert_eq!(kit.read("role/app/role-id").await.unwrap()["role_id"], "new");
    assert!(login(&mut kit, &secret).await.is_err());
    login_as(&mut kit, "\u{feff}new\n", &format!("{secret}\r\n")).await.unwrap();
    refuses(&mut kit, "role/other", json!({"role_id": "new"}), "already in use").await;
    kit.write("role/other", json!({"role_id": "the/id"})).await.unwrap();
    assert!(login(&mut kit, &secret).await.is_err());
}

#[tokio::test]
async fn wrong_roles_are_not_stored() {
    let mut kit = with_role(json!({})).await;
    for (path, given, text) in [
        ("role/a-", json!({}), "a role name consists of"),
        ("role/a", json!({"role_id": " "}), "missing role_id"),
        ("role/a", json!({"role_id": "x".repeat(4097)}), "role_id has 4097 bytes"),
        ("role/a", json!({"secret_id_num_uses": -1}), "secret_id_num_uses"),
        ("role/a", json!({"secret_id_bound_cidrs": "10/x"}), "secret_id_bound_cidrs"),
        ("role/a", json!({"token_type": "other"}), "invalid 'token_type' value"),
        ("role/a", json!({"token_type": "default-batch", "period": 5}), "cannot be 'batch'"),
        ("role/a", json!({"alias_metadata": {"a": "x".repeat(513)}}), "alias_metadata"),
        ("role/app", json!({"local_secret_ids": true}), "only be modified during role creation"),
    ] {
        refuses(&mut kit, path, given, text).await;
    }
}
