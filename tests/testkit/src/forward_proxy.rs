//! A forward proxy that speaks HTTP and SOCKS 5. It leads every host to 127.0.0.1.

use std::{
    io::{self, Read, Write},
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use parking_lot::Mutex;

/// A connection through the proxy.
#[derive(Clone, Debug, Default)]
pub struct Passage {
    /// The requested `host:port`.
    pub target: String,
    /// The client's `user:password`, or empty.
    pub login: String,
    /// The first bytes for the server, such as a TLS ClientHello with its server name.
    pub opening: String,
}

/// A proxy on a free loopback port. It runs until the test program ends.
pub struct ForwardProxy {
    address: SocketAddr,
    passages: Arc<Mutex<Vec<Passage>>>,
}

impl ForwardProxy {
    /// Starts the proxy.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Self { address: listener.local_addr().unwrap(), passages: Arc::default() };

        let passages = Arc::clone(&proxy.passages);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let passages = Arc::clone(&passages);
                thread::spawn(move || serve(client, &passages));
            }
        });
        proxy
    }

    /// Returns the address of the proxy.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the connections since the last call.
    pub fn take(&self) -> Vec<Passage> {
        std::mem::take(&mut self.passages.lock())
    }
}

fn serve(mut client: TcpStream, passages: &Mutex<Vec<Passage>>) -> io::Result<()> {
    let mut first = [0];
    client.peek(&mut first)?;
    let mut passage = if first == [5] { socks(&mut client)? } else { http(&mut client)? };

    let port = passage.target.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, port.unwrap_or_default()))?;
    server.write_all(passage.opening.as_bytes())?;
    if passage.opening.is_empty() {
        let mut bytes = [0; 4096];
        let length = client.peek(&mut bytes)?;
        passage.opening = String::from_utf8_lossy(&bytes).chars().take(length).collect();
    }
    passages.lock().push(passage);

    let back = (server.try_clone()?, client.try_clone()?);
    thread::spawn(move || copy(back.0, back.1));
    copy(client, server)
}

fn copy(mut from: TcpStream, mut to: TcpStream) -> io::Result<()> {
    io::copy(&mut from, &mut to).ok();
    to.shutdown(Shutdown::Write)
}

/// Reads a CONNECT request, or the head of a request with an absolute URL.
fn http(client: &mut TcpStream) -> io::Result<Passage> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.extend(read::<1>(client)?.map(char::from));
    }

    let encoded = head.split_once(": Basic ").and_then(|(_, rest)| rest.lines().next());
    let login = STANDARD.decode(encoded.unwrap_or_default()).unwrap_or_default();
    let url = head.split(' ').nth(1).unwrap_or_default().trim_start_matches("http://");
    let mut passage = Passage {
        target: url.split('/').next().unwrap_or_default().to_owned(),
        login: String::from_utf8_lossy(&login).into_owned(),
        opening: String::new(),
    };

    if head.starts_with("CONNECT ") {
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
    } else {
        passage.opening = head;
    }
    Ok(passage)
}

/// Runs the handshake of RFC 1928, with the login of RFC 1929 if the client offers it.
fn socks(client: &mut TcpStream) -> io::Result<Passage> {
    let mut passage = Passage::default();
    read::<1>(client)?;
    if counted(client)?.contains('\x02') {
        client.write_all(&[5, 2])?;
        read::<1>(client)?;
        passage.login = format!("{}:{}", counted(client)?, counted(client)?);
        client.write_all(&[1, 0])?;
    } else {
        client.write_all(&[5, 0])?;
    }

    let host = match read(client)? {
        [5, 1, 0, 1] => Ipv4Addr::from(read::<4>(client)?).to_string(),
        [5, 1, 0, 3] => counted(client)?,
        _ => return Err(io::ErrorKind::Unsupported.into()),
    };
    passage.target = format!("{host}:{}", u16::from_be_bytes(read(client)?));
    client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0])?;
    Ok(passage)
}

fn read<const N: usize>(client: &mut TcpStream) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    client.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Reads a text that follows its length.
fn counted(client: &mut TcpStream) -> io::Result<String> {
    let [length] = read(client)?;
    let mut bytes = vec![0; length.into()];
    client.read_exact(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
