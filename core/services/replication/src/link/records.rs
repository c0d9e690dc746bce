//! The stored records of links.
//!
//! For each kind, a cluster stores its [`Own`] link and a table of [`Member`]s. DR secondaries receive
//! both tables and the own performance link. So a promoted DR secondary knows everybody that its
//! primary knew. The DR table also lists the primary itself, which needs no token after a demotion.
//! Performance secondaries receive no record, because a filtered one must not know another's secret.

use std::collections::BTreeMap;

use barrier::EntryLimits;
use crypto::Secret;
use jiff::Timestamp;
use logical::{
    Error, Result, View,
    record::{encode, recode},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned};

use crate::link::{Kind, Profile};

/// Version of all records in this file.
const VERSION: u32 = 1;

/// The secret of a link, or a private key. It is stored and sent in hexadecimal.
#[derive(Clone, Eq, PartialEq)]
pub(super) struct LinkSecret(pub(super) Secret<[u8; 32]>);

/// What a cluster does on its links of one kind.
#[derive(Clone, Copy, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Side {
    Primary,
    /// A former primary that has not found the new one. It still sends its remaining commits.
    Demoted,
    Secondary,
}

/// The link of this cluster itself.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct Own {
    pub(super) side: Side,
    /// ID under which other clusters list this one.
    pub(super) id: String,
    pub(super) secret: LinkSecret,
    /// Random ID that a primary and all its secondaries share. The API calls it `cluster_id`.
    pub(super) set_id: String,
    /// The epoch of this primary, or of the last primary that this secondary has followed.
    pub(super) epoch: u64,
    /// Whether the next primary may have a lower epoch, because an operator has chosen it.
    pub(super) accepts_any_epoch: bool,
    /// Random value that an operator's change of the link replaces. A connection stores the record
    /// only while this value is unchanged, so it cannot undo that change.
    pub(super) serial: String,
    /// The address that replaces those of the nodes (`primary_cluster_addr`).
    pub(super) advertised: Option<String>,
    /// ID of the primary. After a promotion, this is the former primary.
    pub(super) primary_id: String,
    /// Addresses of the primary that an operator has given.
    pub(super) given: Vec<String>,
    /// Addresses that the primary has named.
    pub(super) learned: Vec<String>,
    /// ID of the secondary that takes over from this demoted primary.
    pub(super) successor: Option<String>,
    /// The profile of the primary. After a promotion, this is the former primary, and the warnings
    /// use it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) primary_profile: Option<Box<Profile>>,
}

/// A cluster that may connect to the primary.
#[derive(Clone, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct Member {
    pub(super) secret: LinkSecret,
    /// End of the activation token's lifetime, while `secret` is still that of the token.
    pub(super) token_expires: Option<Timestamp>,
    /// The secret of the used activation token. It only lets the primary explain its refusal.
    pub(super) spent: Option<LinkSecret>,
    /// Cluster addresses of the member, at which the primary finds it after a change of roles.
    pub(super) addresses: Vec<String>,
    pub(super) api_address: String,
    /// The largest entry that the member can store. `None` until a heartbeat has reported it.
    pub(super) limits: Option<EntryLimits>,
    /// Whether the member has moved, and so may relay the requests of its clients.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) relays: bool,
}

/// The records of one kind.
#[derive(Clone, Eq, PartialEq)]
pub(super) struct Records {
    pub(super) kind: Kind,
    pub(super) own: Own,
    pub(super) members: BTreeMap<String, Member>,
}

#[derive(Deserialize, Serialize)]
struct Versioned<T> {
    version: u32,
    content: T,
}

impl LinkSecret {
    pub(super) fn generate() -> Self {
        Self(Secret::new(crypto::random::bytes()))
    }

    /// Returns the SHA-256 digest, which identifies the secret without revealing it.
    pub(super) fn digest(&self) -> String {
        hex::encode(crypto::sha256(self.0.expose()))
    }
}

impl Serialize for LinkSecret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&hex::encode(self.0.expose()))
    }
}

impl<'de> Deserialize<'de> for LinkSecret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut bytes = [0; 32];
        hex::decode_to_slice(String::deserialize(deserializer)?, &mut bytes)
            .map_err(|_| serde::de::Error::custom("a secret must have 64 hexadecimal digits"))?;
        Ok(Self(Secret::new(bytes)))
    }
}

