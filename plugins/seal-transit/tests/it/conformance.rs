//! Runs the conformance suite.

use std::sync::Arc;

use async_trait::async_trait;
use conformance::{
    Environment, Network,
    seal::{Factory, Golden, all},
};
use plugin_api::{Blob, Result, Seal};
use serde_json::json;
use testkit::{
    log,
    vault::{POLICY, RULES, Vault},
};

use crate::support::{golden, open};

/// Factory that opens the seal for the conformance suite.
struct TransitFactory {
    vault: Vault,
    token: String,
}

#[async_trait]
impl Factory for TransitFactory {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        self.open_at(self.vault.address()).await
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        Some(open(self.vault.address(), &[("token", &self.token), (name, value)]).await)
    }

    async fn open_ungranted(&self) -> Option<Result<Arc<dyn Seal>>> {
        self.open_with("token", "env://HOME").await
    }

    fn binds_aad(&self) -> Option<bool> {
        Some(false)
    }

    fn golden(&self) -> Vec<Golden> {
        let ciphertext = golden()["release_0_1_0"].as_str().unwrap().into();
        vec![Golden {
            release: "0.1.0".into(),
            blob: Blob { ciphertext, key_id: "transit/v1".into(), ..Blob::default() },
            aad: Vec::new(),
            plaintext: b"a golden secret".to_vec(),
        }]
    }

    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        self.vault.write("transit/keys/unseal/rotate", &json!({}));
        self.open().await.map(Some)
    }

    /// Withdraws the permissions, because a transit key cannot be disabled.
    async fn disable(&self, disabled: bool) -> Result<bool> {
        let rules = if disabled { RULES.replace("update", "deny") } else { RULES.to_owned() };
        self.vault.write(&format!("sys/policies/acl/{POLICY}"), &json!({ "policy": rules }));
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
impl Network<dyn Seal> for TransitFactory {
    fn upstream(&self) -> String {
        self.vault.address().to_owned()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Seal>> {
        open(address, &[("token", &self.token)]).await
    }
}

impl Environment for TransitFactory {
    fn secrets(&self) -> Vec<String> {
        vec![self.token.clone()]
    }

    fn logs(&self) -> Option<String> {
        Some(log::recorded())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_seal_conforms() {
    let vault = Vault::with_transit("");
    let token = vault.token(json!({ "period": "1h" }));
    let report = all(&TransitFactory { vault, token }).await;
    println!("{report}");
    report.assert_ok();
    assert!(report.warnings().is_empty(), "{report}");
    testkit::manual::assert_row("transit", &report);
}
