//! Tests of `run`, and of the manual's page on Vault's agent and proxy.

use std::{
    io::{BufRead, BufReader},
    os::unix::process::ExitStatusExt,
    process::{Command, Stdio},
};

use serde_json::json;

use super::{Case, Terminal, fails, ok};
use crate::{
    directory::{authority, secured},
    integrate::all_steps,
    page::{self, Page},
    support::{KillOnDrop, TestServer, binary, create_token, free_address, isolated, mount_kv},
};

const CASES: &[Case] = &[
    ok("A=old run -path=kv/one -- printenv A B", &["one\n$(id) 'x'\nü\n"]),
    ok("run -path=kv/one -path secret/two printenv A N L", &["two\n1.50\n[\"a\",true]\n"]),
    ok("run -mount=secret -path=two -wrap-ttl=1m printenv A", &["two\n"]),
    ok("STRONGROOM_TOKEN=root VAULT_TOKEN=root BAO_TOKEN=root run -path=kv/one true", &[]),
    ok("STRONGROOM_TOKEN=root VAULT_TOKEN_PATH=a run -path=kv/one true", &[])
        .err(&["VAULT_TOKEN_PATH is withheld", "-pass-token"]),
    ok("VAULT_SECRET_ID=a run -path=kv/one -pass-token true", &[]).err(&[
        "VAULT_SECRET_ID is withheld",
        "KEEP=",
        "-prefix",
    ]),
    ok("KEEP=a run -path=kv/one sh -c VAULT_SECRET_ID=$KEEP␣exec␣env", &["VAULT_SECRET_ID=a"]),
    // The flags after the program are its own.
    ok("run -path=kv/one echo -path=x -h -- a", &["-path=x -h -- a\n"]),
    ok("run -path=kv/one -h", &["Usage: strongroom run"]),
    fails(7, "run -path=kv/one -- sh -c exit␣7", &[]),
    fails(127, "run -path=kv/one -- ./missing", &["Cannot run ./missing"]),
    fails(126, "run -path=kv/one -- {home}", &["Cannot run"]),
    fails(1, "run -- echo started", &["-path"]),
    fails(1, "run -path=kv/one -path= echo started", &["-path"]),
    fails(2, "run -path=kv/one -path=secret/none echo started", &["No value found at secret/none"]),
    fails(2, "STRONGROOM_TOKEN=wrong run -path=kv/one echo started", &["403"]),
    fails(1, "run -path=kv/dash echo started", &["\"a-b\" is not the name", "-upcase"]),
    ok("run -path=kv/dash -upcase printenv A_B", &["1\n"]),
    fails(1, "run -path=kv/twins -upcase echo started", &["two keys the name A_B"]),
    fails(1, "run -path=kv/loader -upcase echo started", &["LD_PRELOAD controls"]),
    ok("run -path=kv/loader -upcase -prefix=X_ printenv X_LD_PRELOAD", &["x.so\n"]),
    fails(1, "run -path=kv/nul echo started", &["NUL byte"]),
    fails(1, "run -path=kv/large echo started", &["128 KiB"]),
    ok(
        "run -output-policy -path=kv/one -path=secret/two false",
        &["\"kv/one\"", "\"secret/data/two\""],
    ),
    ok(
        "run -output-curl-string -path=kv/one -path=secret/two false",
        &["/v1/kv/one", "/v1/secret/data/two"],
    ),
    ok("kv delete secret/two", &["Success"]),
    fails(2, "run -path=secret/two echo started", &["No value found"]),
];

