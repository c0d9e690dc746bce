//! Tests of the texts of imported tokens. The integration tests use those of real servers.

use logical::Namespace;

use super::*;
use crate::{
    import::{Origin, Store},
    tests::server::{TestServer, commit},
};

const KEY: &str = "signing key";
const TOKEN: &str = "hvs.pNWdz3CrtmUhpV3MAHMPXZf1";

/// Returns a server whose store has the imported token [`TOKEN`].
async fn imported() -> TestServer {
    let server = TestServer::new().await.unwrap();
    *server.mounts.accessor.lock() = Some("first".to_owned());
    let (view, store) = (server.store.begin(), Store::new(Namespace::root(), "salt".to_owned()));
    let methods = [("auth/app/".to_owned(), "first".to_owned())].into();
    store
        .create(&view, Origin { time: server.now(), signing_key: KEY.to_owned(), methods })
        .unwrap();
    let entry =
        crate::TokenEntry::new("auth/token/root", vec!["root".to_owned()], Timestamp::UNIX_EPOCH);
    store.put_token(&view, TOKEN, &entry).unwrap();
    commit(view).unwrap();
    server.restarted().await.unwrap()
}

fn signed(key: &str, extra: &[u8]) -> String {
    let inner = Inner { token: TOKEN.to_owned() }.encode_to_vec();
    let signature = Hmac::new(key.as_bytes()).sign(&inner).to_vec();
    let bytes = [&Signed { version: 1, signature, inner }.encode_to_vec(), extra].concat();
    format!("hvs.{}", URL_SAFE_NO_PAD.encode(bytes))
}

fn batch(server: &TestServer, change: impl FnOnce(&mut Batch)) -> Vec<u8> {
    let mut batch = Batch {
        parent: TOKEN.to_owned(),
        path: "auth/app/login".to_owned(),
        meta: vec![Pair { key: Some("empty".to_owned()), value: Some(String::new()) }],
        created: server.now().as_second() - 10,
        ttl: 11_000_000_000,
        namespace_id: ROOT_NAMESPACE.to_owned(),
        kind: BATCH_KIND,
        ..Batch::default()
    };
    change(&mut batch);
    batch.encode_to_vec()
}

fn text(record: &[u8]) -> String {
    format!("hvb.{}", URL_SAFE_NO_PAD.encode([b"imported:", record].concat()))
}

#[tokio::test]
async fn a_revocation_ends_all_texts_of_a_token_and_its_batch_tokens() {
    let server = imported().await;
    let child = text(&batch(&server, |_| {}));
    let texts = [signed(KEY, &[]), TOKEN.to_owned(), child.replacen("hvb.", "b.", 1), child];
    for token in &texts {
        assert!(server.is_live(token).await.unwrap(), "{token}");
    }
    server.write(&texts[0], "auth/token/revoke-self", serde_json::json!({})).await.unwrap();
    for token in &texts {
        assert!(!server.is_live(token).await.unwrap(), "{token}");
    }
}

#[tokio::test]
async fn a_signed_token_has_one_valid_text() {
    let (server, valid) = (imported().await, signed(KEY, &[]));
    let texts = [signed("other key", &[]), signed(KEY, &[0x20, 1]), format!("{valid}.root")];
    for token in texts.iter().map(String::as_str).chain((0..valid.len()).map(|end| &valid[..end])) {
        assert!(!server.is_live(token).await.unwrap(), "{token}");
    }
}

#[tokio::test]
async fn only_a_complete_and_valid_record_is_a_batch_token() {
    let server = imported().await;
    let valid = batch(&server, |_| {});
    let refused = [
        ("a stored entry", br#"{"type":2,"policies":["root"]}"#.to_vec()),
        // The decoder skips these two bytes as an empty group.
        ("a record after other data", [b"{|", valid.as_slice()].concat()),
        ("a policy of its own", [valid.as_slice(), &[0xa2, 1, 1, b'p']].concat()),
        ("no policies of its entity", [valid.as_slice(), &[0xa8, 1, 1]].concat()),
        ("another type", batch(&server, |it| it.kind = 1)),
        ("another namespace", batch(&server, |it| it.namespace_id = "abc123".to_owned())),
        ("expired", batch(&server, |it| it.ttl = 9_000_000_000)),
        ("no expiry", batch(&server, |it| it.ttl = 0)),
        ("issued after the import", batch(&server, |it| it.created += 11)),
        ("a skipped auth method", batch(&server, |it| it.path = "auth/apple/login".to_owned())),
        ("an unknown parent", batch(&server, |it| it.parent = "hvs.other".to_owned())),
        ("a parent elsewhere", batch(&server, |it| it.parent = format!("{TOKEN}.abc123"))),
    ];
    for (what, record) in refused {
        assert!(!server.is_live(&text(&record)).await.unwrap(), "{what}");
    }
    assert!(server.is_live(&text(&valid)).await.unwrap());
    assert!(!server.is_live(&format!("{}.root", text(&valid))).await.unwrap());
    *server.mounts.accessor.lock() = Some("second".to_owned());
    assert!(!server.is_live(&text(&valid)).await.unwrap(), "the path has another auth method");
}

#[tokio::test]
async fn a_store_without_the_mark_accepts_neither_format() {
    let server = imported().await;
    let view = server.store.begin();
    view.delete(IMPORTED).unwrap();
    commit(view).unwrap();
    let server = server.restarted().await.unwrap();
    assert!(server.is_live(TOKEN).await.unwrap());
    assert!(!server.is_live(&signed(KEY, &[])).await.unwrap());
    assert!(!server.is_live(&text(&batch(&server, |_| {}))).await.unwrap());
}

#[tokio::test]
async fn a_batch_token_keeps_its_type_entity_and_networks() {
    let server = imported().await;
    let token = text(&batch(&server, |it| {
        it.entity_id = "alice".to_owned();
        it.bound_cidrs = vec!["10.0.0.0/8".to_owned()];
    }));
    let identity = server.identity(&server.store.begin(), &token).await.unwrap();
    assert_eq!(identity.caller.token_type, TokenType::Batch);
    assert!(identity.has_entity("alice"));
    assert!(identity.allows([10, 0, 0, 1].into()) && !identity.allows([11, 0, 0, 1].into()));
}
