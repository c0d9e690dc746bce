//! Tests of the warnings about the two spellings of a path in KV version 2.

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const GRANT: &str = r#"path "secret/app" { capabilities = ["read"] }"#;
const MEANT: &[&str] = &["WARNING!", "Did you mean secret/app?", "-mount=secret"];
const NO_SECRET: &[&str] = &["WARNING!", "applies to no secret", "API path secret/data/app."];

const AS_ROOT: &[Case] = &[
    ok("kv put secret/data/app k=v", &["secret/data/data/app"]).err(MEANT),
    ok("kv get secret/data/app", &["secret/data/data/app"]).err(&["write -mount=secret data/app "]),
    ok("kv copy secret/data/app secret/copy", &["Success!"]).err(MEANT),
    fails(2, "kv metadata get secret/metadata/app", MEANT),
    fails(2, "kv list secret/metadata/", &["Did you mean secret/?"]),
    // These commands print nothing to standard error.
    ok("kv get -field=k secret/data/app", &["v"]),
    ok("kv get -mount=secret data/app", &["secret/data/data/app"]),
    ok("kv put secret/config/app k=v", &["secret/data/config/app"]),
    ok("secrets enable -path=old kv", &["Success!"]),
    ok("kv put old/data/app k=v", &["Success!"]),
    ok("token capabilities old/app", &["root"]),
    ok("policy write app -", &["Success!"]).stdin(r#"path "old/app" { capabilities = ["read"] }"#),
    // These commands take API paths.
    ok("policy write app -", &["Success!"])
        .stdin(r#"path "secret/config/*" { capabilities = ["read", "list"] }"#)
        .err(&["\"secret/data/config/*\", and \"secret/metadata/config/*\" for listing"]),
    ok("policy write app -", &["Success!"])
        .stdin(GRANT)
        .err(&["Line 1 grants \"secret/app\"", "write \"secret/data/app\"."]),
    ok("token capabilities secret/app", &["root"]).err(NO_SECRET),
    ok("policy explain -who secret/app", &["app", "read", "leads to no secret"]),
    ok("policy explain -who secret/app/", &["\"secret/metadata/app/\""]),
    ok("policy explain -who -format=json secret/app", &["\"suggested_path\": \"secret/data/app\""]),
];

/// Returns a terminal whose token has `rules`. `flags` are those of `token create`.
fn terminal_with(root: &Terminal, rules: &str, flags: &str) -> Terminal {
    root.write("user.hcl", rules);
    root.output("policy write user user.hcl");

    let token = root.output(&format!("token create -policy=user -field=token {flags}"));
    Terminal::new(&root.url, &token)
}

#[tokio::test]
async fn the_wrong_spelling_gets_a_warning_and_works_as_before() {
    let (server, _client) = TestServer::dev().await;
    Terminal::new(&server.url(), "root").check(AS_ROOT);
}

#[tokio::test]
async fn only_a_token_that_may_see_the_mount_gets_a_warning() {
    let (server, _client) = TestServer::dev().await;
    let root = Terminal::new(&server.url(), "root");
    let policies = r#"path "sys/policies/acl/*" { capabilities = ["read", "update", "list"] }"#;
    let mounts = r#"path "sys/mounts" { capabilities = ["read"] }"#;

    let blind = terminal_with(&root, policies, "");
    assert!(!blind.output("policy explain -who secret/app").contains("KV version 2"));
    blind.check(&[
        ok("policy write app -", &["Success!"]).stdin(GRANT),
        ok("policy explain -who secret/app", &["app", "read"]),
        ok("token capabilities secret/app", &["deny"]),
    ]);

    terminal_with(&root, &format!("{policies}\n{mounts}"), "").check(&[
        ok("policy write app -", &["Success!"]).stdin(GRANT).err(&["matches no secret"]),
        ok("policy explain -who secret/app", &["app", "read", "leads to no secret"]),
    ]);
}

#[tokio::test]
async fn the_check_spends_no_use_of_a_token() {
    let (server, _client) = TestServer::dev().await;
    let root = Terminal::new(&server.url(), "root");
    let rules = r#"path "secret/data/*" { capabilities = ["create"] }"#;

    terminal_with(&root, rules, "-use-limit=2").check(&[
        ok("token capabilities secret/app", &["deny"]).err(NO_SECRET),
        ok("kv put secret/data/app k=v", &["secret/data/data/app"]).err(MEANT),
    ]);
}
