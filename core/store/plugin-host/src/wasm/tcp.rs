//! TCP connections of a guest. Each grant allows one host and one port.
//!
//! The guest uses the sockets of WASI, so that `std::net` works unchanged. It looks up the name of
//! a grant, and may then connect to the resolved addresses at the port of that grant. It can
//! resolve no other names, cannot listen, and cannot use UDP.
//!
//! With `tls = true`, the host encrypts inside the streams that the guest gets for a connected
//! socket. So no local port carries the plaintext.
//!
//! ```text
//! guest ─ streams.rs ─ session.rs (TLS) ─ transport.rs ─ connection.rs ─ socket
//! ```
//!
//! `interface.rs` implements WASI's functions with `socket.rs`, which puts these layers in place.
//! `lookup.rs` resolves the granted names. `calls.rs` resets the connections of an abandoned call.

mod calls;
mod connection;
mod interface;
mod lookup;
mod session;
mod socket;
mod streams;
mod transport;

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tracing::Level;
use wasmtime_wasi::p2::bindings::sockets::network::ErrorCode;

use self::session::{LastFailure, TlsClient};
pub(crate) use self::{
    calls::{CurrentCall, Outcome},
    lookup::GuestNetwork,
};
use crate::{
    PluginSpec, SandboxGrant, TcpTls,
    telemetry::PluginTelemetry,
    wasm::{
        addresses::{ip_literal, is_denied},
        component_error::ComponentError,
    },
};

/// The granted hosts and ports of a plugin.
pub(crate) struct TcpGrants {
    targets: Vec<Target>,
    /// Time after which the kernel stops retransmitting the data of a connection.
    delay_max: Duration,
    telemetry: Arc<PluginTelemetry>,
}

/// The host and port of one TCP grant of a plugin.
#[derive(Debug)]
struct Target {
    /// Name of the TCP grant, which the WASM plugin can use in place of the host name.
    name: String,
    host: String,
    port: u16,
    tls: Option<Arc<TlsClient>>,
}

/// The TCP access of one WASM instance. Without a grant all connections are refused.
pub(crate) struct TcpAccess {
    tcp: Arc<TcpGrants>,
    /// The addresses that the guest has looked up, and may therefore connect to.
    found: Mutex<ResolvedAddresses>,
    pub(crate) call: Arc<CurrentCall>,
    tls_failure: LastFailure,
}

/// IP addresses from the last DNS lookup of each of a plugin's TCP grants, by the index of the
/// grant.
#[derive(Debug, Default)]
struct ResolvedAddresses(BTreeMap<usize, Vec<IpAddr>>);

/// A granted host that a guest may look up.
struct GrantedHost<'a> {
    host: &'a str,
    /// Indices of the TCP grants for which the addresses of the host become valid.
    targets: Vec<usize>,
}

// === impl TcpGrants ===

impl TcpGrants {
    /// Reads the grants "tcp" of a `plugin` stanza.
    pub(crate) fn new(
        spec: &PluginSpec,
        telemetry: Arc<PluginTelemetry>,
    ) -> Result<Arc<Self>, ComponentError> {
        let mut targets: Vec<Target> = Vec::new();
        for grant in &spec.grants {
            let SandboxGrant::Tcp { name, address, tls } = grant else { continue };
            let refused = |why: String| super::grants::refused("tcp", name, &why);
            let target = Target::new(name, address, tls.as_ref()).map_err(refused)?;

            let mut at_same_address = targets.iter().filter(|old| old.has_address_of(&target));
            if let Some(why) = at_same_address.find_map(|old| old.conflict(&target)) {
                return Err(refused(why));
            }
            targets.push(target);
        }
        Ok(Arc::new(Self { targets, delay_max: super::grants::delay_max(spec), telemetry }))
    }

    /// Returns the granted host that a name stands for, and the indices of the matching TCP grants.
    /// The name of a grant takes precedence over the name of a host.
    fn named(&self, name: &str) -> Option<GrantedHost<'_>> {
        let name = host_name(name);
        let all = || self.targets.iter().enumerate();

        if let Some((index, target)) = all().find(|(_, target)| target.name == name) {
            return Some(GrantedHost { host: &target.host, targets: vec![index] });
        }

