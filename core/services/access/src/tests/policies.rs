//! Tests of the policy store.

use logical::Result;
use policy::{AccessRequest, Capability, PathAuth};

use crate::{
    PolicyWrite,
    tests::server::{HOUR, TestServer, commit},
    time::after,
};

const TEXT: &str = r#"path "kv/*" { capabilities = ["read"] }"#;

async fn set(server: &TestServer, name: &str, write: PolicyWrite<'_>) -> Result<(), String> {
    let view = server.store.begin();
    let set = server.access.policies.set(&view, name, write, server.now()).await.map(drop);
    set.and_then(|()| commit(view)).map_err(|error| error.public.into_owned())
}

#[tokio::test]
async fn policy_writes_check_names_and_versions() -> Result<()> {
    let server = TestServer::new().await?;
    let text = PolicyWrite { text: TEXT, ..PolicyWrite::default() };
    let cas = |cas| PolicyWrite { cas: Some(cas), ..text };
    let mismatch = Err("check-and-set parameter did not match the current version");
    let exists = Err("check-and-set parameter set to -1 on existing entry");
    let required = Err("check-and-set parameter required for this call");
    let cases = [
        ("a", text, Ok(())),
        ("A", text, Ok(())),
        ("a", cas(5), mismatch),
        ("a", cas(0), mismatch),
        ("a", cas(2), Ok(())),
        ("a", cas(-1), exists),
        ("b", cas(0), Ok(())),
        ("c", PolicyWrite { cas_required: Some(true), ..cas(-1) }, Ok(())),
        ("c", text, required),
        ("c", cas(1), Ok(())),
        ("c", text, required),
        ("d", cas(1), mismatch),
        ("team/x", text, Ok(())),
        ("a//b", text, Err("invalid policy name")),
        ("a", PolicyWrite::default(), Err("'policy' parameter not supplied or empty")),
        ("root", text, Err("cannot update \"root\" policy")),
        ("Response-Wrapping", text, Err("cannot update \"response-wrapping\" policy")),
        (
            "a",
            PolicyWrite { text: r#"path "a" { capabilities = ["reed"] }"#, ..text },
            Err("failed to parse policy: path \"a\": invalid capability \"reed\""),
        ),
    ];
    for (name, write, want) in cases {
        let want = want.map_err(str::to_owned);
        assert_eq!(set(&server, name, write).await, want, "{name} {write:?}");
    }
    let view = server.store.begin();
    let names = server.access.policies.list(&view).await?;
    assert_eq!(names, ["a", "b", "c", "default", "team/x", "root"]);
    Ok(())
}

#[tokio::test]
async fn builtin_policies_cannot_be_deleted() -> Result<()> {
    let server = TestServer::new().await?;
    server.set_policy("a", TEXT).await?;
    let view = server.store.begin();
    for (name, want) in [
        ("A", None),
        ("nosuch", None),
        ("default", Some("cannot delete default policy")),
        ("root", Some("cannot delete \"root\" policy")),
        ("response-wrapping", Some("cannot delete \"response-wrapping\" policy")),
    ] {
        let got = server.access.policies.delete(&view, name).await.err();
        assert_eq!(got.as_ref().map(|error| error.public.as_ref()), want, "{name}");
    }
    commit(view)?;
    let view = server.store.begin();
    assert!(!server.access.policies.exists(&view, "a", server.now()).await?);
    assert!(server.access.policies.exists(&view, "root", server.now()).await?);
    Ok(())
}

#[tokio::test]
async fn policies_are_returned_with_their_metadata() -> Result<()> {
    let server = TestServer::new().await?;
    let text = "cGF0aCAia3YvKiIgeyBjYXBhYmlsaXRpZXMgPSBbInJlYWQiXSB9";
    assert_eq!(set(&server, "b64", PolicyWrite { text, ..Default::default() }).await, Ok(()));
    let view = server.store.begin();
    let get = |name| server.access.policies.get(&view, name, server.now());
    let stored = get("B64").await?.unwrap();
    assert_eq!((stored.name.as_str(), stored.text.as_str()), ("b64", TEXT));
    assert!(stored.modified.is_some() && stored.expiration.is_none());
    assert!(get("root").await?.unwrap().modified.is_none());
    assert!(get("nosuch").await?.is_none());
    Ok(())
}

async fn may_read(server: &TestServer, token: &str) -> Result<bool> {
    let view = server.store.begin();
    let identity = server.identity(&view, token).await?;
    let acl = server.access.policies.acl(&view, &identity, server.now()).await?;
    let parameters = logical::Data::new();
    let request = AccessRequest {
        path: "kv/a",
        capability: Capability::Read,
        auth: PathAuth::Token,
        parameters: &parameters,
        endpoint: &policy::Verbatim,
        wrap_ttl: None,
    };
    Ok(policy::decide(Some(&acl), &request).granted().is_some())
}

#[tokio::test]
async fn changes_take_effect_immediately() -> Result<()> {
    let server = TestServer::new().await?;
    let (token, _) = server.create(&server.root, serde_json::json!({"policies": ["p"]})).await?;
    assert!(!may_read(&server, &token).await?);
    server.set_policy("p", TEXT).await?;
    assert!(may_read(&server, &token).await?);
    assert!(may_read(&server, &token).await?);
    let view = server.store.begin();
    server.access.policies.delete(&view, "p").await?;
    commit(view)?;
    assert!(!may_read(&server, &token).await?);
    let expiration = Some(after(server.now(), HOUR));
    let write = PolicyWrite { text: TEXT, expiration, ..Default::default() };
    assert_eq!(set(&server, "p", write).await, Ok(()));
    assert!(may_read(&server, &token).await?);
    server.clock.advance(HOUR);
    assert!(!may_read(&server, &token).await?);
    Ok(())
}

#[tokio::test]
async fn root_token_may_read_everything() -> Result<()> {
    let server = TestServer::new().await?;
    assert!(may_read(&server, &server.root).await?);
    Ok(())
}

#[tokio::test]
async fn a_stored_policy_with_a_repeated_key_loads_with_a_warning() -> Result<()> {
    let text = r#"path "a" { policy = "write" policy = "read" }"#;
    let server = TestServer::new().await?;
    let refused = set(&server, "old", PolicyWrite { text, ..PolicyWrite::default() }).await;
    assert!(refused.unwrap_err().contains("\"policy\" at 1:29 was already set"));

    let view = server.store.begin();
    let record = crate::PolicyRecord::first("old", text, server.now());
    <dyn logical::View>::put_record(&view, "sys/policy/old", &record)?;
    let policies = &server.access.policies;
    let acl = policies.acl_of(&view, &["old".to_owned()], "", server.now()).await?;
    assert_eq!(acl.capabilities("a"), ["list", "read"]);
    let warning = policies.get(&view, "old", server.now()).await?.unwrap().warning().unwrap();
    assert!(warning.contains("policy \"old\"") && warning.contains("at 1:29"), "{warning}");
    Ok(())
}
