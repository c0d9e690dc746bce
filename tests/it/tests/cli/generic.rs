//! Tests of the commands for any path, such as `read` and `write`, of invalid command lines, and of
//! `login`.

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const CASES: &[Case] = &[
    ok("write cubbyhole/a k=v", &["Success! Data written to: cubbyhole/a\n"]),
    ok("write -format=json cubbyhole/a k=v", &[]),
    fails(1, "write cubbyhole/a", &["Must supply data or use -force"]),
    ok("write cubbyhole/s -", &["Success!"]).stdin("{\"a\":1}"),
    ok("write cubbyhole/l k=1 k=2", &["Success!"]),
    ok("read -format=json cubbyhole/l", &["\"k\": [\n      \"1\",\n      \"2\"\n    ]"]),
    ok("read /cubbyhole/a", &["Key    Value\n---    -----\nk      v\n"]),
    ok(
        "STRONGROOM_FORMAT=json read cubbyhole/a",
        &[
            "{\n  \"request_id\": \"",
            "\",\n  \"lease_id\": \"\",\n  \"lease_duration\": 0,\n  \"renewable\": false,\n  \
             \"data\": {\n    \"k\": \"v\"\n  },\n  \"warnings\": null,\n  \"mount_type\": \"cubbyhole\"\n}\n",
        ],
    ),
    ok("read -format=yaml cubbyhole/a", &["data:\n  k: v\nlease_duration: 0\nlease_id: \"\"\n"]),
    ok(
        "read -format=raw cubbyhole/a",
        &["{\"request_id\":\"", "\"auth\":null,\"mount_type\":\"cubbyhole\"}\n"],
    ),
    ok("read -field=k cubbyhole/a", &["v"]),
    ok("read cubbyhole/a x=y", &["k      v\n"]).err(&["WARNING!", "* Endpoint ignored these"]),
    fails(2, "write sys/policy/p policy=# polcy=1", &["Code: 400", "polcy"]),
    fails(2, "write sys/mounts/misplaced type=kv max_lease_ttl=1h", &["max_lease_ttl"]),
    fails(2, "write sys/tools/random byts=1", &["Code: 400", "byts"]),
    fails(2, "write -wrap-ttl=1m sys/tools/random byts=1", &["Code: 400", "byts"]),
    ok("read cubbyhole/a x=y", &["v"]).err(&["parameters: [x]"]),
    ok("read cubbyhole/s -format=json", &["\"a\": 1"]),
    ok("VAULT_ADDR={url} VAULT_TOKEN=root read cubbyhole/s", &["a      1\n"]),
    fails(2, "read cubbyhole/nosuch", &["No value found at cubbyhole/nosuch\n"]),
    fails(
        2,
        "STRONGROOM_TOKEN= read cubbyhole/a",
        &["Error reading cubbyhole/a: Error making API request.\n\nURL: GET \
             {url}/v1/cubbyhole/a\nCode: 403. Errors:\n\n* permission denied\n"],
    ),
    ok(
        "read -output-curl-string cubbyhole/a",
        &["curl -H \"X-Vault-Request: true\" -H \"X-Vault-Token: $(", "\"{url}/v1/cubbyhole/a\"\n"],
    ),
    ok(
        "read -output-policy cubbyhole/a",
        &["path \"cubbyhole/a\" {\n  capabilities = [\"read\"]\n}\n"],
    ),
    ok("secrets move -output-policy a b", &["\"sys/remount/status/*\"", "\"sys/remount\""]),
    ok("login -output-policy root", &["path \"auth/token/lookup-self\""]),
    fails(1, "login -output-policy -method=oidc port=0 skip_browser=true", &["cannot print"]),
    fails(1, "debug -output-policy", &["cannot print"]),
    fails(1, "kv export -output-policy secret/", &["cannot print"]),
    fails(1, "kv import -output-curl-string secret/ -", &["cannot print"]).stdin("{}"),
    fails(1, "kv copy -output-policy secret/a secret/b", &["cannot print"]),
    fails(1, "ssh -output-policy -host-key-mount-point=h a@127.0.0.1", &["cannot print"]),
    fails(1, "operator replication add -output-policy east", &["cannot print"]),
    ok(
        "read -wrap-ttl=60 cubbyhole/a",
        &["wrapping_token:                  s.", "wrapping_token_ttl:              1m\n"],
    ),
    ok(
        "read -wrap-ttl=60s -format=json cubbyhole/a",
        &[
            "\"data\": null",
            "\"wrap_info\": {\n    \"token\": \"s.",
            "\"wrapped_accessor\": \"\"\n",
        ],
    ),
    ok("list cubbyhole/", &["Keys\n----\na\nl\ns\n"]),
    fails(2, "list cubbyhole/nosuch", &["No value found at cubbyhole/nosuch"]),
    fails(2, "list -format=json cubbyhole/nosuch", &[]).out(&["{}\n"]),
    ok("delete cubbyhole/a", &["Success! Data deleted (if it existed) at: cubbyhole/a\n"]),
    ok("delete cubbyhole/a", &["Success!"]),
    ok("print token", &["root\n"]),
    ok("path-help secret", &["## PATHS", "    data/{path}\n"]),
    ok("path-help -format=json cubbyhole/s", &["\"openapi\": {", "\"/{path}\": {"]),
    fails(2, "path-help nosuch/a", &["There is no help for nosuch/a"]),
];

