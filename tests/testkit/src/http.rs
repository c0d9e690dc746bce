//! Sends JSON requests to the services that tests have started, and serves scripted responses.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::mpsc::{Receiver, channel},
    time::Duration,
};

use serde_json::Value;

/// Time after which a service that does not answer fails the test.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Sends a request with a bearer token to `host:port`, without TLS. `line` is the method and the
/// path, such as `GET /v1/sys/health`. Returns the status and the body, which is null without JSON.
pub fn call(address: &str, line: &str, token: &str, body: &Value) -> io::Result<(u16, Value)> {
    let mut connection = TcpStream::connect(address)?;
    connection.set_read_timeout(Some(TIMEOUT))?;
    let body = body.to_string();
    // With HTTP/1.0, the response has no chunks and ends with the connection.
    let request = format!(
        "{line} HTTP/1.0\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    connection.write_all(request.as_bytes())?;
    let mut response = String::new();
    connection.read_to_string(&mut response)?;
    let status = response.split(' ').nth(1).and_then(|status| status.parse().ok());
    let (status, (_, body)) = status
        .zip(response.split_once("\r\n\r\n"))
        .ok_or_else(|| io::Error::other(format!("no HTTP response: {response}")))?;
    Ok((status, serde_json::from_str(body).unwrap_or_default()))
}

/// Starts a server on loopback that sends these responses in order, and then refuses connections.
/// Each has a status, which further header lines may follow, and a body. Returns the URL of the
/// server, and the heads of its requests.
pub fn scripted(responses: &[(&str, &str)]) -> io::Result<(String, Receiver<String>)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let (url, (sender, heads)) = (format!("http://{}", listener.local_addr()?), channel());
    let text = |(status, body): &(&str, &str)| {
        let length = body.len();
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}")
    };
    let responses: Vec<String> = responses.iter().map(text).collect();
    std::thread::spawn(move || -> io::Result<()> {
        for response in responses {
            let (mut stream, mut head) = (BufReader::new(listener.accept()?.0), String::new());
            while stream.read_line(&mut head)? > 2 {}
            let length =
                head.lines().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
            stream.read_exact(&mut vec![0; length.unwrap_or(0)])?;
            // A test need not look at the requests.
            let _ = sender.send(head);
            stream.get_mut().write_all(response.as_bytes())?;
        }
        Ok(())
    });
    Ok((url, heads))
}
