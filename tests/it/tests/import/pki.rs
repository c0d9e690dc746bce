//! The area `pki` of the import: issuers, settings, certificates and revocations.

mod acme;
mod old_formats;
mod roles;

use serde_json::{Value, json};
use testkit::authority::Authority;

use self::{acme::Acme, old_formats::OldFormats};
use super::harness::{Api, Area, Seen, Unmovable};

/// The issuers of the mount `pki`. The root `next` has also signed `cross`, a copy of `root`.
const ISSUERS: [&str; 7] = ["root", "next", "cross", "leaves", "lost", "manual", "foreign"];

pub(super) struct Pki {
    /// Has the files `NAME.pem` of the issuers and certificates, and the CA `foreign`.
    folder: Authority,
    /// The serial numbers of all stored certificates.
    serials: Vec<String>,
    /// The leases of the certificates `good` and `leased`.
    leases: [String; 2],
    /// Vault's last CRL of the issuer `leaves`, as OpenSSL prints it.
    crl: String,
    acme: Acme,
    old_formats: OldFormats,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text")).to_owned()
}

fn save(folder: &Authority, name: &str, pem: &Value) {
    std::fs::write(folder.path(&format!("{name}.pem")), text(pem) + "\n").unwrap();
}

fn openssl(folder: &Authority, line: &str) -> String {
    String::from_utf8(folder.openssl(line, &[])).unwrap()
}

/// Verifies the CRL of an issuer, and returns it as OpenSSL prints it.
async fn crl(api: &Api, folder: &Authority, issuer: &str) -> String {
    save(folder, "crl", &api.read(&format!("pki/issuer/{issuer}/crl")).await["crl"]);
    openssl(folder, &format!("crl -in crl.pem -CAfile {issuer}.pem -noout -text"))
}

/// Returns the serial numbers and times on a printed CRL, sorted.
fn entries(crl: &str) -> Vec<String> {
    let words = |entry: &str| entry.lines().take(2).map(str::trim).collect::<Vec<_>>().join(" ");
    let mut entries: Vec<String> = crl.split("Serial Number: ").skip(1).map(words).collect();
    entries.sort();
    // Vault repeats a revoked issuer for each certificate of its parent.
    entries.dedup();
    entries
}

fn crl_number(crl: &str) -> u64 {
    let (_, rest) = crl.split_once("CRL Number:").unwrap();
    rest.split_whitespace().next().unwrap().parse().unwrap()
}

/// Returns the lines of an OCSP response with the status and the time of revocation.
fn ocsp(api: &Api, folder: &Authority, issuer: &str, name: &str) -> String {
    let printed = openssl(
        folder,
        &format!(
            "ocsp -issuer {issuer}.pem -cert {name}.pem -VAfile {issuer}.pem -no_nonce \
             -no_proxy 127.0.0.1 -url {}/v1/pki/ocsp",
            api.url()
        ),
    );
    printed.lines().filter(|it| it.starts_with(name) || it.contains("Revocation Time")).collect()
}

/// Lets `parent` sign a new intermediate CA, and imports it. `request` has its name and its key.
async fn intermediate(vault: &Api, name: &str, parent: &str, request: Value) {
    let kind = if request["key_ref"].is_null() { "internal" } else { "existing" };
    let path = format!("pki/issuers/generate/intermediate/{kind}");
    let csr = vault.write(&path, request).await["csr"].take();
    let signing = json!({"csr": csr, "use_csr_values": true, "ttl": "200h"});
    let signed = vault.write(&format!("pki/issuer/{parent}/sign-intermediate"), signing).await;
    import(vault, name, &signed["certificate"]).await;
}

async fn import(vault: &Api, name: &str, pem: &Value) {
    let imported = vault.write("pki/issuers/import/cert", json!({"pem_bundle": pem})).await;
    patch(vault, &text(&imported["imported_issuers"][0]), json!({"issuer_name": name})).await;
}

async fn patch(vault: &Api, issuer: &str, changes: Value) {
    vault.ok(&format!("PATCH pki/issuer/{issuer}"), changes).await;
}