        let matching: Vec<_> = all().filter(|(_, target)| target.host == name).collect();
        let (_, first) = matching.first()?;
        let targets = matching.iter().map(|(index, _)| *index).collect();
        Some(GrantedHost { host: &first.host, targets })
    }

    /// Returns why a plugin's TCP connection to an address is refused, or `None` if it is allowed.
    fn refusal(&self, found: &ResolvedAddresses, address: SocketAddr) -> Option<String> {
        let ip = address.ip().to_canonical();
        if is_denied(ip) {
            return Some(format!(
                "{address} is a link-local or metadata address, which no plugin may reach"
            ));
        }

        if self.permitting(found, address).next().is_some() {
            return None;
        }
        Some(format!("a connection to {address} is not granted: a grant \"tcp\" may add it"))
    }

    /// Returns the TCP grants that permit an address. The port must match, and the IP address must
    /// be the grant's own or come from the last lookup of its host.
    fn permitting(
        &self,
        found: &ResolvedAddresses,
        address: SocketAddr,
    ) -> impl Iterator<Item = &Target> {
        let ip = address.ip().to_canonical();
        let permitting = self.targets.iter().enumerate().filter(move |(index, target)| {
            let looked_up = found.0.get(index).is_some_and(|all| all.contains(&ip));
            target.port == address.port() && (looked_up || ip_literal(&target.host) == Some(ip))
        });
        permitting.map(|(_, target)| target)
    }

    /// Returns the TLS client for a connection that has been opened, or `None` if it has no TLS.
    fn tls_client(
        &self,
        found: &ResolvedAddresses,
        address: SocketAddr,
    ) -> Result<Option<Arc<TlsClient>>, ErrorCode> {
        let mut permitting = self.permitting(found, address);
        let Some(target) = permitting.next() else {
            // No grant permits the address any more, because a new lookup has replaced it while the
            // guest was connecting. If the grant may have had TLS, the connection ends instead of
            // sending plaintext.
            let may_need_tls = |it: &Target| it.tls.is_some() && it.port == address.port();
            let could_leak = self.targets.iter().any(may_need_tls);
            return if could_leak { Err(ErrorCode::ConnectionAborted) } else { Ok(None) };
        };

        if let Some(why) = permitting.find_map(|other| target.conflict(other)) {
            self.warn(&format!("a connection to {address} was refused: {why}"));
            return Err(ErrorCode::AccessDenied);
        }
        Ok(target.tls.clone())
    }

    fn warn(&self, line: &str) {
        self.telemetry.log(Level::WARN, line, &[]);
    }
}

// === impl Target ===

impl Target {
    fn new(name: &str, address: &str, tls: Option<&TcpTls>) -> Result<Self, String> {
        let target = Self::parse(name, address)?;
        let tls = tls.map(|tls| TlsClient::new(name, address, tls)).transpose()?;
        Ok(Self { tls: tls.map(Arc::new), ..target })
    }

    fn has_address_of(&self, other: &Self) -> bool {
        self.host == other.host && self.port == other.port
    }

    /// Returns why two grants cannot share an address, or `None` if they can. A socket does not tell
    /// which of them the guest means, and a guess could send its data to the wrong service.
    fn conflict(&self, other: &Self) -> Option<String> {
        let has_same_tls = match (&self.tls, &other.tls) {
            (Some(own), Some(other)) => own.has_settings_of(other),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        };
        if has_same_tls {
            return None;
        }

        Some(format!(
            "the grants \"{}\" and \"{}\" lead to the same address with different TLS settings; \
             remove one of them",
            self.name, other.name
        ))
    }

    /// Parses the `host:port` of a grant. Rejects an IP address that no plugin may reach.
    fn parse(name: &str, address: &str) -> Result<Self, String> {
        let parts = address.rsplit_once(':').filter(|(host, _)| {
            // An IPv6 address must be in brackets, or its last group would be read as the port.
            !host.is_empty() && (!host.contains(':') || host.starts_with('['))
        });
        let port = parts.and_then(|(_, port)| port.parse().ok()).filter(|port| *port != 0);
        let (Some((host, _)), Some(port)) = (parts, port) else {
            return Err(format!(
                "\"{address}\" is not a host and a port, as in db.example.com:5432"
            ));
        };

        let ip = ip_literal(host).map(|ip| ip.to_canonical());
        if ip.is_some_and(is_denied) {
            let why = "is a link-local or metadata address, which no plugin may reach";
            return Err(format!("\"{address}\" {why}"));
        }

        let host = ip.map_or_else(|| host_name(host), |ip| ip.to_string());
        Ok(Self { name: host_name(name), host, port, tls: None })
    }
}

/// Returns a host name in the form in which names are compared.
fn host_name(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

// === impl TcpAccess ===

impl TcpAccess {
    pub(crate) fn new(tcp: Arc<TcpGrants>) -> Self {
        Self { tcp, found: Mutex::default(), call: Arc::default(), tls_failure: Arc::default() }
    }

    /// Returns and forgets the description of the instance's last TLS failure.
    pub(crate) fn take_tls_failure(&self) -> Option<String> {
        self.tls_failure.lock().take()
    }

    /// Reports whether the guest may connect to an address. Logs a refusal.
    fn may_connect(&self, address: SocketAddr) -> bool {
        let refusal = self.tcp.refusal(&self.found.lock(), address);
        refusal.inspect(|line| self.tcp.warn(line)).is_none()
    }

    /// Returns the TLS client for a new connection, or `None` if its grant has no TLS.
    fn tls_client(&self, stream: &TcpStream) -> Result<Option<Arc<TlsClient>>, ErrorCode> {
        if self.tcp.targets.iter().all(|target| target.tls.is_none()) {
            return Ok(None);
        }

        // A socket that the other side has reset has no remote address any more.
        let address = stream.peer_addr().map_err(|_reset| ErrorCode::ConnectionReset)?;
        self.tcp.tls_client(&self.found.lock(), address)
    }
}

#[cfg(test)]
mod tests;
