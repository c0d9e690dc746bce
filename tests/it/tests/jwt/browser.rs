//! Tests of browser logins with the command lines of Strongroom and Vault.

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
};

use client::{ApiRequest, Client};
use serde_json::{Value, json};
use testkit::{
    keycloak::{CLIENT_ID, Keycloak, USER},
    oidc::{CLIENT_SECRET, Provider},
};

use super::enable_oidc;
use crate::{
    integrate::{all_steps, block},
    page::{self, Page},
    support::{FILE, KillOnDrop, TestServer, binary, free_address, isolated},
};

/// Logs in with a command line and the browser of `provider`, and returns `auth` of the response.
fn log_in(program: &Path, server: &TestServer, path: &str, provider: &Provider) -> Value {
    let mut printed = String::new();
    // Another process may take the port before the command listens.
    for _ in 0..3 {
        let address = free_address();
        let (host, port) = address.split_once(':').unwrap();
        let line = format!(
            "login -no-store -format=json -method=oidc -path={path} skip_browser=true port={port} \
             listenaddress={host} callbackhost={host}"
        );
        let mut command = Command::new(program);
        command.env_clear().env("PATH", std::env::var("PATH").unwrap());
        command.env("HOME", server.folder()).env("VAULT_ADDR", server.url()).args(line.split(' '));
        let mut child =
            KillOnDrop(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
        let mut lines = BufReader::new(child.0.stderr.take().unwrap()).lines().map(Result::unwrap);
        let is_url = |line: &String| line.trim().starts_with("http://");
        let Some(url) = lines.by_ref().inspect(|line| printed += line).find(is_url) else {
            continue;
        };
        if program == binary() {
            let stray = testkit::http::call(&address, "GET /oidc/callback?state=x", "", &json!({}));
            assert_eq!(stray.unwrap().0, 404);
        }
        provider.call("browse", &json!({"url": url.trim(), "user": USER, "deliver": true}));
        let output = serde_json::from_reader::<_, Value>(child.0.stdout.take().unwrap());
        return output.unwrap_or_else(|_| panic!("{:?}", lines.collect::<Vec<_>>()))["auth"].take();
    }
    panic!("the command shows no URL: {printed}")
}

/// Gives the members of the provider's group `red` the policy `reds`.
async fn map_group(root: &Client, path: &str) {
    let group = json!({"type": "external", "policies": "reds"});
    let group = root.write("identity/group", &group).await.unwrap();
    let mount = root.read(&format!("sys/auth/{path}")).await.unwrap().unwrap();
    let (id, accessor) = (&group.data().unwrap()["id"], &mount.data().unwrap()["accessor"]);
    let alias = json!({"name": "red", "canonical_id": id, "mount_accessor": accessor});
    root.write("identity/group-alias", &alias).await.unwrap();
}

fn assert_both_command_lines_log_in(server: &TestServer, path: &str, browser: &Provider) {
    for program in [binary().as_path(), Path::new("vault")] {
        let auth = log_in(program, server, path, browser);
        assert_eq!(auth["identity_policies"], json!(["reds"]), "{program:?} at {path}: {auth}");
    }
}

#[tokio::test]
async fn both_command_lines_log_in_with_a_browser() {
    let (provider, (server, root)) = (Provider::start(), TestServer::dev().await);
    for (path, mode, kind) in
        [("oidc", "", "code"), ("a/form", "form_post", "code"), ("direct", "form_post", "id_token")]
    {
        let config = json!({
            "oidc_discovery_url": provider.url(), "oidc_client_id": "basic",
            "oidc_response_mode": mode, "oidc_response_types": kind,
        });
        enable_oidc(&root, path, config).await;
        map_group(&root, path).await;
        assert_both_command_lines_log_in(&server, path, &provider);
    }
    let mut command = isolated(binary());
    command.env("STRONGROOM_ADDR", server.url());
    let line = "login -method=oidc port=0 callbackmethod=https skip_browser=true";
    let refused = command.args(line.split(' ')).output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("allowed_redirect_uris"));
    assert_eq!(refused.status.code(), Some(2));
}

