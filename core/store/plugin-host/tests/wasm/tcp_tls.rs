//! Tests of grants "tcp" with TLS, with a component that uses plain sockets.

use std::{fs, net::Ipv4Addr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use plugin_api::{Op, Storage};
use plugin_host::{GrantTls, PluginSpec, ProviderKind, SandboxGrant, TcpTls, load};
use rustls::{
    SupportedProtocolVersion,
    version::{TLS12, TLS13},
};
use serde_json::json;
use testkit::network::{Partition, can_drop_packets};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use crate::{
    fixtures::{component, op, runtime, spec, storage},
    tls::Authority,
};

type Connection = TlsStream<TcpStream>;

/// Runs `serve` for each connection on a free port, until the test ends. Returns the port.
async fn listen<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> u16
where
    F: Future<Output = std::io::Result<()>> + Send + 'static,
{
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _peer)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    port
}

/// Works like [`listen`] with TLS. The service demands a client certificate.
async fn listen_with_tls<F>(
    acceptor: TlsAcceptor,
    serve: impl Fn(Connection) -> F + Clone + Send + Sync + 'static,
) -> u16
where
    F: Future<Output = std::io::Result<()>> + Send + 'static,
{
    listen(move |stream| {
        let (handshake, serve) = (acceptor.accept(stream), serve.clone());
        async move {
            let connection = handshake.await?;
            serve(connection).await
        }
    })
    .await
}

async fn pong(mut connection: Connection) -> std::io::Result<()> {
    connection.read_exact(&mut [0; 4]).await?;
    connection.write_all(b"pong").await?;
    connection.shutdown().await
}

fn trusting(authority: &Authority) -> TcpTls {
    let files = GrantTls { ca_file: Some(authority.file("ca.pem")), client: authority.client() };
    TcpTls { server_name: None, files }
}

fn grant(name: &str, address: &str, tls: Option<TcpTls>) -> SandboxGrant {
    SandboxGrant::Tcp { name: name.to_owned(), address: address.to_owned(), tls }
}

fn granted(address: &str, tls: TcpTls) -> PluginSpec {
    let grants = vec![grant("db", address, Some(tls))];
    PluginSpec { grants, ..spec(ProviderKind::Storage, &component("dialer.wasm")) }
}

/// Returns the answer of the service, or the message of the call's error.
async fn dial(storage: &Arc<dyn Storage>, key: &str) -> Result<String, String> {
    let entry = storage.get(op(), key).await.map_err(|error| error.message)?;
    Ok(String::from_utf8(entry.unwrap().value.to_vec()).unwrap())
}

