//! Records of early versions of Vault, which a mount keeps until Vault reads them.

use serde_json::{Value, json};
use testkit::authority::Authority;

use super::{Api, openssl, save, text};

/// A mount with the single CA of Vault 1.10, and a role of Vault 0.6.
pub(super) struct OldFormats {
    /// Has the CA `root`.
    folder: Authority,
    /// The role after Vault has upgraded a copy of it.
    role: Value,
}

async fn mount_with(vault: &Api, mount: &str, records: &[(&str, &Value)]) {
    vault.mount(mount, "pki").await;
    let uuid = text(&vault.read(&format!("sys/mounts/{mount}")).await["uuid"]);
    for (key, record) in records {
        let value = json!({"value": record.to_string()});
        vault.write(&format!("sys/raw/logical/{uuid}/{key}"), value).await;
    }
}

impl OldFormats {
    pub(super) async fn fill(vault: &Api) -> Self {
        let folder = Authority::default();
        let bundle = json!({
            "private_key_type": "ec", "private_key": folder.read("root.key"),
            "certificate": folder.read("root.pem"), "issuing_ca": "", "ca_chain": null,
        });
        let role = json!({
            "lease": "1h", "max_ttl": "2h", "allowed_base_domain": "old.test", "ou": "One,Two",
            "allowed_domains": "a.test,b.test", "allow_base_domain": true, "server_flag": true,
            "key_type": "ec", "key_bits": 256, "key_usage": "DigitalSignature",
        });
        let records = [("config/ca_bundle", &bundle), ("role/old", &role), ("role/copy", &role)];
        mount_with(vault, "pki-old", &records).await;

        // Vault makes an issuer of the old CA when it loads the mount, and keeps the old entry.
        mount_with(vault, "pki-deleted", &records[..1]).await;
        vault.write("sys/plugins/reload/backend", json!({"mounts": "pki-deleted"})).await;
        vault.ok("LIST pki-deleted/issuers", Value::Null).await;
        vault.ok("DELETE pki-deleted/issuer/default", Value::Null).await;
        Self { folder, role: vault.read("pki-old/roles/copy").await }
    }

    pub(super) async fn after(&self, api: &Api) {
        let role = api.read("pki-old/roles/old").await;
        // Vault shows a missing list as null. It shows these defaults in another form.
        let defaults = ["not_before_duration", "serial_number_source", "signature_bits"];
        let is_set = |(name, value): &(&String, &Value)| {
            !value.is_null() && !defaults.contains(&name.as_str())
        };
        for (name, value) in self.role.as_object().unwrap().iter().filter(is_set) {
            assert_eq!(&role[name], value, "{name}");
        }
        let issued = api.write("pki-old/issue/old", json!({"common_name": "old.test"})).await;
        save(&self.folder, "new", &issued["certificate"]);
        openssl(&self.folder, "verify -trusted root.pem new.pem");
        assert_eq!(api.status("LIST pki-deleted/issuers", Value::Null).await, 404);
    }
}
