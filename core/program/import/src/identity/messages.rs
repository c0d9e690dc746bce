//! The stored records of entities, aliases and groups.
//!
//! Their fields with higher numbers belong to features of Vault Enterprise, such as SCIM.

use std::collections::BTreeMap;

use bytes::Bytes;
use identity::import::Named;
use prost::Message;

use crate::{
    Error, Result,
    part::Part,
    protobuf::{Time, check_fields, timestamp},
};

/// An entity. Field 9 names its bucket.
#[derive(Message)]
#[prost(skip_debug)]
pub(super) struct Entity {
    /// Each item is an [`Alias`].
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub(super) aliases: Vec<Bytes>,
    #[prost(string, tag = "2")]
    pub(super) id: String,
    #[prost(string, tag = "3")]
    pub(super) name: String,
    #[prost(btree_map = "string, string", tag = "4")]
    pub(super) metadata: BTreeMap<String, String>,
    #[prost(message, optional, tag = "5")]
    pub(super) created: Option<Time>,
    #[prost(message, optional, tag = "6")]
    pub(super) updated: Option<Time>,
    #[prost(string, repeated, tag = "7")]
    pub(super) merged_ids: Vec<String>,
    #[prost(string, repeated, tag = "8")]
    pub(super) policies: Vec<String>,
    #[prost(bytes = "bytes", repeated, tag = "10")]
    pub(super) mfa_secrets: Vec<Bytes>,
    #[prost(bool, tag = "11")]
    pub(super) disabled: bool,
    #[prost(string, tag = "12")]
    pub(super) namespace: String,
}

/// The aliases of one entity in local auth methods.
#[derive(Message)]
pub(super) struct LocalAliases {
    /// Each item is an [`Alias`].
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub(super) aliases: Vec<Bytes>,
}

/// An alias of an entity or a group. The other fields up to 14 repeat its owner and its mount.
#[derive(Message)]
pub(super) struct Alias {
    #[prost(string, tag = "1")]
    pub(super) id: String,
    #[prost(string, tag = "4")]
    pub(super) mount_accessor: String,
    #[prost(btree_map = "string, string", tag = "6")]
    pub(super) metadata: BTreeMap<String, String>,
    #[prost(string, tag = "7")]
    pub(super) name: String,
    #[prost(message, optional, tag = "8")]
    pub(super) created: Option<Time>,
    #[prost(message, optional, tag = "9")]
    pub(super) updated: Option<Time>,
    #[prost(string, repeated, tag = "10")]
    pub(super) merged_from: Vec<String>,
    #[prost(btree_map = "string, string", tag = "12")]
    pub(super) custom_metadata: BTreeMap<String, String>,
    #[prost(string, tag = "16")]
    external_id: String,
    #[prost(string, tag = "17")]
    issuer: String,
}

/// A group. Field 10 names its bucket.
#[derive(Message)]
pub(super) struct Group {
    #[prost(string, tag = "1")]
    pub(super) id: String,
    #[prost(string, tag = "2")]
    pub(super) name: String,
    #[prost(string, repeated, tag = "3")]
    pub(super) policies: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    pub(super) parents: Vec<String>,
    #[prost(string, repeated, tag = "5")]
    pub(super) entities: Vec<String>,
    #[prost(btree_map = "string, string", tag = "6")]
    pub(super) metadata: BTreeMap<String, String>,
    #[prost(message, optional, tag = "7")]
    pub(super) created: Option<Time>,
    #[prost(message, optional, tag = "8")]
    pub(super) updated: Option<Time>,
    #[prost(uint64, tag = "9")]
    pub(super) version: u64,
    /// An [`Alias`].
    #[prost(bytes = "bytes", optional, tag = "11")]
    pub(super) alias: Option<Bytes>,
    #[prost(string, tag = "12")]
    pub(super) kind: String,
    #[prost(string, tag = "13")]
    pub(super) namespace: String,
}

impl Entity {
    /// Checks the record from which the entity was decoded, and returns ID, name and times.
    pub(super) fn named(&self, part: &Part<'_>, record: &[u8]) -> Result<Named> {
        // 12 is the highest known field of an entity.
        check_fields(record, |number| number <= 12)?;
        check_namespace(part, &self.namespace)?;
        named(&self.id, &self.name, self.created, self.updated)
    }
}

impl Alias {
    /// Checks the record from which the alias was decoded, and returns ID, name and times.
    pub(super) fn named(&self, record: &[u8]) -> Result<Named> {
        if !self.external_id.is_empty() || !self.issuer.is_empty() {
            return Err(Error::item(
                "it has an external_id or an issuer, which Strongroom lacks; create the alias again \
                 without them in the source",
            ));
        }
        // Fields above 14 belong to Vault Enterprise.
        check_fields(record, |number| number <= 14)?;
        named(&self.id, &self.name, self.created, self.updated)
    }
}

impl Group {
    /// Checks the record from which the group was decoded, and returns ID, name and times.
    pub(super) fn named(&self, part: &Part<'_>, record: &[u8]) -> Result<Named> {
        // 13 is the highest known field of a group.
        check_fields(record, |number| number <= 13)?;
        check_namespace(part, &self.namespace)?;
        named(&self.id, &self.name, self.created, self.updated)
    }
}

fn named(id: &str, name: &str, created: Option<Time>, updated: Option<Time>) -> Result<Named> {
    let created = timestamp(created)?;
    let updated = timestamp(updated)?;
    Ok(Named { id: id.to_owned(), name: name.to_owned(), created, updated })
}

/// Refuses a record of another namespace, whose policies would have another meaning here.
pub(super) fn check_namespace(part: &Part<'_>, id: &str) -> Result {
    if id.is_empty() || id == &*part.namespace.id {
        return Ok(());
    }
    Err(Error::item("it is stored in this namespace, but belongs to another one"))
}
