//! Tests of the handshake with nodes, attackers, and programs that are not nodes.

use std::{sync::Arc, time::Duration};

use crypto::Secret;
use rustls::{ClientConfig, RootCertStore, ServerConfig, crypto::aws_lc_rs};
use rustls_pki_types::ServerName;
use testkit::network::{HostName, is_isolated};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    join,
    net::{TcpListener, TcpStream},
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{Client, ServerKeys, accept, connect, connect_to_peer};
use crate::{AcceptError, ClusterSecret, ConnectError, Stream};

const TIMEOUT: Duration = Duration::from_secs(10);
const SHORT: Duration = Duration::from_millis(100);

fn secret(byte: u8) -> ClusterSecret {
    ClusterSecret::new(&Secret::new([byte; 32])).unwrap()
}

async fn bind() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

async fn accept_within(
    timeout: Duration,
    listener: &TcpListener,
    secret: &ClusterSecret,
) -> Result<Stream, AcceptError> {
    let (tcp, address) = listener.accept().await.unwrap();
    let keys =
        ServerKeys { secret: Some(secret.clone()), peer: None, unseal: None, has_links: false };
    match accept(tcp, address, keys, timeout).await? {
        Some(Client::Member(stream)) => Ok(stream),
        _ => panic!("the client is no member"),
    }
}

async fn accept_one(listener: &TcpListener, secret: &ClusterSecret) -> Result<Stream, AcceptError> {
    accept_within(TIMEOUT, listener, secret).await
}

/// Tries a cluster handshake with a server that handles one connection with `serve`. Returns the
/// client's error.
async fn connect_error<F: Future>(serve: impl FnOnce(TcpStream) -> F) -> ConnectError {
    let (listener, address) = bind().await;
    let server = async { serve(listener.accept().await.unwrap().0).await };
    let node = secret(1);
    let (connected, _) = join!(connect(&address, &node, TIMEOUT), server);
    let error = connected.unwrap_err();
    assert!(error.to_string().contains(&address), "{error}");
    error
}

/// Lets a client connect to a node, and returns the error with which the node refuses the
/// handshake.
async fn accept_error<F: Future>(client: impl FnOnce(TcpStream) -> F) -> AcceptError {
    let (listener, address) = bind().await;
    let client = async { client(TcpStream::connect(address).await.unwrap()).await };
    let node = secret(1);
    join!(accept_one(&listener, &node), client).0.unwrap_err()
}

fn name() -> ServerName<'static> {
    ServerName::try_from("node").unwrap()
}

#[tokio::test]
async fn nodes_of_a_cluster_connect() {
    let (listener, address) = bind().await;
    // Each node creates its own TLS key.
    let (one, other) = (secret(1), secret(1));
    let (client, server) = join!(connect(&address, &one, TIMEOUT), accept_one(&listener, &other));
    let (mut client, mut server) = (client.unwrap(), server.unwrap());
    assert_eq!(client.peer_address().to_string(), address);
    client.write_all(b"hello").await.unwrap();
    client.flush().await.unwrap();
    let mut received = [0; 5];
    server.read_exact(&mut received).await.unwrap();
    assert_eq!(&received, b"hello");
}

#[tokio::test]
async fn a_node_of_another_cluster_is_refused() {
    let (listener, address) = bind().await;
    let (one, other) = (secret(1), secret(2));
    let (client, server) = join!(connect(&address, &one, TIMEOUT), accept_one(&listener, &other));
    assert!(matches!(client, Err(ConnectError::OtherCluster { .. })), "{client:?}");
    assert!(matches!(server, Err(AcceptError::OtherCluster { .. })), "{server:?}");
}

/// Checks that the cluster handshake fails if an attacker decrypts the connection and relays all
/// messages over a second TLS session.
#[tokio::test]
async fn a_relay_between_two_tls_sessions_is_refused() {
    let (listener, address) = bind().await;
    let attacker = secret(9);
    let relay = async |client| {
        let acceptor = TlsAcceptor::from(Arc::clone(&attacker.key.server));
        let mut client = acceptor.accept(client).await.unwrap();
        let node = TcpStream::connect(address).await.unwrap();
        let mut node = attacker.key.connector.connect(name(), node).await.unwrap();
        // Ends with an error, because the client closes the connection without a notice.
        let _ = copy_bidirectional(&mut client, &mut node).await;
    };
    let node = secret(1);
    let (client, server) = join!(connect_error(relay), accept_one(&listener, &node));
    assert!(matches!(client, ConnectError::OtherCluster { .. }), "{client:?}");
    assert!(matches!(server, Err(AcceptError::OtherCluster { .. })), "{server:?}");
}

