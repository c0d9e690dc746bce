//! Runs the conformance suite on the static seal.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use conformance::seal::{Factory, Golden, all};
use parking_lot::Mutex;
use plugin_api::{Blob, Error, ErrorKind, Provider, Result, Seal, Settings};
use seal::StaticProvider;

const KEY: &str = "c7ef4289da90d22c2d581fc93b8d8e753711299721460733b08157d1ebff2e75";
const NEXT: &str = "0123456789abcdefghijklmnopqrstuv";

/// Static seal with key rotation.
struct StaticFactory {
    rotated: Mutex<bool>,
}

async fn open(settings: &[(&str, &str)]) -> Result<Arc<dyn Seal>> {
    let values: BTreeMap<_, _> =
        settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let opened = StaticProvider::new(Arc::new(|_| None)).open(Settings::new(values)).await?;
    opened.seal.ok_or_else(|| Error::new(ErrorKind::Internal, "no seal"))
}

#[async_trait]
impl Factory for StaticFactory {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        let rotated = *self.rotated.lock();
        let one = [("current_key_id", "one"), ("current_key", KEY)];
        let two = [
            ("current_key_id", "two"),
            ("current_key", NEXT),
            ("previous_key_id", "one"),
            ("previous_key", KEY),
        ];
        open(if rotated { &two } else { &one }).await
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        Some(open(&[("current_key_id", "one"), ("current_key", KEY), (name, value)]).await)
    }

    async fn open_ungranted(&self) -> Option<Result<Arc<dyn Seal>>> {
        Some(open(&[("current_key_id", "one"), ("current_key", "env://HOME")]).await)
    }

    fn binds_aad(&self) -> Option<bool> {
        Some(true)
    }

    fn golden(&self) -> Vec<Golden> {
        let bytes = |text: &str| hex::decode(text).unwrap_or_default();
        vec![Golden {
            release: "0.1.0".into(),
            blob: Blob {
                ciphertext: bytes(CIPHERTEXT),
                iv: bytes(NONCE),
                key_id: "one".into(),
                mechanism: 0,
            },
            aad: b"core/seal".to_vec(),
            plaintext: b"golden secret".to_vec(),
        }]
    }

    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        *self.rotated.lock() = true;
        let rotated = self.open().await.map(Some);
        *self.rotated.lock() = false;
        rotated
    }
}

/// Ciphertext of a secret that release 0.1.0 wrapped. Do not change it.
const CIPHERTEXT: &str = "b471c529ce34c681de97925cf47eda33e318390a45043a4497ca3e299e";
const NONCE: &str = "000102030405060708090a0b";

#[tokio::test(flavor = "multi_thread")]
async fn the_static_seal_conforms() {
    let report = all(&StaticFactory { rotated: Mutex::new(false) }).await;
    println!("{report}");
    report.assert_ok();
    testkit::manual::assert_row("static", &report);
}
