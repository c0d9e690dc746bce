//! The messages with which two clusters open and maintain a connection. They are JSON.

use barrier::EntryLimits;
use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::link::{
    Identity, Kind, Profile, Reader,
    addresses::{printable, usable},
    readiness::Report,
    records::LinkSecret,
};

/// Version of these messages. A new optional field needs no new version.
pub(super) const PROTOCOL: u32 = 1;
/// Maximum length of one of these messages.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// The call with a [`NewSecret`].
pub(super) const REGISTER: &str = "register";
/// The call with a [`Heartbeat`], whose response is a [`Primary`].
pub(super) const HEARTBEAT: &str = "heartbeat";
/// The call whose content belongs to the node, such as a forwarded write.
pub(super) const FORWARD: &str = "forward";

/// The part of the greeting that all versions of the protocol have.
#[derive(Deserialize)]
pub(super) struct Version {
    pub(super) protocol: u32,
}

/// The first message of a connection. It contains no secret, because the server is not verified yet.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Greeting {
    pub(super) protocol: u32,
    pub(super) data_format: u32,
    pub(super) release: String,
    pub(super) kind: Kind,
    pub(super) id: String,
    pub(super) cluster_id: String,
    /// The epoch of the client, or 0 if it accepts any.
    pub(super) epoch: u64,
    /// Whether the connection carries the requests of clients instead of data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) relays: bool,
    /// Set if the client is a primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) promotion: Option<Promotion>,
}

/// What a primary says about the promotion that has begun its epoch.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Promotion {
    /// Random ID. The epoch is not unique, because a cluster returns to a lower one after a drill.
    pub(super) id: String,
    /// Whether the former primary still answers in time to count as running.
    pub(super) is_recent: bool,
}

/// The reply to a greeting.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Reply {
    Welcome(Primary),
    /// The node is not active. The list has the address of the active node, if the client may know
    /// it.
    Standby(Vec<String>),
    /// The cluster is a secondary. The list has the addresses of its own primary, and may be empty.
    Secondary(Vec<String>),
    Sealed,
    /// The node cannot read its records.
    Unavailable,
    UnknownLink,
    TokenUsed,
    TokenExpired,
    /// Another cluster is connected with the same ID and secret.
    InUse,
    /// The client is too old for the server, which runs this release, or for its data format.
    OlderFormat(String),
    /// The server speaks only this version of the protocol.
    OtherProtocol(u32),
    /// The client has not moved, so it must not relay requests.
    NoRelay,
}

/// What a primary says about itself.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Primary {
    pub(super) id: String,
    pub(super) set_id: String,
    pub(super) epoch: u64,
    pub(super) addresses: Vec<String>,
    pub(super) api_address: String,
    pub(super) is_demoted: bool,
    /// Whether the client must take over once it has all commits.
    pub(super) is_successor: bool,
    /// Whether the primary has a path filter for the client.
    pub(super) has_filter: Option<bool>,
    pub(super) profile: Box<Profile>,
    /// Number of times that the primary has asked the client for a proof that it can serve.
    #[serde(default)]
    pub(super) proofs_asked: u64,
    /// Whether the client may relay the requests of its clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) may_relay: bool,
    /// Code of the condition for which the primary refuses nearly all clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) outage: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) promotion: Option<Promotion>,
    /// Whether the primary serves no clients, because it was away during a promotion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_superseded: bool,
}

/// What a secondary says about itself.
#[derive(Deserialize, Serialize)]
pub(super) struct Heartbeat {
    pub(super) addresses: Vec<String>,
    pub(super) api_address: String,
    pub(super) limits: Option<EntryLimits>,
    pub(super) report: Report,
    /// The standby or secondary of this secondary that supports the lowest data format.
    pub(super) oldest_reader: Option<Reader>,
}

/// The secret that replaces that of the activation token.
#[derive(Deserialize, Serialize)]
pub(super) struct NewSecret {
    pub(super) secret: LinkSecret,
    /// Digest of the secret of the client's previous link, which the primary then deletes.
    pub(super) replaces: Option<String>,
}

impl Greeting {
    pub(super) fn new(identity: Identity, kind: Kind, id: &str, epoch: u64) -> Self {
        let Identity { cluster_id, release, data_format, .. } = identity;
        Self {
            protocol: PROTOCOL,
            data_format,
            release,
            kind,
            id: id.into(),
            cluster_id,
            epoch,
            relays: false,
            promotion: None,
        }
    }
}

impl Promotion {
    /// Returns the promotion of a cluster whose release does not describe it.
    pub(super) fn unnamed(cluster: &str, epoch: u64) -> Self {
        Self { id: format!("{epoch}/{cluster}"), is_recent: true }
    }
}

impl Primary {
    /// Returns the message with short and printable texts, because they are stored and shown.
    pub(super) fn cleaned(self) -> Self {
        Self {
            id: printable(&self.id),
            set_id: printable(&self.set_id),
            addresses: usable(&self.addresses),
            api_address: printable(&self.api_address),
            profile: Box::new(self.profile.bounded()),
            outage: self.outage.as_deref().map(printable),
            ..self
        }
    }
}

pub(super) fn encode(message: &impl Serialize) -> Bytes {
    // These types always serialize.
    serde_json::to_vec(message).unwrap_or_default().into()
}

pub(super) fn decode<T: DeserializeOwned>(message: &[u8]) -> Option<T> {
    if message.len() > MESSAGE_BYTES_MAX {
        return None;
    }
    serde_json::from_slice(message).ok()
}
