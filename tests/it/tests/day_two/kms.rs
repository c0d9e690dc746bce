//! A further server, whose transit secrets engine is the KMS of both sites.

use std::{
    fs,
    path::{Path, PathBuf},
};

use client::{ApiRequest, InitRequest, InitResult};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    node::{RUNTIME, call, string},
    replace_file,
};
use crate::{
    procedures::form::{Form, Provider},
    support::{FILE, TestServer, free_address},
};

const POLICY: &str = r#"
path "transit/encrypt/*" { capabilities = ["update"] }
path "transit/decrypt/*" { capabilities = ["update"] }
"#;

pub(super) struct Kms {
    server: TestServer,
    keys: InitResult,
    /// The address of a second listener, which has no TLS.
    plain_address: String,
    pub(super) provider: Provider,
    pub(super) plugin: Option<SealPlugin>,
}

/// The plugin of the transit seals, which all machines share.
#[derive(Clone, Eq, PartialEq)]
pub(super) struct SealPlugin {
    pub(super) directory: PathBuf,
    pub(super) stanza: String,
}

impl Kms {
    pub(super) fn start(form: Form) -> Self {
        let provider = Provider::transit(form);
        let folder = TempDir::new().unwrap();
        write_certificate(folder.path());
        let plain_address = free_address();
        let listener = format!("address = {plain_address:?}\n tls_disable = true");
        let config = format!("{FILE}listener \"tcp\" {{\n {listener}\n}}\n");
        let mut kms = RUNTIME.block_on(async {
            let server = TestServer::secured(folder, &config).await;
            let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
            server.unseal(&keys).await;
            Self { server, keys, plain_address, provider, plugin: None }
        });

        kms.write("sys/mounts/transit", json!({"type": "transit"}));
        kms.write("sys/policies/acl/seal", json!({ "policy": POLICY }));
        kms.publish_token();
        kms.publish_certificate();
        kms.plugin = kms.install_plugin();
        kms
    }

    /// Copies the plugin to a directory in which `operator setup` finds it, and a step may change it.
    fn install_plugin(&mut self) -> Option<SealPlugin> {
        let source = self.provider.file.take()?;
        let folder = self.server.folder();
        let directory = folder.join("plugins");
        let file = directory.join(source.file_name().unwrap());
        fs::create_dir(&directory).unwrap();
        fs::copy(source, &file).unwrap();

        let grants = format!(
            "grant \"tcp\" \"kms\" {{\n  address = {:?}\n  tls = true\n  ca_file = {:?}\n }}\n \
             grant \"dir\" {folder:?} {{ path = {folder:?} }}",
            self.server.address(),
            self.ca_file()
        );
        fs::write(file.with_added_extension("grants"), &grants).unwrap();
        self.provider.file = Some(file);
        Some(SealPlugin { directory, stanza: self.provider.plugin_stanza(&grants) })
    }

    /// Reports whether the seals connect with TLS, which the native plugin lacks.
    pub(super) fn has_tls(&self) -> bool {
        self.provider.form != Form::Native
    }

    pub(super) fn url(&self) -> String {
        if self.has_tls() { self.server.url() } else { format!("http://{}", self.plain_address) }
    }

    /// Returns the file from which all seals read their token.
    pub(super) fn token_file(&self) -> PathBuf {
        self.server.folder().join("seal-token")
    }

    /// Returns the file with the certificate that all seals trust.
    pub(super) fn ca_file(&self) -> PathBuf {
        self.server.folder().join("seal-ca.pem")
    }

    pub(super) fn create_key(&self, name: &str) {
        self.write(&format!("transit/keys/{name}"), json!({}));
    }

    pub(super) fn delete_key(&self, name: &str) {
        self.write(&format!("transit/keys/{name}/config"), json!({"deletion_allowed": true}));
        self.request(&ApiRequest::delete(format!("transit/keys/{name}")));
    }

    /// Makes all seals fail until [`Self::publish_token`].
    pub(super) fn revoke_token(&self) {
        let token = fs::read_to_string(self.token_file()).unwrap();
        self.write("auth/token/revoke", json!({ "token": token }));
    }

    pub(super) fn publish_token(&self) {
        let reply = self.write("auth/token/create", json!({"policies": ["seal"], "period": "72h"}));
        replace_file(&self.token_file(), &string(&reply["auth"]["client_token"]));
    }

    /// Makes all seals fail until [`Self::publish_certificate`]. A restart closes their connections.
    pub(super) fn replace_certificate(&mut self) {
        write_certificate(self.server.folder());
        RUNTIME.block_on(self.server.kill_and_restart());
        RUNTIME.block_on(self.server.unseal(&self.keys));
    }

    pub(super) fn publish_certificate(&self) {
        let certificate = fs::read_to_string(self.server.folder().join("cert.pem")).unwrap();
        replace_file(&self.ca_file(), &certificate);
    }

    fn write(&self, path: &str, body: Value) -> Value {
        self.request(&ApiRequest::put(path, body))
    }

    fn request(&self, request: &ApiRequest) -> Value {
        call(&self.server.client(Some(&self.keys.root_token)), request).unwrap()
    }
}

fn write_certificate(folder: &Path) {
    let created = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(folder.join("cert.pem"), created.cert.pem()).unwrap();
    fs::write(folder.join("key.pem"), created.signing_key.serialize_pem()).unwrap();
}
