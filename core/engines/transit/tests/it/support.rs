//! Short forms for the tests.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use sdk::{Code, testing::Kit};
use serde_json::{Value, json};

pub(crate) fn kit() -> Kit {
    Kit::new(engine_transit::open())
}

pub(crate) fn b64(bytes: impl AsRef<[u8]>) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// Sends a write that must get status 400 and store nothing. Returns the error text.
pub(crate) async fn refused(kit: &mut Kit, path: &str, body: Value) -> String {
    let before = kit.storage.entries();
    let error = match kit.write(path, body.clone()).await {
        Ok(data) => panic!("{path} has accepted {body}: {data}"),
        Err(error) => error,
    };
    assert_eq!(error.code, Code::InvalidRequest, "{path} {body}: {}", error.with_cause());
    assert!(kit.storage.entries() == before, "{path} has stored something");
    error.to_string()
}

/// Checks that each write is refused with an error that contains its text.
pub(crate) async fn all_refused(kit: &mut Kit, cases: &[(&str, Value, &str)]) {
    for (path, body, expected) in cases {
        let text = refused(kit, path, body.clone()).await;
        assert!(text.contains(expected), "{path} {body}: {text}");
    }
}

/// Returns the parameters that decrypt the result of an encryption.
pub(crate) fn ciphertext_of(encrypted: &Value) -> Value {
    json!({ "ciphertext": encrypted["ciphertext"] })
}

/// Returns the settings of a key, with exports and backups allowed.
pub(crate) fn open(mut settings: Value) -> Value {
    settings["exportable"] = true.into();
    settings["allow_plaintext_backup"] = true.into();
    settings
}

/// Returns the JSON document inside the data of a response to `backup`.
pub(crate) fn unpack(data: &Value) -> Value {
    let json = BASE64_STANDARD.decode(data["backup"].as_str().unwrap()).unwrap();
    serde_json::from_slice(&json).unwrap()
}

/// Returns the parameters that restore a document.
pub(crate) fn pack(document: &Value) -> Value {
    json!({ "backup": b64(document.to_string()) })
}