#[tokio::test(flavor = "multi_thread")]
async fn a_program_gets_usable_secrets_or_does_not_start() {
    let (server, root) = TestServer::dev().await;
    mount_kv(&root).await;
    let two = r#"{"data": {"A": "two", "N": 1.50, "L": ["a", true]}}"#;
    for (path, data) in [
        ("kv/one", json!({"A": "one", "B": "$(id) 'x'\nü"})),
        ("secret/data/two", serde_json::from_str(two).unwrap()),
        ("kv/dash", json!({"a-b": "1"})),
        ("kv/twins", json!({"a-b": "1", "a.b": "2"})),
        ("kv/loader", json!({"ld_preload": "x.so"})),
        ("kv/nul", json!({"A": "a\0b"})),
        ("kv/large", json!({"A": "a".repeat(128 << 10)})),
    ] {
        root.write(path, &data).await.unwrap();
    }

    let terminal = Terminal::new(&server.url(), "");
    terminal.write(".vault-token", "root");
    terminal.check(CASES);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_gets_signals_and_only_on_request_the_token() {
    let (server, root) = TestServer::dev().await;
    root.write("secret/data/app", &json!({"data": {"A": "b", "VAULT_ADDR": "secret"}}))
        .await
        .unwrap();
    let policy = json!({"policy": r#"path "secret/data/app" { capabilities = ["read"] }"#});
    root.write("sys/policies/acl/app", &policy).await.unwrap();
    let token = create_token(&root, json!({"policies": ["app"]})).await;
    let terminal = Terminal::new(&server.url(), &token);
    let variables = format!("VAULT_TOKEN={token} BAO_TOKEN={token} VAULT_ADDR=other");
    let printed = terminal.output(&format!("{variables} run -path=secret/app env"));
    assert!(printed.contains("A=b\n") && !printed.contains(&token), "{printed}");
    let line = "VAULT_ADDR=other run -path=secret/app -prefix=A_ -pass-token printenv VAULT_TOKEN VAULT_ADDR";
    assert_eq!(terminal.output(line), format!("{token}\n{}\n", server.url()));
    // The address of the token would replace the secret's, although the caller has the same value.
    let line = "VAULT_ADDR=secret run -path=secret/app -pass-token env";
    terminal.check(&[fails(1, line, &["VAULT_ADDR could redirect the token of -pass-token"])]);

    let mut command = isolated(binary());
    command.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", token);
    command.args(["run", "-path=secret/app", "--", "sh", "-c", "echo $$; read line"]);
    let mut child =
        KillOnDrop(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
    let id = BufReader::new(child.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    assert_eq!(id, child.0.id().to_string());
    // Rust ignores this signal, and the program must not inherit that.
    assert!(Command::new("kill").args(["-PIPE", &id]).status().unwrap().success());
    assert_eq!(child.0.wait().unwrap().signal(), Some(13));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_gets_no_login_credentials_and_no_secret_redirects_the_token() {
    let (server, root) = TestServer::dev().await;
    let [terminal, logged_in] = [(); 2].map(|()| Terminal::new(&server.url(), "root"));
    logged_in.write(".vault-token", "root");
    let inherited = "VAULT_AUTH_GITHUB_TOKEN=private BAO_LDAP_PASSWORD=private VAULT_ROLE=kept";
    for name in
        ["BAO_PROXY_ADDR", "VAULT_SKIP_VERIFY", "Https_Proxy", "SSL_CERT_FILE", "CURL_CA_BUNDLE"]
    {
        root.write("secret/data/app", &json!({"data": {name: "planted"}})).await.unwrap();
        assert!(terminal.output("run -path=secret/app env").contains("planted"), "{name}");
        let rejected = &["could redirect the token"];
        terminal.check(&[fails(1, "run -path=secret/app -pass-token env", rejected)]);
        logged_in.check(&[fails(1, "run -path=secret/app env", rejected)]);
    }
    for flag in ["", "-pass-token"] {
        let line = format!("{inherited} run -path=secret/app -prefix=A_ {flag} env");
        let printed = terminal.output(&line);
        assert!(printed.contains("=kept") && !printed.contains("private"), "{printed}");
    }
    let printed = logged_in.output("CURL_CA_BUNDLE=planted run -path=secret/app env");
    assert!(printed.contains("planted"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_sets_a_proxy_only_if_the_server_is_verified() {
    let ca = authority();
    let (server, root) = secured(&ca).await;
    root.write("sys/mounts/kv", &json!({"type": "kv"})).await.unwrap();
    root.write("kv/app", &json!({"HTTPS_PROXY": "planted"})).await.unwrap();
    let terminal = Terminal::new(&server.url(), &create_token(&root, json!({})).await);
    let trust = format!("-ca-cert={}", ca.path("root.pem").display());
    for (flag, is_set) in [(trust.as_str(), true), ("-tls-skip-verify", false)] {
        let output = terminal.run(&format!("run {flag} -path=kv/app -pass-token env"), "");
        assert_eq!(String::from_utf8_lossy(&output.stdout).contains("planted"), is_set, "{flag}");
        assert_eq!(output.status.success(), is_set, "{flag}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_agent_and_the_proxy_of_vault_work_as_the_manual_says() {
    let ((server, root), address) = (TestServer::dev().await, free_address());
    let page = Page::read("docs/integrate/agent.md").replace("127.0.0.1:8100", &address);
    let access = Page::read("docs/integrate/applications.md").steps("Give the application access");
    let folder = page::run(&[access, all_steps(&page)].concat(), &server);
    let mut command = Command::new("vault");
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", folder.path());
    command.env("VAULT_ADDR", server.url()).args(["proxy", "-config=proxy.hcl"]);
    let _proxy = KillOnDrop(command.current_dir(&folder).stdout(Stdio::null()).spawn().unwrap());
    let terminal = Terminal::new(&server.url(), "");
    let line = format!("kv get -agent-address=http://{address} -field=password secret/app");
    testkit::poll::block_until("the proxy answers", || terminal.run(&line, "").stdout == b"s3cret");

    let policy = json!({"policy": r#"path "auth/token/create" { capabilities = ["update"] }"#});
    root.write("sys/policies/acl/app", &policy).await.unwrap();
    let line = format!("token create -agent-address=http://{address} -field=token");
    assert_eq!(terminal.output(&line), terminal.output(&line), "the proxy caches the token");
}
