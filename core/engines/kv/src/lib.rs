//! Secrets engines: KV version 1 and 2, and the cubbyhole.
//!
//! An engine implements [`sdk::Engine`]. It handles requests within its own part of the store, and
//! does not know mounts, tokens or the storage. The constructors are [`kv::open`] and
//! [`cubbyhole::open`]; the crate `catalog` lists the engines that clients can mount. Start reading at
//! [`kv::v1`], the simplest engine.

pub mod cubbyhole;
pub mod kv;
pub mod path;
mod scan;
mod stored;
mod time;
