//! Client certificates, and revocation lists.

use serde_json::{Value, json};
use testkit::authority::{Authority, Publisher};

use super::{Api, Login, Seen, enable, read, read_all, status, with_token_params};

const MOUNT: &str = "auth/logins-cert";

pub(super) struct Cert {
    authority: Authority,
    login: Login,
}

/// Returns a client with a certificate.
fn client(api: &Api, authority: &Authority, name: &str) -> Api {
    api.over_tls().with(|settings| {
        settings.client_cert = Some(authority.path(&format!("{name}.pem")));
        settings.client_key = Some(authority.path(&format!("{name}.key")));
    })
}

fn new_authority() -> Authority {
    let authority = Authority::default();
    let options = [
        "extendedKeyUsage=clientAuth",
        "subjectAltName=DNS:web.test,email:web@web.test,URI:spiffe://test/web",
        "1.3.6.1.4.1.9=ASN1:UTF8String:blue",
    ];
    for name in ["web", "web-twin", "web-listed", "web-fetched", "stranger"] {
        let subject = format!("/O=Shop/OU=Ops/CN={}", name.trim_end_matches("-twin"));
        authority.issue(name, "root", &subject, &options);
    }
    authority
}

/// Adds a list with the certificate `web-listed`, and one from a URL with `web-fetched`.
async fn revoke(vault: &Api, authority: &Authority, publisher: &Publisher) {
    authority.record("root", &[], &[authority.serial("web-listed"), "0100".to_owned()]);
    vault.write(&format!("{MOUNT}/crls/listed"), json!({"crl": authority.crl("root", true)})).await;
    authority.record("root", &[], &[authority.serial("web-fetched")]);
    let crl = authority.crl("root", true).into_bytes();
    publisher.answer(move |_| Some(crl.clone()));
    vault.write(&format!("{MOUNT}/crls/fetched"), json!({"url": publisher.url()})).await;
}

impl Cert {
    pub(super) async fn fill(vault: &Api) -> Self {
        enable(vault, "cert", "cert").await;
        let (authority, publisher) = (new_authority(), Publisher::default());
        let config = json!({
            "enable_identity_alias_metadata": true, "enable_metadata_on_failures": true,
            "ocsp_cache_size": 7, "role_cache_size": 9,
        });
        vault.write(&format!("{MOUNT}/config"), config).await;
        let root = authority.pem(&["root"]);
        let web = with_token_params(json!({
            "certificate": root, "display_name": "site", "allowed_names": "web*",
            "allowed_common_names": "web*", "allowed_dns_sans": "*.test",
            "allowed_email_sans": "web@*", "allowed_uri_sans": "spiffe://test/*",
            "allowed_organizational_units": "Ops", "allowed_organizations": "Shop",
            "required_extensions": "1.3.6.1.4.1.9:blue", "allowed_metadata_extensions": "1.3.6.1.4.1.9",
        }));
        vault.write(&format!("{MOUNT}/certs/Web"), web).await;
        let checked = json!({
            "certificate": root, "allowed_common_names": "nobody", "ocsp_enabled": true,
            "ocsp_ca_certificates": root, "ocsp_servers_override": publisher.url(),
            "ocsp_fail_open": true, "ocsp_query_all_servers": true, "ocsp_max_retries": 1,
            "ocsp_this_update_max_age": "2h", "policies": "logins-a", "period": "1h", "ttl": "2h",
            "max_ttl": "3h", "bound_cidrs": "10.0.0.0/8",
        });
        vault.write(&format!("{MOUNT}/certs/checked"), checked).await;
        revoke(vault, &authority, &publisher).await;
        let web = client(vault, &authority, "web");
        Self { login: Login::new(&web, "cert/login", json!({"name": "web"})).await, authority }
    }

    pub(super) async fn after(&self, api: &Api) {
        let with = |name| client(api, &self.authority, name);
        self.login.check(&with("web")).await;
        // This certificate has the same names, and may log in by itself.
        self.login.check_no_renewal(&with("web-twin"), "not matching").await;
        let log_in = async |name| status(&with(name), "cert/login", json!({})).await;
        assert_eq!(log_in("web-twin").await, 200);
        for name in ["web-listed", "web-fetched", "stranger"] {
            assert_eq!(log_in(name).await, 400, "{name}");
        }
        api.ok(&format!("DELETE {MOUNT}/crls/listed"), Value::Null).await;
        assert_eq!(log_in("web-listed").await, 200);
    }
}

pub(super) async fn observe(api: &Api, seen: &Seen) {
    read(api, seen, "cert/config").await;
    read_all(api, seen, "cert/certs").await;
    seen.list(api, &format!("{MOUNT}/crls")).await;
    read(api, seen, "cert/crls/listed").await;
    let fetched = api.read(&format!("{MOUNT}/crls/fetched")).await;
    seen.add("fetched CRL", json!([fetched["serials"], fetched["cdp"]["url"]]));
}
