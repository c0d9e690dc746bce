//! Tests of keys, tokens, addresses and files as people paste, pipe or save them.

use super::{Terminal, describe, fails, ok};
use crate::support::{INMEM, TestServer};

/// Returns a text as Windows PowerShell saves it.
fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[tokio::test]
async fn unseal_keys_come_from_pipes_and_files() {
    let server = TestServer::with_config(INMEM).await;
    let terminal = Terminal::new(&server.url(), "");
    let made = terminal.output("operator init -key-shares=4 -key-threshold=4");
    let lines: Vec<_> = made.lines().filter(|line| line.starts_with("Unseal Key")).collect();
    let key = |index: usize| lines[index].split_once(": ").unwrap().1;
    let check = |line: &str, stdin: &str, want: &str| {
        let output = terminal.run(line, stdin);
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.starts_with('{') && printed.contains(want), "{}", describe(&output));
    };
    terminal.write("key", utf16(key(2)));
    check("operator unseal -format=json", &format!("{}\n", key(0)), "\"progress\": 1");
    check("operator unseal -format=json -", &format!("\"{}\"\r\n", key(1)), "\"progress\": 2");
    check("operator unseal -format=json @key", "", "\"progress\": 3");
    terminal.output("operator unseal -reset");
    check("operator unseal -format=json -non-interactive", &made, "\"sealed\": false");

    let root = made.lines().find_map(|line| line.strip_prefix("Initial Root Token: ")).unwrap();
    let terminal = Terminal::new(&server.url(), root);
    let started = terminal.output("operator rekey -init -format=json");
    let nonce = &serde_json::from_str::<serde_json::Value>(&started).unwrap()["nonce"];
    let line = format!("operator rekey -nonce={}", nonce.as_str().unwrap());
    let output = terminal.run(&line, &format!("\u{feff}{}\r\n", lines[0]));
    assert!(String::from_utf8_lossy(&output.stdout).contains("1/4"), "{}", describe(&output));
    terminal.check(&[fails(1, "operator rekey", &["Missing nonce"]).stdin("abcd")]);
}

#[tokio::test]
async fn tokens_may_have_marks_quotes_and_line_ends() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "");
    for content in ["\u{feff}root\r\n".into(), "\"root\"\n".into(), utf16("root")] {
        terminal.write(".vault-token", &content);
        terminal.write("token", &content);
        assert_eq!(terminal.output("token lookup -field=id"), "root");
        assert_eq!(terminal.output("login -token-only token=@token"), "root");
    }
    terminal.check(&[ok("login -token-only", &["root"]).stdin("root\r\n")]);
    let token = terminal.output("token create -policy=root -field=token");
    let pasted = Terminal::new(&format!("\"{}/\"\r", server.url()), &format!("\u{feff}{token}\r"));
    assert_eq!(pasted.output("token lookup -field=id"), token);
    terminal.output(&format!("token revoke \"{token}\""));
    pasted.check(&[fails(2, "token lookup", &["Code: 403"])]);
}

#[tokio::test]
async fn addresses_are_used_or_explained() {
    let socket = "listener \"unix\" { address = \"{folder}/api.sock\" tls_disable = true }\n";
    let server = TestServer::with_config(&format!("{INMEM}{socket}")).await;
    let socket = format!("unix://{}/api.sock", server.folder().display());
    let reached = || fails(2, "status", &[]).out(&["Initialized        false"]);
    Terminal::new(&socket, "").check(&[reached()]);
    let with = |line| super::Case { line, ..reached() };
    Terminal::new(&server.url(), "").check(&[
        with("STRONGROOM_ADDR=http://127.0.0.1:9 STRONGROOM_AGENT_ADDR={url} status"),
        with("STRONGROOM_ADDR=http://127.0.0.1:9 status -agent-address={url}"),
        with("VAULT_AGENT_ADDR=http://127.0.0.1:9 status"),
        fails(1, "status -address=127.0.0.1:9", &["the scheme is missing"]),
        fails(1, "status -address={url}/ui/vault", &["The address has the path /ui"]),
    ]);
}

#[tokio::test]
async fn documents_are_decoded_and_values_are_not() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    for content in ["\u{feff}{\"k\": \"ä\"}\r\n".into(), utf16("{\"k\": \"ä\"}")] {
        terminal.write("data.json", content);
        terminal.output("kv put secret/a @data.json");
        assert_eq!(terminal.output("kv get -field=k secret/a"), "ä");
    }
    terminal.write("value", "\u{feff} v\r\n");
    terminal.output("kv put secret/a k=@value");
    assert_eq!(terminal.output("kv get -field=k secret/a"), "\u{feff} v\r\n");
    terminal.write("p.hcl", utf16("path \"a\" { policy = \"read\" }"));
    terminal.check(&[
        fails(1, "kv put secret/a k=@data.json", &["not UTF-8 text", "base64"]),
        ok("policy write p p.hcl", &["Success!"]),
        ok("policy read p", &["path \"a\" { policy = \"read\" }\n"]),
    ]);
}

#[tokio::test]
async fn a_password_with_a_line_break_gives_a_warning() {
    let (server, _client) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    for (key, value, warns) in
        [("password", "a\n", true), ("password", "a", false), ("pem", "a\n", false)]
    {
        let output = terminal.run(&format!("write cubbyhole/a {key}=-"), value);
        let has_warning = String::from_utf8_lossy(&output.stderr).contains("line break");
        assert!(output.status.success() && has_warning == warns, "{}", describe(&output));
    }
}
