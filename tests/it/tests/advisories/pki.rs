//! Advisories about the roles of the engine `pki`.

use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};

use super::Shared;

impl Shared {
    /// Mounts the engine with a root and the role `r`.
    async fn mount_pki(&self, path: &str, mut role: Value) {
        (role["key_type"], role["ttl"], role["require_cn"]) =
            ("ec".into(), "1h".into(), false.into());
        let root = json!({"common_name": "Root", "key_type": "ec"});
        self.root.write(&format!("sys/mounts/{path}"), &json!({"type": "pki"})).await.unwrap();
        self.root.write(&format!("{path}/root/generate/internal"), &root).await.unwrap();
        self.root.write(&format!("{path}/roles/r"), &role).await.unwrap();
    }

    async fn status_of_write(&self, token: &str, path: &str, body: Value) -> u16 {
        self.send(token, &format!("PUT /v1/{path}"), &body.to_string()).await.status
    }
}

/// CVE-2026-115369: the IP addresses of a CSR were not compared with `allowed_ip_sans_cidr`.
#[tokio::test]
async fn addresses_in_a_signing_request_are_checked() {
    let shared = Shared::get().await;
    let role = json!({"allowed_ip_sans_cidr": "10.0.0.0/8", "use_csr_common_name": false});
    shared.mount_pki("pki-addresses", role).await;
    for (address, status) in [("10.0.0.1", 200), ("11.0.0.1", 400), ("::ffff:11.0.0.1", 400)] {
        let content = CertificateParams::new(["10.0.0.2".to_owned(), address.to_owned()]).unwrap();
        let csr = content.serialize_request(&KeyPair::generate().unwrap()).unwrap();
        let body = json!({"csr": csr.pem().unwrap()});
        let got = shared.status_of_write(&shared.root_token, "pki-addresses/sign/r", body).await;
        assert_eq!(got, status, "{address}");
    }
}

/// CVE-2022-25243: a role for a bare domain also gave certificates for its wildcard.
#[tokio::test]
async fn a_wildcard_needs_the_permission_for_subdomains() {
    let shared = Shared::get().await;
    let role = json!({"allowed_domains": "a.test", "allow_bare_domains": true});
    shared.mount_pki("pki-bare", role).await;
    for (name, status) in [("a.test", 200), ("*.a.test", 400), ("*.localhost", 400)] {
        let body = json!({"common_name": name});
        let got = shared.status_of_write(&shared.root_token, "pki-bare/issue/r", body).await;
        assert_eq!(got, status, "{name}");
    }
}

/// CVE-2026-71543: a `*` in metadata made a template of a role allow all names.
#[tokio::test]
async fn a_value_in_a_template_of_a_pki_role_is_no_pattern() {
    let shared = Shared::get().await;
    let role = json!({
        "allowed_domains": "{{identity.entity.metadata.team}}.a.test",
        "allowed_uri_sans": "spiffe://a.test/{{identity.entity.metadata.team}}",
        "allowed_domains_template": true, "allowed_uri_sans_template": true,
        "allow_bare_domains": true, "allow_glob_domains": true,
    });
    shared.mount_pki("pki-filled", role).await;
    let policy = json!({"policy": r#"path "pki-filled/issue/r" { capabilities = ["update"] }"#});
    let (token, entity) = shared.entity_with("pki-filled", policy).await;
    for (team, status) in [("web", 200), ("db", 400), ("*", 400), ("w*", 400)] {
        shared.root.write(&entity, &json!({"metadata": {"team": team}})).await.unwrap();
        for body in [json!({"alt_names": "web.a.test"}), json!({"uri_sans": "spiffe://a.test/web"})]
        {
            let got = shared.status_of_write(&token, "pki-filled/issue/r", body.clone()).await;
            assert_eq!(got, status, "{team}: {body}");
        }
    }
}
