//! The functions of the host that a component can import.

use wasmtime::{
    StoreContextMut,
    component::{HasData, HasSelf, Linker, Resource},
};
use wasmtime_wasi::p2::bindings::sockets::{ip_name_lookup, tcp, tcp_create_socket};
use wasmtime_wasi_http::{
    RequestOptions, WasiHttp, WasiHttpView as _,
    p2::bindings::http::{
        outgoing_handler::Host as _,
        types::{
            self as http_types, ErrorCode, FutureIncomingResponse, Host as _, LinkOptions,
            OutgoingRequest,
        },
    },
};

use crate::wasm::{
    bindings::{clock, log, metrics, random, types},
    host_state::HostState,
    tcp::GuestNetwork,
};

/// Creates a WASM linker with all functions of the host. The imports of a component are checked
/// against its grants before it is linked.
pub(crate) fn linker(engine: &wasmtime::Engine) -> wasmtime::Result<Linker<HostState>> {
    let mut linker = Linker::new(engine);

    // WASI comes first, because the next step replaces some of its functions.
    wasmtime_wasi::p2::add_to_linker_async(&mut linker)?;
    replace_network(&mut linker)?;

    add_http(&mut linker)?;
    add_plugin_interfaces(&mut linker)?;
    Ok(linker)
}

/// Replaces the name lookup and the TCP sockets of WASI by those that follow the grants.
fn replace_network(linker: &mut Linker<HostState>) -> wasmtime::Result<()> {
    linker.allow_shadowing(true);
    ip_name_lookup::add_to_linker::<_, HasGuestNetwork>(linker, HostState::network)?;
    tcp_create_socket::add_to_linker::<_, HasGuestNetwork>(linker, HostState::network)?;
    tcp::add_to_linker::<_, HasGuestNetwork>(linker, HostState::network)?;
    linker.allow_shadowing(false);
    Ok(())
}

/// Adds the interfaces for outgoing HTTP requests.
fn add_http(linker: &mut Linker<HostState>) -> wasmtime::Result<()> {
    http_types::add_to_linker::<_, WasiHttp>(linker, &LinkOptions::default(), HostState::http)?;
    linker.instance("wasi:http/outgoing-handler@0.2.0")?.func_wrap("handle", send_request)
}

/// Adds the host's interfaces of the package `strongroom:plugin`.
fn add_plugin_interfaces(linker: &mut Linker<HostState>) -> wasmtime::Result<()> {
    types::add_to_linker::<_, HasSelf<HostState>>(linker, |state| state)?;
    log::add_to_linker::<_, HasSelf<HostState>>(linker, |state| state)?;
    metrics::add_to_linker::<_, HasSelf<HostState>>(linker, |state| state)?;
    clock::add_to_linker::<_, HasSelf<HostState>>(linker, |state| state)?;
    random::add_to_linker::<_, HasSelf<HostState>>(linker, |state| state)
}

/// Tells the linker how to create [`GuestNetwork`] from the state of an instance.
struct HasGuestNetwork;

impl HasData for HasGuestNetwork {
    type Data<'a> = GuestNetwork<'a>;
}

/// Sends an HTTP request of a WASM guest.
///
/// The handler of wasmtime-wasi-http 48 never removes the options of a request from the resource
/// table. So an instance traps after about a hundred requests. This function removes them first.
/// Version 51 has corrected this.
fn send_request(
    mut store: StoreContextMut<'_, HostState>,
    (request, options): (Resource<OutgoingRequest>, Option<Resource<RequestOptions>>),
) -> wasmtime::Result<(Result<Resource<FutureIncomingResponse>, ErrorCode>,)> {
    let state = store.data_mut();
    state.http_hooks.options = options.map(|options| state.table.delete(options)).transpose()?;

    let mut http = state.http();
    let answer = match http.handle(request, None) {
        Ok(response) => Ok(response),
        Err(error) => Err(http.convert_error_code(error)?),
    };
    Ok((answer,))
}
