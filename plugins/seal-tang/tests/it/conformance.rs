//! Runs the conformance suite.

use std::{fs, sync::Arc};

use async_trait::async_trait;
use conformance::{
    Network,
    seal::{Factory, Golden, all},
};
use plugin_api::{Blob, Result, Seal};
use serde_json::Value;
use testkit::tang::Tang;

use crate::support::open_with;

/// Factory that opens the seal for the conformance suite.
struct TangFactory {
    tang: Tang,
    thumbprint: String,
}

/// Returns an exchange key, and a blob for it in the first stored format. The program `jose` has
/// made both.
fn golden() -> Value {
    serde_json::from_str(include_str!("golden.json")).unwrap()
}

#[async_trait]
impl Factory for TangFactory {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        self.open_at(&self.tang.address()).await
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        let url = self.tang.url();
        Some(open_with(&[("url", &url), ("thumbprint", &self.thumbprint), (name, value)]).await)
    }

    fn binds_aad(&self) -> Option<bool> {
        Some(true)
    }

    fn golden(&self) -> Vec<Golden> {
        let text = |name: &str| golden()[name].as_str().unwrap().to_owned();
        vec![Golden {
            release: "the first format".into(),
            blob: Blob {
                ciphertext: text("jwe").into(),
                key_id: text("key_id"),
                ..Blob::default()
            },
            aad: b"golden".to_vec(),
            plaintext: b"a golden secret".to_vec(),
        }]
    }

    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        self.tang.rotate();
        self.open().await.map(Some)
    }

    /// Moves all keys away, because Tang cannot disable one. Tang then creates new keys by itself.
    async fn disable(&self, disabled: bool) -> Result<bool> {
        let (keys, away) = (self.tang.keys(), self.tang.keys().with_extension("away"));
        if disabled {
            fs::rename(keys, away).and_then(|()| fs::create_dir(keys)).unwrap();
        } else {
            fs::remove_dir_all(keys).and_then(|()| fs::rename(away, keys)).unwrap();
        }
        Ok(true)
    }

    fn network(&self) -> Option<&dyn Network<dyn Seal>> {
        Some(self)
    }
}

#[async_trait]
impl Network<dyn Seal> for TangFactory {
    fn upstream(&self) -> String {
        self.tang.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Seal>> {
        open_with(&[("url", &format!("http://{address}")), ("thumbprint", &self.thumbprint)]).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_seal_conforms() {
    let tang = Tang::start();
    fs::write(tang.keys().join(".golden.jwk"), golden()["key"].to_string()).unwrap();

    let report = all(&TangFactory { thumbprint: tang.thumbprint(), tang }).await;
    println!("{report}");
    report.assert_ok();
    assert!(report.warnings().is_empty(), "{report}");
    testkit::manual::assert_row("tang", &report);
}
