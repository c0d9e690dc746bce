//! The messages of the plugin protocol, with the members that this server uses.
//!
//! Durations are in nanoseconds. The numbers of the members are equal in Vault and OpenBao.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use jiff::Timestamp;
use prost::Message;

type Texts = BTreeMap<String, String>;

pub(crate) fn nanos(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

/// Converts a duration of a message. A negative one counts as zero.
pub(crate) fn duration(nanos: i64) -> Duration {
    Duration::from_nanos(u64::try_from(nanos).unwrap_or_default())
}

impl From<Timestamp> for Time {
    fn from(time: Timestamp) -> Self {
        Self { seconds: time.as_second(), nanos: time.subsec_nanosecond().max(0) }
    }
}

#[derive(Clone, Message)]
pub(crate) struct Empty {}

/// Any message whose only member is a text.
#[derive(Clone, Message)]
pub(crate) struct Text {
    #[prost(string, tag = "1")]
    pub(crate) text: String,
}

/// Any message whose only member is a boolean.
#[derive(Clone, Message)]
pub(crate) struct Flag {
    #[prost(bool, tag = "1")]
    pub(crate) is_set: bool,
}

/// Any message whose only member is a number.
#[derive(Clone, Message)]
pub(crate) struct Number {
    #[prost(int64, tag = "1")]
    pub(crate) number: i64,
}

/// The values of a header.
#[derive(Clone, Message, PartialEq)]
pub(crate) struct Names {
    #[prost(string, repeated, tag = "1")]
    pub(crate) names: Vec<String>,
}

#[derive(Clone, Message)]
pub(crate) struct Time {
    #[prost(int64, tag = "1")]
    pub(crate) seconds: i64,
    #[prost(int32, tag = "2")]
    pub(crate) nanos: i32,
}

#[derive(Clone, Message)]
pub(crate) struct Alias {
    #[prost(string, tag = "1")]
    pub(crate) mount_type: String,
    #[prost(string, tag = "2")]
    pub(crate) mount_accessor: String,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
    #[prost(btree_map = "string, string", tag = "4")]
    pub(crate) metadata: Texts,
    #[prost(string, tag = "5")]
    pub(crate) id: String,
    #[prost(string, tag = "6")]
    pub(crate) namespace_id: String,
    #[prost(btree_map = "string, string", tag = "7")]
    pub(crate) custom_metadata: Texts,
    #[prost(bool, tag = "8")]
    pub(crate) local: bool,
}

#[derive(Clone, Message)]
pub(crate) struct WrapInfo {
    #[prost(int64, tag = "1")]
    pub(crate) ttl: i64,
    #[prost(string, tag = "2")]
    pub(crate) token: String,
    #[prost(string, tag = "3")]
    pub(crate) accessor: String,
    #[prost(message, optional, tag = "4")]
    pub(crate) creation_time: Option<Time>,
    #[prost(string, tag = "7")]
    pub(crate) format: String,
    #[prost(string, tag = "8")]
    pub(crate) creation_path: String,
}

/// Tells a plugin where it finds the services of one mount.
#[derive(Clone, Message)]
pub(crate) struct Socket {
    #[prost(uint32, tag = "1")]
    pub(crate) service_id: u32,
    #[prost(string, tag = "2")]
    pub(crate) network: String,
    #[prost(string, tag = "3")]
    pub(crate) address: String,
}

/// What a plugin has printed.
#[derive(Clone, Message)]
pub(crate) struct Output {
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) data: Bytes,
}

// === pb.Backend, which the plugin serves ===

/// The call `Setup`. `broker_id` names the socket on which the plugin finds the server's services.
#[derive(Clone, Message)]
pub(crate) struct Setup {
    #[prost(uint32, tag = "1")]
    pub(crate) broker_id: u32,
    #[prost(btree_map = "string, string", tag = "2")]
    pub(crate) config: Texts,
    #[prost(string, tag = "3")]
    pub(crate) backend_uuid: String,
}

/// The answer of `Initialize`.
#[derive(Clone, Message)]
pub(crate) struct Initialized {
    #[prost(message, optional, tag = "1")]
    pub(crate) error: Option<Failure>,
}

/// An error of a plugin. `backend/failures.rs` lists the values of `kind`.
#[derive(Clone, Message)]
pub(crate) struct Failure {
    #[prost(uint32, tag = "1")]
    pub(crate) kind: u32,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
    #[prost(int64, tag = "3")]
    pub(crate) status: i64,
}

#[derive(Clone, Message)]
pub(crate) struct SpecialPaths {
    #[prost(message, optional, tag = "1")]
    pub(crate) paths: Option<Paths>,
}

/// The patterns of the paths that need `sudo` (`root`), and of those that need no token.
#[derive(Clone, Message)]
pub(crate) struct Paths {
    #[prost(string, repeated, tag = "1")]
    pub(crate) root: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    pub(crate) unauthenticated: Vec<String>,
}

/// The call `HandleRequest` or `HandleExistenceCheck`.
#[derive(Clone, Message)]
pub(crate) struct Call {
    #[prost(message, optional, tag = "2")]
    pub(crate) request: Option<Request>,
}

