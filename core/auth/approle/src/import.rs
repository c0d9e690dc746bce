//! Support for `operator import`: writes the records that the endpoints of this method cannot
//! create.

use std::collections::BTreeMap;

use jiff::Timestamp;
use sdk::{Cidr, Data, Error, Result, Seconds, View};

use crate::{
    login::Session,
    network::{self, Network},
    role::{PreparedRole, Role},
    secret::{Secret, Secrets, is_uuid},
};

/// The record of a secret ID that clients already have.
pub struct SecretId {
    /// HMAC-SHA256 of the secret ID with the key of the role, in hex.
    pub hash: String,
    /// Accessor in the form of a UUID.
    pub accessor: String,
    /// Remaining logins; 0 for no limit.
    pub num_uses: u32,
    /// Requested lifetime.
    pub ttl: Seconds,
    /// Time of the creation.
    pub created: Timestamp,
    /// Time of the last counted login.
    pub updated: Timestamp,
    /// Expiry time, if there is one.
    pub expires: Option<Timestamp>,
    /// Metadata of the tokens.
    pub metadata: BTreeMap<String, String>,
    /// Networks from which clients may log in.
    pub cidr_list: Vec<Cidr>,
    /// Networks from which the tokens may be used.
    pub token_bound_cidrs: Vec<Cidr>,
}

/// Creates a role with the HMAC key that its imported secret IDs need. `name` is in lower case. A
/// write to the role's endpoint must follow in the same transaction, to set its role ID and
/// settings.
pub fn role(view: &dyn View, name: &str, hmac_key: &str, has_local_secret_ids: bool) -> Result<()> {
    if hmac_key.is_empty() {
        return Err(Error::invalid("it has no key for its secret IDs; create the role again"));
    }
    let mut role = Role { hmac_key: hmac_key.to_owned().into(), ..Role::new(name.to_owned()) };
    role.settings.local_secret_ids = has_local_secret_ids;
    role.store(view)
}

/// Adds a secret ID to a role.
pub async fn secret_id(view: &dyn View, role: &str, given: SecretId) -> Result<()> {
    let prepared = PreparedRole::get(view, role).await?;
    let prepared = prepared.ok_or_else(|| Error::invalid("its role does not exist"))?;

    // Both values become parts of storage keys.
    if !is_hash(&given.hash) || !is_uuid(&given.accessor) {
        return Err(Error::invalid("its HMAC or its accessor has an unknown format"));
    }

    let secret = Secret {
        accessor: given.accessor,
        num_uses: given.num_uses,
        ttl: given.ttl,
        created: given.created,
        updated: given.updated,
        expires: given.expires,
        metadata: given.metadata,
        cidr_list: given.cidr_list.into_iter().map(Network).collect(),
        token_bound_cidrs: given.token_bound_cidrs.into_iter().map(Network).collect(),
    };

    network::check_length("cidr_list", &secret.cidr_list)?;
    network::check_length("token_bound_cidrs", &secret.token_bound_cidrs)?;
    Secrets::of(view, &prepared).insert(&given.hash, &secret)
}

/// Reports whether a text has the length of an HMAC, and only the characters of a UUID.
fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.chars().all(|it| it.is_ascii_hexdigit() || it == '-')
}

/// Returns the data with which a token of a role can be renewed.
pub fn session(role: &str) -> Result<Data> {
    sdk::session_data(&Session { role_name: role.to_ascii_lowercase() })
}