#[tokio::test]
async fn a_login_that_has_begun_survives_a_restart() {
    let (provider, (mut server, root, keys)) =
        (Provider::start(), TestServer::unsealed(FILE).await);
    let config = json!({"oidc_discovery_url": provider.url(), "oidc_client_id": "basic"});
    enable_oidc(&root, "oidc", config).await;
    let start = json!({"redirect_uri": "http://127.0.0.1:1/oidc/callback"});
    let begun = server.client(None).write("auth/oidc/oidc/auth_url", &start).await.unwrap();
    server.kill_and_restart().await;
    server.unseal(&keys).await;
    let user = complete_login(&server, &begun.data().unwrap()["auth_url"], &provider).await;
    user.write("auth/token/renew-self", &json!({})).await.unwrap();
}

/// Visits the provider's URL, and calls the callback as the UI does. Returns the user's client.
async fn complete_login(server: &TestServer, url: &Value, browser: &Provider) -> Client {
    let returned = browser.call("browse", &json!({"url": url, "user": USER}));
    let value = |name: &str| returned["parameters"][name].as_str().unwrap();
    let request = ApiRequest::get("auth/oidc/oidc/callback").query("state", value("state"));
    let reply = server.client(None).send(&request.query("code", value("code"))).await.unwrap();
    let token = reply.check().unwrap().member("auth").unwrap()["client_token"].clone();
    server.client(token.as_str())
}

/// Returns the manual's page on SSO, for the client `basic` with callbacks on any loopback port.
fn sso_page() -> Page {
    Page::read("docs/integrate/sso.md")
        .replace(r#""clientId": "strongroom""#, r#""clientId": "basic""#)
        .replace("oidc_client_id=strongroom", "oidc_client_id=basic")
        .replace("$CLIENT_SECRET", CLIENT_SECRET)
        .replace("http://localhost:8250", "http://127.0.0.1")
        .replace("https://strongroom.example.com:8200", "http://127.0.0.1")
}

/// Follows the page, and logs in through the callbacks of the UI and the CLI. Returns `auth` of the
/// CLI's login.
async fn follow_sso_page(issuer: &str, group: &str, browser: &Provider) -> Value {
    let (server, _root) = TestServer::dev().await;
    let page = sso_page()
        .replace("https://keycloak.example.com/realms/acme", issuer)
        .replace("/developers", group);
    page::run(&all_steps(&page), &server);

    let start = json!({"redirect_uri": "http://127.0.0.1/ui/vault/auth/oidc/oidc/callback"});
    let begun = server.client(None).write("auth/oidc/oidc/auth_url", &start).await.unwrap();
    let user = complete_login(&server, &begun.data().unwrap()["auth_url"], browser).await;
    let secret = json!({"data": {"a": "b"}});
    user.write("secret/data/dev/a", &secret).await.unwrap();
    assert_eq!(user.write("secret/data/a", &secret).await.unwrap_err().status().unwrap(), 403);

    let auth = log_in(&binary(), &server, "oidc", browser);
    assert_eq!(auth["identity_policies"], json!(["dev-secrets"]), "{auth}");
    auth
}

#[tokio::test]
async fn sso_works_as_the_manual_says() {
    let provider = Provider::start();
    follow_sso_page(&provider.url(), "red", &provider).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn both_command_lines_log_in_at_keycloak() {
    let mut client: Value =
        block(&sso_page(), "Create the Keycloak client", "json").parse().unwrap();
    client["secret"] = CLIENT_SECRET.into();
    let (keycloak, browser) = (Keycloak::start(&client), Provider::start());
    let auth = follow_sso_page(&keycloak.url(), "/red", &browser).await;
    assert_eq!(auth["metadata"]["username"], USER);

    let (server, root) = TestServer::dev().await;
    for (path, mode) in [("oidc", "query"), ("form", "form_post")] {
        let config = json!({
            "oidc_discovery_url": keycloak.url(), "oidc_client_id": CLIENT_ID,
            "oidc_response_mode": mode,
        });
        enable_oidc(&root, path, config).await;
        map_group(&root, path).await;
        assert_both_command_lines_log_in(&server, path, &browser);
    }
}
