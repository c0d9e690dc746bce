//! Three generations of credential files, in the layout of a Kubernetes volume.

use std::{fs, os::unix::fs::symlink, path::PathBuf};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{
    authority::{AUTHORITY, Authority},
    objects::service_account_json,
};

/// Returns the token or password of a generation.
pub(super) fn secret(generation: usize) -> String {
    format!("generation-{generation}")
}

/// Creates the certificates `caN`, `serverN` and `clientN` for each generation.
pub(super) fn certificates() -> Authority {
    let pki = Authority::default();
    for generation in 0..3 {
        let [ca, server, client] = ["ca", "server", "client"].map(|it| format!("{it}{generation}"));
        pki.issue(&ca, &ca, &format!("/CN={ca}"), &[AUTHORITY]);
        pki.issue(&server, &ca, "/CN=server", &["subjectAltName=IP:127.0.0.1,DNS:a.vault.test"]);
        pki.issue(&client, &ca, "/CN=app", &[]);
    }
    pki
}

/// A directory whose files are links into `..data`, which is a link to the current generation.
pub(super) struct Volume<'a> {
    directory: TempDir,
    pki: &'a Authority,
    /// Address of the service, as `host:port`.
    address: &'a str,
}

impl<'a> Volume<'a> {
    pub(super) fn new(pki: &'a Authority, address: &'a str) -> Self {
        let volume = Self { directory: TempDir::new().unwrap(), pki, address };
        for (path, _) in volume.files(0) {
            let name = path.split('/').next().unwrap();
            symlink(format!("..data/{name}"), volume.path(name)).unwrap();
        }
        volume
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Replaces all files at once, like the kubelet.
    pub(super) fn swap(&self, generation: usize) {
        let target = self.path(&format!("..{generation}"));
        fs::create_dir_all(target.join("authorities")).unwrap();
        for (name, text) in self.files(generation) {
            fs::write(target.join(name), text).unwrap();
        }
        symlink(target, self.path("..next")).unwrap();
        fs::rename(self.path("..next"), self.path("..data")).unwrap();
    }

    /// Overwrites each file in place with the first `length` bytes of its new content.
    pub(super) fn rewrite(&self, generation: usize, length: fn(&str) -> usize) {
        for (name, text) in self.files(generation) {
            fs::write(self.path(name), &text[..length(&text)]).unwrap();
        }
    }

    fn files(&self, generation: usize) -> [(&'static str, String); 10] {
        let (secret, address) = (secret(generation), self.address);
        let read = |name, ending| self.pki.read(&format!("{name}{generation}.{ending}"));
        let mut google: Value = serde_json::from_str(&service_account_json()).unwrap();
        google["private_key_id"] = json!(secret);
        let kubeconfig = format!(
            "current-context: a\ncontexts: [{{name: a, context: {{cluster: a, user: a}}}}]\n\
             clusters:\n- name: a\n  cluster:\n    server: https://{address}\n    \
             certificate-authority: ca.crt\nusers:\n- name: a\n  user:\n    token: {secret}\n    \
             client-certificate: client.crt\n    client-key: client.key\n"
        );
        let profile = format!("[default]\naws_access_key_id={secret}\naws_secret_access_key=s\n");
        [
            ("ca.crt", read("ca", "pem")),
            ("authorities/ca.crt", read("ca", "pem")),
            ("client.crt", read("client", "pem")),
            ("client.key", read("client", "key")),
            ("profile", profile),
            ("google.json", format!("{google:#}")),
            ("kubeconfig", kubeconfig),
            ("pgpass", format!("*:*:*:*:{secret}\n")),
            ("account-key", STANDARD.encode(&secret)),
            ("token", secret),
        ]
    }
}