async fn call(host: &str, port: u16, tls: TcpTls) -> Result<String, String> {
    let storage = storage(&granted(&format!("{host}:{port}"), tls), &[]).await;
    dial(&storage, &format!("call/db:{port}")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_grant_with_tls_is_encrypted() {
    let authority = Authority::new();
    let secure = listen_with_tls(authority.acceptor(), pong).await;
    let plain = listen(async |mut stream: TcpStream| {
        let mut received = [0; 4];
        stream.read_exact(&mut received).await?;
        stream.write_all(&received).await
    });
    let plain = plain.await;
    let mut spec = granted(&format!("127.0.0.1:{secure}"), trusting(&authority));
    spec.grants.push(grant("plain", &format!("127.0.0.1:{plain}"), None));
    let storage = storage(&spec, &[]).await;
    // An instance has room for 128 resources, so a leak would end this loop.
    for _ in 0..70 {
        assert_eq!(dial(&storage, &format!("call/127.0.0.1:{secure}")).await.unwrap(), "pong");
        assert_eq!(dial(&storage, &format!("call/plain:{plain}")).await.unwrap(), "ping");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_certificate_must_have_the_granted_name() {
    let authority = Authority::new();
    let port = listen_with_tls(authority.acceptor(), pong).await;
    let error = call("localhost", port, trusting(&authority)).await.unwrap_err();
    let want = format!(
        "; TLS to localhost:{port} (grant \"tcp\" \"db\") failed: the certificate is not valid for \
         localhost, but only for 127.0.0.1"
    );
    assert!(error.contains(&want), "{error}");
    let named = TcpTls { server_name: Some("127.0.0.1".to_owned()), ..trusting(&authority) };
    assert_eq!(call("localhost", port, named).await.unwrap(), "pong");
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_name_the_cause() {
    let (authority, other) = (Authority::new(), Authority::new());
    let port = listen_with_tls(authority.acceptor(), pong).await;
    let own = || Some(authority.file("ca.pem"));
    for (ca_file, client, cause) in [
        (None, authority.client(), "the certificate is signed by an unknown authority"),
        (Some(other.file("ca.pem")), authority.client(), "failed: the certificate "),
        (own(), None, "the server requires a client certificate"),
        (own(), other.client(), "our certificate"),
    ] {
        let tls = TcpTls { server_name: None, files: GrantTls { ca_file, client } };
        let error = call("127.0.0.1", port, tls).await.unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_without_tls_gets_no_plaintext() {
    let received = Arc::new(Mutex::new(Vec::<u8>::new()));
    for (answer, cause) in [("-ERR what?\r\n", "does not use TLS"), ("", "during the handshake")] {
        let all = received.clone();
        let port = listen(move |mut stream| {
            let all = all.clone();
            async move {
                let mut bytes = Vec::<u8>::with_capacity(1 << 16);
                stream.read_buf(&mut bytes).await?;
                all.lock().extend(bytes);
                stream.write_all(answer.as_bytes()).await
            }
        });
        let error = call("127.0.0.1", port.await, TcpTls::default()).await.unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
    let received = received.lock();
    assert!(!received.is_empty() && !received.windows(4).any(|bytes| bytes == b"ping"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_service_is_named_in_the_log() {
    testkit::log::record(tracing::level_filters::LevelFilter::WARN);
    let port =
        listen(async |mut stream: TcpStream| stream.read_to_end(&mut Vec::new()).await.map(drop));
    let port = port.await;
    let mut spec = granted(&format!("127.0.0.1:{port}"), TcpTls::default());
    spec.limits.call_time = Duration::from_secs(3);
    dial(&storage(&spec, &[]).await, &format!("call/db:{port}")).await.unwrap_err();
    let line = format!("{port} (grant \"tcp\" \"db\") failed: the other side did not finish");
    assert!(testkit::log::recorded().contains(&line), "{}", testkit::log::recorded());
}

#[tokio::test(flavor = "multi_thread")]
async fn large_transfers_and_half_closed_connections() {
    check_transfers(&TLS12).await;
    check_transfers(&TLS13).await;
}

/// The service answers only after the end of the request, which TLS must pass on. An empty request
/// ends before the handshake.
async fn check_transfers(version: &'static SupportedProtocolVersion) {
    const ANSWER_BYTES_MAX: usize = 1 << 20;
    let authority = Authority::new();
    let port =
        listen_with_tls(authority.acceptor_of(&[version]), async |mut connection: Connection| {
            let mut request = Vec::new();
            connection.read_to_end(&mut request).await?;
            connection
                .write_all(&request.split_off(request.len().saturating_sub(ANSWER_BYTES_MAX)))
                .await?;
            connection.shutdown().await
        });
    let port = port.await;
    let storage = storage(&granted(&format!("127.0.0.1:{port}"), trusting(&authority)), &[]).await;
    for size in [0_usize, 1, 16 << 10, (60 << 10) + 1, 8 << 20] {
        let letters = ('a'..='z').cycle().take(size).skip(size.saturating_sub(ANSWER_BYTES_MAX));
        let answer = dial(&storage, &format!("upload/{size}/db:{port}")).await.unwrap();
        assert!(answer.chars().eq(letters), "{size}: got {} bytes", answer.len());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_request_does_not_arrive_after_a_partition() {
    /// A size between that of the handshake's packets and that of the request.
    const HANDSHAKE_BYTES_MAX: usize = 6000;

    if !can_drop_packets() {
        return;
    }
    let authority = Authority::new();
    let (report, mut reports) = tokio::sync::mpsc::unbounded_channel();
    let port = listen_with_tls(authority.acceptor(), move |mut connection: Connection| {
        let report = report.clone();
        async move {
            let first_byte = tokio::time::timeout(Duration::from_secs(5), connection.read_u8());
            report.send(matches!(first_byte.await, Ok(Ok(_)))).unwrap();
            Ok(())
        }
    });
    let port = port.await;
    let storage = storage(&granted(&format!("127.0.0.1:{port}"), trusting(&authority)), &[]).await;

    let partition = Partition::start_above(port, HANDSHAKE_BYTES_MAX);
    let upload = format!("upload/{}/db:{port}", 2 * HANDSHAKE_BYTES_MAX);
    storage.get(Op::within(Duration::from_secs(2)), &upload).await.unwrap_err();
    partition.end().await;

    let has_arrived = reports.recv().await.unwrap();
    assert!(!has_arrived);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_answer_is_an_error() {
    let authority = Authority::new();
    let port = listen_with_tls(authority.acceptor(), async |mut connection: Connection| {
        connection.read_exact(&mut [0; 4]).await?;
        connection.write_all(b"po").await?;
        connection.flush().await
    });
    let port = port.await;
    let storage = storage(&granted(&format!("127.0.0.1:{port}"), trusting(&authority)), &[]).await;
    // An instance would trap if it kept one of its 128 resources for each failure.
    for round in 0..140 {
        let error = dial(&storage, &format!("call/db:{port}")).await.unwrap_err();
        assert!(!error.contains("the plugin"), "round {round}: {error}");
    }
}

#[tokio::test]
async fn a_reload_notices_renewed_files_and_the_status_shows_the_settings() {
    let (authority, other) = (Authority::new(), Authority::new());
    let spec = granted("db.example.com:6379", trusting(&authority));
    let runtime = runtime(&spec);
    let reload = || crate::fixtures::loads_again(&runtime, &spec);
    assert!(!reload().await);
    fs::copy(other.file("ca.pem"), authority.file("ca.pem")).unwrap();
    assert!(reload().await);
    let shown = json!([{
        "kind": "tcp",
        "name": "db",
        "address": "db.example.com:6379",
        "tls": true,
        "tls_server_name": "db.example.com",
        "ca_file": authority.file("ca.pem"),
        "client_cert_file": authority.file("client.pem"),
    }]);
    assert_eq!(runtime.status().remove(0).get("grants"), Some(&shown));
}

#[test]
fn grants_with_one_address_must_agree_on_tls() {
    let mut spec = granted("localhost:1", TcpTls::default());
    spec.grants.push(grant("same", "LOCALHOST:1", Some(TcpTls::default())));
    load(&spec).unwrap();
    spec.grants.push(grant("plain", "localhost:1", None));
    let error = load(&spec).err().unwrap().to_string();
    assert!(error.contains("\"db\" and \"plain\" lead to the same address"), "{error}");
}

/// Loading connects to nothing.
#[test]
fn refused_grants() {
    let missing = GrantTls { ca_file: Some("/missing/ca.pem".into()), client: None };
    for (address, server_name, files, cause) in [
        ("db.example.com:1", None, missing, "ca_file: /missing/ca.pem: No such file"),
        ("db.example.com:1", Some("a b"), GrantTls::default(), "no certificate can have the name"),
        ("169.254.169.254:443", Some("db"), GrantTls::default(), "link-local or metadata address"),
    ] {
        let tls = TcpTls { server_name: server_name.map(str::to_owned), files };
        let error = load(&granted(address, tls)).err().unwrap().to_string();
        assert!(error.contains("the grant \"tcp\" \"db\" cannot be used: "), "{error}");
        assert!(error.contains(cause), "{cause}: {error}");
    }
}