async fn fill_issuers(vault: &Api, folder: &Authority) {
    for (name, kind) in [("root", "ec"), ("next", "ed25519")] {
        let root = json!({
            "common_name": name, "issuer_name": name, "key_name": name, "key_type": kind,
            "ttl": "700h",
        });
        vault.write("pki/root/generate/internal", root).await;
    }
    intermediate(vault, "cross", "next", json!({"common_name": "root", "key_ref": "root"})).await;
    for (name, kind) in [("leaves", "rsa"), ("lost", "ec"), ("manual", "ec")] {
        let request = json!({"common_name": name, "key_name": name, "key_type": kind});
        intermediate(vault, name, "root", request).await;
    }
    import(vault, "foreign", &folder.read("root.pem").into()).await;
    vault.write("pki/keys/generate/internal", json!({"key_type": "ec", "key_bits": 384})).await;
    let leaves = json!({
        "leaf_not_after_behavior": "truncate", "revocation_signature_algorithm": "SHA384WithRSA",
        "ocsp_servers": ["{{cluster_path}}/ocsp"], "enable_aia_url_templating": true,
        "crl_distribution_points": ["http://ca.test/leaves.crl"],
        "issuing_certificates": ["{{cluster_aia_path}}/issuer/{{issuer_id}}/der"],
    });
    patch(vault, "leaves", leaves).await;
    let manual = json!({
        "manual_chain": "self,cross", "usage": "read-only,crl-signing",
        "leaf_not_after_behavior": "always_enforce_err",
    });
    patch(vault, "manual", manual).await;
    patch(vault, "next", json!({"leaf_not_after_behavior": "permit"})).await;
    vault.write("pki/issuer/lost/revoke", json!({})).await;
    let default = json!({"default": "leaves", "default_follows_latest_issuer": true});
    vault.write("pki/config/issuers", default).await;
    vault.write("pki/config/keys", json!({"default": "manual"})).await;
    for name in ISSUERS {
        save(folder, name, &vault.read(&format!("pki/issuer/{name}")).await["certificate"]);
    }
}

async fn fill_settings(vault: &Api) {
    let urls = json!({
        "crl_distribution_points": ["http://ca.test/crl"], "ocsp_servers": ["http://ca.test/ocsp"],
    });
    vault.write("pki/config/urls", urls).await;
    let crl = json!({
        "expiry": "48h", "ocsp_expiry": "2h", "auto_rebuild": true, "enable_delta": true,
        "auto_rebuild_grace_period": "6h", "delta_rebuild_interval": "20m", "max_crl_entries": 500,
    });
    vault.write("pki/config/crl", crl).await;
    let tidy = json!({
        "enabled": true, "interval_duration": "5h", "tidy_cert_store": true, "tidy_acme": true,
        "tidy_revoked_certs": true, "safety_buffer": "9h", "issuer_safety_buffer": "99h",
        "acme_account_safety_buffer": "77h", "pause_duration": "1500us",
        "maintain_stored_certificate_counts": true, "max_startup_backoff_duration": "20m",
    });
    vault.write("pki/config/auto-tidy", tidy).await;
}

/// Issues the certificate `name`, and returns the response.
async fn issue(api: &Api, folder: &Authority, role: &str, name: &str) -> Value {
    let request = json!({"common_name": format!("{name}.example.com")});
    let response = api.ok(&format!("POST pki/issue/{role}"), request).await;
    save(folder, name, &response["data"]["certificate"]);
    response
}

impl Area for Pki {
    async fn fill(vault: &Api) -> Self {
        let folder = Authority::default();
        vault.mount("pki", "pki").await;
        vault.mount("pki-empty", "pki").await;
        let cluster = json!({"path": "https://ca.test/v1/pki", "aia_path": "http://ca.test/pki"});
        vault.write("pki/config/cluster", cluster).await;
        fill_issuers(vault, &folder).await;
        fill_settings(vault).await;
        roles::fill(vault).await;
        let mut leases = [String::new(), String::new()];
        for (lease, name) in leases.iter_mut().zip(["good", "leased"]) {
            *lease = text(&issue(vault, &folder, "leased", name).await["lease_id"]);
        }
        for (role, name) in [("leased", "revoked"), ("unstored", "presented")] {
            let pem = issue(vault, &folder, role, name).await["data"]["certificate"].take();
            vault.write("pki/revoke", json!({"certificate": pem})).await;
        }
        vault.read("pki/crl/rotate").await;
        let listed = vault.ok("LIST pki/certs", Value::Null).await;
        Self {
            serials: listed["data"]["keys"].as_array().unwrap().iter().map(text).collect(),
            leases,
            crl: crl(vault, &folder, "leaves").await,
            acme: Acme::fill(vault).await,
            old_formats: OldFormats::fill(vault).await,
            folder,
        }
    }

