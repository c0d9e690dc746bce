//! Tests of the auth methods `ldap` and `cert` on real servers, with both command lines and curl.

use std::{
    fs,
    process::{Command, Output},
};

use client::{Client, InitRequest};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{
    authority::{AUTHORITY, Authority, Publisher},
    slapd::{PASSWORD, Slapd},
};

use crate::{
    page::Page,
    support::{INMEM, TestServer, binary, free_address},
};

const BEHIND_PROXY: &str = "x_forwarded_for_authorized_addrs = \"127.0.0.2\"\n\
                            x_forwarded_for_reject_not_present = false\n\
                            x_forwarded_for_reject_not_authorized = false\n\
                            x_forwarded_for_client_cert_header = \"Cert\"\n\
                            x_forwarded_for_client_cert_header_decoders = \"URL,DER\"\n";

/// Returns a folder with the certificate of a server. The file also has the authority.
pub(crate) fn server_folder(ca: &Authority) -> TempDir {
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join("cert.pem"), ca.pem(&["server", "root"])).unwrap();
    fs::write(folder.path().join("key.pem"), ca.read("server.key")).unwrap();
    folder
}

/// Returns the authority `root`, which has issued the certificates `server` and `ada`.
pub(crate) fn authority() -> Authority {
    let ca = Authority::default();
    ca.issue("server", "root", "/CN=server", &["subjectAltName=IP:127.0.0.1"]);
    ca.issue("ada", "root", "/CN=ada", &["-set_serial 7"]);
    ca
}

/// Starts a server with TLS and the auth method `cert`. Returns a client with the root token.
pub(crate) async fn secured(ca: &Authority) -> (TestServer, Client) {
    let server = TestServer::secured(server_folder(ca), INMEM).await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    root.write("sys/auth/cert", &json!({"type": "cert"})).await.unwrap();
    (server, root)
}

/// Sends a write with curl, which presents the certificates in the file `CLIENT.pem`.
pub(crate) fn curl(
    server: &TestServer,
    ca: &Authority,
    client: &str,
    path: &str,
    token: &str,
) -> Value {
    curl_with(server, ca, client, path, &["-H", &format!("X-Vault-Token: {token}")])
}

fn curl_with(
    server: &TestServer,
    ca: &Authority,
    client: &str,
    path: &str,
    flags: &[&str],
) -> Value {
    let mut curl = Command::new("curl");
    curl.args(["-q", "-sS", "--noproxy", "*", "-XPOST", "--cacert", "root.pem"])
        .current_dir(ca.path(""));
    curl.args(["--cert", &format!("{client}.pem"), "--key", &format!("{client}.key")]);
    curl.args(flags).arg(format!("{}/v1/{path}", server.url()));
    let output = curl.output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// Runs `login` of both command lines in a folder, and returns their outputs.
fn log_in(server: &TestServer, ca: &Authority, arguments: &[&str], password: &str) -> [Output; 2] {
    [binary(), "vault".into()].map(|program| {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).current_dir(ca.path(""));
        command.env("HOME", server.folder()).env("VAULT_ADDR", server.url());
        command.env("VAULT_CACERT", "root.pem").env("VAULT_LDAP_PASSWORD", password);
        command.args(["login", "-no-store", "-format=json"]).args(arguments).output().unwrap()
    })
}

fn auth(output: &Output) -> Value {
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["auth"].take()
}

#[tokio::test]
async fn the_command_lines_log_in_with_ldap() {
    let (slapd, (server, root)) = (Slapd::start(), TestServer::dev().await);
    let (mut config, ca) = (slapd.config(), &slapd.authority);
    (config["starttls"], config["certificate"]) = (true.into(), ca.pem(&["root"]).into());
    root.write("sys/auth/ldap", &json!({"type": "ldap"})).await.unwrap();
    root.write("auth/ldap/config", &config).await.unwrap();
    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    for namespace in ["", "team/"] {
        let mount = format!("{namespace}sys/auth/second");
        root.write(&mount, &json!({"type": "ldap"})).await.unwrap();
        root.write(&format!("{namespace}auth/second/config"), &config).await.unwrap();
        let error = root.write("auth/ldap/config/rotate-root", &json!({})).await.unwrap_err();
        assert!(error.to_string().contains("would lock out another mount"), "{error}");
        root.delete(&mount).await.unwrap();
    }
    // Another namespace blocks the rotation only with the password.
    config["bindpass"] = "guess".into();
    root.write("team/sys/auth/second", &json!({"type": "ldap"})).await.unwrap();
    root.write("team/auth/second/config", &config).await.unwrap();
    root.write("auth/ldap/config/rotate-root", &json!({})).await.unwrap();
    root.write("auth/ldap/groups/staff", &json!({"policies": "staff"})).await.unwrap();
    for name in ["username=Ada", r"username=o(d*d,\ #x"] {
        for output in log_in(&server, ca, &["-method=ldap", name], PASSWORD) {
            let auth = auth(&output);
            assert_eq!(auth["policies"], json!(["default", "staff"]));
            let user = server.client(auth["client_token"].as_str());
            user.write("auth/token/renew-self", &json!({})).await.unwrap();
        }
    }
    for text in ["invalid credentials", "invalid credentials", "", "permission denied"] {
        let arguments = ["-method=ldap", "username=bob", "password=wrong"];
        for output in log_in(&server, ca, &arguments, PASSWORD) {
            assert!(String::from_utf8_lossy(&output.stderr).contains(text), "{output:?}");
            assert_eq!(output.status.code(), Some(2));
        }
    }
    let locked = root.read("sys/locked-users").await.unwrap().unwrap();
    assert_eq!(locked.data().unwrap()["total"], 1);
    assert!(!server.log().contains(PASSWORD));
}

