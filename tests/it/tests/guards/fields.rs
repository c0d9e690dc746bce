//! A change of a record keeps the fields that a newer release has added to it.

use client::{ApiRequest, Client, Method, Reply};
use serde_json::{Value, json};

use crate::support::{INMEM, TestServer};

/// Requests that create the records.
const SETUP: &str = r#"
PUT sys/mounts/moving {"type":"kv","description":"moving"}
PUT sys/mounts/kv {"type":"kv-v2"}
PUT sys/mounts/transit {"type":"transit"}
PUT sys/mounts/pki {"type":"pki"}
PUT sys/auth/userpass {"type":"userpass"}
PUT sys/auth/approle {"type":"approle"}
PUT auth/userpass/users/ada {"password":"a","token_policies":"stale"}
PUT auth/approle/role/app {"role_id":"app","token_policies":"stale","secret_id_num_uses":9}
PUT auth/approle/role/app/custom-secret-id {"secret_id":"s","metadata":"{\"counted\":\"a\"}"}
PUT auth/token/roles/jobs {"allowed_policies":"stale"}
PUT auth/token/create {"id":"t","ttl":"1h","display_name":"renewing"}
PUT identity/entity/name/ada {"metadata":{"stale":"a"}}
PUT identity/group/name/staff {"policies":"stale"}
PUT identity/oidc/key/signing {"algorithm":"ES256"}
PUT transit/keys/orders {}
PUT pki/root/generate/internal {"common_name":"a","key_type":"ec","issuer_name":"stale"}
PUT pki/roles/web {"allowed_domains":"stale"}
PUT sys/mounts/ssh {"type":"ssh"}
PUT ssh/roles/otp {"key_type":"otp","default_user":"stale"}
PUT kv/data/db {"data":{"stale":"a"}}
PUT kv/metadata/app {"custom_metadata":{"stale":"a"}}
PUT sys/namespaces/team {"custom_metadata":{"stale":"a"}}
PUT sys/policies/acl/app {"policy":"path \"stale\" {}"}
PUT sys/quotas/rate-limit/all {"rate":9000}
PUT sys/quotas/config {"rate_limit_exempt_paths":"stale"}
PUT sys/peers/config {"certificate_ttl":"1h"}"#;

/// Each line has a part of the key or value of a record, its nested objects, and a request that
/// changes the record. An object after `!` is replaced. No text `stale` may remain.
const CHANGES: &str = r#"
"moving" | /config | PUT sys/mounts/moving/tune {"max_lease_ttl":"1h"}
"moving" | /config | PUT sys/remount {"from":"moving","to":"moved"}
"userpass/" | /config | PUT sys/auth/userpass/tune {"description":"a"}
/user/ada | | PUT auth/userpass/users/ada {"password":"b","token_policies":[]}
/role/app | | PUT auth/approle/role/app {"token_policies":[]}
counted | | PUT auth/approle/login {"role_id":"app","secret_id":"s"}
/roles/jobs | | PUT auth/token/roles/jobs {"allowed_policies":[]}
token-renewing | | PUT auth/token/renew {"token":"t","increment":"2h"}
sys/expire/id/auth/token/ | | PUT auth/token/renew {"token":"t","increment":"3h"}
"name":"ada" | | PUT identity/entity/name/ada {"metadata":{"new":"a"}}
/group/id/ | | PUT identity/group/name/staff {"policies":[]}
/key/signing | /settings !/current | PUT identity/oidc/key/signing/rotate {}
/keys/orders | /versions/1 | PUT transit/keys/orders/rotate {}
"default_issuer" | /issuers/0 /keys/0 /urls | PATCH pki/issuer/default {"issuer_name":"new"}
/role/web | | PATCH pki/roles/web {"allowed_domains":"new"}
/role/web | | PUT pki/roles/web {}
/roles/otp | | PUT ssh/roles/otp {"key_type":"otp","default_user":"new"}
/keys/db | /versions/1 /authors/0 !/data | PUT kv/data/db {"data":{"new":"a"}}
/keys/db | /versions/2 | PUT kv/destroy/db {"versions":[2]}
/keys/app | | PATCH kv/metadata/app {"custom_metadata":{"stale":null}}
core/namespaces/ | | PATCH sys/namespaces/team {"custom_metadata":{"stale":null}}
core/namespaces/ | | PUT sys/namespaces/api-lock/lock/team {}
sys/policy/app | | PUT sys/policies/acl/app {"policy":"path \"new\" {}"}
/rate-limit/all | /scope /limit/rate | PUT sys/quotas/rate-limit/all {"rate":8000}
sys/quotas/config | | PUT sys/quotas/config {"rate_limit_exempt_paths":[]}
core/peers/config | | PUT sys/peers/config {"certificate_ttl":"2h"}"#;

