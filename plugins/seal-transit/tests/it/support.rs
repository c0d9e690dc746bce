//! Opens the seal, and starts stubs of servers.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use plugin_api::{Op, Provider, Result, Seal, Secret, Settings};
use seal_transit::TransitProvider;
use serde_json::Value;
use testkit::log;
use tracing_subscriber::filter::LevelFilter;

const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn op() -> Op {
    Op::within(TIMEOUT)
}

/// Returns the key of the tests, and what Vault 2.0.1 and this seal have encrypted with it.
pub(crate) fn golden() -> Value {
    serde_json::from_str(include_str!("golden.json")).unwrap()
}

/// Opens the seal for the key of the tests, without environment variables. An `address` without a
/// scheme gets `http://`.
pub(crate) async fn open(address: &str, settings: &[(&str, &str)]) -> Result<Arc<dyn Seal>> {
    open_with_proxy(address, settings, None).await
}

/// Works like [`open`], with a value for `HTTPS_PROXY`.
pub(crate) async fn open_with_proxy(
    address: &str,
    settings: &[(&str, &str)],
    proxy: Option<String>,
) -> Result<Arc<dyn Seal>> {
    log::record(LevelFilter::TRACE);
    let url =
        if address.contains("://") { address.to_owned() } else { format!("http://{address}") };
    let key = [("address", url.as_str()), ("mount_path", "transit/"), ("key_name", "unseal")];
    let all = key.iter().chain(settings).map(|&(name, value)| (name.into(), value.into()));
    let environment = move |name: &str| proxy.clone().filter(|_| name == "HTTPS_PROXY");
    let provider = TransitProvider::new(Arc::new(environment));
    Ok(provider.open(Settings::new(all.collect())).await?.seal.unwrap())
}

/// Wraps and unwraps a secret.
pub(crate) async fn round_trip(seal: &Arc<dyn Seal>) -> Result<()> {
    let secret = Secret::new(b"a secret".to_vec());
    let blob = seal.wrap(op(), &secret, b"").await?;
    assert_eq!(seal.unwrap(op(), &blob, b"").await?, secret);
    Ok(())
}

/// Waits until a condition is true.
pub(crate) async fn until(what: &str, done: impl AsyncFn() -> bool) {
    testkit::poll::until_or(|| format!("{what}\n{}", warnings()), done).await;
}

/// Returns the lines that the seals of this process have logged.
pub(crate) fn warnings() -> String {
    let log = log::recorded();
    log.lines().filter(|line| line.contains("seal \"transit\"")).collect::<Vec<_>>().join("\n")
}

/// Starts a server that gives one response to all requests. In `head`, which is the status and
/// headers, `{path}` stands for the request's path. Returns its address and the requests' heads.
pub(crate) fn stub(head: &str, body: &str) -> (String, mpsc::Receiver<String>) {
    stub_over(head, body, |connection| connection)
}

/// Starts a [`stub`] that passes each connection through `layer`, for example for TLS.
pub(crate) fn stub_over<S: Read + Write>(
    head: &str,
    body: &str,
    layer: impl Fn(TcpStream) -> S + Send + 'static,
) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (head, body, (sender, receiver)) = (head.to_owned(), body.to_owned(), mpsc::channel());
    thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let mut reader = BufReader::new(layer(connection));
            let lines = reader.by_ref().lines().map_while(|line| line.ok());
            let lines: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let length = lines.iter().find_map(|line| line.strip_prefix("content-length: "));
            let _ = reader.read_exact(&mut vec![0; length.map_or(0, |it| it.parse().unwrap())]);
            let path = lines.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
            let (head, length) = (head.replace("{path}", path), body.len());
            let _ = sender.send(lines.join("\n"));
            let response = format!(
                "HTTP/1.1 {head}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
            );
            let stream = reader.get_mut();
            let _ = stream.write_all(response.as_bytes()).and_then(|()| stream.flush());
        }
    });
    (address, receiver)
}
