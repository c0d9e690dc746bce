//! Rust client of the HTTP API, for the command line and for tests.
//!
//! ```no_run
//! # async fn example() -> Result<(), client::Error> {
//! let client = client::Client::from_settings(client::ClientSettings::from_env()?)?;
//! client.write("secret/data/app", &serde_json::json!({"data": {"user": "me"}})).await?;
//! let secret = client.read("secret/data/app").await?;
//! # let _ = secret; Ok(())
//! # }
//! ```
//!
//! [`ClientSettings`] hold the address, the token and the TLS options, usually from environment
//! variables. A [`Client`] sends an [`ApiRequest`] and returns a [`Reply`]; it retries and follows
//! redirects. Start reading at [`calls`], the typed methods for common calls.

mod address;
pub mod calls;
pub mod client;
pub mod error;
pub mod reply;
mod reports;
pub mod request;
pub mod settings;
mod transport;

pub use codes::Reason;
pub use http::{HeaderMap, Method, StatusCode};

pub use crate::{
    calls::{InitRequest, InitResult, NodeSealStatus},
    client::{Client, Transfer},
    error::{ApiError, Error, Result, TransportKind},
    reply::Reply,
    reports::Report,
    request::ApiRequest,
    settings::{ClientIdentity, ClientSettings, ProxyChoice, Token},
};
