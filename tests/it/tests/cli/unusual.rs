//! Tests of unusual names and values. The expected results are those of the CLI of Vault 2.0.1,
//! unless a comment names a difference.

use super::{Case, Terminal, fails, ok};
use crate::support::TestServer;

const PATHS: &[Case] = &[
    ok("write cubbyhole//a/./b k=v", &["Success!"]),
    fails(1, "write cubbyhole//a/./b/ k=w", &["cubbyhole/a/b/ is a folder path"]),
    ok("read -field=k cubbyhole/a/x/../b", &["v"]),
    ok("list cubbyhole//a//", &["Keys\n----\nb\n"]),
    ok("kv put secret//team//a k=v", &["\nsecret/data/team/a\n"]),
    ok("kv get -mount= secret/team/a", &["\nsecret/data/team/a\n"]),
    ok("kv get -version=-1 -field=k -mount=/secret/ team//a", &["v"]),
    ok("kv put secret/%2e%2e/a?b#c\\d k=v", &["\nsecret/data/%2e%2e/a?b#c\\d\n"]),
    ok("kv list secret/%2e%2e", &["\na?b#c\\d\n"]),
    // Vault sends these two requests to other paths than the user has named.
    fails(1, "kv delete -mount=secret ../metadata/team/a", &["leads above its start"]),
    fails(1, "read cubbyhole/../../a", &["leads above its start"]),
    fails(1, "kv delete -versions= secret/team/a", &["-versions is empty"]),
    ok("kv get -field=k secret/team/a", &["v"]),
    ok("secrets enable -path= kv", &["at: kv/\n"]),
    ok("kv put kv/a k=v", &["Success!"]),
    fails(1, "kv put -cas=0 kv/a k=w", &["-cas needs version 2"]),
    fails(1, "kv get -version=2 kv/a", &["-version needs version 2"]),
    fails(1, "kv delete -versions=2 kv/a", &["-versions needs version 2"]),
    ok("kv get kv/a", &["k      v"]),
    ok("kv delete kv/a", &["Success!"]),
];

const VALUES: &[Case] = &[
    ok("kv put secret/a a=1 b=2 a,b=3", &["version"]),
    ok("kv patch -remove-data=a,b secret/a", &["version"]),
    ok("kv get -field=data secret/a", &["map[a:1 b:2]"]),
    ok("kv metadata put -custom-metadata=a=1 -custom-metadata=a,b=2 secret/a", &["Success!"]),
    ok("kv metadata patch -remove-custom-metadata=a,b secret/a", &["Success!"]),
    ok("kv metadata get -field=custom_metadata secret/a", &["map[a:1]"]),
    fails(1, "write cubbyhole/a k=- l=-", &["\"l=-\": stdin already consumed"]).stdin("v"),
    ok("write cubbyhole/a k=v -wrap-tll=1m", &["Success!"]).err(&["-wrap-tll is not a flag"]),
    ok("write -field=k cubbyhole/a k=v", &[]),
    ok("read -wrap-ttl=500ms cubbyhole/a", &["wrapping_token:"]).err(&["becomes 1s"]),
    ok("token create -policy= -field=policies", &["[default]"]),
    fails(1, "token create -policy=root -field=lease_duration", &["not present"]),
];

