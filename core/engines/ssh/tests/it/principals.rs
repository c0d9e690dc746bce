//! Tests of the names of users and hosts that a role allows.

use proptest::{collection::vec, prelude::*, sample::select};
use sdk::testing::Kit;
use serde_json::{Value, json};

use crate::{merged, refuses, request, set_name, set_role, sign, with_role};

const TEMPLATE: &str = "{{identity.entity.metadata.name}}";

/// Returns the principals of the certificate with commas between them, or `None` for a refusal.
async fn signed_for(kit: &mut Kit, cert_type: &str, names: &str) -> Option<String> {
    match sign(kit, json!({"cert_type": cert_type, "valid_principals": names})).await {
        Ok(signed) => Some(signed.valid_principals().join(",")),
        Err(error) => {
            assert_eq!(error.code, sdk::Code::InvalidRequest, "{error}");
            None
        }
    }
}

fn host_role(fields: Value) -> Value {
    merged(json!({"allow_host_certificates": true, "allowed_domains": "example.com"}), fields)
}

#[tokio::test]
async fn users_must_be_on_the_list() {
    let mut kit = with_role(json!({"allowed_users": "deploy, web"})).await;
    assert_eq!(signed_for(&mut kit, "user", " web,deploy,web,").await.unwrap(), "deploy,web");
    assert_eq!(signed_for(&mut kit, "user", " , ").await.unwrap(), "deploy");
    for names in ["root", "web,root", "Web", "*", "we", "deploy web"] {
        assert_eq!(signed_for(&mut kit, "user", names).await, None, "{names}");
    }
    set_role(&mut kit, json!({"allowed_users": ""})).await;
    refuses(&mut kit, "sign/r", request(json!({})), "not configured to allow any").await;
    set_role(&mut kit, json!({"allowed_users": "*"})).await;
    let many = |count: usize| (0..count).map(|it| format!("{it},")).collect::<String>();
    assert!(signed_for(&mut kit, "user", &many(256)).await.is_some());
    for names in [many(257), "a\0b".to_owned(), "a".repeat(1025)] {
        assert_eq!(signed_for(&mut kit, "user", &names).await, None);
    }
}

#[tokio::test]
async fn hosts_need_the_flag_for_bare_domains_or_subdomains() {
    let mut kit = with_role(json!({})).await;
    for (bare, below) in [(false, false), (true, false), (false, true)] {
        let role = host_role(json!({"allow_bare_domains": bare, "allow_subdomains": below}));
        set_role(&mut kit, role).await;
        assert_eq!(signed_for(&mut kit, "host", "example.com").await.is_some(), bare);
        assert_eq!(signed_for(&mut kit, "host", "a.b.example.com").await.is_some(), below);
        for names in ["", "deploy", "anexample.com", ".example.com", "a.example.com.org"] {
            assert_eq!(signed_for(&mut kit, "host", names).await, None, "{names}");
        }
    }
}

#[tokio::test]
async fn templates_give_users_their_own_names() {
    let mut role = json!({
        "allowed_users": format!("deploy,u-{TEMPLATE}"), "default_user": format!("u-{TEMPLATE}"),
    });
    let mut kit = with_role(role.clone()).await;
    set_name(&mut kit, "web");
    assert_eq!(signed_for(&mut kit, "user", "u-web").await, None);
    let flags = json!({
        "allowed_users_template": true, "default_user_template": true,
        "allow_empty_principals": true,
    });
    role = merged(role, flags);
    set_role(&mut kit, role.clone()).await;
    assert_eq!(signed_for(&mut kit, "user", "").await.unwrap(), "u-web");
    for value in ["", "web,root", "*", "w?b"] {
        set_name(&mut kit, value);
        refuses(&mut kit, "sign/r", request(json!({})), "default_user").await;
        let own = request(json!({"valid_principals": format!("u-{value}")}));
        refuses(&mut kit, "sign/r", own, "a template in allowed_users").await;
        assert_eq!(signed_for(&mut kit, "user", "deploy").await.unwrap(), "deploy");
    }
    let lists = json!({"allow_commas_in_identity_templates": true, "default_user": TEMPLATE});
    set_role(&mut kit, merged(role, lists)).await;
    set_name(&mut kit, "web,admin");
    assert_eq!(signed_for(&mut kit, "user", "admin").await.unwrap(), "admin");
    set_name(&mut kit, ", ,");
    assert_eq!(signed_for(&mut kit, "user", "").await, None);
}

#[tokio::test]
async fn a_template_value_with_blanks_does_not_become_another_name() {
    let mut kit = with_role(json!({
        "allowed_users": TEMPLATE, "allowed_users_template": true,
        "default_user": TEMPLATE, "default_user_template": true,
        "allowed_domains": TEMPLATE, "allowed_domains_template": true,
        "allow_host_certificates": true, "allow_bare_domains": true,
    }))
    .await;
    for value in ["root", "root ", "\troot", "root\u{a0}"] {
        set_name(&mut kit, value);
        for (cert_type, names) in [("user", ""), ("user", "root"), ("host", "root")] {
            let signed = signed_for(&mut kit, cert_type, names).await;
            assert_eq!(signed.is_some(), value == "root", "{value:?} {cert_type} {names}");
        }
    }
    refuses(&mut kit, "sign/r", request(json!({})), "without blanks at its ends").await;
}

#[test]
fn no_spelling_leaves_the_role() {
    let pieces = [
        "example.com",
        ".example.com",
        "a.example.com",
        "EXAMPLE.COM",
        "ex\u{430}mple.com",
        "example\u{3002}com",
        "xn--example",
        "deploy",
        "Deploy",
        "root",
        "a",
        ".",
        ",",
        ",",
        " ",
        "*",
        "?",
        "@",
        "\0",
        "\n",
    ];
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let kit = runtime.block_on(with_role(host_role(json!({"allow_subdomains": true}))));
    let kit = std::cell::RefCell::new(kit);
    let config = ProptestConfig { cases: 1000, failure_persistence: None, ..Default::default() };
    proptest!(config, |(parts in vec(select(pieces.to_vec()), 0..5))| {
        let (kit, names) = (&mut *kit.borrow_mut(), parts.concat());
        if let Some(users) = runtime.block_on(signed_for(kit, "user", &names)) {
            prop_assert_eq!(users, "deploy");
        }
        let hosts = runtime.block_on(signed_for(kit, "host", &names));
        for host in hosts.iter().flat_map(|it| it.split(',')) {
            let labels: Vec<_> = host.rsplitn(3, '.').collect();
            prop_assert!(matches!(labels[..], ["com", "example", first] if !first.is_empty()));
            prop_assert!(!host.contains(char::is_control));
        }
    });
}
