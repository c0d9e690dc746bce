//! Tests of the generation and the import of keys.

use logical::Operation;
use serde_json::{Value, json};

use crate::{SECRET, generate, mount, oathtool, refuses};

#[tokio::test]
async fn a_key_is_listed_shown_without_its_secret_and_deleted() {
    let mut kit = mount();
    assert_eq!(generate(&mut kit, json!({"exported": false})).await, Value::Null);
    let settings = json!({
        "issuer": "Shop", "account_name": "a@example.com", "period": 30, "algorithm": "SHA1",
        "digits": 6,
    });
    assert_eq!(kit.read("keys/k").await.unwrap(), settings);
    kit.write("keys/a@b.c", json!({"key": SECRET})).await.unwrap();
    let listed = kit.send(Operation::List, "keys", Value::Null).await.unwrap();
    assert_eq!(listed.data.unwrap()["keys"], json!(["a@b.c", "k"]));
    let code = kit.read("code/k").await.unwrap()["code"].clone();
    kit.write("code/k", json!({"code": code})).await.unwrap();
    kit.send(Operation::Delete, "keys/k", Value::Null).await.unwrap();
    assert_eq!(kit.storage.keys(), ["key/a@b.c", "retired/k"]);
    kit.assert_all_handlers_ran();
}

#[tokio::test]
async fn a_generated_url_imports_as_the_same_key() {
    let mut kit = mount();
    let fields = json!({
        "issuer": "A&secret=B: é", "account_name": "a+b?c#%41/..", "period": "1m", "digits": "8",
        "algorithm": "SHA512", "key_size": 11, "qr_size": 0,
    });
    let exported = generate(&mut kit, fields).await;
    assert_eq!(exported.get("barcode"), None);
    assert_eq!(exported["url"].as_str().unwrap().split_once("&secret=").unwrap().1.len(), 18);
    kit.write("keys/copy", json!({"url": exported["url"]})).await.unwrap();
    assert_eq!(kit.read("keys/copy").await.unwrap(), kit.read("keys/k").await.unwrap());
    assert_eq!(kit.read("code/copy").await.unwrap(), kit.read("code/k").await.unwrap());
}

#[tokio::test]
async fn keys_are_read_as_services_show_them_and_people_save_them() {
    let mut kit = mount();
    let code = oathtool("JBSWY3DPEE", kit.now.as_second(), &["--totp"]);
    for given in [
        json!({"key": "jbsw y3dp ee"}),
        json!({"key": "\u{feff}JBSWY3DPEE======\r\n"}),
        json!({"key": "JBSWY3DPEH"}),
        json!({"key": "\u{fffd}\u{fffd}J\0B\0S\0W\0Y\x003\0D\0P\0E\0E\0\r\0\n\0"}),
        json!({"url": "\u{feff}otpauth://totp/Shop%3Aa?secret=jbswy3dpee&algorithm=sha1 \r\n"}),
    ] {
        kit.write("keys/k", given.clone()).await.unwrap();
        assert_eq!(kit.read("code/k").await.unwrap()["code"], code, "{given}");
    }
    let shown = kit.read("keys/k").await.unwrap();
    assert_eq!([&shown["issuer"], &shown["account_name"]], ["Shop", "a"]);
}

#[tokio::test]
async fn bad_keys_are_refused() {
    let mut kit = mount();
    let url = |rest: &str| json!({"url": format!("otpauth://{rest}&secret={SECRET}")});
    for (fields, text) in [
        (json!({}), "the key value is required"),
        (json!({"key": format!("{SECRET}01")}), "not base32"),
        (json!({"key": format!("{SECRET}A")}), "incomplete"),
        (json!({"key": SECRET.repeat(60)}), "at most 1024 bytes"),
        (json!({"key": SECRET, "digits": 7}), "6 or 8"),
        (json!({"key": SECRET, "algorithm": "MD5"}), "algorithm"),
        (json!({"key": SECRET, "period": 0}), "period"),
        (json!({"key": SECRET, "period": i64::MAX}), "period"),
        (json!({"key": SECRET, "skew": 2}), "0 or 1"),
        (json!({"key": SECRET, "issuer": "a\u{1b}"}), "issuer"),
        (json!({"key": SECRET, "generate": true}), "a key should not be passed"),
        (json!({"url": SECRET}), "url must look like"),
        (json!({"url": "otpauth://totp/a"}), "no parameter secret"),
        (url("hotp/a?counter=1"), "counter"),
        (url("totp/a?period=x"), "period"),
        (url("totp/a?digits=60"), "6 or 8"),
        (json!({"generate": true, "issuer": "a"}), "account_name"),
        (json!({"generate": true, "account_name": "a"}), "issuer"),
    ] {
        refuses(&mut kit, "keys/k", fields, text).await;
    }
    for (field, size) in [("key_size", 0), ("key_size", 1025), ("qr_size", 20), ("qr_size", 2049)] {
        let fields = json!({"generate": true, "issuer": "a", "account_name": "b", field: size});
        refuses(&mut kit, "keys/k", fields, field).await;
    }
    refuses(&mut kit, "keys/a b", json!({"key": SECRET}), "key name").await;
}
