//! `config/acme`, and the roles and issuers of directories.

use logical::Operation::Update;
use serde_json::{Value, json};

use super::client::{BASE, Client, Site, csr};
use crate::support::{Openssl, assert_refused, generate_root, merged};

async fn add_role(site: &mut Site, name: &str, changes: Value) {
    let role = json!({"allowed_domains": "a.test", "allow_subdomains": true, "key_type": "ec"});
    site.kit.write(&format!("roles/{name}"), merged(role, changes)).await.unwrap();
}

#[tokio::test]
async fn bad_settings_are_refused() {
    let mut site = Site::new().await;
    add_role(&mut site, "web", json!({})).await;
    add_role(&mut site, "other", json!({})).await;
    add_role(&mut site, "unstored", json!({"no_store": true})).await;
    for (changes, part) in [
        (json!({"allowed_roles": []}), "allowed_roles"),
        (json!({"allowed_roles": "web,*"}), "allowed_roles"),
        (json!({"allowed_roles": "missing"}), "missing"),
        (json!({"allowed_roles": "unstored"}), "no_store"),
        (json!({"allowed_roles": vec!["web"; 257]}), "256"),
        (json!({"allowed_issuers": "missing"}), "missing"),
        (json!({"default_directory_policy": "role:"}), "default_directory_policy"),
        (
            json!({"default_directory_policy": "role:web", "allowed_roles": "other"}),
            "allowed_roles",
        ),
        (json!({"dns_resolver": "127.0.0.1"}), "dns_resolver"),
        (json!({"dns_resolver": "dns.test:53"}), "dns_resolver"),
        (json!({"eab_policy": "sometimes"}), "eab_policy"),
        (json!({"max_ttl": 0}), "max_ttl"),
        (json!({"challenge_excluded_ip_ranges": "10.0.0.0/33"}), "challenge_excluded_ip_ranges"),
        (json!({"challenge_permitted_ip_ranges": "all"}), "challenge_permitted_ip_ranges"),
    ] {
        assert_refused(&mut site.kit, "config/acme", changes, part).await;
    }
    assert_eq!(site.kit.read("config/acme").await.unwrap()["enabled"], true);
}

#[tokio::test]
async fn the_default_directory_stays_within_the_allowed_roles() {
    let mut site = Site::new().await;
    add_role(&mut site, "web", json!({})).await;
    site.get("acme/directory").await.ok();

    site.configure(json!({"allowed_roles": "web"})).await;
    site.get("roles/web/acme/directory").await.ok();
    for path in ["acme/directory", "issuer/root/acme/directory"] {
        site.get(path).await.assert_problem("unauthorized", "default_directory_policy");
    }

    site.configure(json!({"default_directory_policy": "role:web"})).await;
    site.get("acme/directory").await.ok();
}

#[tokio::test]
async fn a_directory_needs_acme_and_the_address_of_the_cluster() {
    let mut site = Site::new().await;
    let directory = site.get("acme/directory").await.ok();
    assert_eq!(directory["newOrder"], format!("{BASE}acme/new-order"));
    assert_eq!(site.get("acme/new-nonce").await.status, 204);
    site.kit.write("config/cluster", json!({"path": ""})).await.unwrap();
    let written = site.kit.send(Update, "config/acme", json!({"enabled": true})).await;
    assert!(written.unwrap().warnings.body()[0].contains("config/cluster"));
    site.get("acme/directory").await.assert_problem("malformed", "config/cluster");
    site.configure(json!({"enabled": false})).await;
    assert_eq!(site.get("acme/directory").await.status, 404);
    assert_eq!(site.get("acme/new-nonce").await.status, 404);
    assert_eq!(site.send(Update, "acme/new-account", json!({})).await.status, 404);
}

#[tokio::test]
async fn the_settings_limit_the_roles_and_issuers_of_directories() {
    let mut site = Site::new().await;
    generate_root(&mut site.kit, json!({"common_name": "Second", "issuer_name": "second"})).await;
    add_role(&mut site, "web", json!({"issuer_ref": "second"})).await;
    add_role(&mut site, "acme", json!({})).await;
    for (directory, issuer) in [
        ("roles/web/acme/", "Second"),
        ("roles/acme/acme/", "Test Root"),
        ("issuer/second/acme/", "Second"),
        ("issuer/root/roles/web/acme/", "Test Root"),
    ] {
        let client = site.account(directory).await;
        let fields = Openssl::default().describe(&site.obtain(&client, &["www.a.test"]).await);
        assert!(fields.contains(&format!("Issuer: CN={issuer} ")), "{directory}: {fields}");
        let moved = Client { directory: "acme/".to_owned(), ..client };
        site.try_order(&moved, &["b.test"])
            .await
            .assert_problem("accountDoesNotExist", "directory");
    }
    site.get("roles/missing/acme/directory").await.assert_problem("malformed", "missing");
    site.get("issuer/missing/acme/directory").await.assert_problem("malformed", "missing");

    let limits = json!({"allowed_roles": "web", "allowed_issuers": "second"});
    site.configure(merged(limits, json!({"default_directory_policy": "forbid"}))).await;
    site.get("roles/web/acme/directory").await.ok();
    for (directory, part) in [
        ("acme", "default directory"),
        ("issuer/second/acme", "default directory"),
        ("issuer/second/roles/acme/acme", "allowed_roles"),
        ("issuer/root/roles/web/acme", "allowed_issuers"),
    ] {
        site.get(&format!("{directory}/directory")).await.assert_problem("unauthorized", part);
    }
}