/// Vault keeps the spaces only in `kv get`.
const SPACES: &[Case] = &[
    ok("kv put secret/db k=plain", &["version"]),
    fails(2, "kv get secret/db␣", &["No value found"]),
    fails(2, "kv get -mount=secret ␣db", &["No value found"]),
    fails(2, "read secret/data/db␣", &["No value found"]),
    ok("kv put -mount=secret db␣ k=spaced", &["secret/data/db \n"]).err(&["ends in a space"]),
    ok("kv copy ␣secret/db␣ secret/copy␣", &["Success!"]),
    ok("kv export secret/copy␣", &["spaced"]),
    ok("kv metadata delete secret/db␣", &["Success!"]).err(&["ends in a space"]),
    ok("token revoke -mode=path auth/userpass␣", &["Success!"]).err(&["ends in a space"]),
    ok("policy write ␣p␣ -", &["policy: p\n"]).stdin(r#"path "a,b " { capabilities = ["read"] }"#),
    ok("kv get -field=k secret/db", &["plain"]),
];

const FORMS: &[Case] = &[
    ok("kv get -address= -agent-address= -ca-cert= -format= -version= secret/db", &["plain"]),
    ok(
        "token create -policy=root -ttl= -use-limit=0x10 -wrap-ttl= -format=pretty",
        &["token_accessor"],
    )
    .err(&["-ttl is empty", "-wrap-ttl is empty, so it requests no wrapping"]),
    ok("token create -policy=root -role= -use-limit=", &["token_accessor"])
        .err(&["-role is empty, so it is ignored", "-use-limit is empty"]),
    ok("token create -policy=root -ttl= -ttl=1h -use-limit=0", &["token_accessor"]),
    fails(1, "operator rekey -init -pgp-keys=", &["-pgp-keys is empty"]),
    ok("login -method= -token-only root", &["root"]),
    fails(1, "secrets enable -plugin-name=totp kv", &["-plugin-name differs from the type"]),
    ok("secrets enable -plugin-name=totp -default-lease-ttl=system plugin", &["at: totp/"]),
    ok("secrets tune -max-lease-ttl=1h totp", &["Success!"]),
    ok("secrets tune -max-lease-ttl=0 totp", &["Success!"]).err(&["-max-lease-ttl=system"]),
    ok("read -field=max_lease_ttl sys/mounts/totp/tune", &["3600"]),
    ok("secrets tune -max-lease-ttl=-5s totp", &["Success!"]),
    ok("read -field=max_lease_ttl sys/mounts/totp/tune", &["2764800"]),
    fails(2, "secrets enable -seal-wrap ssh", &["seal_wrap is not supported"]),
    ok("secrets enable -seal-wrap=false ssh", &["Success!"]),
    ok("auth enable userpass", &["Success!"]),
    fails(1, "auth move userpass other", &["is like auth/userpass"]),
    ok("auth tune -user-lockout-threshold=3 userpass", &["Success!"]),
    ok("auth tune -user-lockout-threshold= userpass", &["Success!"]),
    ok("read -field=user_lockout_threshold sys/auth/userpass/tune", &["3"]),
    ok("kv metadata put -max-versions=7 secret/db", &["Success!"]),
    ok("kv metadata put -max-versions=-1 -delete-version-after=-1s secret/db", &["Success!"]),
    ok("kv metadata put -max-versions= secret/db", &["Success!"]),
    ok("read -format=json secret/metadata/db", &["\"max_versions\": 7"]),
    ok("write cubbyhole/a @type=note", &["Success!"]),
    ok("read -field=@type cubbyhole/a", &["note"]),
];

#[tokio::test]
async fn names_keep_their_spaces_and_flags_take_the_forms_of_vault() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url().replace("127.0.0.1", ""), "root");
    terminal.check(SPACES);
    let token = terminal.output("token create -policy=p -field=token");
    let on = |path| terminal.output(&format!("token capabilities {token} {path}"));
    assert_eq!(["a,b␣", "a,b"].map(on), ["read\n", "deny\n"]);
    terminal.output("policy delete p␣");
    assert_eq!(on("a,b␣"), "deny\n");
    terminal.check(FORMS);
}

#[tokio::test]
async fn paths_and_values_mean_the_same_as_in_vault() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.check(PATHS);
    terminal.check(VALUES);
}

#[tokio::test]
async fn fields_are_the_same_as_in_vault() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.write("app.json", r#"{"a": "b", "z": null}"#);
    terminal.output("secrets enable kv");
    for mount in ["secret", "kv"] {
        terminal.output(&format!("kv put {mount}/app @app.json"));
        terminal.output(&format!("kv put {mount}/own data=mine lease_id=mine"));
    }
    let whole = "{\n  \"a\": \"b\",\n  \"z\": null\n}";
    let token = terminal.output("token create -policy=default -field=token");
    for (line, want) in [
        ("kv get -field=data -format=json secret/app", whole),
        ("kv get -field=data -format=json kv/app", whole),
        ("read -field=data -format=json secret/data/app", whole),
        ("kv get -field=data secret/own", "mine"),
        ("read -field=data kv/own", "mine"),
        ("read -field=renewable kv/app", "false"),
        // Vault prints the empty `lease_id` of the envelope instead of the secret.
        ("kv get -field=lease_id kv/own", "mine"),
        (&format!("token lookup -field=renewable {token}"), "true"),
    ] {
        assert_eq!(terminal.output(line), want, "{line}");
    }
    terminal.check(&[
        fails(1, "kv get -field=z secret/app", &["Field \"z\" not present in secret"]),
        fails(1, "kv get -field=metadata secret/app", &["not present"]),
        fails(1, "read -field=z kv/app", &["not present"]),
    ]);
}
