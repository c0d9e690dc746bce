//! Tests of the hints after a typo, after status 403, and for conflicting variables.

use super::{Terminal, fails, ok, progress::shown};
use crate::support::TestServer;

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_flag_contradicts_an_address_without_tls() {
    let (server, _) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "");
    terminal.write("ca.pem", testkit::authority::Authority::default().pem(&["root"]));
    terminal.check(&[
        fails(1, "status -ca-cert=ca.pem", &["-ca-cert asks for TLS", "write https://"]),
        ok("STRONGROOM_CACERT=ca.pem status", &["Initialized"]),
    ]);
}

#[test]
fn a_typo_gets_the_nearest_name() {
    Terminal::new("", "").check(&[
        fails(127, "secret list", &["Did you mean \"strongroom secrets\"?", "Usage:"]),
        fails(127, "kv2 get a", &["Did you mean \"strongroom kv\"?", "Usage:"]),
        fails(1, "namespace lock ␣", &["The path is empty"]),
        fails(127, "unseal", &["Did you mean \"strongroom operator unseal\"?"]),
        fails(1, "operator raft list-pers", &["\"strongroom operator raft list-peers\"?"]),
        fails(1, "kv get -ca_cert=a b", &["not defined: -ca_cert\nDid you mean -ca-cert?"]),
        fails(1, "kv get a -feild=b", &["Did you mean -field?", "Too many arguments"]),
    ]);
}

#[tokio::test]
async fn a_missing_feature_gets_its_alternative() {
    let (server, _client) = TestServer::dev().await;
    Terminal::new(&server.url(), "root").check(&[
        fails(127, "agent -config=a.hcl", &["\"vault agent\"", "Vault Agent and Vault Proxy"]),
        fails(127, "help proxy", &["\"vault proxy\"", "Vault Agent and Vault Proxy"]),
        fails(
            2,
            "secrets enable ldap",
            &["plugin \"secret\" \"ldap\"", "Run external Vault plugins"],
        ),
        fails(2, "secrets enable kv2", &["Did you mean \"kv-v2\"?", "Run external Vault plugins"]),
        fails(2, "auth enable gcp", &["plugin \"auth\" \"gcp\"", "Run external Vault plugins"]),
    ]);
}

#[tokio::test]
async fn each_kind_of_denial_gets_its_remedy() {
    let (server, _client) = TestServer::dev().await;
    Terminal::new(&server.url(), "root").output("token create -id=weak -policy=default");
    let terminal = Terminal::new(&server.url(), "weak");
    terminal.output("STRONGROOM_TOKEN=root namespace create team");
    terminal.check(&[
        fails(2, "policy explain -ns=team a/b", &["or its entity", "parent", "-accessor="]),
        fails(3, "policy explain team/a/b", &[]).out(&["Denied"]),
        fails(
            2,
            "policy list",
            &["Code: 403", "strongroom policy explain list sys/policies/acl\n"],
        ),
        fails(2, "write secret/data/a␣b k=v", &["same token", "explain write 'secret/data/a b'\n"]),
        fails(1, "pki verify-sign a/issuer/a b", &["explain read a/issuer/a\n"]),
        fails(3, "transit import a/keys/b YWJj", &["explain read a/wrapping_key\n"]),
        fails(2, "kv get secret/a", &["No secrets engine", "explain read secret/a\n"]),
    ]);
    let last_line = |line: &str| {
        let errors = String::from_utf8(terminal.run(line, "").stderr).unwrap();
        errors.lines().last().unwrap().to_owned()
    };
    let hint = last_line("delete -address={url} secret/data/a");
    assert!(hint.contains(&format!("-address={}", server.url())), "{hint}");
    let explained = terminal.run(hint.strip_prefix("    strongroom ").unwrap(), "");
    assert!(explained.stdout.starts_with(b"Denied: delete on secret/data/a"), "{explained:?}");
    for (line, remedy) in [
        ("STRONGROOM_TOKEN= kv get secret/a", "had no token"),
        ("STRONGROOM_TOKEN=bad read secret/data/a", "Replace the token"),
        ("STRONGROOM_TOKEN=bad kv get secret/a", "another namespace"),
        ("kv get -ns=taem secret/a", "\"taem\" does not exist"),
        ("read -ns=taem secret/a", "\"taem\" does not exist"),
        ("STRONGROOM_TOKEN=root read nosuch/a", "No secrets engine"),
        ("login bad", "Get a new token"),
        ("login -method=userpass username=a password=b", "the auth method's path"),
    ] {
        let hint = last_line(line);
        assert!(hint.contains(remedy), "{line}: {hint}");
    }
}

#[tokio::test]
async fn hidden_variables_and_newlines_give_warnings() {
    let (server, _client) = TestServer::dev().await;
    Terminal::new(&server.url(), "root").check(&[
        ok("VAULT_TOKEN=a VAULT_ADDR=b BAO_NAMESPACE= VAULT_NAMESPACE=c policy list", &["root"])
            .err(&["VAULT_ADDR is ignored", "because BAO_NAMESPACE", "VAULT_TOKEN is ignored"]),
        ok("VAULT_ADDR={url}/ VAULT_TOKEN= policy list", &["root"]),
        ok("VAULT_ADDR=b policy list -address={url}", &["root"]),
        fails(2, "login -method=userpass username=a password=-", &["printf"]).stdin("b\n"),
    ]);
}

#[tokio::test]
async fn only_a_single_value_hides_a_warning_and_no_warning_hides_a_success() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.output("write secret/config cas_required=true");
    terminal.output("auth enable -max-lease-ttl=1h userpass");
    terminal.output("write auth/userpass/users/a password=b token_ttl=2h");

    terminal.check(&[
        ok("token create -policy=typo", &["s."]).err(&["typo"]),
        ok("token create -policy=typo -field=token", &["s."]),
        ok("token create -policy=typo -field=token -format=json", &["s."]),
        ok("VAULT_TOKEN=a token create -policy=root -ttl=1.5s -period= -field=token", &["s."]),
        fails(2, "write -field=random_bytes sys/tools/random -byts=1", &["byts"]),
        fails(
            1,
            "VAULT_TOKEN=a token create -policy=typo -field=tokn",
            &["is ignored", "typo", "tokn"],
        ),
        ok("token create -policy=typo -format=json", &["warnings", "typo"]),
        ok("login -token-only -method=userpass username=a password=b", &["s."]),
        ok("kv metadata put -cas-required=false secret/a", &["Success!"]).err(&["mandated"]),
    ]);

    let on_terminal = shown(&terminal, "write -field=token auth/token/create policies=reader");
    assert!(on_terminal.contains("WARNING!") && on_terminal.contains("reader"), "{on_terminal}");
    let captured = std::fs::read_to_string(terminal.home.path().join("stdout")).unwrap();
    assert!(!captured.is_empty() && !captured.contains(char::is_whitespace), "{captured}");
}