#[tokio::test]
async fn a_client_that_returns_the_proof_of_the_server_is_refused() {
    let attacker = secret(9);
    let error = accept_error(async |tcp| {
        let mut tls = attacker.key.connector.connect(name(), tcp).await.unwrap();
        let mut proof = [0; 32];
        tls.read_exact(&mut proof).await.unwrap();
        tls.write_all(&proof).await.unwrap();
        tls.flush().await.unwrap();
        tls.read(&mut proof).await
    });
    let error = error.await;
    assert!(matches!(error, AcceptError::OtherCluster { .. }), "{error:?}");
}

#[tokio::test]
async fn a_node_that_stops_during_the_handshake_is_not_of_another_cluster() {
    let node = secret(1);
    let error = accept_error(async |tcp| {
        let mut tls = node.key.connector.connect(name(), tcp).await.unwrap();
        tls.read_exact(&mut [0; 32]).await
    });
    let error = error.await;
    assert!(matches!(error, AcceptError::Closed { .. }), "{error:?}");
}

#[tokio::test]
async fn silent_peers_time_out() {
    let (listener, address) = bind().await;
    let node = secret(1);
    let connected = connect(&address, &node, SHORT).await;
    assert!(matches!(connected, Err(ConnectError::Timeout { .. })), "{connected:?}");

    let _silent = TcpStream::connect(&address).await.unwrap();
    let accepted = accept_within(SHORT, &listener, &node).await;
    // The first client has closed its connection.
    assert!(matches!(accepted, Err(AcceptError::Closed { .. })), "{accepted:?}");
    let accepted = accept_within(SHORT, &listener, &node).await;
    assert!(matches!(accepted, Err(AcceptError::Timeout { .. })), "{accepted:?}");
}

/// Returns the TLS configuration of an API listener.
fn api_server() -> Arc<ServerConfig> {
    let made = rcgen::generate_simple_self_signed(Vec::new()).unwrap();
    let mut config = ServerConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.into()], made.signing_key.into())
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Arc::new(config)
}

/// Returns the TLS configuration of a client of the API.
fn api_client(protocols: Vec<Vec<u8>>) -> Arc<ClientConfig> {
    let mut config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    config.alpn_protocols = protocols;
    Arc::new(config)
}

#[tokio::test]
async fn clients_that_are_not_nodes_are_refused() {
    let request = b"GET /v1/sys/health HTTP/1.1\r\nHost: node\r\n\r\n";
    let error = accept_error(async |mut tcp: TcpStream| {
        tcp.write_all(request).await.unwrap();
        tcp.read(&mut [0; 4096]).await
    });
    let error = error.await;
    assert!(matches!(error, AcceptError::NoNode { .. }), "{error:?}");

    // A browser, and a program that names no protocol.
    for protocols in [vec![b"h2".to_vec()], Vec::new()] {
        let connector = TlsConnector::from(api_client(protocols));
        let error = accept_error(async |tcp| connector.connect(name(), tcp).await).await;
        assert!(matches!(error, AcceptError::NoNode { .. }), "{error:?}");
    }

    let error = accept_error(async |tcp| drop(tcp)).await;
    assert!(matches!(error, AcceptError::Closed { .. }), "{error:?}");
}

#[tokio::test]
async fn errors_name_a_port_that_is_not_a_cluster_port() {
    let error = connect_error(async |mut tcp: TcpStream| {
        let _ = tcp.read(&mut [0; 4096]).await;
        tcp.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await
    });
    let error = error.await;
    assert!(matches!(error, ConnectError::NoTls { .. }), "{error:?}");

    // A listener of the API with TLS.
    let error = connect_error(async |tcp| TlsAcceptor::from(api_server()).accept(tcp).await).await;
    assert!(matches!(error, ConnectError::OtherProtocol { .. }), "{error:?}");

    let (listener, address) = bind().await;
    drop(listener);
    let error = connect(&address, &secret(1), TIMEOUT).await.unwrap_err();
    assert!(matches!(error, ConnectError::Unreachable { .. }), "{error:?}");
}

#[tokio::test]
async fn only_a_storage_keeps_the_addresses_of_a_missing_name() {
    if !is_isolated() {
        return;
    }
    let (listener, address) = bind().await;
    let address = address.replace("127.0.0.1", "node.test");
    let node = secret(1);
    let name = HostName::publish("node.test");
    dial::lookup("node.test", 0).await.unwrap();

    drop(name);
    let error = connect(&address, &node, TIMEOUT).await.unwrap_err();
    assert!(matches!(error, ConnectError::Unreachable { .. }), "{error}");
    tokio::select! {
        _ = listener.accept() => (),
        connected = connect_to_peer(&address, &node.key, TIMEOUT) => panic!("{:?}", connected.err()),
    }
}
