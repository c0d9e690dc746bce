//! An HTTP client for the calls of a seal.
//!
//! A request ends at the deadline of its call, follows no redirect, and reads at most 1 MiB. Its
//! errors have the kinds of the plugin contract. A response with any status is no error: the
//! caller must check that it comes from the KMS.

#[cfg(not(target_family = "wasm"))]
mod native;
#[cfg(target_family = "wasm")]
mod wasi;

#[cfg(not(target_family = "wasm"))]
pub(crate) use native::{Client, Method};
#[cfg(target_family = "wasm")]
pub(crate) use wasi::Method;

/// The client of a WASM component. The server opens the connections, with TLS, to the origins that
/// the plugin's stanza grants.
#[cfg(target_family = "wasm")]
pub(crate) struct Client;

#[cfg(target_family = "wasm")]
impl Client {
    pub(crate) fn new() -> plugin_api::Result<Self> {
        Ok(Self)
    }

    /// Sends a request. Returns the response, whatever its status is.
    pub(crate) async fn request(
        &self,
        op: plugin_api::Op,
        method: Method,
        url: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> plugin_api::Result<wasi::Response> {
        wasi::request(op, method, url, headers, body)
    }
}
