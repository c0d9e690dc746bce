//! Tests of the endpoints of `ssh`, on a storage in memory. `ssh-keygen` judges keys and certificates.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "helper functions of tests may fail the test"
)]

mod certificates;
mod issuers;
mod keys;
mod passwords;
mod principals;
mod roles;

use std::{collections::BTreeMap, fs, process::Command, sync::Arc};

use logical::TemplateValues;
use sdk::{Code, Result, testing::Kit};
use serde_json::{Value, json};
use ssh_key::Certificate;
use tempfile::TempDir;

const PUBLIC_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIItXzc1Nht01zQl8nuS8MDzOObmE3KPmvctTWSET6VYg";

/// A temporary folder in which `ssh-keygen` runs.
struct Keygen(TempDir);

/// An entity that has only metadata.
#[derive(Debug)]
struct Entity(BTreeMap<String, String>);

impl Keygen {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    /// Runs `ssh-keygen`, which must succeed, and returns its output.
    fn run(&self, arguments: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("umask 77; ssh-keygen -q {arguments}")]).current_dir(&self.0);
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{arguments}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Generates a key, and returns its files as the parameters of an import.
    fn pair(&self, name: &str, options: &str) -> Value {
        self.run(&format!("-N '' -C 'a comment' -f {name} {options}"));
        json!({"private_key": self.read(name), "public_key": self.read(&format!("{name}.pub"))})
    }

    /// Verifies the signature of a certificate, and returns its description.
    fn describe(&self, signed: &Value) -> String {
        self.write("signed.pub", &signed["signed_key"]);
        self.run("-L -f signed.pub")
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    fn write(&self, name: &str, text: &Value) {
        let path = self.0.path().join(name);
        fs::write(&path, text.as_str().unwrap()).unwrap();
        fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    }
}

impl TemplateValues for Entity {
    fn value(&self, template: &str) -> Option<String> {
        self.0.get(template.strip_prefix("identity.entity.metadata.")?).cloned()
    }
}

/// Gives the caller an entity whose metadata `name` has this value.
fn set_name(kit: &mut Kit, value: &str) {
    let caller = kit.caller.as_mut().unwrap();
    caller.entity_id = "entity".to_owned();
    caller.identity = Some(Arc::new(Entity([("name".to_owned(), value.to_owned())].into())));
}

/// Returns `base` with the members of `changes`.
fn merged(mut base: Value, changes: Value) -> Value {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    base
}

/// Returns a mount with an Ed25519 issuer and the role `r`.
async fn with_role(fields: Value) -> Kit {
    let mut kit = Kit::new(engine_ssh::open());
    kit.write("config/ca", json!({"key_type": "ed25519"})).await.unwrap();
    set_role(&mut kit, fields).await;
    kit
}

/// Writes the role `r`. Unless the fields change it, it signs for the user `deploy`.
async fn set_role(kit: &mut Kit, fields: Value) {
    let base = json!({
        "key_type": "ca", "allow_user_certificates": true, "allowed_users": "deploy",
        "default_user": "deploy",
    });
    kit.send(logical::Operation::Delete, "roles/r", json!({})).await.unwrap();
    kit.write("roles/r", merged(base, fields)).await.unwrap();
}

fn request(fields: Value) -> Value {
    merged(json!({"public_key": PUBLIC_KEY}), fields)
}

async fn sign(kit: &mut Kit, fields: Value) -> Result<Certificate> {
    let signed = kit.write("sign/r", request(fields)).await?;
    Ok(Certificate::from_openssh(signed["signed_key"].as_str().unwrap()).unwrap())
}

/// Checks that a write gets status 400 with this text, and stores nothing.
async fn refuses(kit: &mut Kit, path: &str, parameters: Value, text: &str) {
    let before = kit.storage.entries();
    let error = kit.write(path, parameters).await.unwrap_err();
    assert!(error.code == Code::InvalidRequest && error.public.contains(text), "{text}: {error}");
    assert_eq!(kit.storage.entries(), before);
}
