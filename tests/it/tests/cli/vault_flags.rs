//! Tests of rarely used flags of Vault's command line: those that work, warn, or are refused.

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const CASES: &[Case] = &[
    fails(1, "secrets enable -identity-token-key=k kv", &["-identity-token-key: Not supported"]),
    fails(1, "secrets enable -allowed-managed-keys=a kv", &["-allowed-managed-keys: Not"]),
    // The path is still free.
    ok("secrets enable -identity-token-key= -override-pinned-version=false kv", &["Success"]),
    fails(1, "secrets tune -delegated-auth-accessors=a kv", &["-delegated-auth-accessors: Not"]),
    fails(1, "secrets tune -override-pinned-version kv", &["-override-pinned-version: Not"]),
    fails(1, "auth enable -identity-token-key=k userpass", &["Remove the flag"]),
    ok("auth enable -trim-request-trailing-slashes=false userpass", &["Success"]),
    fails(1, "auth tune -trim-request-trailing-slashes userpass", &["-slashes: Not supported"]),
    ok("kv enable-versioning -format=json kv", &["Success"]),
    fails(1, "read -snapshot-id=a sys/mounts", &["-snapshot-id: Not supported"]),
    fails(1, "list -snapshot-id=a sys/policy", &["-snapshot-id: Not supported"]),
    fails(1, "operator init -consul-auto", &["-consul-auto: Not supported"]),
    fails(1, "server -dev-cluster-json=a", &["-dev-cluster-json: Has no effect"]),
    fails(
        1,
        "server -experiment=a -pprof-dump-dir=b -exit-on-core-shutdown",
        &["-exit-on-core-shutdown", "-experiment", "-pprof-dump-dir", "configuration is needed"],
    ),
    fails(1, "server -namespace=a -wrap-ttl=1m", &["-namespace: Has no", "-wrap-ttl: Has no"]),
    ok("auth enable -path=people userpass", &["Success"]),
    ok("auth help people/", &["Logging in with userpass"]),
    fails(1, "auth help nobody/", &["no help for the auth method"]),
    fails(1, "plugin register -oci_image=a secret b", &["-oci_image: Not supported"]),
    fails(1, "plugin reload -type=secret -plugin=kv -scope=global", &["-scope: Not supported"]),
    ok("plugin reload -type=secret -plugin=kv", &["Success"]),
    ok("plugin reload -type=auth -plugin=a -output-policy", &["sys/plugins/reload/auth/a"]),
    ok("plugin reload -type=auth -plugin=a -output-policy -ns=b", &["sys/plugins/reload/backend"]),
    fails(1, "plugin reload -type=auth -mounts=a", &["-type needs -plugin"]),
    ok("plugin list -detailed", &["Kind", "raft"]),
    ok("plugin info -field=builtin secret kv", &["true"]),
    ok("plugin info -format=json secret kv", &["\n  \"builtin\": true"]),
    ok("list -detailed -format=json sys/policies/acl", &["\n  \"data\": {", "\n    \"keys\": ["]),
    ok("operator generate-root -status -format=json", &["\"nonce\": \"\""]),
    ok("operator rekey -status -format=json", &["\"backup\": false", "\"progress\": 0"]),
    fails(2, "plugin info -version=v9.9.9 secret kv", &["Error reading plugin kv"]),
    fails(1, "plugin info -version=v1.0.0 a.so", &["TYPE and NAME"]),
    ok("operator snapshot save -format=json a.snap", &[]),
    ok("operator snapshot inspect -details a.snap", &["Entries", "Key Name", "core/keyring "]),
    ok(
        "operator snapshot inspect -format=json -depth=1 -filter=core/keyring a.snap",
        &["\"keys\": [\n    {\n      \"count\": 1,\n      \"name\": \"core\",", "}\n  ]"],
    ),
    fails(1, "operator snapshot inspect -depth=-1 a.snap", &["-depth"]),
];

#[tokio::test]
async fn each_flag_works_warns_or_is_refused() {
    let (server, _) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.check(CASES);
    let token =
        terminal.output("token create -policy=root -ttl=1h -explicit-max-ttl=2h -field=token");
    Terminal::new(&server.url(), &token).check(&[
        ok("token renew -fail-if-not-fulfilled -increment=90m", &["1h30m"]),
        fails(1, "token renew --fail-if-not-fulfilled -increment=3h", &["less than -increment"]),
    ]);
}
