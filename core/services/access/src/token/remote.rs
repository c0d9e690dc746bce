//! The callers of requests that a performance secondary forwards to its primary.
//!
//! The primary does not know the tokens of a secondary. It trusts the description of the token, but
//! reads the entity and the policies itself.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use jiff::Timestamp;
use logical::{Caller, Delegation, Result, TokenType, View};
use serde::{Deserialize, Serialize};

use crate::{Identity, TokenEntry, Tokens};

/// Description of a token of another cluster. It contains neither the token nor its ID.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RemoteCaller {
    /// ID of the token's namespace.
    pub namespace: String,
    accessor: String,
    display_name: String,
    /// Policies of the token itself.
    policies: Vec<String>,
    metadata: BTreeMap<String, String>,
    entity_id: String,
    /// A secondary of an earlier release sends no epoch.
    entity_epoch: Option<u64>,
    /// A secondary of an earlier release sends no limits.
    #[serde(default, skip_serializing_if = "Delegation::is_empty")]
    delegation: Delegation,
    token_type: TokenType,
    ttl: Duration,
    issued: Timestamp,
}

impl From<&Caller> for RemoteCaller {
    fn from(caller: &Caller) -> Self {
        Self {
            namespace: caller.namespace.id.to_string(),
            accessor: caller.accessor.clone(),
            display_name: caller.display_name.clone(),
            policies: caller.token_policies.clone(),
            metadata: caller.metadata.clone(),
            entity_id: caller.entity_id.clone(),
            entity_epoch: Some(caller.entity_epoch),
            delegation: caller.delegation.clone(),
            token_type: caller.token_type,
            ttl: caller.ttl,
            issued: caller.issued,
        }
    }
}

impl Tokens {
    /// Returns the identity of a caller of another cluster. Its uses are unlimited, because that
    /// cluster counts them. Like [`identify`](Self::identify), this must begin a transaction.
    pub async fn identify_remote(
        &self,
        view: &dyn View,
        caller: &RemoteCaller,
    ) -> Result<Arc<Identity>> {
        let caller = caller.clone();
        let entry = TokenEntry {
            kind: caller.token_type,
            accessor: caller.accessor,
            display_name: caller.display_name,
            meta: caller.metadata,
            entity_id: caller.entity_id,
            entity_epoch: caller.entity_epoch.unwrap_or(u64::MAX),
            delegation: caller.delegation,
            ttl: caller.ttl,
            ..TokenEntry::new("", caller.policies, caller.issued)
        };
        // The text, the ID and the expiry time of the token are unknown here.
        self.build_identity(view, "", "", entry, None).await
    }
}
