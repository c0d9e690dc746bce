//! Tests of the endpoints of `totp`, on a storage in memory. `oathtool` judges the codes.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "helper functions of tests may fail the test"
)]

mod barcodes;
mod codes;
mod keys;

use std::process::Command;

use sdk::{Code, testing::Kit};
use serde_json::{Value, json};

const SECRET: &str = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ";

fn mount() -> Kit {
    Kit::new(engine_totp::open())
}

/// Returns the code that `oathtool` computes for a Unix time.
fn oathtool(secret: &str, second: i64, options: &[&str]) -> String {
    let mut command = Command::new("oathtool");
    command.args(options).args(["--base32", &format!("--now=@{second}"), secret]);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Generates the key `k`, and returns the response.
async fn generate(kit: &mut Kit, mut fields: Value) -> Value {
    let required = json!({"generate": true, "issuer": "Shop", "account_name": "a@example.com"});
    for (name, value) in required.as_object().unwrap() {
        fields.as_object_mut().unwrap().entry(name).or_insert(value.clone());
    }
    kit.write("keys/k", fields).await.unwrap()
}

/// Checks that a write gets status 400 with this text, and stores nothing.
async fn refuses(kit: &mut Kit, path: &str, parameters: Value, text: &str) {
    let before = kit.storage.entries();
    let error = kit.write(path, parameters).await.unwrap_err();
    assert!(error.code == Code::InvalidRequest && error.public.contains(text), "{text}: {error}");
    assert!(!error.public.contains(SECRET), "{error}");
    assert_eq!(kit.storage.entries(), before);
}
