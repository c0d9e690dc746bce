//! Opens the seal, and starts stubs of servers.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    path::PathBuf,
    sync::Arc,
    thread,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use plugin_api::{Blob, Op, Provider, Result, Seal, Secret, Settings};
use seal_tang::TangProvider;
use serde_json::Value;
use testkit::{process::isolated, tang::Tang};

pub(crate) const SECRET: &[u8] = b"a secret";

pub(crate) fn op() -> Op {
    Op::within(Duration::from_secs(60))
}

/// Returns the provider, without environment variables.
pub(crate) fn provider() -> TangProvider {
    TangProvider::new(Arc::new(|_| None))
}

pub(crate) async fn open_with(settings: &[(&str, &str)]) -> Result<Arc<dyn Seal>> {
    let settings = settings.iter().map(|&(name, value)| (name.into(), value.into()));
    Ok(provider().open(Settings::new(settings.collect())).await?.seal.unwrap())
}

pub(crate) async fn open(url: &str, thumbprint: &str) -> Arc<dyn Seal> {
    open_with(&[("url", url), ("thumbprint", thumbprint)]).await.unwrap()
}

/// Wraps [`SECRET`].
pub(crate) async fn wrap(seal: &Arc<dyn Seal>) -> Result<Blob> {
    seal.wrap(op(), &Secret::new(SECRET.to_vec()), b"").await
}

/// Unwraps a blob, and checks that it contains [`SECRET`].
pub(crate) async fn unwrap(seal: &Arc<dyn Seal>, blob: &Blob) -> Result<()> {
    assert_eq!(seal.unwrap(op(), blob, b"").await?.expose(), SECRET);
    Ok(())
}

pub(crate) fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(crate) fn decode(text: &str) -> Vec<u8> {
    URL_SAFE_NO_PAD.decode(text).unwrap()
}

/// Returns the protected header of a blob.
pub(crate) fn header(blob: &Blob) -> Value {
    let (protected, _) = str::from_utf8(&blob.ciphertext).unwrap().split_once('.').unwrap();
    serde_json::from_slice(&decode(protected)).unwrap()
}

/// Returns the file of a key that is not hidden.
pub(crate) fn key_file(tang: &Tang, thumbprint: &str) -> PathBuf {
    tang.keys().join(format!("{thumbprint}.jwk"))
}

/// Returns a key that is not hidden, with its private part.
pub(crate) fn private_key(tang: &Tang, thumbprint: &str) -> Value {
    serde_json::from_slice(&fs::read(key_file(tang, thumbprint)).unwrap()).unwrap()
}

/// Returns the server's advertisement.
pub(crate) fn advertisement(tang: &Tang) -> Value {
    let output = isolated("curl").arg(format!("{}/adv", tang.url())).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Starts a server that takes the status and body of each response from `respond`. That function
/// gets the path and body of the request. Returns the server's URL.
pub(crate) fn stub(
    mut respond: impl FnMut(&str, &str) -> (u16, String) + Send + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());

    thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let mut reader = BufReader::new(connection);
            let lines = reader.by_ref().lines().map_while(|line| line.ok());
            let lines: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let length = lines.iter().find_map(|line| line.strip_prefix("content-length: "));
            let mut request = vec![0; length.map_or(0, |it| it.parse().unwrap())];
            reader.read_exact(&mut request).unwrap();

            let path = lines[0].split(' ').nth(1).unwrap();
            let (status, body) = respond(path, str::from_utf8(&request).unwrap());
            let length = body.len();
            let head =
                format!("HTTP/1.1 {status} Stub\r\nConnection: close\r\nContent-Length: {length}");
            // The client closes the connection if the response is too long.
            let _ = reader.get_mut().write_all(format!("{head}\r\n\r\n{body}").as_bytes());
        }
    });
    url
}

/// Starts a server that sends this body with status 200. Returns its URL.
pub(crate) fn answering(body: impl ToString) -> String {
    let body = body.to_string();
    stub(move |_, _| (200, body.clone()))
}
