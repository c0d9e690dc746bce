//! Compares the two parsers of stored records: the one for the canonical form, and serde.

use bytes::Bytes;
use logical::{Operation, View};
use serde_json::json;

use crate::mount::Mount;

/// A canonical record with all fields.
const RECORD: &str = concat!(
    r#"{"created":1700000000000000001,"updated":20,"current":4,"oldest":3,"versions":{"#,
    r#""3":{"created":5,"deletion":6,"destroyed":true,"created_by":1,"deleted_by":0,"inline":"{}"},"#,
    r#""4":{"created":7}},"max_versions":4000000000,"cas_required":true,"delete_version_after":8,"#,
    r#""custom_metadata":{"a":"\n"},"metadata_version":9,"metadata_cas_required":false,"#,
    r#""authors":[{"actor":"b","client_id":"c","entity_id":"d","operation":"e"},{}],"#,
    r#""updated_by":1,"incomplete_below":2,"data":{"f":1.10}}"#,
);

/// Stores a record and changes one of its settings. Returns the new record, or `None` after an error.
async fn rewritten(mount: &mut Mount, record: String) -> Option<Bytes> {
    mount.kit.storage.put("keys/a", record.into()).unwrap();

    let change = json!({"cas_required": false});
    mount.kit.send(Operation::Patch, "metadata/a", change).await.ok()?;
    mount.kit.storage.get("keys/a").await.unwrap()
}

/// Checks the order of the fields. With another order, only serde could read the records.
#[tokio::test]
async fn records_are_written_in_canonical_form() {
    let mut mount = Mount::kv("2");
    let written = rewritten(&mut mount, RECORD.to_owned()).await.unwrap();

    let expected = RECORD
        .replace(r#""updated":20"#, &format!(r#""updated":{}"#, mount.kit.now.as_nanosecond()))
        .replace(r#""cas_required":true"#, r#""cas_required":false"#)
        .replace(r#""metadata_version":9"#, r#""metadata_version":10"#);
    assert_eq!(written, expected);
}

#[tokio::test]
async fn both_parsers_agree_after_any_small_change() {
    let mut mount = Mount::kv("2");
    for position in 0..RECORD.len() {
        let (before, after) = RECORD.split_at(position);
        let additions = ["0", "9", "-", ",", "}", r#""new":1"#, r#","new":1"#];
        let longer = additions.map(|added| [before, added, after].concat());
        let shorter = [before, &after[1..]].concat();

        for record in longer.into_iter().chain([shorter]) {
            // Only serde reads a record that starts with a space.
            let expected = rewritten(&mut mount, format!(" {record}")).await;
            assert_eq!(rewritten(&mut mount, record.clone()).await, expected, "{record}");
        }
    }
}

/// Release 0.6.0 stored this data in this order.
#[tokio::test]
async fn stored_secrets_with_a_reserved_key_open() {
    let key = "$serde_json::private::RawValue";
    let inner = json!({key: {"}": ","}, "b": "c"});
    let data = json!({key: inner, "a": [inner, inner.to_string()]});

    let record = format!(
        r#"{{"created":1,"updated":1,"current":3,"oldest":1,"versions":{{"1":{{"created":1}},
        "2":{{"created":1,"inline":{}}},"3":{{"created":1}}}},"max_versions":0,"cas_required":false,
        "delete_version_after":0,"custom_metadata":{{"{key}":"x"}},"metadata_version":0,
        "metadata_cas_required":false,"data":{data}}}"#,
        json!(data.to_string())
    );
    let mut mount = Mount::kv("2");
    mount.kit.storage.put("keys/a", record.into()).unwrap();
    mount.kit.storage.put("versions/a/1", data.to_string().into()).unwrap();
    mount.kit.storage.put("kv1/b", json!({"written": 1, "data": data}).to_string().into()).unwrap();

    for (path, version) in [("data/a", 1), ("data/a", 2), ("data/a", 3), ("data/b", 1)] {
        let response = mount.kit.send(Operation::Read, path, json!({"version": version})).await;
        assert_eq!(response.unwrap().data.unwrap()["data"], data, "{path} {version}");
    }

    let patch = json!({"data": {"a": null}});
    mount
        .kit
        .storage
        .put("kv1/c", json!({"written": 1, "data": {key: "x", "a": 1, "b": 2}}).to_string().into())
        .unwrap();
    mount.kit.send(Operation::Patch, "data/c", patch).await.unwrap();
    let patched = mount.kit.send(Operation::Read, "data/c", json!({})).await.unwrap();
    assert_eq!(patched.data.unwrap()["data"], json!({key: "x", "b": 2}));
}

#[tokio::test]
async fn a_stored_object_with_the_key_of_numbers_stays_an_object() {
    let object = json!({"$serde_json::private::Number": "7"});
    let entry = json!({"written": 1, "data": {"n": object}}).to_string();
    let mut mount = Mount::kv("1");
    mount.kit.storage.put("kv1/a", entry.into()).unwrap();
    assert_eq!(mount.kit.read("a").await.unwrap()["n"], object);

    mount.upgrade();
    mount.kit.send(Operation::Patch, "data/a", json!({"data": {"b": 1}})).await.unwrap();
    assert_eq!(mount.kit.read("data/a").await.unwrap()["data"], json!({"n": object, "b": 1}));

    let subkeys = mount.kit.read("subkeys/a").await.unwrap();
    assert_eq!(subkeys["subkeys"]["n"], json!({"$serde_json::private::Number": null}));
}
