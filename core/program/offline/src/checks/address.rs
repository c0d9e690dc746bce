//! Checks that an address belongs to this machine, and that its port is free.

use std::{
    io::{self, ErrorKind},
    time::Duration,
};

use client::{ApiRequest, Client, ClientSettings, ProxyChoice, Reply};
use config::{Address, Bind, ListenerStanza};
use plugin_api::Op;
use serde_json::Value;
use tokio::task::spawn_blocking;

use super::{Checked, Finding, TIMEOUT, failure, limit, passed, system, warning};

/// Names what has not answered if a check times out.
const RESOLVER: &str = "the name server";

/// Checks that a server can listen on `HOST:PORT`. The text may contain an address template.
pub fn address(address: &str) -> Finding {
    let text = address.trim().to_owned();
    limit::run(RESOLVER, TIMEOUT, move |_| async move {
        let text = expand(&text)?;
        let address = Address::parse(&text).map_err(failure)?;
        try_bind(&address).await.map_err(|error| bind_failure(&address, &error))?;
        Ok(passed(format!("{address} belongs to this machine and is free")))
    })
}

/// Checks that a host name, an IP address or an address template belongs to this machine.
pub fn host(host: &str) -> Finding {
    let text = host.trim().to_owned();
    limit::run(RESOLVER, TIMEOUT, move |_| async move {
        let host = expand(&text)?.trim_matches(['[', ']']).to_owned();
        let address = Address { host, port: 0 };
        try_bind(&address).await.map_err(|error| bind_failure(&address, &error))?;
        Ok(passed(format!("{} belongs to this machine", address.host)))
    })
}

fn expand(text: &str) -> Checked<String> {
    if text.contains("{{") {
        address_template::expand(text).map_err(failure)
    } else {
        Ok(text.to_owned())
    }
}

/// Checks the addresses of a listener within `time`. Its cluster address counts only if the server
/// opens the cluster port (`has_cluster_port`).
pub(super) fn listener(stanza: &ListenerStanza, has_cluster_port: bool, time: Duration) -> Finding {
    let stanza = stanza.clone();
    limit::run(RESOLVER, time, move |op| async move {
        let api_address = match &stanza.bind {
            Bind::Unix(socket) => return Ok(system::output_file("the socket", &socket.path)),
            Bind::Tcp(address) => address,
        };

        if let Err(error) = try_bind(api_address).await {
            if error.kind() == ErrorKind::AddrInUse
                && is_strongroom_server(op, api_address, &stanza).await
            {
                return Ok(warning(format!(
                    "a Strongroom server already listens on {api_address}; if it is the server \
                     of this configuration, add -skip=listener"
                )));
            }
            return Err(bind_failure(api_address, &error));
        }

        let Some(cluster) = stanza.cluster_address.as_ref().filter(|_| has_cluster_port) else {
            return Ok(passed(format!("{api_address} belongs to this machine and is free")));
        };
        try_bind(cluster).await.map_err(|error| bind_failure(cluster, &error))?;
        Ok(passed(format!("{api_address} and {cluster} belong to this machine and are free")))
    })
}

/// Returns an address that the listeners would open twice.
pub(super) fn duplicate_address(
    listeners: &[ListenerStanza],
    has_cluster_port: bool,
) -> Option<&Address> {
    let mut seen = Vec::new();
    for stanza in listeners {
        let api_address = if let Bind::Tcp(address) = &stanza.bind { Some(address) } else { None };
        let cluster = stanza.cluster_address.as_ref().filter(|_| has_cluster_port);
        for address in api_address.into_iter().chain(cluster).filter(|address| address.port != 0) {
            if seen.contains(&address) {
                return Some(address);
            }
            seen.push(address);
        }
    }
    None
}

/// Binds a socket to an address, and closes it again.
async fn try_bind(address: &Address) -> io::Result<()> {
    let address = address.clone();
    spawn_blocking(move || server::startup::try_bind(&address)).await?
}

fn bind_failure(address: &Address, error: &io::Error) -> Finding {
    let host = &address.host;
    match error.kind() {
        ErrorKind::NotFound => failure(format!(
            "the host name {host} cannot be resolved; correct it, or use an IP address"
        )),
        ErrorKind::AddrInUse => {
            failure(format!("another process uses {address}; stop it, or choose another port"))
        }
        ErrorKind::AddrNotAvailable => failure(format!(
            "{host} is not an address of this machine; choose one that `ip address` lists"
        )),
        ErrorKind::PermissionDenied => failure(format!(
            "this user may not open {address}; use a port above 1023, or grant the capability \
             CAP_NET_BIND_SERVICE"
        )),
        _ => failure(format!("cannot listen on {address}: {error}; choose another address")),
    }
}

/// Reports whether a Strongroom server answers at the address of a listener.
async fn is_strongroom_server(op: Op, address: &Address, stanza: &ListenerStanza) -> bool {
    let reply = ask_local_server(op, address, stanza, "sys/seal-status").await;
    let version = reply.as_ref().and_then(|it| it.member("version")).and_then(Value::as_str);
    // A listener that redacts the version hides the product's name too.
    version.is_some_and(|version| version.contains("strongroom") || stanza.redaction.version)
}

/// Reads an API path that needs no token from the server at a listener's address. Returns `None` if
/// the request fails, or if the address belongs to another machine.
pub(super) async fn ask_local_server(
    op: Op,
    address: &Address,
    stanza: &ListenerStanza,
    path: &str,
) -> Option<Reply> {
    // Binding to any free port succeeds only for an address of this machine.
    try_bind(&Address { port: 0, ..address.clone() }).await.ok()?;

    let host = match address.host.as_str() {
        "" | "0.0.0.0" | "::" => "127.0.0.1",
        host => host,
    };
    let address = Address { host: host.to_owned(), port: address.port };
    let scheme = if stanza.tls.is_some() { "https" } else { "http" };
    // The request has no token, and its answer only selects the text of a message.
    let settings = ClientSettings {
        tls_skip_verify: true,
        proxy: ProxyChoice::Direct,
        disable_redirects: true,
        max_retries: 0,
        timeout: op.remaining() / 2,
        ..ClientSettings::at(format!("{scheme}://{address}"))
    };
    Client::from_settings(settings).ok()?.send(&ApiRequest::get(path)).await.ok()
}