/// The answer of `HandleRequest`.
#[derive(Clone, Message)]
pub(crate) struct Answer {
    #[prost(message, optional, tag = "1")]
    pub(crate) response: Option<Response>,
    #[prost(message, optional, tag = "2")]
    pub(crate) error: Option<Failure>,
}

/// The answer of `HandleExistenceCheck`. `is_checked` is false if the path has no such check.
#[derive(Clone, Message)]
pub(crate) struct Existence {
    #[prost(bool, tag = "1")]
    pub(crate) is_checked: bool,
    #[prost(bool, tag = "2")]
    pub(crate) exists: bool,
    #[prost(message, optional, tag = "3")]
    pub(crate) error: Option<Failure>,
}

/// `data` is JSON text, and must not be empty.
#[derive(Clone, Message)]
pub(crate) struct Request {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(string, tag = "3")]
    pub(crate) operation: String,
    #[prost(string, tag = "4")]
    pub(crate) path: String,
    #[prost(string, tag = "5")]
    pub(crate) data: String,
    #[prost(message, optional, tag = "6")]
    pub(crate) secret: Option<Secret>,
    #[prost(message, optional, tag = "7")]
    pub(crate) auth: Option<Auth>,
    #[prost(btree_map = "string, message", tag = "8")]
    pub(crate) headers: BTreeMap<String, Names>,
    #[prost(string, tag = "9")]
    pub(crate) client_token: String,
    #[prost(string, tag = "10")]
    pub(crate) client_token_accessor: String,
    #[prost(string, tag = "11")]
    pub(crate) display_name: String,
    #[prost(string, tag = "12")]
    pub(crate) mount_point: String,
    #[prost(string, tag = "13")]
    pub(crate) mount_type: String,
    #[prost(string, tag = "14")]
    pub(crate) mount_accessor: String,
    #[prost(message, optional, tag = "15")]
    pub(crate) wrap_info: Option<RequestedWrap>,
    #[prost(string, tag = "17")]
    pub(crate) entity_id: String,
    #[prost(bool, tag = "18")]
    pub(crate) policy_override: bool,
    #[prost(bool, tag = "19")]
    pub(crate) unauthenticated: bool,
    #[prost(message, optional, tag = "20")]
    pub(crate) connection: Option<Connection>,
}

#[derive(Clone, Message)]
pub(crate) struct RequestedWrap {
    #[prost(int64, tag = "1")]
    pub(crate) ttl: i64,
    #[prost(string, tag = "2")]
    pub(crate) format: String,
}

#[derive(Clone, Message)]
pub(crate) struct Response {
    #[prost(message, optional, tag = "1")]
    pub(crate) secret: Option<Secret>,
    /// An encoded [`Auth`]. It has a limit of its own, because its decoded form can be much larger.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(crate) auth: Option<Bytes>,
    #[prost(string, tag = "3")]
    pub(crate) data: String,
    #[prost(string, tag = "4")]
    pub(crate) redirect: String,
    #[prost(string, repeated, tag = "5")]
    pub(crate) warnings: Vec<String>,
    #[prost(message, optional, tag = "6")]
    pub(crate) wrap_info: Option<WrapInfo>,
    #[prost(btree_map = "string, message", tag = "7")]
    pub(crate) headers: BTreeMap<String, Names>,
}

#[derive(Clone, Message)]
pub(crate) struct Secret {
    #[prost(message, optional, tag = "1")]
    pub(crate) lease: Option<Lease>,
    #[prost(string, tag = "2")]
    pub(crate) internal_data: String,
}

/// A plugin refuses a lease without `issue_time`.
#[derive(Clone, Message)]
pub(crate) struct Lease {
    #[prost(int64, tag = "1")]
    pub(crate) ttl: i64,
    #[prost(bool, tag = "2")]
    pub(crate) renewable: bool,
    #[prost(int64, tag = "3")]
    pub(crate) increment: i64,
    #[prost(message, optional, tag = "4")]
    pub(crate) issue_time: Option<Time>,
    #[prost(int64, tag = "5")]
    pub(crate) max_ttl: i64,
}

#[derive(Clone, Message)]
pub(crate) struct Auth {
    #[prost(message, optional, tag = "1")]
    pub(crate) lease: Option<Lease>,
    #[prost(string, tag = "2")]
    pub(crate) internal_data: String,
    #[prost(string, tag = "3")]
    pub(crate) display_name: String,
    #[prost(string, repeated, tag = "4")]
    pub(crate) policies: Vec<String>,
    #[prost(btree_map = "string, string", tag = "5")]
    pub(crate) metadata: Texts,
    #[prost(string, tag = "7")]
    pub(crate) accessor: String,
    #[prost(int64, tag = "8")]
    pub(crate) period: i64,
    #[prost(int64, tag = "9")]
    pub(crate) num_uses: i64,
    #[prost(string, tag = "10")]
    pub(crate) entity_id: String,
    #[prost(message, optional, tag = "11")]
    pub(crate) alias: Option<Alias>,
    #[prost(message, repeated, tag = "12")]
    pub(crate) group_aliases: Vec<Alias>,
    #[prost(string, repeated, tag = "13")]
    pub(crate) bound_cidrs: Vec<String>,
    #[prost(string, repeated, tag = "14")]
    pub(crate) token_policies: Vec<String>,
    #[prost(int64, tag = "16")]
    pub(crate) explicit_max_ttl: i64,
    #[prost(uint32, tag = "17")]
    pub(crate) token_type: u32,
    #[prost(bool, tag = "18")]
    pub(crate) no_default_policy: bool,
}

