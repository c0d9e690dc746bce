//! Advisories about the engine `ssh`.

use serde_json::{Value, json};

use super::{RawReply, Shared};

const TEMPLATE: &str = "{{identity.entity.metadata.name}}";

/// A user who may ask the role `r` of one mount for certificates.
struct Applicant {
    shared: Shared,
    mount: &'static str,
    token: String,
    entity: String,
}

impl Applicant {
    /// Creates the mount and the user. The role fills `list` in for its users and domains.
    async fn new(mount: &'static str, list: &str) -> Self {
        let shared = Shared::get().await;
        let role = json!({
            "key_type": "ca", "allow_user_certificates": true, "allow_host_certificates": true,
            "allow_bare_domains": true, "allowed_users": list, "allowed_domains": list,
            "allowed_users_template": true, "allowed_domains_template": true,
        });
        for (path, body) in [
            (format!("sys/mounts/{mount}"), json!({"type": "ssh"})),
            (format!("{mount}/config/ca"), json!({"key_type": "ed25519"})),
            (format!("{mount}/roles/r"), role),
        ] {
            shared.root.write(&path, &body).await.unwrap();
        }
        let policy = format!("path \"{mount}/issue/r\" {{ capabilities = [\"update\"] }}");
        let (token, entity) = shared.entity_with(mount, json!({"policy": policy})).await;
        Self { shared, mount, token, entity }
    }

    async fn set_name(&self, name: &str) {
        self.shared.root.write(&self.entity, &json!({"metadata": {"name": name}})).await.unwrap();
    }

    /// Asks for a user certificate and a host certificate.
    async fn ask(&self, principals: impl Into<Value>) -> [RawReply; 2] {
        let (line, principals) = (format!("PUT /v1/{}/issue/r", self.mount), principals.into());
        let ask = async |cert_type: &str| {
            let body = json!({
                "key_type": "ed25519", "cert_type": cert_type, "valid_principals": principals,
            });
            self.shared.send(&self.token, &line, &body.to_string()).await
        };
        [ask("user").await, ask("host").await]
    }

    async fn statuses(&self, principals: &str) -> [u16; 2] {
        self.ask(principals).await.map(|reply| reply.status)
    }
}

/// CVE-2024-7594: a request without principals got a certificate that is valid for every user.
#[tokio::test]
async fn an_ssh_certificate_needs_principals() {
    let applicant = Applicant::new("ssh-empty", "*").await;
    assert_eq!(applicant.statuses("web").await, [200; 2]);
    for principals in [Value::Null, "".into(), " ".into(), ", ,".into()] {
        for reply in applicant.ask(principals).await {
            assert!(reply.status == 400 && reply.text.contains("empty valid"), "{reply:?}");
        }
    }
}

/// CVE-2026-126311: a `*` in metadata gave certificates for all users or hosts.
#[tokio::test]
async fn a_wildcard_in_metadata_gives_no_ssh_certificate() {
    let applicant = Applicant::new("ssh-wildcard", TEMPLATE).await;
    applicant.set_name("web").await;
    assert_eq!(applicant.statuses("web").await, [200; 2]);
    for name in ["*", "*.example.com", "r??t"] {
        applicant.set_name(name).await;
        for principals in [name, "root"] {
            assert_eq!(applicant.statuses(principals).await, [400; 2], "{name}: {principals}");
        }
    }
}

/// CVE-2026-71543: a comma in metadata added names to the lists of a role.
#[tokio::test]
async fn a_comma_in_metadata_adds_no_ssh_principal() {
    let applicant = Applicant::new("ssh-comma", &format!("u-{TEMPLATE}")).await;
    applicant.set_name("web").await;
    assert_eq!(applicant.statuses("u-web").await, [200; 2]);
    applicant.set_name("web,root").await;
    assert_eq!(applicant.statuses("root").await, [400; 2]);
}
