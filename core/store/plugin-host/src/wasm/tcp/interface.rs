//! The interfaces `tcp` and `tcp-create-socket` of WASI, on top of [`GuestSocket`].
//!
//! They replace those of wasmtime-wasi, whose sockets the host can neither configure nor reset.

use std::{io, net::SocketAddr, time::Duration};

use socket2::{SockAddr, Socket, TcpKeepalive};
use wasmtime::component::Resource;
use wasmtime_wasi::p2::{
    DynInputStream, DynOutputStream, DynPollable, SocketResult, TcpSocket,
    bindings::sockets::{
        network::{ErrorCode, IpAddressFamily, IpSocketAddress, Network},
        tcp::{self, HostTcpSocket, ShutdownType},
        tcp_create_socket,
    },
    subscribe,
};

use super::{
    GuestNetwork,
    socket::{GuestSocket, Streams},
};

/// The largest values that Linux accepts for the times and the count of keep-alive probes.
const KEEP_ALIVE_SECONDS_MAX: u64 = 32_767;
const KEEP_ALIVE_COUNT_MAX: u32 = 127;
/// The largest size of a buffer that the kernel can be asked for.
const BUFFER_BYTES_MAX: u64 = i32::MAX as u64;
/// Linux reports twice the size of a buffer that was asked for.
const BUFFER_FACTOR: usize = if cfg!(target_os = "linux") { 2 } else { 1 };

/// The guest's handle of a socket. Its entry in the resource table is a [`GuestSocket`].
type Handle = Resource<TcpSocket>;

/// Returns the key of a socket in the resource table. It has the number of the guest's handle, but
/// the type that the table really stores.
fn entry(handle: &Handle) -> Resource<GuestSocket> {
    Resource::new_borrow(handle.rep())
}

impl GuestNetwork<'_> {
    /// Reads or sets an option or an address of the guest's socket `this`.
    fn with_socket<T>(
        &self,
        this: &Handle,
        operation: impl FnOnce(&Socket) -> io::Result<T>,
    ) -> SocketResult<T> {
        self.wasi.table.get(&entry(this))?.with(operation)
    }

    /// Changes the keep-alive probes, without switching them on.
    fn set_probes(&self, this: &Handle, probes: &TcpKeepalive) -> SocketResult<()> {
        self.with_socket(this, |socket| {
            // `set_tcp_keepalive` also enables the probes, so the previous state is restored
            // afterwards.
            let is_enabled = socket.keepalive()?;
            socket.set_tcp_keepalive(probes)?;
            socket.set_keepalive(is_enabled)
        })
    }

    fn refuse_listening<T>(&self) -> SocketResult<T> {
        let line = "a socket operation was refused: a plugin may only open TCP connections";
        self.tcp_access.tcp.warn(line);
        Err(ErrorCode::AccessDenied.into())
    }
}

impl tcp_create_socket::Host for GuestNetwork<'_> {
    fn create_tcp_socket(&mut self, family: IpAddressFamily) -> SocketResult<Handle> {
        if self.tcp_access.tcp.targets.is_empty() {
            return Err(ErrorCode::AccessDenied.into());
        }

        let socket = self.wasi.table.push(GuestSocket::new(family)?)?;
        Ok(Resource::new_own(socket.rep()))
    }
}

impl tcp::Host for GuestNetwork<'_> {}