/// Test cases for invalid command lines, unreachable servers, help and version output. Failures
/// exit with code 1, or 2 after a request was made. A missing or unknown top-level command exits
/// with 127.
const INVALID_LINES: &[Case] = &[
    fails(127, "", &["Usage: strongroom <command>", "Common commands:"]),
    fails(127, "nosuch", &["has no command \"nosuch\"", "Usage: strongroom <command>"]),
    fails(1, "kv nosuch", &["has no command \"kv nosuch\"", "Usage: strongroom kv <subcommand>"]),
    fails(1, "read", &["Not enough arguments"]),
    fails(1, "secrets list x", &["Too many arguments (expected 0, got 1)\n"]),
    fails(1, "read -nosuch x", &["flag provided but not defined: -nosuch"]),
    fails(1, "read -format=zz x", &["Invalid output format: zz\n"]),
    fails(1, "STRONGROOM_ADDR=zz://%% status", &["failed to create client: parse \"zz://%%\""]),
    fails(
        1,
        "STRONGROOM_ADDR=http://127.0.0.1:9 status",
        &["Error checking seal status", "refused"],
    ),
    fails(2, "STRONGROOM_ADDR=http://127.0.0.1:9 read x", &["Error reading x: Get", "refused"]),
    ok("version", &["Strongroom v"]),
    ok("-version", &["Strongroom v"]),
    ok("kv get -h", &["Usage: strongroom kv get", "Examples:", "-version=<number>"]),
];

const LOGIN: &[Case] = &[
    ok(
        "login root",
        &[
            "Success! You are now authenticated.",
            "token                root\ntoken_accessor       ",
            "\ntoken_duration       ∞\ntoken_renewable      false\ntoken_policies       [\"root\"]\n",
        ],
    ),
    ok("print token", &["root\n"]),
    ok("login -token-only root", &["root"]),
    ok("login -no-print root", &[]),
    ok("login -", &["Success!"]).stdin("root\n"),
    ok("login -format=json root", &["\"client_token\": \"root\"", "\"renewable\": false"]),
    fails(2, "login bad", &["Error authenticating: error looking up token", "Code: 403"]),
    fails(1, "login -method=nosuch", &["Unknown auth method: nosuch."]),
];

#[tokio::test]
async fn generic_commands_work_on_any_path() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.check(CASES);
    terminal.check(INVALID_LINES);
}

#[tokio::test]
async fn a_login_stores_its_token() {
    let (server, _client) = TestServer::dev().await;
    // Without a token in the environment, the stored token is used.
    let terminal = Terminal::new(&server.url(), "");
    terminal.check(LOGIN);
    std::fs::remove_file(terminal.home.path().join(".vault-token")).unwrap();
    terminal.check(&[fails(2, "token lookup", &["Code: 403"])]);
}

#[tokio::test]
async fn a_wrapped_response_is_unwrapped_once() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.output("write cubbyhole/a k=v");
    let wrapped = terminal.output("read -wrap-ttl=60 -field=wrapping_token cubbyhole/a");
    assert_eq!(terminal.output(&format!("unwrap -field=k {wrapped}")), "v");
    let again = terminal.run(&format!("unwrap {wrapped}"), "");
    assert_eq!(again.status.code(), Some(2));
    let other = terminal.output("read -wrap-ttl=60 -field=wrapping_token cubbyhole/a");
    assert_eq!(terminal.output(&format!("STRONGROOM_TOKEN={other} unwrap -field=k")), "v");
}
