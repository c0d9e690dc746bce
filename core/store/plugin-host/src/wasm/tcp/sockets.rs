//! Replaces the two functions of a WASI socket that TLS changes: `finish-connect` and `shutdown`.

use std::{mem, sync::Arc};

use parking_lot::Mutex;
use wasmtime::{
    StoreContextMut,
    component::{Linker, Resource},
};
use wasmtime_wasi::p2::{
    DynInputStream, DynOutputStream, SocketResult, TcpSocket,
    bindings::sockets::{
        network::ErrorCode,
        tcp::{HostTcpSocket as _, ShutdownType},
    },
    pipe::{ClosedInputStream, ClosedOutputStream},
};

use super::{
    NameLookup,
    session::{Session, TlsClient, no_task},
    streams::{TlsInput, TlsOutput},
    transport::Transport,
};
use crate::wasm::host_state::HostState;

/// The interface of TCP sockets, in the version of wasmtime-wasi. It also serves earlier versions.
const INTERFACE: &str = "wasi:sockets/tcp@0.2.12";
const FINISH_CONNECT: &str = "[method]tcp-socket.finish-connect";
const SHUTDOWN: &str = "[method]tcp-socket.shutdown";

/// The result of `finish-connect`, which WASI defines as a tuple.
type Streams = (Resource<DynInputStream>, Resource<DynOutputStream>);
type Store<'a> = StoreContextMut<'a, HostState>;

/// Adds TLS to the sockets of a linker that has the functions of WASI and forbids shadowing.
pub(crate) fn add_tls_to_linker(linker: &mut Linker<HostState>) -> wasmtime::Result<()> {
    let connect = |mut store: Store<'_>, (socket,): (Resource<TcpSocket>,)| {
        for_guest(finish_connect(&mut store.data_mut().names(), socket.rep()))
    };
    let shut = |mut store: Store<'_>, (socket, how): (Resource<TcpSocket>, ShutdownType)| {
        for_guest(shutdown(&mut store.data_mut().names(), socket, how))
    };

    // Without shadowing, this definition must fail. If it succeeds, wasmtime-wasi has another
    // version of the interface. Guests would then get its function and send plaintext.
    if linker.instance(INTERFACE)?.func_wrap(FINISH_CONNECT, connect).is_ok() {
        return Err(wasmtime::Error::msg(format!("WASI does not define {INTERFACE}")));
    }

    let mut interface = linker.allow_shadowing(true).instance(INTERFACE)?;
    interface.func_wrap(FINISH_CONNECT, connect)?;
    interface.func_wrap(SHUTDOWN, shut)?;
    linker.allow_shadowing(false);
    Ok(())
}

/// Separates the error codes for the guest from the errors that end it.
fn for_guest<T>(result: SocketResult<T>) -> wasmtime::Result<(Result<T, ErrorCode>,)> {
    match result {
        Ok(value) => Ok((Ok(value),)),
        Err(error) => Ok((Err(error.downcast()?),)),
    }
}

/// Returns the streams of a connected socket. They encrypt if the grant of the address has TLS.
fn finish_connect(host: &mut NameLookup<'_>, socket: u32) -> SocketResult<Streams> {
    let (input, output) = host.wasi.finish_connect(Resource::new_borrow(socket))?;
    let client = match tls_client(host, socket) {
        Ok(Some(client)) => client,
        Ok(None) => return Ok((input, output)),
        Err(error) => {
            host.wasi.table.delete(input)?;
            host.wasi.table.delete(output)?;
            return Err(error);
        }
    };

    // The session takes the socket's streams out of the resource table.
    let table = &mut *host.wasi.table;
    let transport = Transport::new(
        mem::replace(table.get_mut(&input)?, Box::new(ClosedInputStream)),
        mem::replace(table.get_mut(&output)?, Box::new(ClosedOutputStream)),
    );

    let access = &mut *host.tcp_access;
    let telemetry = access.tcp.telemetry.clone();
    let failure = access.tls_failure.clone();
    let session = Arc::new(Mutex::new(Session::new(client, transport, telemetry, failure)));
    access.sessions.insert(socket, Arc::downgrade(&session));

    // The guest gets the same resources, which now contain the streams of the session.
    *table.get_mut(&input)? = Box::new(TlsInput(session.clone()));
    *table.get_mut(&output)? = Box::new(TlsOutput::new(session));
    Ok((input, output))
}

/// Returns the TLS client for a connected socket, or `None` if its grant has no TLS.
fn tls_client(host: &mut NameLookup<'_>, socket: u32) -> SocketResult<Option<Arc<TlsClient>>> {
    let access = &*host.tcp_access;
    if access.tcp.targets.iter().all(|target| target.tls.is_none()) {
        return Ok(None);
    }

    // A socket that the other side has reset has no remote address any more.
    let address = host.wasi.remote_address(Resource::new_borrow(socket));
    let address = address.map_err(|_reset| ErrorCode::ConnectionReset)?;
    Ok(access.tcp.tls_client(&access.found.lock(), address.into())?)
}

/// Closes one or both directions of a socket. TLS does this with a message of its own.
fn shutdown(
    host: &mut NameLookup<'_>,
    socket: Resource<TcpSocket>,
    how: ShutdownType,
) -> SocketResult<()> {
    let session = host.tcp_access.sessions.get(&socket.rep()).and_then(|it| it.upgrade());
    let Some(session) = session else { return host.wasi.shutdown(socket, how) };

    let mut session = session.lock();
    session.is_receive_closed |= how != ShutdownType::Send;
    session.is_send_closed |= how != ShutdownType::Receive;

    // If the socket is busy, the message follows when the guest reads or closes its streams.
    let _ = session.poll_send(&mut no_task());
    Ok(())
}
