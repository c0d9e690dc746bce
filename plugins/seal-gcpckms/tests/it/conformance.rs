//! Runs the conformance suite.

use std::sync::Arc;

use async_trait::async_trait;
use conformance::{
    Environment, Network,
    seal::{Factory, Golden, all},
};
use plugin_api::{Blob, Result, Seal};
use serde_json::json;
use testkit::{cloud_kms::CloudKms, log};

use crate::support::{file, golden, open, open_with};

/// Factory that opens the seal for the conformance suite.
struct KmsFactory(CloudKms);

impl KmsFactory {
    /// Gives all key versions this state, and adds further ones.
    fn set_versions(&self, state: &str, added: usize) {
        let count = self.0.control(&json!({}))["versions"].as_array().unwrap().len();
        self.0.control(&json!({ "versions": vec![state; count + added] }));
    }
}

#[async_trait]
impl Factory for KmsFactory {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        open(&self.0, &[]).await
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        Some(open(&self.0, &[(name, value)]).await)
    }

    async fn open_ungranted(&self) -> Option<Result<Arc<dyn Seal>>> {
        Some(open_with(&self.0, &[("credentials_json", "env://HOME")], &[]).await)
    }

    fn binds_aad(&self) -> Option<bool> {
        Some(false)
    }

    fn golden(&self) -> Vec<Golden> {
        vec![Golden {
            release: "0.1.0".into(),
            blob: Blob { ciphertext: golden("/release_0_1_0"), mechanism: 1, ..Blob::default() },
            aad: Vec::new(),
            plaintext: b"a golden secret".to_vec(),
        }]
    }

    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        self.set_versions("ENABLED", 1);
        self.open().await.map(Some)
    }

    async fn disable(&self, disabled: bool) -> Result<bool> {
        self.set_versions(if disabled { "DISABLED" } else { "ENABLED" }, 0);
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
        self.0.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Seal>> {
        let (url, file) = (format!("http://{address}"), file(&self.0, "federation"));
        open(&self.0, &[("endpoint", &url), ("credentials", &file)]).await
    }
}

impl Environment for KmsFactory {
    /// Returns the starts of an access token, of a signed token, and of the subject token.
    fn secrets(&self) -> Vec<String> {
        ["ya29.canary-", "eyJhbGciOiJSUzI1NiIs", "canary-subject"].map(str::to_owned).to_vec()
    }

    fn logs(&self) -> Option<String> {
        Some(log::recorded())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_seal_conforms() {
    let report = all(&KmsFactory(CloudKms::start())).await;
    println!("{report}");
    report.assert_ok();
    assert!(report.warnings().is_empty(), "{report}");
    testkit::manual::assert_row_with_double("gcpckms", &report);
}
