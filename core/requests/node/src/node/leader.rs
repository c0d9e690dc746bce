//! Finds the active node. A standby also follows its keys, its roles and the release of a hold.

use std::time::Duration;

use activation::{
    LEADER,
    errors::removed,
    status::{ActiveNode, Leader},
};
use futures_util::future::BoxFuture;
use logical::{Error, Result};
use mount::view::translate;
use supervision::{
    cluster::{
        leader::{self, Record},
        sharing::original,
    },
    facts::state::{State, Unsealed},
};
use tokio::time::timeout;

use crate::{Node, lifecycle::hold};

/// Time after which a standby whose storage does not respond reports that it knows no active node.
/// A Raft leader that has lost its majority answers no reads.
const LOOKUP_MAX: Duration = Duration::from_secs(5);

impl Node {
    /// Returns the active node of the cluster, as reported by `sys/leader`. Fails if this node is
    /// sealed.
    pub fn leader(&self) -> BoxFuture<'_, Result<Leader>> {
        Box::pin(async move {
            if !self.has_ha() {
                return Ok(Leader::NoHa);
            }
            let state = self.facts.state.load_full();
            let unsealed = state.unsealed().ok_or_else(Error::sealed)?;
            let is_active = state.active().is_some();
            if !is_active && self.facts.is_removed() {
                return Err(removed());
            }

            let record = if is_active {
                self.leader_record(unsealed).await?
            } else if self.facts.checks.lock().cannot_activate() {
                None
            } else {
                timeout(LOOKUP_MAX, self.leader_record(unsealed)).await.unwrap_or(Ok(None))?
            };

            // On a copy of a storage, the record may still name the active node of the original.
            let record = record.filter(|record| !original::leads_elsewhere(unsealed, record));

            // An active node reports only its own record, and a standby only that of another node.
            // After a step-down, the record still names this node until another one is active.
            Ok(match record.filter(|record| is_active == (record.node == self.facts.id)) {
                Some(Record { api_addr, cluster_addr, since, .. }) if is_active => {
                    Leader::ThisNode { since, api_addr, cluster_addr }
                }
                Some(Record { api_addr, cluster_addr, .. }) => {
                    Leader::Other { api_addr, cluster_addr }
                }
                None => Leader::Other { api_addr: String::new(), cluster_addr: String::new() },
            })
        })
    }

    /// Returns the active node, if this node is a standby and knows another one that is active.
    /// Each call reads the storage.
    pub fn active_node(&self) -> BoxFuture<'_, Result<Option<ActiveNode>>> {
        Box::pin(async move {
            let state = self.facts.state.load_full();
            let State::Standby(unsealed) = &*state else { return Ok(None) };
            if self.facts.is_removed() || self.facts.checks.lock().cannot_activate() {
                return Ok(None);
            }

            let Some(record) = self.leader_record(unsealed).await? else { return Ok(None) };
            if record.node == self.facts.id || original::leads_elsewhere(unsealed, &record) {
                return Ok(None);
            }

            *unsealed.roles.lock() = record.roles;
            hold::follow_release(&self.facts, &unsealed.barrier).await;

            let Record { node, api_addr, cluster_addr, since, .. } = record;
            Ok(Some(ActiveNode { id: node, api_addr, cluster_addr, since }))
        })
    }

    /// Reads the addresses of the active node. If the active node has rotated the encryption key or
    /// restored a snapshot, this reads the new keyring first.
    pub(crate) async fn leader_record(&self, unsealed: &Unsealed) -> Result<Option<Record>> {
        let stored = match unsealed.barrier.get(LEADER).await {
            Err(barrier::Error::UnknownTerm { .. } | barrier::Error::Corrupt { .. }) => {
                self.refresh_keys(unsealed).await?;
                unsealed.barrier.get(LEADER).await
            }
            other => other,
        };

        let Some(value) = stored.map_err(translate)? else { return Ok(None) };
        let record = leader::parse(&value)?;

        // A new activation shows that the lock service works again.
        let before = unsealed.sharing.note_record(&record);
        if before.is_some_and(|before| before.since != record.since) {
            self.facts.checks.lock().lock_failures = None;
        }
        Ok(Some(record))
    }
}