async fn send(root: &Client, line: &str) {
    let words: Vec<&str> = line.trim().splitn(3, ' ').collect();
    let body: Value = serde_json::from_str(words[2]).unwrap();
    let request = ApiRequest::new(words[0].parse::<Method>().unwrap(), words[1]).body(body);
    root.send(&request).await.and_then(Reply::check).expect(line);
}

/// Returns `None` for an entry that is protected, or is no JSON object.
async fn read(root: &Client, key: &str) -> Option<Value> {
    let reply = root.send(&ApiRequest::get(format!("sys/raw/{key}"))).await.unwrap();
    serde_json::from_str(reply.data()?["value"].as_str()?).ok().filter(Value::is_object)
}

async fn write(root: &Client, key: &str, record: &Value) {
    send(root, &format!("PUT sys/raw/{key} {}", json!({"value": record.to_string()}))).await;
}

/// Returns the keys and values of all records below a prefix.
async fn records(root: &Client, prefix: &str) -> Vec<(String, Value)> {
    let (mut keys, mut found) = (vec![prefix.to_owned()], Vec::new());
    while let Some(key) = keys.pop() {
        if key.is_empty() || key.ends_with('/') {
            let reply = root.send(&ApiRequest::list(format!("sys/raw/{key}"))).await.unwrap();
            let names = reply.data().and_then(|data| data["keys"].as_array()).into_iter().flatten();
            keys.extend(names.map(|name| format!("{key}{}", name.as_str().unwrap())));
        } else if let Some(record) = read(root, &key).await {
            found.push((key, record));
        }
    }
    found
}

async fn start() -> (TestServer, Client) {
    let config = format!("{INMEM}raw_storage_endpoint = true\n");
    let (server, root, _) = TestServer::unsealed(&config).await;
    (server, root.without_retries())
}

#[tokio::test]
async fn each_kind_of_record_keeps_its_unknown_fields() {
    let (_server, root) = start().await;
    for line in SETUP.trim().lines() {
        send(&root, line).await;
    }
    let all = records(&root, "").await;
    for line in CHANGES.trim().lines() {
        let columns: Vec<&str> = line.split('|').map(str::trim).collect();
        let found = all.iter().find(|(key, value)| format!("{key} {value}").contains(columns[0]));
        let key = &found.expect(line).0;
        let objects = || columns[1].split(' ').chain([""]);
        let mut old = read(&root, key).await.unwrap();
        for object in objects() {
            old.pointer_mut(object.trim_start_matches('!')).expect(line)["later"] = json!([object]);
        }
        write(&root, key, &old).await;
        send(&root, columns[2]).await;
        let new = read(&root, key).await.unwrap();
        assert!(new != old && !new.to_string().contains("stale"), "{line}: {new}");
        for object in objects() {
            let kept = new.pointer(object.trim_start_matches('!')).expect(line).get("later");
            let expected = (!object.starts_with('!')).then(|| json!([object]));
            assert_eq!(kept, expected.as_ref(), "{line}: {new}");
        }
    }
}

#[tokio::test]
async fn known_fields_and_the_fields_of_a_deleted_record_do_not_return() {
    let (_server, root) = start().await;
    send(&root, "PUT sys/namespaces/team {}").await;
    let (key, mut record) = records(&root, "core/namespaces/").await.remove(0);
    (record["lock"], record["later"]) = (Value::Null, json!(1));
    write(&root, &key, &record).await;
    send(&root, r#"PATCH sys/namespaces/team {"custom_metadata":{"a":"b"}}"#).await;
    let record = read(&root, &key).await.unwrap();
    assert!(record.get("lock").is_none() && record["later"] == 1, "{record}");

    send(&root, "PUT auth/token/roles/jobs {}").await;
    let (key, mut record) = records(&root, "sys/token/roles/").await.remove(0);
    record["later"] = json!(1);
    write(&root, &key, &record).await;
    root.delete("auth/token/roles/jobs").await.unwrap();
    send(&root, "PUT auth/token/roles/jobs {}").await;
    assert_eq!(read(&root, &key).await.unwrap().get("later"), None);
}
