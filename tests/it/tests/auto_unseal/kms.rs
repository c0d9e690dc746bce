//! Starts the emulation of a KMS behind a proxy, and returns the configuration for it.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
};

use conformance::Proxy;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::emulation::Emulation;

use crate::support::Variables;

/// Name of the key in Azure Key Vault.
pub(super) const AZURE_KEY: &str = "vault-kv-0000-autounseal";
/// ARN of the key that the emulation of AWS always has.
pub(super) const AWS_KEY: &str =
    "arn:aws:kms:us-east-1:123456789012:key/0f1e2d3c-4b5a-4968-8776-655443322110";

/// A running emulation of AWS KMS or Azure Key Vault.
pub(crate) struct Kms {
    emulation: Emulation,
    /// Proxy through which the servers reach the KMS.
    pub(crate) link: Proxy,
    /// Settings in the stanza of the seal.
    pub(crate) settings: String,
    pub(crate) label: &'static str,
    /// Environment variables that the servers need to use the emulated KMS.
    pub(crate) variables: Variables,
    _folder: TempDir,
}

impl Kms {
    /// Starts an emulation of Azure Key Vault. The servers log in with a managed identity.
    pub(crate) async fn azure() -> Self {
        let folder = TempDir::new().unwrap();
        let golden = include_str!("../../../../plugins/seal-azurekeyvault/tests/it/golden.json");
        let golden: Value = serde_json::from_str(golden).unwrap();
        let state = json!({ "keys": { AZURE_KEY: golden["key"] } });
        fs::write(folder.path().join("state.json"), state.to_string()).unwrap();
        let path = folder.path().to_str().unwrap();
        let program = "plugins/seal-azurekeyvault/tests/azure/azure_double.py";
        let emulation = Emulation::start(program, &["--folder", path]);
        let link = Proxy::start(&emulation.address()).await.unwrap();
        let settings = format!(
            " tenant_id = \"00000000-0000-0000-0000-000000000000\"\n vault_name = \"vault-kv-0000\"\n \
             key_name = \"{AZURE_KEY}\"\n tls_ca_file = \"{path}/ca.pem\"\n"
        );
        let url = format!("http://{}", link.address());
        let variables = vec![
            ("HTTPS_PROXY", url.clone()),
            ("AZURE_POD_IDENTITY_AUTHORITY_HOST", url),
            // The nodes reach each other without the proxy.
            ("NO_PROXY", "127.0.0.1".to_owned()),
        ];
        let label = "azurekeyvault";
        Self { emulation, link, settings, label, variables, _folder: folder }
    }

    /// Starts an emulation of AWS KMS.
    pub(crate) async fn aws() -> Self {
        Self::aws_with(&[]).await
    }

    /// Starts the emulation of AWS with these arguments.
    pub(crate) async fn aws_with(arguments: &[&str]) -> Self {
        let emulation = Emulation::start("plugins/seal-awskms/tests/aws.py", arguments);
        let link = Proxy::start(&emulation.address()).await.unwrap();
        let settings = format!(
            " region = \"us-east-1\"\n kms_key_id = \"{AWS_KEY}\"\n endpoint = \"http://{}\"\n",
            link.address()
        );
        let variables = vec![
            ("AWS_ACCESS_KEY_ID", "AKIATEST".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "the-secret-key-of-the-tests".to_owned()),
        ];
        let folder = TempDir::new().unwrap();
        Self { emulation, link, settings, label: "awskms", variables, _folder: folder }
    }

    /// Returns the setting with which a client trusts the emulation of Azure.
    pub(crate) fn trust_setting(&self) -> &str {
        self.settings.lines().find(|line| line.contains("tls_ca_file")).unwrap()
    }

    /// Returns the file with the certificate authority of the emulation of Azure.
    pub(crate) fn ca_file(&self) -> &str {
        self.trust_setting().split('"').nth(1).unwrap()
    }

    /// Returns the stanza of the seal, with additional settings.
    pub(crate) fn stanza(&self, settings: &str) -> String {
        format!("seal \"{}\" {{\n{}{settings}}}\n", self.label, self.settings)
    }

    /// Sends a control request to the Azure Key Vault emulator. `PUT` sets its state, such as
    /// faults, and returns the number of requests for each operation. `PATCH` changes the newest
    /// version of the key, and `POST` adds one.
    pub(crate) fn change(&self, method: &str, body: &Value) -> Value {
        let path = match method {
            "PUT" => "control".to_owned(),
            "POST" => format!("keys/{AZURE_KEY}/rotate"),
            _ => format!("keys/{AZURE_KEY}"),
        };
        let body = body.to_string();
        let request = format!(
            "{method} /{path} HTTP/1.1\r\nHost: azure\r\nConnection: close\r\nContent-Length: {}\r\n\r\n\
             {body}",
            body.len()
        );
        let mut connection = TcpStream::connect(self.emulation.address()).unwrap();
        connection.write_all(request.as_bytes()).unwrap();
        let mut response = String::new();
        connection.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }
}
