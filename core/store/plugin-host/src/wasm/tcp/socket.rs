//! A TCP socket of a guest, from its creation to its connection.

use std::{
    io, mem,
    net::SocketAddr,
    sync::{Arc, Weak},
};

use dial::{Abortable, OnClose};
use futures_util::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use socket2::{SockRef, Socket};
use tokio::net::{TcpSocket, TcpStream};
use wasmtime_wasi::{
    p2::{
        DynInputStream, DynOutputStream, Pollable, SocketResult,
        bindings::sockets::{
            network::{ErrorCode, IpAddressFamily},
            tcp::ShutdownType,
        },
    },
    runtime::with_ambient_tokio_runtime,
};

use super::{
    TcpAccess,
    connection::{Connection, Input, Output},
    session::{Session, no_task},
    streams::{TlsInput, TlsOutput},
    transport::Transport,
};

/// The entry in the resource table for a `tcp-socket` of the guest.
pub(super) struct GuestSocket {
    pub(super) family: IpAddressFamily,
    state: State,
}

/// The streams of a connected socket.
pub(super) struct Streams {
    pub(super) input: DynInputStream,
    pub(super) output: DynOutputStream,
}

enum State {
    New(TcpSocket),
    /// The guest has called `start-bind`, but not `finish-bind`.
    Binding(TcpSocket),
    Connecting(BoxFuture<'static, io::Result<TcpStream>>),
    /// The attempt to connect has ended, but the guest has not called `finish-connect`.
    Attempted(io::Result<TcpStream>),
    /// The guest's streams own the TLS session, if there is one.
    Connected(Arc<Connection>, Weak<Mutex<Session>>),
    Closed,
}

impl GuestSocket {
    pub(super) fn new(family: IpAddressFamily) -> io::Result<Self> {
        let socket = match family {
            IpAddressFamily::Ipv4 => TcpSocket::new_v4()?,
            IpAddressFamily::Ipv6 => {
                let socket = TcpSocket::new_v6()?;
                SockRef::from(&socket).set_only_v6(true)?;
                socket
            }
        };
        Ok(Self { family, state: State::New(socket) })
    }

    /// Reads or sets an option or an address.
    pub(super) fn with<T>(
        &self,
        operation: impl FnOnce(&Socket) -> io::Result<T>,
    ) -> SocketResult<T> {
        let result = match &self.state {
            State::New(socket) | State::Binding(socket) => operation(&SockRef::from(socket)),
            State::Attempted(Ok(stream)) => operation(&SockRef::from(stream)),
            State::Connected(connection, _) => {
                connection.socket.with_stream(|stream| operation(&SockRef::from(stream)))
            }
            _ => return Err(ErrorCode::InvalidState.into()),
        };
        Ok(result?)
    }

    pub(super) fn start_bind(&mut self, address: SocketAddr) -> SocketResult<()> {
        self.check_family(address)?;
        self.with(|socket| socket.bind(&address.into()))?;

        self.state = State::Binding(self.take_new()?);
        Ok(())
    }

    pub(super) fn finish_bind(&mut self) -> SocketResult<()> {
        match mem::replace(&mut self.state, State::Closed) {
            State::Binding(socket) => self.state = State::New(socket),
            other => return Err(self.restore(other, ErrorCode::NotInProgress).into()),
        }
        Ok(())
    }

    /// Starts to connect. `finish_connect` reports an address that is not granted.
    pub(super) fn start_connect(
        &mut self,
        access: &TcpAccess,
        address: SocketAddr,
    ) -> SocketResult<()> {
        self.check_family(address)?;
        if address.ip().is_unspecified() || address.port() == 0 {
            return Err(ErrorCode::InvalidArgument.into());
        }

        let socket = self.take_new()?;
        self.state = if access.may_connect(address) {
            State::Connecting(socket.connect(address).boxed())
        } else {
            State::Attempted(Err(io::ErrorKind::PermissionDenied.into()))
        };
        Ok(())
    }

