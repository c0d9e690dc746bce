//! The limits that a token gets from the token that has created it.

use serde::{Deserialize, Serialize};

/// The limits that a token gets from its creator. The token's record contains them, so they also
/// hold for orphan tokens and batch tokens. Logins and tokens of earlier releases have none.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct Delegation {
    /// Whether the policies of the token's entity and groups can only refuse requests.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub entity_only_refuses: bool,
    /// The creators whose policies must also allow each request.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub creators: Vec<Creator>,
}

/// The sources of the permissions of a token's creator, in the namespace of that token.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
pub struct Creator {
    /// Sorted names of the policies of the creator's token.
    pub policies: Vec<String>,
    /// ID of the creator's entity, or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub entity_id: String,
    /// The creator's [`entity_epoch`](crate::Caller::entity_epoch).
    #[serde(skip_serializing_if = "is_zero")]
    pub entity_epoch: u64,
    /// Whether the policies of the creator's entity and groups can only refuse requests.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub entity_only_refuses: bool,
}

fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Delegation {
    /// Reports whether the token has no limits.
    pub fn is_empty(&self) -> bool {
        !self.entity_only_refuses && self.creators.is_empty()
    }
}
