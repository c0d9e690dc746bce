//! Tests of the settings that a write of a policy sets or removes.

use serde_json::json;

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const WITH_ALL: &str = "policy write -expiration=2999-01-01T00:00:00Z \
    -allow-slashes-in-identity-templates -allow-wildcards-in-identity-templates app app.hcl";

const CASES: &[Case] = &[
    ok(WITH_ALL, &["Success"]),
    ok("read -field=expiration sys/policies/acl/app", &["2999-01-01T00:00:00Z"]),
    ok(WITH_ALL, &["Success"]),
    ok("policy write app app.hcl", &["Success"]).err(&["removed settings of the policy: \
         allow_slashes_in_identity_templates=true allow_wildcards_in_identity_templates=true."]),
    ok("policy write app app.hcl", &["Success"]),
    ok("write sys/policy/app policy=@app.hcl ttl=0", &["Success"]),
    ok("read -field=expiration sys/policies/acl/app", &["2999-01-01T00:00:00Z"]),
    ok("policy write -expiration=never app app.hcl", &["Success"]),
    fails(1, "read -field=expiration sys/policies/acl/app", &["expiration"]),
    // A setting that the write names is changed on purpose.
    ok(WITH_ALL, &["Success"]),
    ok("write sys/policy/app policy=@app.hcl allow_slashes_in_identity_templates=0", &["Success"])
        .err(&["policy: allow_wildcards_in_identity_templates=true."]),
    ok("policy write -allow-slashes-in-identity-templates app app.hcl", &["Success"]),
    ok("policy write -allow-slashes-in-identity-templates=false app app.hcl", &["Success"]),
    ok("policy write -expiration= app app.hcl", &["Success"]).err(&["-expiration is empty"]),
    fails(2, "policy write -expiration=tomorrow app app.hcl", &["is not a time"]),
    ok(WITH_ALL, &["Success"]),
];

#[tokio::test]
async fn a_write_keeps_the_expiration_and_warns_of_the_settings_that_it_drops() {
    let (server, root) = TestServer::dev().await;
    let text = r#"path "secret/*" { capabilities = ["read"] }"#;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.write("app.hcl", text);
    terminal.check(CASES);

    let body = json!({"policy": text, "ttl": null, "expiration": null});
    let reply = root.send(&client::ApiRequest::put("sys/policies/acl/app", body)).await;
    let reply = reply.unwrap();
    assert_eq!(reply.status, 204);
    let shown = root.read("sys/policies/acl/app").await.unwrap().unwrap();
    assert_eq!(shown.data().unwrap()["expiration"], "2999-01-01T00:00:00Z");
}
