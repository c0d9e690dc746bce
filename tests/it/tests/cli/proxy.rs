//! Tests of the variables that name a proxy, for the CLI and for joins.

use std::{fs, process::Command, sync::Arc};

use client::InitRequest;
use rustls::{ServerConfig, crypto::aws_lc_rs};
use tempfile::TempDir;
use testkit::{forward_proxy::ForwardProxy, network};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

use super::{Terminal, describe};
use crate::support::{TestServer, Variables, free_address};

const HOST: &str = "a.corp.test";
/// An address of the test's namespace that needs an entry in `NO_PROXY`.
const REMOTE: &str = "192.0.2.1";
const TLS_NAME: &str = "certified.invalid";

/// Works like [`network::is_isolated`], and gives [`HOST`] this address in the namespace.
fn is_isolated(address: &str) -> bool {
    if !network::is_isolated() {
        return false;
    }

    let script = format!(
        "PATH=$PATH:/usr/sbin; ip address add {REMOTE} dev lo; hosts=$(mktemp)
         echo {address} {HOST} > $hosts; mount --bind $hosts /etc/hosts; rm $hosts"
    );
    assert!(Command::new("sh").args(["-ec", &script]).status().unwrap().success());
    true
}

fn port(server: &TestServer) -> &str {
    server.address().rsplit_once(':').unwrap().1
}

/// Starts Raft nodes that share a certificate and a seal.
struct Nodes(rcgen::CertifiedKey<rcgen::KeyPair>);

impl Nodes {
    fn new() -> Self {
        let names = [HOST, TLS_NAME, REMOTE, "127.0.0.1"].map(str::to_owned);
        Self(rcgen::generate_simple_self_signed(names).unwrap())
    }

    async fn start(
        &self,
        id: &str,
        address: String,
        join: &str,
        variables: Variables,
    ) -> TestServer {
        let folder = TempDir::new().unwrap();
        fs::write(folder.path().join("cert.pem"), self.0.cert.pem()).unwrap();
        fs::write(folder.path().join("key.pem"), self.0.signing_key.serialize_pem()).unwrap();

        let cluster = free_address();
        let join = match join {
            "" => String::new(),
            _ => {
                format!("retry_join {{\n{join}\nleader_ca_cert_file = \"{{folder}}/cert.pem\"\n}}")
            }
        };
        let text = format!(
            "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"{id}\"\n{join}\n}}\n\
             cluster_addr = \"https://{cluster}\"\n\
             seal \"static\" {{\n current_key_id = \"1\"\n current_key = \"{}\"\n}}\n",
            "0123456789abcdef".repeat(4)
        );
        let listener = format!(" cluster_address = \"{cluster}\"\n");
        let server = TestServer::launch_secured(folder, address, &text, &listener, variables);
        server.ready().await;
        server
    }

    async fn start_first(&self, address: String) -> TestServer {
        let server = self.start("first", address, "", Variables::new()).await;
        server.client(None).init(&InitRequest::default()).await.unwrap();
        server.active().await;
        server
    }

