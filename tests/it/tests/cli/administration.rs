//! Tests of the commands `policy`, `token`, `lease`, `secrets`, `auth` and `audit`.

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const POLICIES_AND_TOKENS: &[Case] = &[
    ok("policy list", &["default\nroot\n"]),
    ok("policy list -format=json", &["[\n  \"default\",\n  \"root\"\n]\n"]),
    ok("policy read default", &["path \"auth/token/lookup-self\" {"]),
    fails(2, "policy read root", &["No policy named: root\n"]),
    fails(2, "policy read nosuch", &["No policy named: nosuch\n"]),
    ok("policy write P1 -", &["Success! Uploaded policy: p1\n"])
        .stdin("path \"secret/*\" { capabilities = [\"read\"] }\n")
        .err(&["Policy name was converted from \"P1\" to \"p1\"\n"]),
    fails(2, "policy write p3 -", &["Error uploading policy", "Code: 400"]).stdin("path {"),
    fails(2, "policy write p3 /nosuch.hcl", &["open /nosuch.hcl: no such file or directory\n"]),
    fails(2, "policy delete default", &["* cannot delete default policy"]),
    ok(
        "token create -policy=p1 -ttl=1h",
        &[
            "token                s.",
            "\ntoken_duration       1h\ntoken_renewable      true\n\
             token_policies       [\"default\" \"p1\"]\nidentity_policies    []\n",
        ],
    ),
    ok("token create -field=token -policy=p1", &["s."]),
    ok(
        "token create -type=batch -policy=p1",
        &["token                b.", "token_accessor       n/a\n"],
    ),
    ok("token create -policy=nosuch", &["token_policies       [\"default\" \"nosuch\"]"])
        .err(&["WARNING!", "* Policy \"nosuch\" does not exist"]),
    fails(2, "token create -role=nosuch", &["* unknown role nosuch"]),
    ok("token lookup", &["id                  root\n", "policies            [root]\n"]),
    fails(2, "token lookup nosuch", &["Error looking up token", "* bad token"]),
    ok("token capabilities secret/data/x", &["root\n"]),
    fails(2, "token revoke nosuch", &["Check the namespace", "no valid token matched"]),
    fails(2, "token revoke -mode=orphan nosuch", &["no valid token matched"]),
    fails(2, "token revoke -accessor nosuch", &["Check the namespace", "no valid token matched"]),
    fails(2, "token revoke -wrap-ttl=1m -accessor nosuch", &["no valid token matched"]),
    ok("token revoke -mode=path auth/nosuch", &["Success!"]).err(&["No lease matched"]),
    fails(1, "token revoke", &["Not enough arguments (expected 1 or -self, got 0)\n"]),
    fails(2, "lease lookup nosuch", &["* invalid lease"]),
    fails(2, "lease renew nosuch", &["* lease not found"]),
    fails(2, "lease revoke nosuch", &["Check the namespace", "nosuch: no lease matched"]),
    fails(2, "lease revoke -sync nosuch", &["Check the namespace", "nosuch: no lease matched"]),
    ok("lease revoke -sync -prefix nosuch/", &["Success! Revoked any leases"])
        .err(&["No lease matched"]),
    fails(1, "lease revoke -force x", &["requires also specifying -prefix"]),
    ok("delete identity/entity/id/nosuch", &["Success!"]).err(&["No entity matched"]),
];

const MOUNTS: &[Case] = &[
    ok(
        "secrets list",
        &[
            "Path          Type         Accessor              Description\n",
            "\ncubbyhole/",
            "\nsys/",
        ],
    ),
    ok(
        "secrets list -format=json",
        &["\"cubbyhole/\": {\n    \"uuid\": \"", "\"deprecation_status\""],
    ),
    ok(
        "secrets enable -path=k2 -version=2 -description=d kv",
        &["Success! Enabled the kv secrets engine at: k2/\n"],
    ),
    fails(2, "secrets enable -path=k2 kv", &["Error enabling", "* path is already in use at k2/"]),
    fails(2, "secrets enable nosuch", &["* plugin not found in the catalog: nosuch"]),
    ok("secrets tune -default-lease-ttl=1h k2/", &["Success! Tuned the secrets engine at: k2/\n"]),
    ok("secrets list -detailed", &["k2/           kv           kv_", " 3600 "]),
    fails(2, "secrets tune -default-lease-ttl=1h nosuch/", &["no mount entry found"]),
    ok("secrets disable k2", &["Success! Disabled the secrets engine (if it existed) at: k2/\n"]),
    ok("secrets disable k2", &["Success!"]).err(&["No mount matched"]),
    ok("auth list", &["Path      Type     Accessor", "token/    token    auth_token_"]),
    fails(2, "audit list", &[]).out(&["No audit devices are enabled.\n"]),
    ok(
        "audit disable nosuch",
        &["Success! Disabled audit device (if it was enabled) at: nosuch/\n"],
    ),
];

