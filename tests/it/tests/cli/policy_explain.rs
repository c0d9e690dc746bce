//! Tests of `policy explain`.

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const fn denied(line: &'static str, out: &'static [&'static str]) -> Case {
    fails(3, line, &[]).out(out)
}

const CASES: &[Case] = &[
    ok("policy write app -", &["Success"]).err(&["Line 1", "matches no secret"]).stdin(
        "path \"secret/app/*\" { capabilities = [\"read\"] }\n\
         path \"secret/data/ci/*\" { capabilities = [\"read\", \"update\"] }\n\
         path \"secret/data/ci/key\" { capabilities = [\"read\"] min_wrapping_ttl = \"1m\" }\n\
         path \"auth/token/create\" { capabilities = [\"update\"] allowed_parameters = { ttl = [] } }",
    ),
    ok("write identity/group name=ops policies=app", &["ops"]),
    ok("policy explain secret/data/a", &["Allowed: read on secret/data/a, because the root policy"]),
    denied(
        "policy explain -policy=app secret/data/app/db",
        &["no rule matches", "Hint: Policy \"app\", line 1, has the path \"secret/app/*\"", "write \"secret/data/app/*\""],
    ),
    ok("policy explain -policy=app secret/app/db", &["Allowed", "leads to no secret", "\"secret/data/app/db\""]),
    ok("policy explain list secret/data/app", &["\"secret/metadata/app/\""]),
    denied(
        "policy explain -policy=app write secret/data/ci/a",
        &["Denied: create on", "applies, lacks create", "Allowed: update on", "applies, has update"],
    ),
    denied(
        "policy explain -policy=app secret/data/ci/key",
        &["must be wrapped", "app       3", "token", "app       2", "another path has priority"],
    ),
    ok("policy explain -policy=app -wrap-ttl=2m secret/data/ci/key", &["Allowed"]),
    denied("policy explain -policy=app write auth/token/create ttl=1h period=1h", &["Denied: update", "\"period\""]),
    ok("policy explain -format=json -policy=app secret/data/ci/a", &["\"allowed\": true", "\"line\": 2"]),
    ok("policy explain -who secret/data/ci/a", &["app", "2", "read, update", "ops"]),
    ok("policy explain -who secret/data/app/db", &["No policy has a rule", "Hint: Policy \"app\""]),
    ok("policy write team -", &["Success"]).stdin(
        r#"path "secret/*" { capabilities = ["read", "delete"] }
           path "secret/prod/*" { capabilities = ["deny"] }
           path "secret/data/shop/*" { capabilities = ["deny"] }
           path "secret/+/key" { capabilities = ["deny"] }"#,
    ),
    denied("policy explain -policy=team secret/data/prod/db", &["Denied: read", "secret/prod/*"]),
    denied("policy explain -policy=team delete secret/metadata/shop/db", &["Denied: delete", "secret/data/shop/*"]),
    ok("policy explain -policy=team secret/data/web/key", &["Allowed", "line 4", "write \"secret/data/+/key\""]),
    fails(2, "policy explain -entity= secret/data/a", &["entity_name names no entity"]),
    fails(1, "policy explain -who read secret/data/a", &["-who takes only a path"]),
];

#[tokio::test]
async fn decisions_are_explained_with_hints() {
    let (server, _root) = TestServer::dev().await;
    Terminal::new(&server.url(), "root").check(CASES);
}
