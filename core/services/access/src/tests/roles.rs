//! Tests of token roles.

use std::time::Duration;

use logical::{Auth, Code, Result};
use serde_json::{Value, json};

use crate::tests::server::TestServer;

/// Starts a server with the role `r`. Returns also a token without `sudo` that may use the role.
async fn with_role(rules: Value) -> Result<(TestServer, String)> {
    let server = TestServer::new().await?;
    server.write(&server.root, "auth/token/roles/r", rules).await?;
    server
        .set_policy("maker", r#"path "auth/token/create/r" { capabilities = ["update"] }"#)
        .await?;
    let (maker, _) = server.create(&server.root, json!({"policies": ["maker"]})).await?;
    Ok((server, maker))
}

async fn create(server: &TestServer, parent: &str, body: Value) -> Result<Auth> {
    Ok(*server.write(parent, "auth/token/create/r", body).await?.auth.unwrap())
}

#[tokio::test]
async fn the_lists_of_a_role_decide_on_the_policies() -> Result<()> {
    let globs = json!({"allowed_policies_glob": "a*b*c", "disallowed_policies_glob": "*x*"});
    for (rules, asked, want) in [
        (json!({}), "", Ok("default maker")),
        (json!({}), "other", Err("subset of parent")),
        (json!({"token_no_default_policy": true}), "maker", Ok("maker")),
        (json!({"allowed_policies": "a,B"}), "", Ok("a b default")),
        (json!({"allowed_policies": "a,b"}), " B", Ok("b default")),
        (json!({"allowed_policies": "a,b"}), "a,maker", Err("role's allowed policies")),
        (json!({"allowed_policies": "root"}), "", Err("without parent token being root")),
        (json!({"disallowed_policies": "a"}), "root", Err("subset of parent")),
        (json!({"allowed_policies_glob": "*"}), "root", Err("without parent token being root")),
        (json!({"allowed_policies_glob": "*"}), "response-wrapping", Err("cannot assign")),
        (json!({"disallowed_policies": "a"}), "b", Err("subset of parent")),
        (json!({"disallowed_policies_glob": "a*"}), "b", Err("subset of parent")),
        (json!({"disallowed_policies": "a"}), "maker", Ok("default maker")),
        (json!({"disallowed_policies": "a"}), "A ", Err("\"a\" is disallowed")),
        (json!({"disallowed_policies": "maker"}), "", Err("\"maker\" is disallowed")),
        (json!({"disallowed_policies": "default"}), "", Ok("maker")),
        (json!({"disallowed_policies": "default"}), "default", Err("is disallowed")),
        (globs.clone(), "", Ok("default")),
        (globs.clone(), "abc,a-b-c", Ok("a-b-c abc default")),
        (globs.clone(), "ac", Err("role's allowed policies")),
        (globs.clone(), "abcd", Err("role's allowed policies")),
        (globs.clone(), "abxc", Err("is disallowed")),
    ] {
        let (server, maker) = with_role(rules.clone()).await?;
        match (create(&server, &maker, json!({ "policies": asked })).await, want) {
            (Ok(auth), Ok(want)) => assert_eq!(auth.policies().join(" "), want, "{rules} {asked}"),
            (Err(error), Err(want)) => assert!(error.public.contains(want), "{rules}: {error}"),
            (got, _) => panic!("{rules} {asked}: {got:?}"),
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_request_cannot_exceed_its_role() -> Result<()> {
    let (server, maker) = with_role(json!({
        "renewable": false, "token_num_uses": 3, "token_explicit_max_ttl": 100, "path_suffix": "v2",
        "token_bound_cidrs": "10.0.0.0/8", "token_type": "service",
    }))
    .await?;
    let body = json!({
        "renewable": true, "num_uses": 9, "ttl": 900, "explicit_max_ttl": 900, "type": "batch",
        "no_parent": true,
    });
    let auth = create(&server, &maker, body).await?;
    let token = json!({"token": auth.client_token.expose()});
    let shown = server.write(&server.root, "auth/token/lookup", token).await?.data.unwrap();
    let names =
        ["renewable", "num_uses", "creation_ttl", "type", "orphan", "path", "role", "bound_cidrs"];
    assert_eq!(
        json!(names.map(|name| &shown[name])),
        json!([false, 3, 100, "service", false, "auth/token/create/r/v2", "r", ["10.0.0.0/8"]])
    );
    assert_eq!(create(&server, &maker, json!({"num_uses": 2})).await?.num_uses, 2);
    for body in [json!({"period": 5}), json!({"id": "own"}), json!({"entity_alias": "a"})] {
        assert_eq!(create(&server, &maker, body).await.unwrap_err().code, Code::InvalidRequest);
    }
    Ok(())
}

#[tokio::test]
async fn a_renewal_follows_the_present_role() -> Result<()> {
    let (server, maker) = with_role(json!({"orphan": true, "token_period": 100})).await?;
    let auth = create(&server, &maker, json!({})).await?;
    assert!(auth.orphan && auth.ttl.as_secs() == 100);
    let renew = async || {
        let renewed = server.write(auth.client_token.expose(), "auth/token/renew-self", json!({}));
        renewed.await.map(|response| response.auth.unwrap().ttl.as_secs())
    };
    server.write(&server.root, "auth/token/roles/r", json!({"token_period": 200})).await?;
    assert_eq!(renew().await?, 200);
    server.clock.advance(Duration::from_secs(50));
    server.write(&server.root, "auth/token/roles/r", json!({"explicit_max_ttl": 80})).await?;
    assert_eq!(renew().await?, 30);
    let (path, none) = ("auth/token/roles/r", logical::Data::new());
    server.request(&server.root, logical::Operation::Delete, path, none).await?;
    assert!(renew().await.unwrap_err().public.contains("could not be found"));
    Ok(())
}

#[tokio::test]
async fn a_batch_token_gets_no_limit_of_uses_from_a_role() -> Result<()> {
    let (server, maker) = with_role(json!({"token_type": "default-batch"})).await?;
    assert!(create(&server, &maker, json!({})).await?.accessor.is_empty());
    assert!(!create(&server, &maker, json!({"type": "service"})).await?.accessor.is_empty());
    server.write(&server.root, "auth/token/roles/r", json!({"token_num_uses": 1})).await?;
    assert!(create(&server, &maker, json!({})).await.unwrap_err().public.contains("num_uses"));
    Ok(())
}

#[tokio::test]
async fn wrong_roles_are_not_stored() -> Result<()> {
    let unset = json!({"token_ttl": 0, "token_max_ttl": "0s", "token_policies": [], "token_strictly_bind_ip": false});
    let (server, _) = with_role(unset).await?;
    for (rules, want) in [
        (json!({"path_suffix": "abc/../def"}), "path suffix"),
        (json!({"path_suffix": "abc//def"}), "path suffix"),
        (json!({"path_suffix": "a".repeat(513)}), "at most 512 bytes"),
        (json!({"token_max_ttl": "1h"}), "no setting token_max_ttl"),
        (json!({"token_policies": "a"}), "no setting token_policies"),
        (json!({"token_strictly_bind_ip": true}), "use token_bound_cidrs"),
        (json!({"token_num_uses": -1}), "token_num_uses"),
        (json!({"token_type": "batch", "orphan": true}), "renewable tokens"),
    ] {
        let error = server.write(&server.root, "auth/token/roles/bad", rules).await.unwrap_err();
        assert!(error.code == Code::InvalidRequest && error.public.contains(want), "{error}");
    }
    let error = server.write(&server.root, "auth/token/create/bad", json!({})).await.unwrap_err();
    assert_eq!(error.public, "unknown role bad");
    Ok(())
}
