//! Address of the benchmarked server, and the format of its HTTP requests.

use std::{net::SocketAddr, path::PathBuf};

use crate::{Error, Result};

/// Address and trusted TLS certificate of the benchmarked server.
#[derive(Clone, Debug)]
pub struct HttpTarget {
    /// IP address and port of the benchmarked server.
    pub address: SocketAddr,
    /// PEM file with the certificate to trust. `None` means plain HTTP.
    pub ca: Option<PathBuf>,
}

impl HttpTarget {
    /// Parses the `ip:port` address of the benchmarked server.
    pub fn new(address: &str, ca: Option<PathBuf>) -> Result<Self> {
        let invalid = |_| Error::Usage(format!("{address} is not an address"));
        Ok(Self { address: address.parse().map_err(invalid)?, ca })
    }
}

/// Formats an HTTP request, so that it can be sent many times.
pub fn request(method: &str, path: &str, token: &str, body: &str) -> Vec<u8> {
    let mut head = format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\n");
    if !token.is_empty() {
        head.push_str(&format!("x-vault-token: {token}\r\n"));
    }
    if !body.is_empty() {
        head.push_str(&format!("content-length: {}\r\n", body.len()));
    }
    format!("{head}\r\n{body}").into_bytes()
}

/// Returns the body of a request that writes a secret with a value of this size, in bytes.
pub fn secret(size: usize) -> String {
    let value: String = "0123456789abcdef".chars().cycle().take(size).collect();
    format!("{{\"data\":{{\"value\":\"{value}\"}}}}")
}
