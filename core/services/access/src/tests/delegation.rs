//! Tests of the limits that the record of a token gets from its creator.

use logical::{Login, Result};
use serde_json::{Value, json};

use crate::{
    LoginContext, TokenEntry,
    tests::server::{HOUR, LIMITS, TestServer, commit},
    token::delegation::CREATORS_MAX,
};

/// Starts a server with the policy `maker`, which can create tokens without `sudo`.
async fn start() -> Result<TestServer> {
    let server = TestServer::new().await?;
    server
        .set_policy("maker", r#"path "auth/token/create*" { capabilities = ["update"] }"#)
        .await?;
    Ok(server)
}

/// Creates a token at `auth/token/{endpoint}`, and returns it with its record.
async fn create(
    server: &TestServer,
    creator: &str,
    endpoint: &str,
    body: Value,
) -> Result<(String, TokenEntry)> {
    let response = server.write(creator, &format!("auth/token/{endpoint}"), body).await?;
    let token = response.auth.unwrap().client_token.expose().clone();
    let entry = server.identity(&server.store.begin(), &token).await?.entry.clone();
    Ok((token, entry))
}

#[tokio::test]
async fn a_token_keeps_the_networks_of_its_creator() -> Result<()> {
    let server = start().await?;
    let own = ["10.1.0.0/16", "192.0.2.0/24"];
    let login = Login {
        ttl: HOUR,
        policies: vec!["maker".to_owned()],
        bound_cidrs: own.map(str::to_owned).into(),
        ..Login::default()
    };
    let view = server.store.begin();
    let at = LoginContext { path: "auth/a/login", limits: LIMITS, now: server.now() };
    let (auth, _) = server.access.tokens.login(&view, &login, at).await?;
    commit(view)?;

    let creator = auth.client_token.expose();
    assert_eq!(create(&server, creator, "create-orphan", json!({})).await?.1.bound_cidrs, own);

    for (networks, allowed, want) in [
        ("", "", Some("10.1.0.0/16 192.0.2.0/24")),
        ("10.0.0.0/8,192.0.2.0/28,::/0", "", Some("10.1.0.0/16 192.0.2.0/28")),
        ("172.16.0.0/12", "", None),
        ("172.16.0.0/12", "job", Some("172.16.0.0/12")),
        ("", "job", Some("")),
    ] {
        let role = json!({"token_bound_cidrs": networks, "allowed_policies": allowed});
        server.write(&server.root, "auth/token/roles/r", role).await?;

        match create(&server, creator, "create/r", json!({})).await {
            Ok((_, entry)) => assert_eq!(Some(&*entry.bound_cidrs.join(" ")), want),
            Err(error) => assert!(want.is_none() && error.public.contains("outside"), "{error}"),
        }
    }
    Ok(())
}

#[tokio::test]
async fn only_creators_with_other_permissions_are_stored() -> Result<()> {
    let server = start().await?;
    let mut names: Vec<_> = (0..=CREATORS_MAX).map(|number| format!("p{number}")).collect();
    names.insert(0, "maker".to_owned());
    let (mut token, entry) =
        create(&server, &server.root, "create", json!({"policies": names})).await?;
    assert!(entry.delegation.is_empty());

    for count in 1..=CREATORS_MAX {
        names.pop();
        let (fewer, _) = create(&server, &token, "create", json!({"policies": names})).await?;
        let (same, entry) = create(&server, &fewer, "create-orphan", json!({})).await?;
        assert_eq!(entry.delegation.creators.len(), count);
        token = same;
    }

    let error = create(&server, &token, "create", json!({"policies": "maker"})).await.unwrap_err();
    assert!(error.public.contains("at most 16 creators"), "{error}");
    Ok(())
}

#[tokio::test]
async fn a_role_without_an_allow_list_does_not_add_the_default_policy() -> Result<()> {
    let server = start().await?;
    server.write(&server.root, "auth/token/roles/r", json!({"disallowed_policies": "a"})).await?;
    let body = json!({"policies": "maker", "no_default_policy": true});
    let (maker, _) = create(&server, &server.root, "create", body).await?;

    assert_eq!(create(&server, &maker, "create/r", json!({})).await?.1.policies, ["maker"]);
    let (_, of_root) = create(&server, &server.root, "create/r", json!({"policies": "b"})).await?;
    assert_eq!(of_root.policies, ["b", "default"]);
    Ok(())
}

#[tokio::test]
async fn a_primary_applies_the_limits_of_a_remote_caller() -> Result<()> {
    let server = start().await?;
    server.set_policy("all", r#"path "kv/*" { capabilities = ["read"] }"#).await?;
    server.set_policy("no-b", r#"path "kv/b" { capabilities = ["deny"] }"#).await?;
    let body = json!({"policies": "all,maker,no-b"});
    let (creator, _) = create(&server, &server.root, "create", body).await?;
    let (_, entry) = create(&server, &creator, "create", json!({"policies": "all"})).await?;

    let sent = json!(crate::RemoteCaller::from(&entry.caller("")));
    let view = server.store.begin();
    let caller = serde_json::from_value(sent).unwrap();
    let remote = server.access.tokens.identify_remote(&view, &caller).await?;
    let acl = server.access.policies.acl(&view, &remote, server.now()).await?;
    assert_eq!([acl.capabilities("kv/a"), acl.capabilities("kv/b")], [["read"], ["deny"]]);
    Ok(())
}
