//! HTTP clients with which bundled providers and engines call other systems.
//!
//! [`client`] creates a client that trusts the configured authorities, and uses the [`Proxies`] of
//! the environment. A [`Pause`] holds calls back while the service has asked for this with
//! `Retry-After`. The server repeats the calls of providers. Engines use a [`BoundedClient`], and
//! repeat their reads with [`Retries`]. The client of the HTTP API shares the [`Proxies`].

mod bounded;
mod client;
mod pause;
mod proxy;
mod retries;
mod server_name;
mod text;

pub use dial::{Resolver, http::DialSettings};

pub use crate::{
    bounded::{BoundedClient, Limits},
    client::{builder, builder_with, client, connection_error, trust},
    pause::Pause,
    proxy::{PlainProxies, Proxies},
    retries::Retries,
    server_name::with_server_name,
    text::{excerpt, foreign_response},
};
