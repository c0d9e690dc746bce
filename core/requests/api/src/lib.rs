//! The HTTP layer: listeners, TLS, and the translation between HTTP and [`logical`] requests.
//!
//! [`Listener::bind`] opens a socket. [`Listener::serve`] then serves a [`node::Node`] and returns
//! a [`Server`], which can be shut down. Start reading in `routes`: a request passes through
//! `connection` → `routes` → `decode` → [`Node::handle`](node::Node::handle) → `encode`. Endpoints
//! that also work on a sealed node are in `public`. A standby forwards the other requests to the
//! active node (`standby`), which receives them at its [`ClusterPort`]. A cluster that has moved
//! sends them on to its primary (`relay`). `README.md` lists the limits, and the deliberate
//! differences from OpenBao.

#![allow(unexpected_cfgs, reason = "cargo-fuzz sets `fuzzing`")]

mod activity;
mod archive;
mod backlog;
mod body;
mod client_header;
mod cluster_port;
mod connection;
mod connections;
mod connectivity;
mod cors;
mod decode;
mod disconnect;
mod encode;
mod error;
mod error_log;
mod expected;
mod forwarded;
mod forwarder;
#[cfg(fuzzing)]
pub mod fuzz;
mod headers;
mod health;
mod heartbeat;
mod json;
mod json_writer;
mod listener;
mod log_limiter;
mod memory;
mod monitor;
mod path;
mod proxy_protocol;
mod public;
mod query;
mod rate_limit;
mod redact;
mod relay;
mod reports;
mod response;
mod router;
mod routes;
mod run;
mod server;
mod settings;
mod standby;
mod status;
mod status_counts;
mod stream;
mod strict;
mod sys_json;
mod tls;
mod wakes;
mod web_ui;

pub use crate::{
    backlog::Backlog,
    cluster_port::ClusterPort,
    connections::Connections,
    error::{Error, Result},
    forwarder::Forwarder,
    listener::Listener,
    memory::MemoryBudget,
    relay::Relay,
    server::Server,
    settings::{BuildInfo, ListenerSettings, SharedState},
    tls::{check_tls_settings, load_certificate},
};

#[cfg(test)]
mod tests;
