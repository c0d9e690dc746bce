//! The engine `pki` through an active node, a standby and a performance secondary.

use logical::Operation;
use serde_json::json;

use crate::tests::{LIST, topology::everywhere};

#[tokio::test]
async fn pki() {
    everywhere(async |server| {
        for mount in ["root", "pki"] {
            server.write(&format!("sys/mounts/{mount}"), json!({"type": "pki"})).await;
        }
        let ca = |name: &str| json!({"common_name": name, "key_type": "ec"});
        let root = server.create("root/root/generate/internal", ca("Root CA")).await;
        let request = server.create("pki/intermediate/generate/internal", ca("Issuing CA")).await;
        let csr = json!({"csr": request["csr"], "format": "pem_bundle"});
        let signed = server.create("root/root/sign-intermediate", csr).await;
        let bundle = json!({"certificate": signed["certificate"]});
        server.write("pki/intermediate/set-signed", bundle).await;
        let name = json!({"issuer_name": "issuing"});
        server.ask("", Operation::Patch, "pki/issuer/default", name).await.unwrap();
        server.write("pki/config/cluster", json!({"path": "https://a.test/v1/pki"})).await;
        let urls = json!({"ocsp_servers": "{{cluster_path}}/ocsp", "enable_templating": true});
        server.write("pki/config/urls", urls).await;

        let role = json!({"allow_any_name": true, "key_type": "ec", "ttl": "1h"});
        server.write("pki/roles/web", role).await;
        let name = json!({"common_name": "web.test"});
        let leaf = server.create("pki/issuer/issuing/issue/web", name).await;
        assert_eq!(leaf["ca_chain"][1], root["certificate"]);
        let csr = json!({"csr": request["csr"], "common_name": "b.test", "ttl": "1h"});
        server.write("pki/sign-verbatim", csr).await;
        let listed = server.ask("", LIST, "pki/certs/", json!({})).await.unwrap();
        assert_eq!(listed["keys"].as_array().unwrap().len(), 2);

        let before = server.read("pki/cert/crl").await["certificate"].take();
        let serial = leaf["serial_number"].as_str().unwrap();
        let revoked = server.create("pki/revoke", json!({"serial_number": serial})).await;
        let stored = server.read(&format!("pki/cert/{serial}")).await;
        assert_eq!(stored["revocation_time"], revoked["revocation_time"]);
        let after = server.read("pki/cert/crl").await["certificate"].take();
        assert!(after.as_str().unwrap().len() > before.as_str().unwrap().len());
        server.write("pki/tidy", json!({"tidy_cert_store": true})).await;
        server.delete("pki/root").await;
        assert_eq!(server.read("pki/config/issuers").await["default"], "");
    })
    .await;
}
