//! A DNS server on a loopback port, whose records are files that tests and scripts can write.

use std::{
    fs,
    net::{IpAddr, SocketAddr, UdpSocket},
    path::Path,
    thread,
};

use tempfile::TempDir;

const A: u16 = 1;
const CNAME: u16 = 5;
const TXT: u16 = 16;
const AAAA: u16 = 28;
/// Size of the header of a message.
const HEADER_BYTES: usize = 12;

/// A DNS server for UDP. Dropping it ends its thread.
///
/// Each name is a file in [`folder`](Self::folder), with lines such as `A 127.0.0.1`, `AAAA ::1`,
/// `TXT text` or `CNAME other.test`.
pub struct DnsServer {
    socket: UdpSocket,
    folder: TempDir,
}

impl DnsServer {
    /// Starts a server without records.
    pub fn start() -> Self {
        let (socket, folder) = (UdpSocket::bind("127.0.0.1:0").unwrap(), TempDir::new().unwrap());
        let (own, path) = (socket.try_clone().unwrap(), folder.path().to_owned());
        thread::spawn(move || {
            let mut buffer = [0; 1500];
            while let Ok((length @ 1.., client)) = own.recv_from(&mut buffer) {
                if let Some(response) = buffer.get(..length).and_then(|it| answer(&path, it)) {
                    let _ = own.send_to(&response, client);
                }
            }
        });
        Self { socket, folder }
    }

    /// Returns the address of the server.
    pub fn address(&self) -> SocketAddr {
        self.socket.local_addr().unwrap()
    }

    /// Returns the folder with the records.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Replaces the records of a name, which has no final dot.
    pub fn set(&self, name: &str, lines: &str) {
        fs::write(self.folder().join(name), lines).unwrap();
    }
}

impl Drop for DnsServer {
    fn drop(&mut self) {
        let _ = self.socket.send_to(&[], self.address());
    }
}

/// Returns the response to a query (RFC 1035, section 4).
fn answer(folder: &Path, query: &[u8]) -> Option<Vec<u8>> {
    let (mut labels, mut end) = (Vec::new(), HEADER_BYTES);
    while let length @ 1.. = usize::from(*query.get(end)?) {
        labels.push(str::from_utf8(query.get(end + 1..=end + length)?).ok()?.to_lowercase());
        end += length + 1;
    }
    let wanted = u16::from_be_bytes(query.get(end + 1..end + 3)?.try_into().ok()?);
    let records = records(folder, &labels.join("."), wanted);
    let count = u8::try_from(records.len()).ok()?;
    let header = [0x85, 0x80, 0, 1, 0, count, 0, 0, 0, 0];
    Some([query.get(..2)?, &header, query.get(HEADER_BYTES..end + 5)?, &records.concat()].concat())
}

/// Returns the encoded records of a name. It follows aliases, as a recursive server does.
fn records(folder: &Path, name: &str, wanted: u16) -> Vec<Vec<u8>> {
    let (lines, mut found) =
        (fs::read_to_string(folder.join(name)).unwrap_or_default(), Vec::new());
    for (kind, value) in lines.lines().filter_map(|line| line.split_once(' ')) {
        let (kind, data) = match (kind, value.parse()) {
            ("A", Ok(IpAddr::V4(address))) => (A, address.octets().to_vec()),
            ("AAAA", Ok(IpAddr::V6(address))) => (AAAA, address.octets().to_vec()),
            ("CNAME", _) => (CNAME, encode_name(value)),
            _ => (TXT, with_length(value)),
        };
        if kind == wanted || kind == CNAME {
            // The class is IN, and the TTL is zero.
            let fixed = [0, 1, 0, 0, 0, 0, 0, u8::try_from(data.len()).unwrap()];
            found.push([&encode_name(name), kind.to_be_bytes().as_slice(), &fixed, &data].concat());
        }
        if kind == CNAME && wanted != CNAME {
            found.extend(records(folder, value, wanted));
        }
    }
    found
}

fn encode_name(name: &str) -> Vec<u8> {
    name.split('.').flat_map(with_length).chain([0]).collect()
}

fn with_length(text: &str) -> Vec<u8> {
    [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat()
}