impl HostTcpSocket for GuestNetwork<'_> {
    /// Allows binding only to the unspecified address with port 0, which some libraries do before
    /// they connect.
    async fn start_bind(
        &mut self,
        this: Handle,
        _: Resource<Network>,
        address: IpSocketAddress,
    ) -> SocketResult<()> {
        let address = SocketAddr::from(address);
        if !address.ip().is_unspecified() || address.port() != 0 {
            return self.refuse_listening();
        }
        self.wasi.table.get_mut(&entry(&this))?.start_bind(address)
    }

    fn finish_bind(&mut self, this: Handle) -> SocketResult<()> {
        self.wasi.table.get_mut(&entry(&this))?.finish_bind()
    }

    fn start_connect(
        &mut self,
        this: Handle,
        _: Resource<Network>,
        address: IpSocketAddress,
    ) -> SocketResult<()> {
        self.wasi.table.get_mut(&entry(&this))?.start_connect(self.tcp_access, address.into())
    }

    fn finish_connect(
        &mut self,
        this: Handle,
    ) -> SocketResult<(Resource<DynInputStream>, Resource<DynOutputStream>)> {
        let table = &mut *self.wasi.table;
        let Streams { input, output } =
            table.get_mut(&entry(&this))?.finish_connect(self.tcp_access)?;
        Ok((table.push_child(input, &this)?, table.push_child(output, &this)?))
    }

    async fn start_listen(&mut self, _: Handle) -> SocketResult<()> {
        self.refuse_listening()
    }

    fn finish_listen(&mut self, _: Handle) -> SocketResult<()> {
        Err(ErrorCode::NotInProgress.into())
    }

    fn accept(
        &mut self,
        _: Handle,
    ) -> SocketResult<(Handle, Resource<DynInputStream>, Resource<DynOutputStream>)> {
        Err(ErrorCode::InvalidState.into())
    }

    fn is_listening(&mut self, _: Handle) -> wasmtime::Result<bool> {
        Ok(false)
    }

    fn set_listen_backlog_size(&mut self, _: Handle, size: u64) -> SocketResult<()> {
        positive(size).map(drop)
    }

    fn local_address(&mut self, this: Handle) -> SocketResult<IpSocketAddress> {
        assigned(&self.with_socket(&this, Socket::local_addr)?)
    }

    fn remote_address(&mut self, this: Handle) -> SocketResult<IpSocketAddress> {
        assigned(&self.with_socket(&this, Socket::peer_addr)?)
    }

    fn address_family(&mut self, this: Handle) -> wasmtime::Result<IpAddressFamily> {
        Ok(self.wasi.table.get(&entry(&this))?.family)
    }

    fn keep_alive_enabled(&mut self, this: Handle) -> SocketResult<bool> {
        self.with_socket(&this, Socket::keepalive)
    }

    fn set_keep_alive_enabled(&mut self, this: Handle, is_enabled: bool) -> SocketResult<()> {
        self.with_socket(&this, |socket| socket.set_keepalive(is_enabled))
    }

    fn keep_alive_idle_time(&mut self, this: Handle) -> SocketResult<u64> {
        self.with_socket(&this, Socket::tcp_keepalive_time).map(nanoseconds)
    }

    fn set_keep_alive_idle_time(&mut self, this: Handle, nanoseconds: u64) -> SocketResult<()> {
        self.set_probes(&this, &TcpKeepalive::new().with_time(probe_time(nanoseconds)?))
    }

    fn keep_alive_interval(&mut self, this: Handle) -> SocketResult<u64> {
        self.with_socket(&this, Socket::tcp_keepalive_interval).map(nanoseconds)
    }

    fn set_keep_alive_interval(&mut self, this: Handle, nanoseconds: u64) -> SocketResult<()> {
        self.set_probes(&this, &TcpKeepalive::new().with_interval(probe_time(nanoseconds)?))
    }

    fn keep_alive_count(&mut self, this: Handle) -> SocketResult<u32> {
        self.with_socket(&this, Socket::tcp_keepalive_retries)
    }

    fn set_keep_alive_count(&mut self, this: Handle, count: u32) -> SocketResult<()> {
        let count = positive(count)?.min(KEEP_ALIVE_COUNT_MAX);
        self.set_probes(&this, &TcpKeepalive::new().with_retries(count))
    }

    fn hop_limit(&mut self, this: Handle) -> SocketResult<u8> {
        let socket = self.wasi.table.get(&entry(&this))?;
        let hops = match socket.family {
            IpAddressFamily::Ipv4 => socket.with(Socket::ttl_v4)?,
            IpAddressFamily::Ipv6 => socket.with(Socket::unicast_hops_v6)?,
        };
        Ok(u8::try_from(hops).unwrap_or(u8::MAX))
    }

    fn set_hop_limit(&mut self, this: Handle, hops: u8) -> SocketResult<()> {
        let hops = u32::from(positive(hops)?);
        let socket = self.wasi.table.get(&entry(&this))?;
        match socket.family {
            IpAddressFamily::Ipv4 => socket.with(|socket| socket.set_ttl_v4(hops)),
            IpAddressFamily::Ipv6 => socket.with(|socket| socket.set_unicast_hops_v6(hops)),
        }
    }

    fn receive_buffer_size(&mut self, this: Handle) -> SocketResult<u64> {
        self.with_socket(&this, Socket::recv_buffer_size).map(reported_size)
    }

    fn set_receive_buffer_size(&mut self, this: Handle, size: u64) -> SocketResult<()> {
        let size = requested_size(size)?;
        self.with_socket(&this, |socket| socket.set_recv_buffer_size(size))
    }

    fn send_buffer_size(&mut self, this: Handle) -> SocketResult<u64> {
        self.with_socket(&this, Socket::send_buffer_size).map(reported_size)
    }

    fn set_send_buffer_size(&mut self, this: Handle, size: u64) -> SocketResult<()> {
        let size = requested_size(size)?;
        self.with_socket(&this, |socket| socket.set_send_buffer_size(size))
    }

    fn subscribe(&mut self, this: Handle) -> wasmtime::Result<Resource<DynPollable>> {
        subscribe(self.wasi.table, entry(&this))
    }

    fn shutdown(&mut self, this: Handle, how: ShutdownType) -> SocketResult<()> {
        self.wasi.table.get(&entry(&this))?.shutdown(how)
    }

    fn drop(&mut self, this: Handle) -> wasmtime::Result<()> {
        self.wasi.table.delete(Resource::<GuestSocket>::new_own(this.rep()))?;
        Ok(())
    }
}

/// Converts an address of a socket. Fails if the socket has none yet.
fn assigned(address: &SockAddr) -> SocketResult<IpSocketAddress> {
    let address = address.as_socket().filter(|address| address.port() != 0);
    Ok(address.ok_or(ErrorCode::InvalidState)?.into())
}

/// Refuses zero, which WASI allows for no option.
fn positive<T: Default + PartialEq>(value: T) -> SocketResult<T> {
    if value == T::default() { Err(ErrorCode::InvalidArgument.into()) } else { Ok(value) }
}

/// Converts a keep-alive time to whole seconds within the range that Linux accepts.
fn probe_time(nanoseconds: u64) -> SocketResult<Duration> {
    let seconds = Duration::from_nanos(positive(nanoseconds)?).as_secs();
    Ok(Duration::from_secs(seconds.clamp(1, KEEP_ALIVE_SECONDS_MAX)))
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn requested_size(size: u64) -> SocketResult<usize> {
    Ok(positive(size)?.min(BUFFER_BYTES_MAX) as usize)
}

fn reported_size(size: usize) -> u64 {
    (size / BUFFER_FACTOR) as u64
}