#[tokio::test]
async fn the_role_is_checked_for_the_order_and_again_for_the_certificate() {
    let mut site = Site::new().await;
    let limits = json!({"allow_ip_sans": false, "allow_wildcard_certificates": false});
    add_role(&mut site, "web", limits.clone()).await;
    site.configure(json!({"default_directory_policy": "role:web"})).await;
    let client = site.account("acme/").await;
    for name in ["b.test", "a.test", "*.a.test", "WWW.XA.TEST", "127.0.0.1"] {
        site.try_order(&client, &[name]).await.assert_problem("rejectedIdentifier", "role");
    }
    let (order, request) = (site.ready_order(&client, &["www.a.test"]).await, csr(&["www.a.test"]));
    for (changes, part) in
        [(json!({"allowed_domains": "b.test"}), "not allowed"), (json!({"key_type": "rsa"}), "rsa")]
    {
        add_role(&mut site, "web", merged(limits.clone(), changes)).await;
        site.finalize(&client, &order, &request).await.assert_problem("badCSR", part);
    }
    add_role(&mut site, "web", limits).await;
    let fields = Openssl::default().describe(&site.complete(&client, &order, &request).await);
    assert!(fields.contains("Subject: CN=www.a.test "), "{fields}");
}

#[tokio::test]
async fn the_settings_limit_the_lifetime_and_the_usages() {
    let mut site = Site::new().await;
    add_role(&mut site, "web", json!({"ttl": "9000h", "code_signing_flag": true})).await;
    let client = site.account("roles/web/acme/").await;
    for (changes, days, has_usages) in [
        (json!({}), 90, false),
        (json!({"max_ttl": "48h", "allow_role_ext_key_usage": true}), 2, true),
        // The root ends first.
        (json!({"max_ttl": "9000h"}), 365, true),
    ] {
        site.configure(changes).await;
        let fields = Openssl::default().describe(&site.obtain(&client, &["www.a.test"]).await);
        let end = site.kit.now + jiff::SignedDuration::from_hours(24 * days);
        let end = end.strftime("Not After : %b %-d %H:%M:%S %Y").to_string();
        assert!(fields.contains(&end), "{end}: {fields}");
        assert_eq!(fields.contains("Client Authentication, Code Signing"), has_usages, "{fields}");
        assert_eq!(fields.contains("Client Authentication"), has_usages);
    }
}

#[tokio::test]
async fn the_issuer_decides_whether_a_certificate_may_outlive_it() {
    let (mut site, names) = (Site::new().await, ["www.a.test"]);
    add_role(&mut site, "web", json!({"ttl": "9000h"})).await;
    site.configure(json!({"max_ttl": "9000h"})).await;
    let client = site.account("roles/web/acme/").await;
    let set_behavior = async |site: &mut Site, behavior: &str| {
        let fields = json!({"issuer_name": "root", "leaf_not_after_behavior": behavior});
        site.kit.write("issuer/root", fields).await.unwrap();
    };
    for (behavior, hours) in [("permit", 9000), ("err", 8760)] {
        set_behavior(&mut site, behavior).await;
        let fields = Openssl::default().describe(&site.obtain(&client, &names).await);
        let end = site.kit.now + jiff::SignedDuration::from_hours(hours);
        let end = end.strftime("Not After : %b %-d %H:%M:%S %Y").to_string();
        assert!(fields.contains(&end), "{behavior}: {end}: {fields}");
    }
    for (behavior, hours_later, part) in [
        ("always_enforce_err", 0, "beyond the expiration"),
        ("err", 8761, "the issuer has expired"),
    ] {
        set_behavior(&mut site, behavior).await;
        site.kit.now += jiff::SignedDuration::from_hours(hours_later);
        let order = site.ready_order(&client, &names).await;
        site.finalize(&client, &order, &csr(&names)).await.assert_problem("badCSR", part);
    }
}
