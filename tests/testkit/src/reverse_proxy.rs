//! The responses that a reverse proxy or a load balancer sends in place of the service behind it.
//!
//! A provider must treat each of them as an outage.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use parking_lot::Mutex;

const STATUSES: [u16; 14] = [200, 204, 302, 400, 401, 403, 404, 409, 412, 413, 429, 500, 502, 503];
/// The content types and bodies: none, a line of text, a page of HTML, and an API gateway's JSON.
const BODIES: [(&str, &str); 4] = [
    ("text/plain", ""),
    ("text/plain; charset=utf-8", "404 page not found\n"),
    ("text/html", "<html><head><title>Maintenance</title></head><body>Back soon</body></html>"),
    ("application/json", r#"{"message":"no route matched with those values"}"#),
];

/// A response of a proxy.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The value of the header `Content-Type`.
    pub content_type: &'static str,
    /// The body, which a response to `HEAD` omits.
    pub body: &'static str,
}

/// Returns the usual responses of proxies: each status with each body.
pub fn replies() -> impl Iterator<Item = Reply> {
    let with_bodies =
        |status| BODIES.map(|(content_type, body)| Reply { status, content_type, body });
    STATUSES.into_iter().flat_map(with_bodies).filter(|it| it.status != 204 || it.body.is_empty())
}

/// A reverse proxy on loopback for HTTP/1.1 without TLS. Requests must not be chunked.
pub struct ReverseProxy {
    address: SocketAddr,
    reply: Arc<Mutex<Option<Reply>>>,
}

impl ReverseProxy {
    /// Starts a proxy that forwards to the service at `host:port`.
    pub fn start(service: &str) -> Self {
        Self::listen(Some(service.to_owned()))
    }

    /// Starts a proxy without a service, which only sends the reply of [`Self::answer`].
    pub fn without_service() -> Self {
        Self::listen(None)
    }

    fn listen(service: Option<String>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Self { address: listener.local_addr().unwrap(), reply: Arc::default() };

        let reply = Arc::clone(&proxy.reply);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (service, reply) = (service.clone(), Arc::clone(&reply));
                thread::spawn(move || serve(&client, service.as_deref(), &reply));
            }
        });
        proxy
    }

    /// Returns the address of the proxy as `host:port`.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Returns the URL of the proxy, without a slash at the end.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Answers all later requests with this reply, also on open connections.
    pub fn answer(&self, reply: Reply) {
        *self.reply.lock() = Some(reply);
    }

    /// Forwards all later requests to the service.
    pub fn forward(&self) {
        *self.reply.lock() = None;
    }
}

/// Serves one connection until either side closes it, or until the proxy has answered itself.
fn serve(
    mut client: &TcpStream,
    service: Option<&str>,
    reply: &Mutex<Option<Reply>>,
) -> io::Result<()> {
    let mut requests = BufReader::new(client);
    let mut upstream = None;

    while let Some(request) = read_request(&mut requests)? {
        let current = *reply.lock();
        if let Some(Reply { status, content_type, body }) = current {
            let length = body.len();
            let body = if request.starts_with(b"HEAD ") { "" } else { body };
            let response = format!(
                "HTTP/1.1 {status} Proxy\r\nconnection: close\r\ncontent-type: {content_type}\r\n\
                 content-length: {length}\r\n\r\n{body}"
            );
            client.write_all(response.as_bytes())?;
            break;
        }

        let Some(service) = service else { break };
        let mut connection = upstream.take().map_or_else(|| connect(service, client), Ok)?;
        connection.write_all(&request)?;
        upstream = Some(connection);
    }

    upstream.map_or(Ok(()), |connection| connection.shutdown(Shutdown::Both))
}

/// Connects to the service, and copies its responses to the client in the background.
fn connect(service: &str, client: &TcpStream) -> io::Result<TcpStream> {
    let connection = TcpStream::connect(service)?;
    let (mut from, mut to) = (connection.try_clone()?, client.try_clone()?);
    to.set_nodelay(true)?;

    thread::spawn(move || {
        // The client sees a broken connection as a closed one.
        let _ = io::copy(&mut from, &mut to);
        to.shutdown(Shutdown::Both)
    });
    Ok(connection)
}

/// Reads a request with its body. Returns `None` at the end of the connection.
fn read_request(reader: &mut BufReader<&TcpStream>) -> io::Result<Option<Vec<u8>>> {
    let mut head = String::new();
    while reader.read_line(&mut head)? > 2 {}
    if head.is_empty() {
        return Ok(None);
    }

    let lower = head.to_ascii_lowercase();
    let length = lower.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut request = head.into_bytes();
    reader.by_ref().take(length.unwrap_or(0)).read_to_end(&mut request)?;
    Ok(Some(request))
}