    async fn observe(&self, api: &Api, seen: &Seen) {
        // Only some versions of Vault have the first two fields, and only OpenBao has the others.
        let newer = ["delta_crl_distribution_points", "authority_key_id"];
        let of_openbao =
            ["allow_expired_cert_revocation", "tidy_invalid_certs", "revoked_safety_buffer"];
        let missing = [newer.as_slice(), &of_openbao, &["page_size"]].concat();
        for name in ISSUERS {
            seen.read_without(api, &format!("pki/issuer/{name}"), &missing).await;
        }
        for name in ["issuers", "keys", "urls", "cluster", "crl", "auto-tidy"] {
            seen.read_without(api, &format!("pki/config/{name}"), &missing).await;
        }
        let lost = self.folder.serial("lost");
        for serial in &self.serials {
            // Vault does not name the parent of a revoked issuer.
            let is_issuer = serial.replace(':', "").eq_ignore_ascii_case(&lost);
            let unnamed = [newer.as_slice(), if is_issuer { &["issuer_id"] } else { &[] }].concat();
            seen.read_without(api, &format!("pki/cert/{serial}"), &unnamed).await;
        }
        for list in ["pki/issuers", "pki/keys", "pki/certs", "pki/certs/revoked"] {
            let mut listed = api.ok(&format!("LIST {list}"), Value::Null).await;
            seen.add(list, listed["data"]["keys"].take());
        }
        seen.read(api, "pki/key/leaves").await;
        seen.list(api, "pki-empty/issuers").await;
        for issuer in ["root", "leaves", "next"] {
            seen.add(&format!("CRL of {issuer}"), entries(&crl(api, &self.folder, issuer).await));
        }
        for name in ["good", "revoked", "presented"] {
            seen.add(&format!("OCSP of {name}"), ocsp(api, &self.folder, "leaves", name));
        }
        seen.add("OCSP of lost", ocsp(api, &self.folder, "root", "lost"));
        roles::observe(api, seen).await;
        self.acme.observe(api, seen).await;
    }

    async fn after(&self, api: &Api) {
        let folder = &self.folder;
        let moved = crl(api, folder, "leaves").await;
        assert_eq!(entries(&moved).len(), 2, "{moved}");
        assert!(crl_number(&moved) > crl_number(&self.crl), "{moved}");
        assert!(moved.contains("sha384WithRSAEncryption"), "{moved}");
        assert!(crl(api, folder, "root").await.contains(&folder.serial("lost")));
        assert!(ocsp(api, folder, "leaves", "revoked").starts_with("revoked.pem: revoked"));

        let chain = issue(api, folder, "leased", "new").await["data"]["ca_chain"].take();
        let chain: Vec<String> = chain.as_array().unwrap().iter().map(text).collect();
        save(folder, "chain", &chain.join("\n").into());
        openssl(folder, "verify -trusted root.pem -untrusted chain.pem new.pem");
        openssl(
            folder,
            "verify -trusted next.pem -untrusted leaves.pem -untrusted cross.pem new.pem",
        );
        assert!(openssl(folder, "x509 -in new.pem -text").contains("https://ca.test/v1/pki/ocsp"));
        let request = json!({"common_name": "a.example.com"});
        assert_eq!(api.status("POST pki/issuer/lost/issue/leased", request).await, 400);

        api.write("sys/leases/revoke", json!({"lease_id": self.leases[1], "sync": true})).await;
        assert!(crl(api, folder, "leaves").await.contains(&folder.serial("leased")));
        api.write("sys/leases/lookup", json!({"lease_id": self.leases[0]})).await;
        assert_eq!(ocsp(api, folder, "leaves", "good"), "good.pem: good");
        self.acme.after(api).await;
        self.old_formats.after(api).await;
    }

    async fn unmovable(vault: &Api) -> Vec<Unmovable> {
        vault.mount("pki", "pki").await;
        let weak = json!({"key_type": "ec", "key_bits": 224});
        vault.write("pki/roles/weak", weak.clone()).await;
        let key_id = text(&vault.write("pki/keys/generate/internal", weak).await["key_id"]);
        vec![
            Unmovable::new("pki/roles/weak", "unsupported bit length for EC key: 224"),
            Unmovable::new(format!("pki/key/{key_id}"), "private_key"),
        ]
    }
}
