//! Roles, chains, constraints and renewals.

use jiff::SignedDuration;
use logical::Operation;
use sdk::Code;
use serde_json::{Value, json};
use testkit::authority::AUTHORITY;

use crate::support::{CLIENT, Mount, NO_ROLE, assert_fails};

const DAY: SignedDuration = SignedDuration::from_hours(24);

#[tokio::test]
async fn a_role_is_managed_and_logs_in() {
    let mut mount = Mount::new();
    let options = ["-set_serial 0x80000000000000000001", "1.2.3.4=ASN1:UTF8String:blue"];
    mount.ca.issue("cy", "root", "/CN=Cy Ü", &options);
    mount.role("Web", &["root"], json!({"policies": "p", "lease": 60})).await;
    let more = json!({"allowed_metadata_extensions": "1.2.3.4,1.2.3.5"});
    mount.kit.write("certs/WEB", more).await.unwrap();
    let token = mount.login(&["cy"]).await.unwrap();
    assert!(token.is_case_sensitive);
    assert_eq!(
        (token.ttl.as_secs(), token.display_name.as_str(), token.policies.len()),
        (60, "web", 1)
    );
    let shown =
        ["cert_name", "common_name", "serial_number", "1-2-3-4"].map(|it| &token.metadata[it]);
    assert_eq!(shown, ["web", "Cy Ü", "604462909807314587353089", "blue"]);
    let key_id = mount.ca.openssl("x509 -in cy.pem -noout -ext subjectKeyIdentifier", &[]);
    let key_id = String::from_utf8(key_id).unwrap().to_lowercase();
    assert_eq!(key_id.split_whitespace().last().unwrap(), token.metadata["subject_key_id"]);
    assert!(token.metadata.len() == 6 && token.alias.unwrap().metadata.is_empty());
    let config =
        json!({"enable_identity_alias_metadata": true, "enable_metadata_on_failures": true});
    mount.kit.write("config", config).await.unwrap();
    let alias = mount.login_as("wEb", &["cy"]).await.unwrap().alias.unwrap();
    assert_eq!((alias.name.as_str(), alias.metadata), ("Cy Ü", token.metadata));
    assert_fails(mount.login_as("other", &["ada"]).await, r#""serial_number": "4096""#);
    assert_fails(mount.login(&[]).await, "no client certificate found");
    assert_eq!(mount.kit.read("certs/web").await.unwrap()["policies"], json!(["p"]));
    assert_eq!(mount.kit.read("certs/web").await.unwrap()["ttl"], 60);
    let listed = mount.kit.send(Operation::List, "certs", Value::Null).await.unwrap();
    assert_eq!(listed.data.unwrap()["keys"], json!(["web"]));
    mount.kit.write("certs/web", json!({"certificate": mount.ca.pem(&["middle"])})).await.unwrap();
    assert_fails(mount.login(&["ada"]).await, NO_ROLE);
    mount.kit.send(Operation::Delete, "certs/web", Value::Null).await.unwrap();
    let removal = "removals/name/4b5e57f6eb2f42b9039b3d1e13929295f231749c510cbe341cd68036d9af97e2";
    assert_eq!(mount.kit.storage.keys(), ["config", "removals/counter", removal]);
}

#[tokio::test]
async fn only_valid_chains_are_admitted() {
    let mut mount = Mount::new();
    let ca = &mount.ca;
    ca.issue("false", "false", "/CN=root", &[AUTHORITY]);
    ca.issue("forged", "false", "/CN=ada", &[CLIENT, "-set_serial 0x1000"]);
    ca.issue("child", "ada", "/CN=child", &[CLIENT]);
    ca.issue("server", "root", "/CN=server", &["extendedKeyUsage=serverAuth"]);
    ca.issue("last", "last", "/CN=last", &["basicConstraints=CA:TRUE,pathlen:0"]);
    ca.issue("beyond", "last", "/CN=beyond", &[AUTHORITY]);
    ca.issue("deep", "beyond", "/CN=deep", &[CLIENT]);
    ca.issue("own", "own", "/CN=own", &[]);
    let cases: [(&[&str], &[&str], bool); 17] = [
        (&["root"], &["bob", "middle"], true),
        (&["root"], &["bob", "false", "root", "middle"], true),
        (&["root"], &["bob"], false),
        (&["root", "middle"], &["bob"], true),
        (&["middle"], &["bob"], true),
        (&["middle"], &["ada", "middle"], false),
        (&["root"], &["forged", "false"], false),
        (&["root"], &["child", "ada"], false),
        (&["root"], &["server"], false),
        (&["root"], &["root"], true),
        (&["last"], &["deep", "beyond"], false),
        (&["own"], &["own"], true),
        (&["ada"], &["ada"], true),
        (&["ada"], &["forged", "ada"], false),
        (&["ada"], &["child", "ada"], false),
        (&["ada", "root"], &["ada"], true),
        (&["ada", "root"], &["bob", "middle"], false),
    ];
    for (trusted, chain, is_admitted) in cases {
        mount.role("r", trusted, json!({})).await;
        for name in ["", "r"] {
            assert_eq!(
                mount.login_as(name, chain).await.is_ok(),
                is_admitted,
                "{trusted:?} {chain:?}"
            );
        }
    }
}

#[tokio::test]
async fn expired_clients_and_authorities_are_refused() {
    let mut mount = Mount::new();
    mount.ca.issue("brief", "brief", "/CN=brief", &[AUTHORITY, "-days 1"]);
    mount.ca.issue("heir", "brief", "/CN=heir", &[CLIENT]);
    mount.ca.issue("guest", "root", "/CN=guest", &[CLIENT, "-days 1"]);
    for (name, trusted) in [("a", "brief"), ("b", "root"), ("c", "guest")] {
        mount.role(name, &[trusted], json!({})).await;
    }
    for is_valid in [true, false] {
        for (role, client) in [("a", "heir"), ("b", "guest"), ("c", "guest")] {
            assert_eq!(mount.login_as(role, &[client]).await.is_ok(), is_valid, "{role}");
        }
        mount.kit.now += DAY * 2;
    }
}

#[tokio::test]
async fn each_constraint_must_match() {
    let mut mount = Mount::new();
    let names = "subjectAltName=DNS:a.web.test,DNS:b.test,email:me@web.test,URI:spiffe://web/x";
    let subject = "/O=Corp/OU=dev/OU=ops/CN=app-1";
    mount.ca.issue(
        "app",
        "root",
        subject,
        &[names, "1.2.3.4=ASN1:UTF8String:a:b", "1.2.3.5=ASN1:INTEGER:10"],
    );
    for (field, matching, other) in [
        ("allowed_names", "x,app-*", "spiffe://*"),
        ("allowed_names", "b.test", "*.tes"),
        ("allowed_names", "*@web.test", "app"),
        ("allowed_common_names", "a*p*-1", "b.test"),
        ("allowed_common_names", "*", "app-1*1"),
        ("allowed_dns_sans", "*.web.test", "app-1"),
        ("allowed_email_sans", "me@*", "b.test"),
        ("allowed_uri_sans", "spiffe://web/*", "spiffe://web/y"),
        ("allowed_organizational_units", "ops", "Corp"),
        ("allowed_organizations", "C*", "corp"),
        ("required_extensions", "1.2.3.4:a:*,1.2.3.5:*", "1.2.3.4:a:*,1.2.3.6:*"),
        ("required_extensions", "hex:1.2.3.5:02010A", "hex:1.2.3.5:02010b"),
    ] {
        for (value, is_admitted) in [(matching, true), (other, false), ("", true)] {
            mount.role("r", &["root"], json!({ field: value })).await;
            assert_eq!(mount.login(&["app"]).await.is_ok(), is_admitted, "{field} {value}");
        }
    }
    mount.ca.issue("nameless", "root", "/O=Corp", &[names]);
    assert_eq!(mount.login(&["nameless"]).await.unwrap().alias.unwrap().name, "spiffe://web/x");
    mount.role("r", &["root"], json!({"token_bound_cidrs": "192.0.2.0/24"})).await;
    assert_fails(mount.login(&["app"]).await, "permission denied");
}

#[tokio::test]
async fn a_login_finds_its_role_without_reading_those_of_other_authorities() {
    let mut mount = Mount::new();
    mount.role("a", &["middle"], json!({})).await;
    sdk::View::put(&mount.kit.storage, "cert/a", "a read would fail".into()).unwrap();
    for number in 0..9 {
        let name = if number < 7 { "other" } else { "ada" };
        mount.role(&format!("r{number}"), &["root"], json!({ "allowed_names": name })).await;
    }
    assert_eq!(mount.login(&["ada"]).await.unwrap().metadata["cert_name"], "r7");
    let (kit, data) = (&mount.kit, sdk::Data::new());
    let attempt =
        sdk::LoginAttempt { path: "login", data: &data, view: &kit.storage, peer: &kit.peer };
    assert_eq!(kit.backend.login_role(attempt).await.unwrap().unwrap(), "r7");
}

#[tokio::test]
async fn a_renewal_needs_the_certificate_and_the_role() {
    let mut mount = Mount::new();
    mount.ca.issue("twin", "root", "/CN=ada", &[CLIENT, "-set_serial 0x1000"]);
    mount.role("r", &["root"], json!({"token_ttl": 60})).await;
    let token = mount.login(&["ada"]).await.unwrap();
    assert_eq!(mount.kit.renew_login("login", &token).await.unwrap().ttl.as_secs(), 60);
    mount.kit.write("certs/r", json!({"allowed_names": "other"})).await.unwrap();
    assert_fails(mount.kit.renew_login("login", &token).await, NO_ROLE);
    mount.kit.write("certs/r", json!({"allowed_names": ""})).await.unwrap();
    for chain in [&["twin"][..], &[]] {
        mount.present(chain);
        assert_fails(mount.kit.renew_login("login", &token).await, "not matching client identity");
    }
    mount.kit.write("config", json!({"disable_binding": true})).await.unwrap();
    assert_eq!(mount.kit.read("config").await.unwrap()["disable_binding"], true);
    mount.kit.renew_login("login", &token).await.unwrap();
    mount.kit.write("certs/r", json!({"token_policies": "p"})).await.unwrap();
    assert_fails(mount.kit.renew_login("login", &token).await, "policies have changed");
    mount.kit.send(Operation::Delete, "certs/r", Value::Null).await.unwrap();
    assert_fails(mount.kit.renew_login("login", &token).await, "was deleted");
}

#[tokio::test]
async fn certificates_are_read_as_people_save_them() {
    let mut mount = Mount::new();
    let pem = mount.ca.pem(&["root"]);
    for saved in [
        format!("\u{feff}{}", pem.replace('\n', "  \r\n")),
        pem.chars().flat_map(|it| [it, '\0']).collect(),
        pem.replace('\n', "\\n"),
        String::from_utf8(mount.ca.openssl("x509 -in root.pem -text", &[])).unwrap(),
    ] {
        mount.kit.write("certs/r", json!({ "certificate": saved })).await.unwrap();
        mount.login(&["ada"]).await.unwrap();
    }
}

#[tokio::test]
async fn wrong_roles_are_not_stored() {
    let mut mount = Mount::new();
    mount.ca.issue("server", "root", "/CN=server", &["extendedKeyUsage=serverAuth"]);
    let with_key = mount.ca.pem(&["ada"]) + &mount.ca.read("ada.key");
    for (field, value, text) in [
        ("certificate", json!(""), "failed to parse certificate"),
        ("certificate", json!(mount.ca.pem(&["root"])[..200]), "has no END line"),
        ("certificate", json!(mount.ca.pem(&["server"])), "should have TLS client authentication"),
        ("certificate", json!(with_key), "contains a private key"),
        ("ocsp_enabled", json!(true), "needs the issuer"),
        ("ocsp_ca_certificates", json!("x"), "failed to parse ocsp_ca_certificates"),
        ("ocsp_servers_override", json!("ldap://x"), "ocsp_servers_override needs a URL"),
        ("ocsp_max_retries", json!(11), "ocsp_max_retries can be at most"),
        ("required_extensions", json!("1.2.3"), "required_extensions has an invalid item"),
        ("allowed_metadata_extensions", json!("x"), "allowed_metadata_extensions has an invalid"),
        ("allowed_names", json!(vec!["x"; 1001]), "allowed_names can have at most"),
    ] {
        let mut given = json!({"certificate": mount.ca.pem(&["ada"])});
        given[field] = value;
        let error = mount.kit.write("certs/r", given).await.unwrap_err();
        assert!(error.code == Code::InvalidRequest && error.public.contains(text), "{error}");
    }
    assert!(mount.kit.storage.keys().is_empty());
}

#[tokio::test]
async fn the_limits_of_authorities_hold_and_the_log_names_the_cause() {
    testkit::log::record(tracing::level_filters::LevelFilter::INFO);
    let mut mount = Mount::new();
    mount.role("r", &["root"], json!({"allowed_common_names": "web"})).await;
    let names = "nameConstraints=critical,permitted;URI:a.test,permitted;email:a.test";
    for (limit, own, cause) in [
        (names, "subjectAltName=URI:spiffe://a.test/web,email:web@a.test", ""),
        ("inhibitAnyPolicy=critical,0", "extendedKeyUsage=anyExtendedKeyUsage", ""),
        (names, "subjectAltName=URI:spiffe://b.test", r#""spiffe://b.test" is not permitted"#),
        ("keyUsage=cRLSign", CLIENT, r#"role r: the certificate "team" may not issue others"#),
    ] {
        mount.ca.issue("team", "root", "/CN=team", &[AUTHORITY, limit]);
        mount.ca.issue("web", "team", "/CN=web", &[own]);
        let error = mount.login(&["web", "team"]).await.err().map(|it| it.public.to_string());
        assert_eq!(error.as_deref(), (!cause.is_empty()).then_some(NO_ROLE), "{limit} {own}");
        assert!(testkit::log::recorded().contains(cause), "{cause}");
    }
    assert_fails(mount.login(&["ada"]).await, NO_ROLE);
    assert!(testkit::log::recorded().contains("role r: it does not match allowed_common_names"));
    mount.kit.now += DAY;
    for _ in 0..70 {
        assert_fails(mount.login(&["web"]).await, NO_ROLE);
    }
    assert_eq!(testkit::log::recorded().matches(r#""web" of "team": no role trusts"#).count(), 60);
}

#[tokio::test]
async fn a_role_that_admits_nobody_is_stored_with_a_warning() {
    let mut mount = Mount::new();
    mount.ca.issue("brief", "root", "/CN=brief", &[AUTHORITY, "-days 1"]);
    mount.ca.issue("web", "root", "/CN=web", &[AUTHORITY, "extendedKeyUsage=serverAuth"]);
    mount.ca.issue("gone", "root", "/CN=gone", &[CLIENT, "-days 1"]);
    mount.ca.issue("of-brief", "brief", "/CN=a", &[CLIENT]);
    mount.ca.issue("of-web", "web", "/CN=b", &[CLIENT]);
    mount.role("old", &["brief"], json!({})).await;
    mount.kit.now += DAY * 2;
    for (trusted, client, mut fields, cause) in [
        (&["brief"][..], "of-brief", json!({}), "expired at"),
        (&["gone"], "gone", json!({}), "expired at"),
        (&["web"], "of-web", json!({}), "wrong extended key usage"),
        (&["ada"], "ada", json!({"allowed_names": "bob"}), "does not match allowed_names"),
        (&["ada", "root"], "ada", json!({"ocsp_enabled": true}), "names no OCSP server"),
    ] {
        fields["certificate"] = mount.ca.pem(trusted).into();
        let response = mount.kit.send(Operation::Update, "certs/r", fields).await.unwrap();
        let notice = response.warnings.header().unwrap();
        assert!(response.is_empty() && notice.starts_with("no client can"), "{response:?}");
        assert!(notice.contains(cause), "{notice}");
        assert_fails(mount.login(&[client]).await, NO_ROLE);
        mount.kit.send(Operation::Delete, "certs/r", json!({})).await.unwrap();
    }
    for (path, fields, warning) in [
        ("certs/old", json!({"token_ttl": 60}), "expired at"),
        ("certs/old", json!({"certificate": mount.ca.pem(&["brief", "root"])}), "expired at"),
    ] {
        let response = mount.kit.send(Operation::Update, path, fields).await.unwrap();
        assert!(response.warnings.header().unwrap().contains(warning), "{warning}");
    }

    let refused = mount.kit.write("certs/old", json!({"ocsp_fail_open": true})).await;
    assert!(refused.unwrap_err().public.contains("ocsp_enabled is not set"));
    let switched_off = json!({"ocsp_fail_open": true, "ocsp_enabled": false});
    mount.kit.write("certs/old", switched_off).await.unwrap();
    mount.kit.write("config", json!({"role_cache_size": 9})).await.unwrap();
}
