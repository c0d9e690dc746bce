//! Tests of the ACME server with certbot and lego.
//!
//! Each client runs in a network namespace, where port 80 is free and no other machine exists.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    process::Command,
};

use client::{ApiRequest, Client};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{dns::DnsServer, network::is_isolated};
use tokio::net::TcpListener;

use crate::{page::Page, support::TestServer};

/// The part of each command of certbot that names the server and the folders.
const CERTBOT: &str = "certbot -n --server $DIRECTORY --config-dir c --work-dir c --logs-dir c";
pub(crate) const LEGO: &str = "lego --server $DIRECTORY --accept-tos --email a@example.com";

/// A server with ACME in the mount `pki`, its DNS server, and a folder for clients.
pub(crate) struct Site {
    server: TestServer,
    pub(crate) root: Client,
    dns: DnsServer,
    home: TempDir,
}

impl Site {
    /// Starts the servers. The name `web.test` has the address 127.0.0.1.
    pub(crate) async fn start() -> Self {
        let (server, root) = TestServer::dev().await;
        Self::on(server, root).await
    }

    /// Sets up a server that is running already.
    pub(crate) async fn on(server: TestServer, root: Client) -> Self {
        let dns = DnsServer::start();
        dns.set("web.test", "A 127.0.0.1");
        let settings = json!({
            "enabled": true, "dns_resolver": dns.address().to_string(),
            "challenge_permitted_ip_ranges": "127.0.0.1",
        });
        mount(&server, &root).await;
        root.write("pki/config/acme", &settings).await.unwrap();
        Self { server, root, dns, home: TempDir::new().unwrap() }
    }

    fn command(&self, script: &str) -> Command {
        let mut shell = Command::new("bash");
        shell.args(["-ec", &format!("exec 2>&1\n{script}")]).current_dir(self.home.path());
        shell.env_clear().env("HOME", self.home.path()).env("PATH", std::env::var("PATH").unwrap());
        shell.env("DIRECTORY", format!("{}/v1/pki/acme/directory", self.server.url()));
        shell.env("DNS", self.dns.address().to_string()).env("RECORDS", self.dns.folder());
        shell
    }

    /// Runs a script that must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        let output = self.command(script).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success(), "{script}: {printed}");
        printed
    }

    /// Checks that the certificate in a file is valid for a server, and that the CRL names it.
    async fn assert_valid_but_revoked(&self, file: &str, name: &str) {
        for (path, file) in [("pki/cert/ca", "ca.pem"), ("pki/cert/crl", "crl.pem")] {
            let pem = read(&self.root, ApiRequest::get(path)).await["certificate"].take();
            fs::write(self.home.path().join(file), pem.as_str().unwrap()).unwrap();
        }
        let verify =
            format!("openssl verify -trusted ca.pem -purpose sslserver -verify_hostname {name}");
        self.run(&format!("{verify} {file}"));
        let printed = self.run(&format!("! {verify} -crl_check -CRLfile crl.pem {file}"));
        assert!(printed.contains("certificate revoked"), "{printed}");
    }
}

async fn mount(server: &TestServer, root: &Client) {
    let config = json!({"allowed_response_headers": ["Replay-Nonce", "Link", "Location"]});
    for (path, body) in [
        ("sys/mounts/pki", json!({"type": "pki", "config": config})),
        ("pki/root/generate/internal", json!({"common_name": "Root", "key_type": "ec"})),
        ("pki/config/cluster", json!({"path": format!("{}/v1/pki", server.url())})),
    ] {
        root.write(path, &body).await.unwrap();
    }
}

async fn read(root: &Client, request: ApiRequest) -> Value {
    let reply = root.send(&request).await.unwrap().check().unwrap();
    reply.json.unwrap()["data"].take()
}