#[tokio::test]
async fn policies_and_tokens_are_managed() {
    let (server, _client) = TestServer::dev().await;
    Terminal::new(&server.url(), "root").check(POLICIES_AND_TOKENS);
}

#[tokio::test]
async fn mounts_are_managed() {
    let (server, _client) = TestServer::dev().await;
    Terminal::new(&server.url(), "root").check(MOUNTS);
}

#[tokio::test]
async fn commands_without_permission() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    let token = terminal.output("token create -field=token -policy=default -orphan");
    let limited = Terminal::new(&server.url(), &token);
    limited.check(&[
        fails(2, "secrets list", &["GET {url}/v1/sys/mounts\nCode: 403", "* permission denied"]),
        ok("token capabilities sys/mounts", &["deny\n"]),
        ok("token revoke -self", &["Success! Revoked token (if it existed)\n"]),
        fails(2, "token lookup", &["Code: 403"]),
    ]);
}

#[test]
fn a_policy_file_is_formatted_through_a_link() {
    let terminal = Terminal::new("http://127.0.0.1:9", "");
    let file = terminal.home.path().join("target.hcl");
    std::os::unix::fs::symlink(&file, terminal.home.path().join("p.hcl")).unwrap();
    std::fs::write(&file, "path \"a\"   {\ncapabilities=[\"read\",\"list\"]\n}\n").unwrap();
    terminal.write("typo.hcl", "path \"a\" { capabilities = [\"raed\"] }");
    terminal.check(&[
        fails(1, "policy fmt {home}/typo.hcl", &["failed to parse policy", "raed"]),
        ok("policy fmt {home}/p.hcl", &["Success! Formatted policy: {home}/p.hcl\n"]),
        fails(1, "policy fmt /nosuch", &["Error reading source file: open /nosuch: no such file"]),
    ]);
    let text = std::fs::read_to_string(file).unwrap();
    assert_eq!(text, "path \"a\" {\n  capabilities = [\"read\", \"list\"]\n}\n");
}

#[tokio::test]
async fn a_root_token_is_created_only_on_request() {
    let (server, _client) = TestServer::dev().await;
    let root = Terminal::new(&server.url(), "root");
    root.output("write auth/token/roles/open orphan=true");
    root.output("write auth/token/roles/mighty allowed_policies=root");
    root.output("write auth/token/roles/narrow allowed_policies=app");
    root.output("namespace create team");

    let before = root.output("list auth/token/accessors");
    let refused = [
        "token create",
        "token create -orphan -wrap-ttl=1m",
        "token create -namespace=root",
        "token create -role=open",
        "token create -role=mighty",
    ];
    root.check(&refused.map(|line| fails(1, line, &["No token was created", "-policy=root"])));
    assert_eq!(root.output("list auth/token/accessors"), before);

    // This token may not look itself up.
    root.write("p.hcl", r#"path "auth/token/create" { capabilities = ["update"] }"#);
    root.output("policy write maker p.hcl");
    root.output("token create -id=maker -policy=maker -no-default-policy");
    root.check(&[
        ok("token create -policy=root -field=policies", &["[root]"]),
        ok("token create -role=narrow -field=policies", &["[app default]"]),
        ok("token create -namespace=team -field=policies", &["[default]"]),
        ok("STRONGROOM_TOKEN=maker token create -field=policies", &["[maker]"]),
    ]);
}
