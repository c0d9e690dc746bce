//! The name lookups of a guest. They resolve only granted names, and record the addresses to which
//! the guest may then connect.

use std::{io, net::SocketAddr};

use futures_util::{
    FutureExt,
    future::{BoxFuture, MaybeDone, maybe_done},
};
use wasmtime::component::Resource;
use wasmtime_wasi::{
    p2::{
        DynPollable, Pollable, SocketError, SocketResult,
        bindings::sockets::{
            ip_name_lookup::{self, HostResolveAddressStream, ResolveAddressStream},
            network::{self, ErrorCode, HostNetwork, IpAddress, Network},
        },
        subscribe,
    },
    runtime::with_ambient_tokio_runtime,
    sockets::WasiSocketsCtxView,
};

use super::{GrantedHost, TcpAccess};
use crate::wasm::addresses::resolve;

/// A DNS lookup of a WASM guest. The guest reads its addresses one by one.
struct Lookup {
    /// Indices of the TCP grants for this host.
    targets: Vec<usize>,
    result: MaybeDone<BoxFuture<'static, io::Result<Vec<SocketAddr>>>>,
    /// Number of addresses that the guest has read.
    read: usize,
}

#[async_trait::async_trait]
impl Pollable for Lookup {
    async fn ready(&mut self) {
        (&mut self.result).await;
    }
}

// === impl GuestNetwork ===

/// The name lookups and the sockets of a WASM instance. Each `ResolveAddressStream` of the guest is a
/// [`Lookup`] in the resource table.
pub(crate) struct GuestNetwork<'a> {
    pub(crate) wasi: WasiSocketsCtxView<'a>,
    pub(crate) tcp_access: &'a mut TcpAccess,
}

impl network::Host for GuestNetwork<'_> {
    fn convert_error_code(&mut self, error: SocketError) -> wasmtime::Result<ErrorCode> {
        network::Host::convert_error_code(&mut self.wasi, error)
    }

    fn network_error_code(
        &mut self,
        error: Resource<wasmtime::Error>,
    ) -> wasmtime::Result<Option<ErrorCode>> {
        self.wasi.network_error_code(error)
    }
}

impl HostNetwork for GuestNetwork<'_> {
    fn drop(&mut self, network: Resource<Network>) -> wasmtime::Result<()> {
        HostNetwork::drop(&mut self.wasi, network)
    }
}

impl ip_name_lookup::Host for GuestNetwork<'_> {
    fn resolve_addresses(
        &mut self,
        _network: Resource<Network>,
        name: String,
    ) -> SocketResult<Resource<ResolveAddressStream>> {
        let tcp = &self.tcp_access.tcp;
        let Some(GrantedHost { host, targets }) = tcp.named(&name) else {
            tcp.warn(&format!("the name {name} is not granted: a grant \"tcp\" may add it"));
            return Err(ErrorCode::AccessDenied.into());
        };

        let result = maybe_done(resolve(host.to_owned()).boxed());
        let lookup = self.wasi.table.push(Lookup { targets, result, read: 0 })?;
        Ok(Resource::new_own(lookup.rep()))
    }
}

impl HostResolveAddressStream for GuestNetwork<'_> {
    /// Returns the next address of a lookup without waiting. Fails with `WouldBlock` while the
    /// lookup is running.
    fn resolve_next_address(
        &mut self,
        stream: Resource<ResolveAddressStream>,
    ) -> SocketResult<Option<IpAddress>> {
        let lookup: &mut Lookup = self.wasi.table.get_mut(&Resource::new_borrow(stream.rep()))?;
        // Polls the lookup once, because the guest may call this function without waiting for it
        // first.
        with_ambient_tokio_runtime(|| lookup.ready().now_or_never());

        let addresses = match &lookup.result {
            MaybeDone::Done(Ok(addresses)) => addresses,
            MaybeDone::Done(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => {
                self.tcp_access.tcp.warn(&error.to_string());
                return Err(ErrorCode::AccessDenied.into());
            }
            MaybeDone::Done(Err(_)) => return Err(ErrorCode::NameUnresolvable.into()),
            _ => return Err(ErrorCode::WouldBlock.into()),
        };

        let Some(next) = addresses.get(lookup.read) else { return Ok(None) };
        lookup.read += 1;

        // From now on the guest may connect to these addresses, and no longer to earlier ones.
        let mut found = self.tcp_access.found.lock();
        for target in &lookup.targets {
            found.0.insert(*target, addresses.iter().map(SocketAddr::ip).collect());
        }
        Ok(Some(next.ip().into()))
    }

    fn subscribe(
        &mut self,
        stream: Resource<ResolveAddressStream>,
    ) -> wasmtime::Result<Resource<DynPollable>> {
        subscribe(self.wasi.table, Resource::<Lookup>::new_borrow(stream.rep()))
    }

    fn drop(&mut self, stream: Resource<ResolveAddressStream>) -> wasmtime::Result<()> {
        self.wasi.table.delete(Resource::<Lookup>::new_own(stream.rep()))?;
        Ok(())
    }
}