    /// Returns the streams of the connection. They encrypt if the grant of the address has TLS.
    pub(super) fn finish_connect(&mut self, access: &TcpAccess) -> SocketResult<Streams> {
        // Polls the attempt once, because the guest may call this function without waiting for it
        // first.
        with_ambient_tokio_runtime(|| self.ready().now_or_never());
        let stream = match mem::replace(&mut self.state, State::Closed) {
            State::Attempted(result) => result?,
            other @ State::Connecting(_) => {
                return Err(self.restore(other, ErrorCode::WouldBlock).into());
            }
            other => return Err(self.restore(other, ErrorCode::NotInProgress).into()),
        };

        let client = access.tls_client(&stream)?;
        let socket = Abortable::new(stream, access.tcp.delay_max)?;
        // Closing normally delivers the remaining data. While a call that has written is
        // unanswered, closing discards the data instead (`calls.rs`).
        socket.set_on_close(OnClose::Deliver)?;

        let connection = Arc::new(Connection::new(socket, Arc::clone(&access.call)));
        let input = Box::new(Input(Arc::clone(&connection)));
        let output = Box::new(Output(Arc::clone(&connection)));
        let Some(client) = client else {
            self.state = State::Connected(connection, Weak::new());
            return Ok(Streams { input, output });
        };

        let transport = Transport::new(input, output);
        let telemetry = Arc::clone(&access.tcp.telemetry);
        let failure = Arc::clone(&access.tls_failure);
        let session = Arc::new(Mutex::new(Session::new(client, transport, telemetry, failure)));
        self.state = State::Connected(connection, Arc::downgrade(&session));

        let input = Box::new(TlsInput(Arc::clone(&session)));
        Ok(Streams { input, output: Box::new(TlsOutput::new(session)) })
    }

    /// Closes one or both directions. TLS does this with a message of its own.
    pub(super) fn shutdown(&self, how: ShutdownType) -> SocketResult<()> {
        let State::Connected(connection, session) = &self.state else {
            return Err(ErrorCode::InvalidState.into());
        };

        if let Some(session) = session.upgrade() {
            let mut session = session.lock();
            session.is_receive_closed |= how != ShutdownType::Send;
            session.is_send_closed |= how != ShutdownType::Receive;

            // If the socket is busy, the message follows when the guest reads or closes its streams.
            let _ = session.poll_send(&mut no_task());
            return Ok(());
        }

        if how != ShutdownType::Send {
            connection.close_receiving();
        }
        if how != ShutdownType::Receive {
            connection.close_sending();
        }
        Ok(())
    }

    /// Refuses an address of the other family, also an IPv4 address in the form of IPv6.
    fn check_family(&self, address: SocketAddr) -> Result<(), ErrorCode> {
        let matches = match self.family {
            IpAddressFamily::Ipv4 => address.is_ipv4(),
            IpAddressFamily::Ipv6 => address.ip().to_canonical().is_ipv6(),
        };
        if matches { Ok(()) } else { Err(ErrorCode::InvalidArgument) }
    }

    /// Takes the socket out, if it has no connection and no operation in progress.
    fn take_new(&mut self) -> Result<TcpSocket, ErrorCode> {
        match mem::replace(&mut self.state, State::Closed) {
            State::New(socket) => Ok(socket),
            other @ (State::Connected(..) | State::Closed) => {
                Err(self.restore(other, ErrorCode::InvalidState))
            }
            other => Err(self.restore(other, ErrorCode::ConcurrencyConflict)),
        }
    }

    /// Puts back a state that does not allow an operation, and returns the error.
    fn restore(&mut self, state: State, error: ErrorCode) -> ErrorCode {
        self.state = state;
        error
    }
}

#[async_trait::async_trait]
impl Pollable for GuestSocket {
    async fn ready(&mut self) {
        if let State::Connecting(connecting) = &mut self.state {
            self.state = State::Attempted(connecting.await);
        }
    }
}
