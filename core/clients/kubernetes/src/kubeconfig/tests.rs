//! Tests of kubeconfig files that need no API server.

use std::fs;

use super::*;
use crate::Client;

/// Returns a file with these settings of its cluster and its user.
fn file(cluster: &str, user: &str) -> String {
    format!(
        "current-context: b\ncontexts:\n- name: a\n  context: {{cluster: other}}\n\
         - name: b\n  context: {{cluster: c, user: u, namespace: n}}\n\
         clusters:\n- name: c\n  cluster: {{{cluster}}}\nusers:\n- name: u\n  user: {{{user}}}\n"
    )
}

fn load(text: &str) -> Result<Settings> {
    parse(text.as_bytes())?.settings(&mut Files::default(), Path::new("/nowhere"))
}

#[test]
fn the_current_context_selects_the_settings() {
    let server = "server: 'https://127.0.0.1:1/prefix/'";
    let settings = load(&file(server, "token: t, tokenFile: f, exec: null")).unwrap();
    assert_eq!(settings.server, "https://127.0.0.1:1/prefix");
    assert_eq!(settings.namespace.as_deref(), Some("n"));
    assert!(
        settings.token.unwrap().get().as_ref().clone().unwrap_err().message.contains("/nowhere/f")
    );
}

#[test]
fn a_reload_keeps_the_api_server() {
    let config = tempfile::NamedTempFile::new().unwrap();
    let write = |port: u16, user: &str| {
        fs::write(&config, file(&format!("server: 'https://127.0.0.1:{port}'"), user)).unwrap();
    };
    write(1, "token: first");
    let client =
        Client::from_kubeconfig(crate::Resolver::Standard, config.path(), &|_| None).unwrap();
    for (port, user, want) in
        [(2, "token: other", "first"), (1, "", "first"), (1, "token: next", "next")]
    {
        write(port, user);
        let token =
            client.connection.get().settings.token.clone().unwrap().get().as_ref().clone().unwrap();
        assert_eq!(token, format!("Bearer {want}"));
    }
}

#[test]
fn the_file_and_its_token_file_may_be_utf16() {
    let folder = tempfile::tempdir().unwrap();
    let config = file("server: 'https://127.0.0.1:1'", "tokenFile: token");
    for (name, text) in [("config", config.as_str()), ("token", "first\r\n")] {
        let marked = format!("\u{feff}{text}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(folder.path().join(name), utf16).unwrap();
    }

    let found = settings(&mut Files::default(), &folder.path().join("config")).unwrap();
    assert_eq!(found.token.unwrap().get().as_ref().clone().unwrap(), "Bearer first");
}

#[test]
fn plain_http_gets_no_credentials() {
    assert!(load(&file("server: 'http://127.0.0.1:1'", "token: t")).unwrap().token.is_none());
}

#[test]
fn mistakes_are_explained_without_secrets() {
    let server = "server: 'https://127.0.0.1:1'";
    let cluster = |more: &str| file(&format!("{server}, {more}"), "");
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config");
    for (text, want) in [
        ("users: hunter2".to_owned(), "line 1 is not valid"),
        ("contexts: null".to_owned(), "current-context is not set"),
        ("current-context: x".to_owned(), "there is no context \"x\""),
        (file(server, "exec: {command: aws}"), "a user with \"exec\" is not supported"),
        (file(server, "username: a, password: hunter2"), "\"username\" is not supported"),
        (file(server, "client-key-data: aGk="), "set both"),
        (file(server, "client-key-data: hunter2!"), "client-key-data must be Base64"),
        (file(server, "token: \"hunter2\\nb\""), "token must be one line"),
        (file("server: 'https://a:hunter2@127.0.0.1:1'", ""), "https://HOST:PORT"),
        (file("", ""), "https://HOST:PORT"),
        (cluster("insecure-skip-tls-verify: true"), "set certificate-authority"),
        (cluster("tls-server-name: a"), "tls-server-name is not supported"),
        (cluster("certificate-authority: ca"), "cannot read the certificate-authority"),
        (cluster("proxy-url: 'ftp://127.0.0.1:1'"), "proxy-url must be a URL"),
        (" ".repeat(5 << 20), "has more than 4194304 bytes"),
    ] {
        fs::write(&path, text).unwrap();
        let error = Client::from_kubeconfig(crate::Resolver::Standard, &path, &|_| None)
            .err()
            .expect(want)
            .message;
        assert!(error.contains(want) && !error.contains("hunter2"), "{want}: {error}");
    }
}