#[derive(Clone, Message)]
pub(crate) struct Connection {
    #[prost(string, tag = "1")]
    pub(crate) remote_addr: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) state: Option<TlsState>,
    #[prost(int32, tag = "3")]
    pub(crate) remote_port: i32,
}

#[derive(Clone, Message)]
pub(crate) struct TlsState {
    #[prost(uint32, tag = "1")]
    pub(crate) version: u32,
    #[prost(bool, tag = "2")]
    pub(crate) handshake_complete: bool,
    #[prost(bool, tag = "3")]
    pub(crate) did_resume: bool,
    #[prost(uint32, tag = "4")]
    pub(crate) cipher_suite: u32,
    #[prost(string, tag = "5")]
    pub(crate) negotiated_protocol: String,
    #[prost(string, tag = "7")]
    pub(crate) server_name: String,
    #[prost(message, optional, tag = "8")]
    pub(crate) peer_certificates: Option<Chain>,
    #[prost(message, repeated, tag = "9")]
    pub(crate) verified_chains: Vec<Chain>,
}

#[derive(Clone, Message)]
pub(crate) struct Chain {
    #[prost(message, repeated, tag = "1")]
    pub(crate) certificates: Vec<Certificate>,
}

#[derive(Clone, Message)]
pub(crate) struct Certificate {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) der: Bytes,
}

// === pb.Storage and pb.SystemView, which the server serves ===

#[derive(Clone, Message)]
pub(crate) struct Entry {
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
}

/// The request of `Put`, and the answer of `Get`.
#[derive(Clone, Message)]
pub(crate) struct Stored {
    #[prost(message, optional, tag = "1")]
    pub(crate) entry: Option<Entry>,
    #[prost(string, tag = "2")]
    pub(crate) error: String,
}

#[derive(Clone, Message)]
pub(crate) struct Listing {
    #[prost(string, tag = "1")]
    pub(crate) prefix: String,
}

#[derive(Clone, Message)]
pub(crate) struct PagedListing {
    #[prost(string, tag = "1")]
    pub(crate) prefix: String,
    #[prost(string, tag = "2")]
    pub(crate) after: String,
    #[prost(int64, tag = "3")]
    pub(crate) limit: i64,
}

#[derive(Clone, Message)]
pub(crate) struct Keys {
    #[prost(string, repeated, tag = "1")]
    pub(crate) keys: Vec<String>,
    #[prost(string, tag = "2")]
    pub(crate) error: String,
}

/// The call `ResponseWrapData`. [`Wrapped`] is its answer.
#[derive(Clone, Message)]
pub(crate) struct Wrapping {
    #[prost(string, tag = "1")]
    pub(crate) data: String,
    #[prost(int64, tag = "2")]
    pub(crate) ttl: i64,
    #[prost(bool, tag = "3")]
    pub(crate) is_jwt: bool,
}

#[derive(Clone, Message)]
pub(crate) struct Wrapped {
    #[prost(message, optional, tag = "1")]
    pub(crate) info: Option<WrapInfo>,
    #[prost(string, tag = "2")]
    pub(crate) error: String,
}

#[derive(Clone, Message)]
pub(crate) struct FoundEntity {
    #[prost(message, optional, tag = "1")]
    pub(crate) entity: Option<Entity>,
    #[prost(string, tag = "2")]
    pub(crate) error: String,
}

#[derive(Clone, Message)]
pub(crate) struct Entity {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(message, repeated, tag = "3")]
    pub(crate) aliases: Vec<Alias>,
    #[prost(btree_map = "string, string", tag = "4")]
    pub(crate) metadata: Texts,
    #[prost(bool, tag = "5")]
    pub(crate) disabled: bool,
    #[prost(string, tag = "6")]
    pub(crate) namespace_id: String,
}

#[derive(Clone, Message)]
pub(crate) struct Groups {
    #[prost(message, repeated, tag = "1")]
    pub(crate) groups: Vec<Group>,
    #[prost(string, tag = "2")]
    pub(crate) error: String,
}

#[derive(Clone, Message)]
pub(crate) struct Group {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(btree_map = "string, string", tag = "3")]
    pub(crate) metadata: Texts,
    #[prost(string, tag = "4")]
    pub(crate) namespace_id: String,
}

#[derive(Clone, Message)]
pub(crate) struct Environment {
    #[prost(message, optional, tag = "1")]
    pub(crate) version: Option<Text>,
}

#[derive(Clone, Message)]
pub(crate) struct Cluster {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(string, tag = "2")]
    pub(crate) id: String,
}