impl Own {
    pub(super) fn new(side: Side, id: String, secret: LinkSecret, set_id: String) -> Self {
        Self {
            side,
            id,
            secret,
            set_id,
            epoch: 1,
            accepts_any_epoch: false,
            serial: crypto::random::uuid(),
            advertised: None,
            primary_id: String::new(),
            given: Vec::new(),
            learned: Vec::new(),
            successor: None,
            primary_profile: None,
        }
    }

    /// Returns all known addresses of the primary, those from an operator first.
    pub(super) fn primary_addresses(&self) -> Vec<String> {
        let learned = self.learned.iter().filter(|address| !self.given.contains(address));
        self.given.iter().chain(learned).cloned().collect()
    }
}

impl Member {
    pub(super) fn new(secret: LinkSecret) -> Self {
        Self {
            secret,
            token_expires: None,
            spent: None,
            addresses: Vec::new(),
            api_address: String::new(),
            limits: None,
            relays: false,
        }
    }

    /// Reports whether the activation token has expired unused.
    pub(super) fn is_expired(&self, now: Timestamp) -> bool {
        self.token_expires.is_some_and(|end| end <= now)
    }
}

impl Records {
    /// Returns `None` if replication of this kind is disabled.
    pub(super) async fn read(view: &dyn View, kind: Kind) -> Result<Option<Self>> {
        let Some(own) = read(view, own_key(kind)).await? else { return Ok(None) };
        let members = read(view, &members_key(kind)).await?.unwrap_or_default();
        Ok(Some(Self { kind, own, members }))
    }

    /// Writes the records that differ from `before`. A DR secondary must not write its table.
    pub(super) fn write(&self, view: &dyn View, before: Option<&Self>) -> Result<()> {
        if before.is_none_or(|before| before.own != self.own) {
            write(view, own_key(self.kind), &self.own)?;
        }
        if before.is_none_or(|before| before.members != self.members) {
            write(view, &members_key(self.kind), &self.members)?;
        }
        Ok(())
    }

    /// Returns the members without this cluster itself.
    pub(super) fn others(&self) -> impl Iterator<Item = (&String, &Member)> {
        self.members.iter().filter(|(id, _)| **id != self.own.id)
    }

    /// Returns the addresses of the secondary that takes over from this demoted primary.
    pub(super) fn successor_addresses(&self) -> Vec<String> {
        let successor = self.own.successor.as_ref().and_then(|id| self.members.get(id));
        successor.map(|member| member.addresses.clone()).unwrap_or_default()
    }

    /// Returns the other members that have used their activation token.
    pub(super) fn registered(&self) -> impl Iterator<Item = (&String, &Member)> {
        self.others().filter(|(_, member)| member.token_expires.is_none())
    }
}

pub(super) fn own_key(kind: Kind) -> &'static str {
    match kind {
        Kind::Dr => "core/replication/private/dr/link",
        Kind::Performance => "core/replication/local/performance/link",
    }
}

pub(super) fn members_key(kind: Kind) -> String {
    format!("core/replication/local/{kind}/members")
}

/// Returns the key of the secret that this cluster is about to register with a primary.
pub(super) fn pending_key(kind: Kind) -> String {
    format!("core/replication/private/{kind}/pending")
}

/// Returns the key of a primary's verdicts on the promotions of its secondaries.
pub(super) fn promotions_key(kind: Kind) -> String {
    format!("core/replication/private/{kind}/promotions")
}

/// Returns the key of the private key that decrypts an activation token.
pub(super) fn token_key(kind: Kind) -> String {
    format!("core/replication/private/{kind}/token-key")
}

pub(super) async fn read<T: DeserializeOwned>(view: &dyn View, key: &str) -> Result<Option<T>> {
    let Some(value) = view.get(key).await? else { return Ok(None) };
    // The message of the parser could quote a secret.
    let corrupt = |_| Error::internal(format!("the storage entry {key} is corrupt"));

    let Versioned { version, content: serde::de::IgnoredAny } =
        serde_json::from_slice(&value).map_err(corrupt)?;
    if version > VERSION {
        return Err(Error::new(
            logical::Code::Internal,
            format!("a newer release has written the storage entry {key}; upgrade this node"),
        ));
    }

    let record: Versioned<T> = serde_json::from_slice(&value).map_err(corrupt)?;
    Ok(Some(record.content))
}

pub(super) fn write<T: Serialize + DeserializeOwned>(
    view: &dyn View,
    key: &str,
    content: &T,
) -> Result<()> {
    let record = Versioned { version: VERSION, content };
    view.put_encoded(key, encode(key, &record)?, recode::<Versioned<T>>)
}
