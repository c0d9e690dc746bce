//! Tests of the HTTP client for engines, with servers on loopback.

use std::{sync::Arc, time::Duration};

use rustls::{ServerConfig, crypto::aws_lc_rs};
use sdk::{
    Code,
    http::{self, Client, Limits, Request, Response, Settings},
};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

/// Starts a server, and returns its port. The path of a request chooses the response.
async fn serve(tls: Option<TlsAcceptor>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let tls = tls.clone();
            tokio::spawn(async move {
                match tls {
                    Some(tls) => answer(tls.accept(stream).await.ok()?).await,
                    None => answer(stream).await,
                }
            });
        }
    });
    port
}

async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<()> {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut head).await.ok()? > 2 {}
    let target = head.split(' ').nth(1)?;
    let rest = match target.split_once('?').unwrap_or((target, "")) {
        ("/redirect", to) => format!("location: {to}\r\n\r\n"),
        ("/bytes", count) => format!("\r\n{}", "x".repeat(count.parse().ok()?)),
        ("/stall", _) => "content-length: 9\r\n\r\nx".to_owned(),
        ("/close", _) => return None,
        _ => format!("\r\n{head}"),
    };
    let status = if rest.starts_with("location") { "307 Moved" } else { "200 OK" };
    let response = format!("HTTP/1.1 {status}\r\nconnection: close\r\n{rest}");
    stream.write_all(response.as_bytes()).await.ok()?;
    if target.starts_with("/stall") {
        stream.read_line(&mut String::new()).await.ok()?;
    }
    stream.shutdown().await.ok()
}

fn client(limits: Limits) -> Client {
    Client::new(&Settings { limits, ..Settings::default() }).unwrap()
}

#[tokio::test]
async fn a_mount_trusts_its_own_authorities() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let key = made.signing_key.serialize_der().try_into().unwrap();
    let config = config.with_single_cert(vec![made.cert.der().clone()], key).unwrap();
    let url = format!("https://127.0.0.1:{}/a", serve(Some(Arc::new(config).into())).await);
    let trusting = Client::new(&Settings { ca_pem: &made.cert.pem(), ..Settings::default() });
    let request = Request::delete(&url).header("x-a", "b").body("").unwrap();
    let trusting = trusting.unwrap();
    let plain = format!("http://127.0.0.1:{}", serve(None).await);
    let upgrade = trusting.get_public(&format!("{plain}/redirect?{url}")).await.unwrap_err();
    for error in [upgrade, trusting.get(&plain).await.unwrap_err()] {
        assert!(error.public.contains("the CA certificate asks for TLS"), "{error}");
    }
    let downgrade = url.replace("/a", &format!("/redirect?{plain}/a"));
    let downgrade = trusting.get_public(&downgrade).await.unwrap();
    assert_eq!(downgrade.status(), 307);
    let body = trusting.send(request).await.unwrap().into_body();
    let text = String::from_utf8_lossy(&body);
    assert!(text.starts_with("DELETE /a ") && text.contains("x-a: b"), "{text}");
    let error = client(Limits::default()).get(&url).await.unwrap_err();
    assert_eq!(error.code, Code::Upstream);
    assert!(error.public.contains("certificate"), "{error}");
}

#[tokio::test]
async fn errors_name_the_cause_and_no_secret() {
    let host = format!("127.0.0.1:{}", serve(None).await);
    let small = Limits { response_bytes_max: 100, ..Limits::default() };
    let hasty = Limits { timeout: Duration::from_millis(200), ..small };
    let whole = client(small).get(&format!("http://{host}/bytes?100")).await.unwrap();
    assert_eq!(whole.body().len(), 100);
    for (limits, path, cause) in [
        (small, "bytes?101", "has more than 100 bytes; check"),
        (hasty, "stall?hunter2", "did not answer within 200ms; check"),
        (small, "close?hunter2", "failed: connection closed"),
    ] {
        let url = format!("http://me:hunter2@{host}/{path}");
        let error = client(limits).get(&url).await.unwrap_err();
        let text = error.with_cause();
        assert_eq!(error.code, Code::Upstream);
        assert!(
            text.contains(cause) && text.contains(&host) && !text.contains("hunter2"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn redirects_are_limited_and_stay_at_their_origin() {
    let (port, other) = (serve(None).await, serve(None).await);
    let elsewhere = format!("http://127.0.0.1:{other}/a");
    for (redirects_max, to, status) in
        [(0, "/a", 307), (1, "/a", 200), (1, "/redirect?/a", 307), (5, &elsewhere, 307)]
    {
        let client = client(Limits { redirects_max, ..Limits::default() });
        let got = client.get(&format!("http://127.0.0.1:{port}/redirect?{to}")).await.unwrap();
        assert_eq!(got.status(), status, "{redirects_max} {to}");
    }
}

#[tokio::test]
async fn a_proxy_gets_the_request() {
    let proxy = format!("http://127.0.0.1:{}", serve(None).await);
    let client = Client::new(&Settings { proxy: &proxy, ..Settings::default() }).unwrap();
    // Names below `localhost` stand for loopback, but only `localhost` itself skips the proxy.
    let url = format!("http://service.localhost:{}/a", serve(None).await);
    assert!(client.get(&url).await.unwrap().body().starts_with(format!("GET {url} ").as_bytes()));
}

#[tokio::test]
async fn wrong_settings_are_invalid_requests() {
    let none = Settings::default();
    for (settings, text) in [
        (Settings { ca_pem: "hunter2", ..none }, "CA certificates"),
        (Settings { key_pem: "hunter2", ..none }, "client certificate"),
        (Settings { proxy: "ftp://me:hunter2@localhost", ..none }, "the proxy must be"),
    ] {
        let error = Client::new(&settings).err().unwrap();
        assert_eq!(error.code, Code::InvalidRequest);
        assert!(error.public.contains(text) && !error.public.contains("hunter2"), "{error}");
    }
    for url in ["", "/a", "ftp://localhost/a"] {
        let error = client(Limits::default()).get(url).await.unwrap_err();
        assert_eq!(error.code, Code::InvalidRequest, "{url}");
    }
}

#[test]
fn json_errors_do_not_quote_the_body() {
    let parse = |status: u16, body: &'static str| {
        let response = Response::builder().status(status).body(body.into()).unwrap();
        http::json::<u8>("the directory", &response)
    };
    assert_eq!(parse(200, "7").unwrap(), 7);
    for (status, text) in [(200, "expected JSON"), (403, "credentials"), (503, "try again")] {
        let error = parse(status, "\"hunter2\"").unwrap_err();
        assert_eq!(error.code, Code::Upstream);
        assert!(error.public.contains(text) && !error.public.contains("hunter2"), "{error}");
    }
}
