//! Types and traits for requests and engines, independent of HTTP and of the storage.
//!
//! The node routes each [`Request`] to a [`Backend`], such as a secrets engine or an auth method.
//! The backend receives a [`Call`] with the request, a [`View`] of its own part of the storage, and
//! a `Grant` that proves the authorization. It returns a [`Response`] or an [`Error`]. Most
//! backends are a [`Table`] of endpoints, each a [`Path`] with a pattern, parameters and handlers.
//!
//! To write an engine, start with [`Backend`], [`Path`] and [`View`].

pub mod auth;
pub mod backend;
pub mod call;
pub mod clock;
pub mod data;
pub mod duration;
pub mod endpoint;
pub mod envelope;
pub mod error;
pub mod field;
pub mod namespace;
pub mod operation;
pub mod path;
pub mod pattern;
pub mod request;
pub mod response;
pub mod table;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod view;

pub use hcl::units::boolean;
pub use plugin_api::{
    Page,
    walk::{KeyTree, Walk},
};
pub use policy::PathAuth;

pub use crate::{
    auth::{Auth, Login, TokenType},
    backend::{Backend, BackgroundCall, LeaseCall},
    call::{Call, Caller, MountInfo, WriteTarget},
    clock::Clock,
    data::Data,
    endpoint::EndpointInfo,
    envelope::Envelope,
    error::{Code, Error, Result},
    field::{Field, FieldType, Fields, ValueFormat},
    namespace::Namespace,
    operation::Operation,
    path::{Handler, Path},
    request::{Peer, Request, Upload, Wrap, WrapFormat},
    response::{LeaseTerms, NodeAction, Outcome, Raw, Response, WrapInfo},
    table::Table,
    view::{INTENTS, PeekView, PrefixView, View},
};