#[tokio::test]
async fn the_walk_through_works_with_certbot_and_lego() {
    if !is_isolated() {
        return;
    }
    let ((server, _), dns) = (TestServer::dev().await, DnsServer::start());
    dns.set("web.example.com", "A 127.0.0.1");
    dns.set("mail.example.com", "A 127.0.0.1");
    let page =
        Page::read("docs/secrets/acme.md").replace("10.0.0.2:53", &dns.address().to_string());
    let page = page.replace("10.0.0.0/8", "127.0.0.0/8");
    let sections =
        ["Enable ACME", "Get a certificate with certbot", "Require external account binding (EAB)"];
    crate::page::run(&sections.map(|heading| page.steps(heading)).concat(), &server);
}

#[tokio::test]
async fn certbot_gets_a_wildcard_by_dns_and_revokes_it() {
    if !is_isolated() {
        return;
    }
    let site = Site::start().await;
    let hook =
        r#"sh -c "echo TXT $CERTBOT_VALIDATION >> $RECORDS/_acme-challenge.$CERTBOT_DOMAIN""#;
    site.run(&format!(
        "{CERTBOT} certonly --agree-tos -m a@example.com --no-eff-email --manual \
         --preferred-challenges dns --manual-auth-hook '{hook}' -d a.test -d '*.a.test'\n\
         {CERTBOT} revoke --cert-name a.test --no-delete-after-revoke"
    ));
    site.assert_valid_but_revoked("c/live/a.test/cert.pem", "www.a.test").await;
}

#[tokio::test]
async fn lego_gets_a_wildcard_by_dns_renews_it_and_revokes_it() {
    if !is_isolated() {
        return;
    }
    let site = Site::start().await;
    let hook = site.home.path().join("hook");
    fs::write(&hook, "#!/bin/sh\necho \"TXT $3\" > \"$RECORDS/${2%.}\"\n").unwrap();
    fs::set_permissions(&hook, Permissions::from_mode(0o755)).unwrap();
    let lego = format!("{LEGO} --dns exec --dns.resolvers $DNS --dns.disable-cp -d '*.a.test'");
    site.run(&format!(
        "export EXEC_PATH=./hook EXEC_POLLING_INTERVAL=0\n{lego} run\n\
         {lego} renew --days 99 --no-random-sleep\n{lego} revoke --keep"
    ));
    site.assert_valid_but_revoked(".lego/certificates/_.a.test.crt", "www.a.test").await;
    let stored = read(&site.root, ApiRequest::list("pki/certs")).await;
    assert_eq!(stored["keys"].as_array().unwrap().len(), 3, "the root and two certificates");
}

#[tokio::test]
async fn a_web_server_that_hangs_delays_only_its_own_challenge() {
    if !is_isolated() {
        return;
    }
    let (site, silent) = (Site::start().await, TcpListener::bind("127.0.0.1:80").await.unwrap());
    site.root
        .write("pki/roles/a", &json!({"allow_any_name": true, "key_type": "ec"}))
        .await
        .unwrap();
    let mut lego = site.command(&format!("{LEGO} --http --http.webroot . -d web.test run"));
    let mut lego = tokio::task::spawn_blocking(move || lego.output().unwrap());
    let connection = tokio::select! {
        accepted = silent.accept() => accepted.unwrap(),
        output = &mut lego => panic!("lego has ended: {output:?}"),
    };
    site.root.write("pki/issue/a", &json!({"common_name": "a.test", "ttl": "1h"})).await.unwrap();
    drop(connection);
    let printed = String::from_utf8(lego.await.unwrap().stdout).unwrap();
    // After the time limit of the challenge, the text would be another one.
    assert!(
        printed.contains("error:connection :: the request to http://web.test failed"),
        "{printed}"
    );
}

#[tokio::test]
async fn the_environment_can_demand_external_account_binding() {
    let variables = vec![("VAULT_DISABLE_PUBLIC_ACME", "true".to_owned())];
    let (server, root) = TestServer::dev_with(variables).await;
    mount(&server, &root).await;
    let refused = root.write("pki/config/acme", &json!({"enabled": true})).await.unwrap_err();
    assert!(refused.to_string().contains("set eab_policy to always-required"), "{refused}");
    let settings = json!({"enabled": true, "eab_policy": "always-required"});
    root.write("pki/config/acme", &settings).await.unwrap();
}
