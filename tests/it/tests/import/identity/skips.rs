//! Tests of entities and groups whose loss would lift a restriction.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::json;

use super::{create, enable};
use crate::{
    import::harness::{Api, Destination, OldVault},
    support::FILE,
};

const GROUP: &str = "00000000-0000-0000-0000-000000000001";
/// An ID as OpenBao makes it in a namespace.
const STRANGER: &str = "00000000-0000-0000-0000-000000000002.Ab12Cd";

/// Stores a group whose member and parent are in another namespace.
async fn store_group(api: &Api) {
    let field = |number: u8, value: &[u8]| {
        let length = u16::try_from(value.len()).unwrap();
        // A varint may have a second byte that it does not need.
        let [low, high] = [length & 127 | 128, length >> 7].map(|it| u8::try_from(it).unwrap());
        [&[number << 3 | 2, low, high], value].concat()
    };
    let group = [(1, GROUP), (2, "mixed"), (4, STRANGER), (5, STRANGER)];
    let group = group.map(|(number, text)| field(number, text.as_bytes())).concat();
    let bucket = field(2, &field(2, &field(2, &group)));
    let mount = api.read("sys/mounts/identity").await;
    let uuid = mount["uuid"].as_str().unwrap();
    let entry = json!({"value": BASE64_STANDARD.encode(bucket), "encoding": "base64"});
    api.write(&format!("sys/raw/logical/{uuid}/packer/group/buckets/999"), entry).await;
}

#[tokio::test]
async fn no_restriction_of_an_entity_or_a_group_is_lost_silently() {
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let api = &vault.api.clone();
    let accessor = enable(api, "userpass", json!({"type": "userpass", "local": true})).await;
    let user = async |name: &str, disabled: bool| {
        let entity = create(api, "entity", json!({ "disabled": disabled })).await;
        let alias = json!({"name": name, "mount_accessor": accessor, "canonical_id": entity});
        let alias = create(api, "entity-alias", alias).await;
        [
            format!("-skip=identity/entity/id/{entity}"),
            format!("-skip=identity/entity-alias/id/{alias}"),
        ]
    };
    let ([entity, alias], [enabled, _]) = (user("off", true).await, user("on", false).await);
    store_group(api).await;
    vault.stop().await;

    let destination = Destination::new(&vault, FILE);
    let check = async |skips: &[&str], succeeds: bool, expected: &[&str]| {
        let outcome = destination.import(&vault, &vault.config(), skips).await;
        let words = outcome.text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(outcome.succeeded, succeeds, "{words}");
        assert!(expected.iter().all(|text| words.contains(text)), "{expected:?}: {words}");
    };
    let refusal = |relation| format!("{GROUP}/{relation}/{STRANGER}: it is in another namespace");
    check(&[], false, &[&refusal("member"), &refusal("parent")]).await;
    let group = format!("-skip=identity/group/id/{GROUP}");
    for skip in [entity.as_str(), alias.as_str(), "-skip=identity/"] {
        check(&[skip, &group], false, &["the entity is disabled"]).await;
    }
    let notes =
        ["also those that deny", "skipped group lose", "skipped entities: 1, entity aliases: 1"];
    check(&[&enabled, &group], true, &notes).await;
}