#[tokio::test]
async fn the_ldap_example_of_the_manual_works() {
    let (slapd, (server, _)) = (Slapd::start(), TestServer::dev().await);
    Page::read("docs/access/ldap.md")
        .replace("ldaps://ldap.example.org", &slapd.tls_url())
        .replace("ca.pem", &slapd.authority.path("root.pem").display().to_string())
        .replace("dc=example,dc=org", "dc=test")
        .replace("$BIND_PASSWORD", PASSWORD)
        .replace("username=ada", &format!("username=ada password={PASSWORD}"))
        .follow("Connect to OpenLDAP", &server);
}

#[tokio::test]
async fn the_command_lines_log_in_with_a_certificate() {
    let ca = authority();
    let (server, root) = secured(&ca).await;
    for name in ["a", "b"] {
        let role = json!({"certificate": ca.pem(&["root"]), "token_policies": name});
        root.write(&format!("auth/cert/certs/{name}"), &role).await.unwrap();
    }
    let arguments = ["-method=cert", "-client-cert=ada.pem", "-client-key=ada.key", "name=b"];
    let mut holders = Vec::new();
    for output in log_in(&server, &ca, &arguments, "") {
        assert_eq!(auth(&output)["policies"], json!(["b", "default"]));
        holders.push(server.client(auth(&output)["client_token"].as_str()));
    }
    for (deleted, is_valid) in [("a", true), ("b", false)] {
        root.delete(&format!("auth/cert/certs/{deleted}")).await.unwrap();
        for holder in &holders {
            assert_eq!(holder.read("auth/token/lookup-self").await.is_ok(), is_valid, "{deleted}");
        }
    }
    for output in log_in(&server, &ca, &["-method=cert"], "") {
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("no client certificate"),
            "{output:?}"
        );
    }
}

/// Checks logins and renewals through a proxy whose own certificate, `ada`, could log in too.
fn check_proxy(server: &TestServer, ca: &Authority) {
    let send = |from: &str, chain: &[&str], path: &str, token: &Value| {
        let certificate = format!("-HCert: {}", ca.pem(chain).replace('\n', "%0A"));
        let token = format!("-HX-Vault-Token: {}", token.as_str().unwrap_or_default());
        let flags = ["--interface", from, "-HX-Forwarded-For: 127.0.0.2", &certificate, &token];
        curl_with(server, ca, "ada", path, &flags)
    };
    let (login, renew, bob) = ("auth/cert/login", "auth/token/renew-self", ["bob", "middle"]);
    let auth = send("127.0.0.2", &bob, login, &Value::Null)["auth"].take();
    assert_eq!(auth["metadata"]["common_name"], "bob");
    assert_eq!(send("127.0.0.2", &bob, renew, &auth["client_token"])["auth"]["renewable"], true);
    let of_proxy = curl(server, ca, "ada", login, "")["auth"].take();
    for (from, chain) in [("127.0.0.2", &bob[..0]), ("127.0.0.3", &bob[..])] {
        let refusal = send(from, chain, login, &Value::Null).to_string();
        assert!(refusal.contains("no client certificate"), "{refusal}");
        for auth in [&auth, &of_proxy] {
            let refusal = send(from, chain, renew, &auth["client_token"]).to_string();
            assert!(refusal.contains("not matching client identity"), "{refusal}");
        }
    }
}

