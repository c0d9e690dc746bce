//! The area `ssh` of the import.

use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::harness::{Api, Area, Seen, Unmovable};

/// The mounts, each with a CA of this type.
const MOUNTS: [(&str, &str, u32); 3] =
    [("ssh", "ed25519", 0), ("ssh-rsa", "rsa", 2048), ("ssh-ec", "ec", 384)];

pub(super) struct Ssh {
    /// Has the key `user`.
    folder: TempDir,
    /// For each mount, the line about the CA in a certificate that Vault has signed.
    signers: Vec<String>,
    /// The responses with three passwords. A host has used up the first.
    passwords: Vec<Value>,
}

fn keygen(folder: &TempDir, arguments: &[&str]) -> String {
    let output = Command::new("ssh-keygen").args(arguments).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Signs the key `user`, and returns the line with the CA's fingerprint and algorithm. `ssh-keygen`
/// verifies the signature.
async fn signer(api: &Api, folder: &TempDir, mount: &str) -> String {
    let public_key = std::fs::read_to_string(folder.path().join("user.pub")).unwrap();
    let signed = api.write(&format!("{mount}/sign/plain"), json!({"public_key": public_key})).await;
    std::fs::write(folder.path().join("cert"), signed["signed_key"].as_str().unwrap()).unwrap();
    let shown = keygen(folder, &["-L", "-f", "cert"]);
    shown.lines().find(|it| it.contains("Signing CA")).unwrap().to_owned()
}

async fn verify(api: &Api, password: &Value) -> (u16, Value) {
    let request = json!({"otp": password["data"]["key"]});
    let reply = api.with_token("").call("POST ssh/verify", request).await;
    (reply.status.as_u16(), reply.data().cloned().unwrap_or_default())
}

fn roles() -> [(&'static str, Value); 3] {
    let full = json!({
        "key_type": "ca", "ttl": "1h", "max_ttl": "2h", "not_before_duration": "5m",
        "allow_user_certificates": true, "allow_host_certificates": true,
        "default_user": "{{identity.entity.name}}", "default_user_template": true,
        "allowed_users": "a,b", "allowed_users_template": true, "allow_empty_principals": true,
        "allowed_domains": "a.test", "allowed_domains_template": true, "allow_subdomains": true,
        "allow_bare_domains": true, "allowed_critical_options": "force-command",
        "default_critical_options": {"force-command": "true"}, "allowed_extensions": "permit-pty",
        "default_extensions": {"permit-pty": ""}, "default_extensions_template": true,
        "allow_user_key_ids": true, "key_id_format": "{{role_name}}",
        "allowed_user_key_lengths": {"rsa": [2048, 4096], "ed25519": 0},
        "algorithm_signer": "rsa-sha2-512",
    });
    let office = json!({
        "key_type": "otp", "default_user": "app", "allowed_users": "admin", "port": 2222,
        "cidr_list": "192.0.2.0/24", "exclude_cidr_list": "192.0.2.128/25",
    });
    [("full", full), ("office", office), ("any", json!({"key_type": "otp", "default_user": "app"}))]
}

impl Area for Ssh {
    async fn fill(vault: &Api) -> Self {
        let (folder, mut signers) = (TempDir::new().unwrap(), Vec::new());
        keygen(&folder, &["-q", "-t", "ed25519", "-N", "", "-f", "user"]);
        for (mount, kind, bits) in MOUNTS {
            vault.mount(mount, "ssh").await;
            let key = json!({"key_type": kind, "key_bits": bits});
            vault.write(&format!("{mount}/config/ca"), key).await;
            let role = json!({
                "key_type": "ca", "allow_user_certificates": true, "default_user": "app",
                "allowed_users": "app",
            });
            vault.write(&format!("{mount}/roles/plain"), role).await;
            signers.push(signer(vault, &folder, mount).await);
        }
        for (name, role) in roles() {
            vault.write(&format!("ssh/roles/{name}"), role).await;
        }
        vault.write("ssh/config/zeroaddress", json!({"roles": "any"})).await;
        let mut passwords = Vec::new();
        for _ in 0..3 {
            let request = json!({"ip": "192.0.2.7", "username": "admin"});
            passwords.push(vault.ok("POST ssh/creds/office", request).await);
        }
        assert_eq!(verify(vault, &passwords[0]).await.0, 200);
        Self { folder, signers, passwords }
    }

    async fn observe(&self, api: &Api, seen: &Seen) {
        for (mount, ..) in MOUNTS {
            let reply = api.call(&format!("GET {mount}/public_key"), Value::Null).await;
            seen.add(&format!("{mount}/public_key"), reply.text);
        }
        // Only OpenBao and Strongroom have these fields.
        let extra = ["issuer_ref", "allow_commas_in_identity_templates"];
        for name in ["plain", "full", "office", "any"] {
            seen.read_without(api, &format!("ssh/roles/{name}"), &extra).await;
        }
        seen.read(api, "ssh/config/zeroaddress").await;
        seen.call(api, "POST ssh/lookup", json!({"ip": "198.51.100.1"})).await;
        seen.list(api, "sys/leases/lookup/ssh/creds/office/").await;
    }

    async fn after(&self, api: &Api) {
        for ((mount, ..), before) in MOUNTS.iter().zip(&self.signers) {
            assert_eq!(&signer(api, &self.folder, mount).await, before);
        }
        for (name, has_lists) in [("full", true), ("plain", false)] {
            let role = api.read(&format!("ssh/roles/{name}")).await;
            assert_eq!(role["allow_commas_in_identity_templates"], has_lists, "{name}");
        }
        let [used, unused, revoked] = self.passwords.as_slice() else { unreachable!() };
        let login = json!({"username": "admin", "ip": "192.0.2.7", "role_name": "office"});
        assert_eq!(verify(api, unused).await, (200, login));
        api.write("sys/leases/revoke", json!({"lease_id": revoked["lease_id"], "sync": true}))
            .await;
        for password in [used, unused, revoked] {
            assert_eq!(verify(api, password).await.0, 400);
        }
    }

    async fn unmovable(vault: &Api) -> Vec<Unmovable> {
        vault.mount("ssh", "ssh").await;
        let role = json!({"key_type": "ca", "allow_user_certificates": true, "algorithm_signer": "ssh-rsa"});
        vault.write("ssh/roles/sha1", role).await;
        vec![Unmovable::new("ssh/roles/sha1", "ssh-rsa uses SHA-1")]
    }
}
