//! Runs the conformance suite.

use std::sync::Arc;

use async_trait::async_trait;
use conformance::{
    Environment, Network,
    seal::{Factory, Golden, all},
};
use parking_lot::Mutex;
use plugin_api::{Blob, Result, Seal};
use testkit::log;

use crate::aws::{AWS, GOLDEN_KEY, KEY, open, open_with};

/// Name of the KMS key in the settings. A rotation gives the name to another key.
const ALIAS: &str = "alias/conformance";
/// Ciphertext in hex that release 0.1.0 has created with a fixed KMS key. Later releases must still
/// decrypt it.
const GOLDEN: &str = concat!(
    "30663165326433632d346235612d343936382d383737362d3635353434333332323131301b193afe08aad6f49c35",
    "7e15c210b402555e2c033ed6025d3e8ace6fdbdc12e1e5dfe52dd55c1b12246818",
);

/// Factory that opens the seal for the conformance suite.
struct KmsFactory {
    /// ARN of the current KMS key.
    key: Mutex<String>,
}

#[async_trait]
impl Factory for KmsFactory {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        self.open_at(&AWS.host()).await
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        Some(open(&[("kms_key_id", ALIAS), (name, value)]).await)
    }

    async fn open_ungranted(&self) -> Option<Result<Arc<dyn Seal>>> {
        let settings = [("kms_key_id", ALIAS), ("access_key", "env://HOME"), ("secret_key", "s")];
        Some(open_with(&settings, &[]).await)
    }

    fn binds_aad(&self) -> Option<bool> {
        Some(false)
    }

    fn golden(&self) -> Vec<Golden> {
        vec![Golden {
            release: "0.1.0".into(),
            blob: Blob {
                ciphertext: hex::decode(GOLDEN).unwrap(),
                iv: Vec::new(),
                key_id: GOLDEN_KEY.into(),
                mechanism: 1,
            },
            aad: Vec::new(),
            plaintext: b"a golden secret".to_vec(),
        }]
    }

    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        let key = AWS.create_key().await;
        let update = AWS.client().await.update_alias().alias_name(ALIAS).target_key_id(&key);
        update.send().await.unwrap();
        *self.key.lock() = key;
        self.open().await.map(Some)
    }

    async fn disable(&self, disabled: bool) -> Result<bool> {
        let key = self.key.lock().clone();
        if disabled {
            AWS.client().await.disable_key().key_id(key).send().await.unwrap();
        } else {
            AWS.client().await.enable_key().key_id(key).send().await.unwrap();
        }
        Ok(true)
    }

    fn network(&self) -> Option<&dyn Network<dyn Seal>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Seal> for KmsFactory {
    fn upstream(&self) -> String {
        AWS.host()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Seal>> {
        let url = format!("http://{address}");
        open(&[("kms_key_id", ALIAS), ("endpoint", &url), ("region", "us-east-1")]).await
    }
}

impl Environment for KmsFactory {
    fn secrets(&self) -> Vec<String> {
        vec![KEY[1].1.to_owned()]
    }

    fn logs(&self) -> Option<String> {
        Some(log::recorded())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_seal_conforms() {
    let key = AWS.create_key().await;
    let alias = AWS.client().await.create_alias().alias_name(ALIAS).target_key_id(&key);
    alias.send().await.unwrap();
    let report = all(&KmsFactory { key: Mutex::new(key) }).await;
    println!("{report}");
    report.assert_ok();
    assert!(report.warnings().is_empty(), "{report}");
    testkit::manual::assert_row("awskms", &report);
}