#[tokio::test]
async fn a_certificate_logs_in_through_a_standby_until_it_is_revoked() {
    let ca = authority();
    let start = async |number: usize, join: &str| {
        let cluster = free_address();
        let text = format!(
            "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"{number}\"\n{join}}}\n\
             cluster_addr = \"https://{cluster}\"\n\
             seal \"static\" {{\n current_key_id = \"1\"\n current_key = \"{}\"\n}}\n",
            "0123456789abcdef".repeat(4)
        );
        let listener = format!(" cluster_address = \"{cluster}\"\n{BEHIND_PROXY}");
        TestServer::secured_with_listener(server_folder(&ca), &text, &listener).await
    };
    let first = start(1, "").await;
    let keys = first.client(None).init(&InitRequest::default()).await.unwrap();
    first.active().await;
    let root = first.client(Some(&keys.root_token));
    root.write("sys/auth/cert", &json!({"type": "cert"})).await.unwrap();
    root.write("auth/cert/certs/r", &json!({"certificate": ca.pem(&["root"])})).await.unwrap();
    // A node without a vote cannot change which node is active.
    let join = format!(
        " retry_join_as_non_voter = true\n retry_join {{\n leader_api_addr = \"{}\"\n \
         leader_ca_cert_file = \"{{folder}}/cert.pem\"\n }}\n",
        first.url()
    );
    let standby = start(2, &join).await;
    let root = standby.client(Some(&keys.root_token));
    standby.until("forward requests", async |_| root.read("sys/mounts").await.is_ok()).await;
    ca.issue("middle", "root", "/CN=middle", &[AUTHORITY]);
    ca.issue("bob", "middle", "/CN=bob", &[]);
    fs::write(ca.path("bob.pem"), ca.pem(&["bob", "middle"])).unwrap();
    let login = curl(&standby, &ca, "bob", "auth/cert/login", "");
    assert_eq!(login["auth"]["metadata"]["common_name"], "bob", "{login}");
    let token = login["auth"]["client_token"].as_str().unwrap();
    assert_eq!(
        curl(&standby, &ca, "bob", "auth/token/renew-self", token)["auth"]["renewable"],
        true
    );
    check_proxy(&first, &ca);
    check_proxy(&standby, &ca);
    ca.record("root", &[], &[ca.serial("middle")]);
    let (publisher, crl) = (Publisher::default(), ca.crl("root", true));
    publisher.answer(move |_| Some(crl.clone().into_bytes()));
    root.write("auth/cert/crls/root", &json!({"url": publisher.url()})).await.unwrap();
    for (path, token) in [("auth/cert/login", ""), ("auth/token/renew-self", token)] {
        assert!(
            curl(&standby, &ca, "bob", path, token)["errors"].to_string().contains("CRL revokes")
        );
    }
}

#[tokio::test]
async fn a_directory_that_hangs_costs_only_its_own_logins() {
    let (slapd, (_server, root)) = (Slapd::start(), TestServer::dev().await);
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (mount, url) in
        [("up", slapd.url()), ("down", format!("ldap://{}", silent.local_addr().unwrap()))]
    {
        let mut config = slapd.config();
        config["url"] = url.into();
        root.write(&format!("sys/auth/{mount}"), &json!({"type": "ldap"})).await.unwrap();
        root.write(&format!("auth/{mount}/config"), &config).await.unwrap();
    }
    // The write of the configuration has made this connection.
    silent.accept().await.unwrap();
    let body = json!({ "password": PASSWORD });
    let meanwhile = async {
        let _connection = silent.accept().await.unwrap();
        root.write("auth/up/login/ada", &body).await.unwrap();
        root.write("auth/down/groups/g", &json!({"policies": "p"})).await.unwrap();
    };
    let (hung, ()) = tokio::join!(root.write("auth/down/login/ada", &body), meanwhile);
    assert_eq!(hung.unwrap_err().status().unwrap().as_u16(), 502);
}

#[tokio::test]
async fn an_ocsp_server_that_hangs_costs_only_the_logins_of_its_role() {
    let (ca, silent) = (authority(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let (server, root) = secured(&ca).await;
    ca.issue("bob", "root", "/CN=bob", &[]);
    for (name, asks) in [("ada", true), ("bob", false)] {
        let role = json!({
            "certificate": ca.pem(&["root"]), "allowed_names": name, "ocsp_enabled": asks,
            "ocsp_servers_override": format!("http://{}", silent.local_addr().unwrap()),
            "ocsp_max_retries": 0,
        });
        root.write(&format!("auth/cert/certs/{name}"), &role).await.unwrap();
    }
    let login = |name: &str| curl(&server, &ca, name, "auth/cert/login", "");
    std::thread::scope(|scope| {
        let hanging = scope.spawn(|| login("ada"));
        let connection = silent.accept().unwrap();
        assert!(login("bob")["auth"].is_object());
        drop(connection);
        assert!(hanging.join().unwrap()["errors"].to_string().contains("OCSP status"));
    });
}
