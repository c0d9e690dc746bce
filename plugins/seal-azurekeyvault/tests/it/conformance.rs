//! Runs the conformance suite, and Azure's own client libraries for Python on the same test double.

use std::{process::Command, sync::Arc};

use async_trait::async_trait;
use conformance::{
    Environment, Network,
    seal::{Factory, Golden, all},
};
use plugin_api::{Result, Seal};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{emulation::python, log};

use crate::{
    double::{APPLICATION, Azure, CLIENT_SECRET, KEY, open_at},
    golden::blob,
};

/// Factory that opens the seal for the conformance suite.
struct AzureFactory(Azure);

#[async_trait]
impl Factory for AzureFactory {
    async fn open(&self) -> Result<Arc<dyn Seal>> {
        Ok(self.0.open().await)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Seal>>> {
        Some(self.0.open_as(&[&APPLICATION[..], &[(name, value)]].concat(), &[]).await)
    }

    fn binds_aad(&self) -> Option<bool> {
        Some(false)
    }

    fn golden(&self) -> Vec<Golden> {
        vec![Golden {
            release: "Vault".into(),
            blob: blob("vault-direct").to_blob(),
            aad: Vec::new(),
            plaintext: b"golden secret".to_vec(),
        }]
    }

    async fn rotate(&self) -> Result<Option<Arc<dyn Seal>>> {
        self.0.send(Method::POST, &format!("keys/{KEY}/rotate"), json!({})).await;
        self.open().await.map(Some)
    }

    async fn disable(&self, disabled: bool) -> Result<bool> {
        self.0.update_key(json!({ "enabled": !disabled })).await;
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
impl Network<dyn Seal> for AzureFactory {
    fn upstream(&self) -> String {
        self.0.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Seal>> {
        open_at(address, Some(&self.0.ca_file()), &APPLICATION, &[]).await
    }
}

impl Environment for AzureFactory {
    fn secrets(&self) -> Vec<String> {
        vec![CLIENT_SECRET.to_owned()]
    }

    fn logs(&self) -> Option<String> {
        Some(log::recorded())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_seal_conforms() {
    let report = all(&AzureFactory(Azure::start().await)).await;
    println!("{report}");
    report.assert_ok();
    assert!(report.warnings().is_empty(), "{report}");
    testkit::manual::assert_row_with_double("azurekeyvault", &report);
}

#[test]
fn clients_of_azure_accept_the_test_double() {
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/azure/test_azure_double.py");
    let output = Command::new(python()).arg(program).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "install the packages with: tests/run tools\n{text}");
}

#[tokio::test]
async fn the_test_double_refuses_requests_without_a_token() {
    let azure = Azure::start().await;
    let proxy = reqwest::Proxy::https(format!("http://{}", azure.address())).unwrap();
    let authority = std::fs::read(azure.ca_file()).unwrap();
    let authority = reqwest::Certificate::from_pem(&authority).unwrap();
    let client = reqwest::Client::builder().proxy(proxy).tls_certs_only([authority]);
    let url = format!("https://strongroom.vault.azure.net/keys/{KEY}");
    let response = client.build().unwrap().get(url).send().await.unwrap();
    assert_eq!(response.status(), 401);
    let challenge = response.headers()["WWW-Authenticate"].to_str().unwrap();
    assert!(challenge.contains("resource=\"https://vault.azure.net\""), "{challenge}");
    let body: Value = serde_json::from_slice(&response.bytes().await.unwrap()).unwrap();
    assert_eq!(body["error"]["code"], "Unauthorized");
}
