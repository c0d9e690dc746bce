//! Tests of what the client sends to proxies, and to a service with HTTP/2.

use std::{io, sync::Arc, time::Duration};

use http::{Method, Request, Response};
use reqwest::{Body, Url};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ClientConfig, RootCertStore, ServerConfig, pki_types::PrivateKeyDer},
    server::TlsStream,
};

use super::{AbortingClient, ClientOptions, SendError};

fn client(proxy: Option<Url>, trusted: RootCertStore) -> AbortingClient {
    let mut tls = ClientConfig::builder().with_root_certificates(trusted).with_no_client_auth();
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];

    AbortingClient::new(ClientOptions {
        addresses: Box::new(|host| Box::pin(async move { crate::lookup(&host, 0).await })),
        proxy: Box::new(move |_| proxy.clone()),
        tls: Arc::new(tls),
        delay_max: Duration::from_secs(60),
        idle_timeout: Duration::from_secs(60),
        idle_max: 1,
    })
}

/// Starts a request through a proxy with this scheme. Returns the proxy's end of the connection.
async fn through_proxy(scheme: &str, url: &str) -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = format!("{scheme}://us%40er:pass@{}", listener.local_addr().unwrap());
    let client = client(Some(Url::parse(&proxy).unwrap()), RootCertStore::empty());

    let request = Request::get(url).body(Body::default()).unwrap();
    tokio::spawn(async move { client.send(request).await.map(drop) });
    listener.accept().await.unwrap().0
}

async fn head(stream: &mut TcpStream) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    head
}

async fn expect(stream: &mut (impl AsyncRead + Unpin), expected: &[u8]) {
    let mut received = vec![0; expected.len()];
    stream.read_exact(&mut received).await.unwrap();
    assert_eq!(received, expected);
}

#[tokio::test]
async fn https_goes_through_a_tunnel() {
    let mut proxy = through_proxy("http", "https://service.invalid/a").await;
    let head = head(&mut proxy).await;
    assert!(head.starts_with("CONNECT service.invalid:443 "), "{head}");
    assert!(head.contains("Basic dXNAZXI6cGFzcw=="), "{head}");

    // A TLS handshake begins with a record of the type 22.
    proxy.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
    expect(&mut proxy, &[22]).await;
}

#[tokio::test]
async fn a_socks_proxy_gets_the_login_and_the_name() {
    let mut proxy = through_proxy("socks5h", "http://service.invalid/a").await;
    expect(&mut proxy, b"\x05\x01\x02").await;
    proxy.write_all(b"\x05\x02").await.unwrap();

    expect(&mut proxy, b"\x01\x05us@er\x04pass").await;
    proxy.write_all(b"\x01\x00").await.unwrap();

    expect(&mut proxy, b"\x05\x01\x00\x03\x0fservice.invalid\x00\x50").await;
    proxy.write_all(b"\x05\x00\x00\x01\x00\x00\x00\x00\x00\x00").await.unwrap();

    let head = head(&mut proxy).await;
    assert!(head.starts_with("GET /a ") && !head.contains("Basic"), "{head}");
}

/// A service that speaks only HTTP/2, and a client that trusts it.
struct Http2 {
    listener: TcpListener,
    acceptor: TlsAcceptor,
    client: AbortingClient,
}

impl Http2 {
    async fn start() -> Self {
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let mut trusted = RootCertStore::empty();
        trusted.add(own.cert.der().clone()).unwrap();

        let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
        let tls = ServerConfig::builder().with_no_client_auth();
        let mut tls = tls.with_single_cert(vec![own.cert.der().clone()], key).unwrap();
        tls.alpn_protocols = vec![b"h2".to_vec()];

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self { listener, acceptor: TlsAcceptor::from(Arc::new(tls)), client: client(None, trusted) }
    }

    fn send(&self, method: Method) -> JoinHandle<Result<(), SendError>> {
        let url = format!("https://{}/", self.listener.local_addr().unwrap());
        let request = Request::builder().method(method).uri(url).body(Body::from("body!")).unwrap();

        let client = self.client.clone();
        tokio::spawn(async move { client.send(request).await.map(drop) })
    }

    async fn accept(&self) -> TlsStream<TcpStream> {
        let (stream, _) = self.listener.accept().await.unwrap();
        self.acceptor.accept(stream).await.unwrap()
    }
}

#[tokio::test]
async fn an_abandoned_write_resets_a_connection_with_http_2() {
    let http_2 = Http2::start().await;
    let sending = http_2.send(Method::PUT);

    let mut service = http_2.accept().await;
    expect(&mut service, b"PRI * HTTP/2.0").await;
    let mut frames = Vec::new();
    while !frames.ends_with(b"body!") {
        frames.push(service.read_u8().await.unwrap());
    }

    sending.abort();
    let error = service.read_to_end(&mut frames).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn a_refused_write_or_an_abandoned_read_spares_the_other_requests() {
    for method in [Method::PUT, Method::GET] {
        let http_2 = Http2::start().await;
        let first = http_2.send(Method::PUT);
        let mut service = h2::server::handshake(http_2.accept().await).await.unwrap();
        let (_first_request, mut first_reply) = service.accept().await.unwrap().unwrap();

        let second = http_2.send(method.clone());
        let (_second_request, mut second_reply) = service.accept().await.unwrap().unwrap();
        tokio::spawn(async move { while service.accept().await.is_some() {} });

        if method == Method::PUT {
            second_reply.send_reset(h2::Reason::REFUSED_STREAM);
            assert!(matches!(second.await.unwrap(), Err(SendError::Refused(_))));
        } else {
            second.abort();
            second.await.unwrap_err();
        }

        first_reply.send_response(Response::new(()), true).unwrap();
        first.await.unwrap().unwrap();
    }
}