    /// Puts TLS in front of a proxy, and returns the new address.
    async fn secure(&self, proxy: &ForwardProxy) -> String {
        let key = self.0.signing_key.serialize_der().try_into().unwrap();
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = config.with_single_cert(vec![self.0.cert.der().clone()], key).unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let inner = proxy.address();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let accepting = acceptor.accept(client);
                tokio::spawn(async move {
                    let mut proxy = TcpStream::connect(inner).await?;
                    copy_bidirectional(&mut accepting.await?, &mut proxy).await
                });
            }
        });
        address
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cli_follows_the_rules_of_the_seals() {
    if !is_isolated("127.0.0.1") {
        return;
    }

    let (server, _root) = TestServer::dev().await;
    let proxy = ForwardProxy::start();
    let port = port(&server);

    for (host, variables, is_proxied) in [
        (HOST, "HTTP_PROXY=@", true),
        (HOST, "ALL_PROXY=socks5://@", true),
        (HOST, "HTTPS_PROXY=@", false),
        (HOST, "HTTP_PROXY=@ NO_PROXY=*.corp.test", false),
        (HOST, &format!("HTTP_PROXY=@ NO_PROXY={HOST}:{port}"), false),
        (HOST, &format!("HTTP_PROXY=@ NO_PROXY={HOST}:1"), true),
        (HOST, "HTTP_PROXY=@ REQUEST_METHOD=GET", false),
        (HOST, "HTTP_PROXY=@ HTTPS_PROXY=ftp://invalid", true),
        ("127.0.0.1", "HTTP_PROXY=@", false),
        ("127.0.0.1", "VAULT_PROXY_ADDR=socks5://@ NO_PROXY=*", true),
    ] {
        let variables = variables.replace('@', &proxy.address().to_string());
        let terminal = Terminal::new(&format!("http://{host}:{port}"), "root");
        terminal.output(&format!("{variables} token lookup"));

        let target = proxy.take().pop().map(|passage| passage.target);
        assert_eq!(target, is_proxied.then(|| format!("{host}:{port}")), "{variables}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tls_server_name_changes_only_the_handshake() {
    if !is_isolated("127.0.0.1") {
        return;
    }

    let nodes = Nodes::new();
    let server = nodes.start_first(free_address()).await;
    let proxy = ForwardProxy::start();
    let plain = proxy.address().to_string();
    let secured = nodes.secure(&proxy).await;

    let target = format!("{HOST}:{}", port(&server));
    let terminal = Terminal::new(&format!("https://{target}"), "");
    terminal.write("ca.pem", nodes.0.cert.pem());
    let status = |variables: &str, name: &str| {
        terminal.run(&format!("{variables} status -ca-cert=ca.pem -tls-server-name={name}"), "")
    };

    for (scheme, address) in [("http", &plain), ("socks5", &plain), ("https", &secured)] {
        let variable = format!("HTTPS_PROXY={scheme}://me:p%40ss@{address}");
        for (name, sni) in [("", HOST), (TLS_NAME, TLS_NAME), ("127.0.0.1", HOST)] {
            let output = status(&variable, name);
            assert!(output.status.success(), "{scheme} {name}\n{}", describe(&output));

            let passage = proxy.take().pop().unwrap();
            assert_eq!([&*passage.target, &*passage.login], [&*target, "me:p@ss"]);
            assert!(passage.opening.contains(sni), "{scheme} {name}");
        }

        assert!(!status(&variable, "other.invalid").status.success());
        proxy.take();
        assert!(status(&format!("{variable} NO_PROXY={HOST}"), TLS_NAME).status.success());
        assert!(proxy.take().is_empty());
    }

    for name in ["", TLS_NAME] {
        let output = status(&format!("HTTPS_PROXY={}", free_address()), name);
        assert!(describe(&output).contains("check the proxy 127.0.0.1"), "{}", describe(&output));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_follows_the_rules_of_the_seals() {
    if !is_isolated("127.0.0.1") {
        return;
    }

    let nodes = Nodes::new();
    let first = nodes.start_first(free_address()).await;
    let port = port(&first);
    let by_url = format!("leader_api_addr = \"https://{HOST}:{port}\"");
    let by_name = format!("{by_url}\nleader_tls_servername = \"{TLS_NAME}\"");

    let mut members = Vec::new();
    for (id, join, exceptions) in [("direct", &by_url, "*.corp.test"), ("named", &by_name, "")] {
        let proxy = ForwardProxy::start();
        let url = format!("http://{}", proxy.address());
        let variables = vec![("HTTPS_PROXY", url), ("NO_PROXY", exceptions.to_owned())];
        let node = nodes.start(id, free_address(), join, variables).await;
        node.until("join", async |it| it.seal_status().await.is_ok_and(|it| !it.sealed)).await;

        assert_eq!(proxy.take().is_empty(), id == "direct", "{id}");
        members.push(node);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_exception_for_a_name_covers_the_addresses_that_auto_join_finds() {
    if !is_isolated(REMOTE) {
        return;
    }

    let nodes = Nodes::new();
    let _first = nodes.start_first(format!("{REMOTE}:8200")).await;
    let variables = vec![("HTTPS_PROXY", free_address()), ("NO_PROXY", ".corp.test".to_owned())];

    let join = format!("auto_join = \"{HOST}\"");
    let node = nodes.start("second", free_address(), &join, variables).await;
    node.until("join", async |it| it.seal_status().await.is_ok_and(|it| !it.sealed)).await;
}
