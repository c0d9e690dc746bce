//! Lets a node without data join the cluster of a clustered storage.
//!
//! 1. The node asks a node of the cluster for a challenge: a secret that the seal has wrapped, and
//!    the members of the cluster.
//! 2. The node unwraps the secret. A Shamir seal needs the unseal keys for this, so the node waits
//!    until an operator has entered them.
//! 3. The storage of the node accepts connections of the members from now on.
//! 4. The node proves that it knows the secret, and the active node adds it to the cluster if it
//!    can connect to the node.
//! 5. The members send the data, and the node unseals itself.
//!
//! A node joins the cluster of an HA lock when it is unsealed, so it has the data and the keys already.
//!
//! A request to join succeeds only if it names the cluster that the node ends up in (`own_cluster`).
//!
//! After a failure, the node starts again from the beginning. `admission` contains the side of the
//! active node, and `proof` the proofs of both sides.

mod failure;
mod own_cluster;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use activation::{
    ClusterContact, JoinTarget,
    errors::{removed, seal_error},
    status::{JoinRequest, JoinResult},
    storage_calls::{op, storage_error},
};
use backup::combined_key;
use base64::{Engine, engine::general_purpose::STANDARD};
use logical::{Code, Error, Result};
use parking_lot::Mutex;
use plugin_api::{Candidate, Membership, NodeIdentity, Secret};
use seal::SealConfig;
use serde_json::{Value, json};
use tokio::{sync::Notify, time::timeout};

pub use self::failure::{JoinFailure, JoinLog};
use self::own_cluster::Entrance;
use crate::{
    cluster::{connectivity::LocalReportCache, witness},
    facts::{
        Facts, JoinKey,
        state::State,
        transition::{Transition, Transitions},
    },
    proof::{Challenge, ChallengeId, JoinSecret},
};

const CHALLENGE: &str = "sys/storage/raft/bootstrap/challenge";
/// API path at which a joining node answers its challenge, and the cluster adds the node.
pub const JOIN_ANSWER: &str = "sys/storage/raft/bootstrap/answer";

/// Error code of a refusal by the leader. Other addresses would only repeat its slow connection test.
const REFUSED: Code = Code::PreconditionFailed;

/// Time that an accepted node waits for the cluster's data before it asks to join again.
const DATA_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two attempts to join a cluster, or to find the data of another node.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Pause between two checks for data after a cluster has accepted this node.
const DATA_PERIOD: Duration = Duration::from_millis(200);

/// Result of an attempt to join a cluster.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum JoinOutcome {
    /// The joining node is now a cluster member, and waits for the cluster's data.
    Accepted,
    /// The node needs the unseal keys to continue joining the cluster.
    NeedsKeys,
}

/// Progress of a node in joining a cluster.
pub struct Joining {
    pub(super) facts: Arc<Facts>,
    pub(super) transition: Arc<Transitions>,
    /// Time at which a cluster has accepted this node. The mutex is held during a join attempt, so
    /// that the node does not join two clusters.
    accepted: tokio::sync::Mutex<Option<Instant>>,
    /// The address of the last attempt that has reached a cluster.
    entrance: Mutex<Option<Entrance>>,
    /// A cluster that a client has asked this node to join.
    pub requested: Mutex<Option<JoinTarget>>,
    /// Ends the pause before the next attempt to join a cluster.
    wake: Notify,
}

impl Joining {
    /// Creates the state of a node that has no request to join a cluster.
    pub fn new(facts: &Arc<Facts>, transition: &Arc<Transitions>) -> Self {
        Self {
            facts: Arc::clone(facts),
            transition: Arc::clone(transition),
            accepted: tokio::sync::Mutex::default(),
            entrance: Mutex::default(),
            requested: Mutex::default(),
            wake: Notify::new(),
        }
    }

    /// Returns the combined unseal key, if an operator has entered the unseal keys.
    pub fn combined_key(&self) -> Option<Secret<Vec<u8>>> {
        match &*self.facts.join_key.lock() {
            Some(JoinKey::Combined(key)) => Some(key.clone()),
            Some(JoinKey::Missing(_)) | None => None,
        }
    }

    /// Wipes the unseal key that operators have entered for the join.
    pub fn forget_key(&self) {
        *self.facts.join_key.lock() = None;
    }

    pub(crate) fn needs_keys(&self) -> bool {
        matches!(&*self.facts.join_key.lock(), Some(JoinKey::Missing(_)))
    }

    /// Logs the failure of an attempt, and waits until the next one is due.
    pub async fn pause_after(
        &self,
        attempt: Result<Option<JoinOutcome>, JoinFailure>,
        log: &mut JoinLog,
    ) {
        let pause = match attempt {
            Ok(Some(JoinOutcome::Accepted)) => DATA_PERIOD,
            Ok(Some(JoinOutcome::NeedsKeys) | None) => RETRY_PAUSE,
            Err(failure) => {
                log.add(failure);
                RETRY_PAUSE
            }
        };
        // A client or an operator can end the pause.
        let _ = timeout(pause, self.wake.notified()).await;
    }

    /// Tries to join each known cluster once, until one accepts this node. Returns `None` if there
    /// is nothing to try.
    pub async fn try_to_join(&self) -> Result<Option<JoinOutcome>, JoinFailure> {
        let mut failures = match self.join_configured().await {
            Ok(joined) => return Ok(Some(joined)),
            Err(failures) => failures,
        };

        let requested = self.requested.lock().clone();
        if let Some(target) = requested {
            match self.join_cluster(&target).await {
                Ok(joined) => return Ok(Some(joined)),
                Err(failure) => failures.push(failure),
            }
        }
        JoinFailure::combine(&failures).map_or(Ok(None), Err)
    }

    /// Joins the cluster that a client describes. Fails if this node belongs to another cluster, or
    /// if another cluster of the configuration accepts it.
    pub async fn join(
        &self,
        request: &JoinRequest,
        reports: &LocalReportCache,
    ) -> Result<JoinResult> {
        witness::refuse(&self.facts, witness::NEEDS_CREDENTIAL)?;
        if self.facts.is_removed() {
            // Clients would repeat the request after the status of a sealed node.
            return Err(Error::invalid(removed().public));
        }

        let target = (self.facts.settings.join.requested)(request)?;
        if self.facts.has_data() && self.facts.lock_storage().is_none() {
            own_cluster::check(&self.facts, reports, None, &target).await?;
            return Ok(JoinResult::AlreadyMember);
        }
        if self.join_configured().await.is_ok() {
            self.wake.notify_one();
            self.check_cluster(&target, reports).await?;
            return Ok(JoinResult::Joined);
        }

        let result = match self.join_cluster(&target).await.map_err(|failure| failure.error) {
            // Another cluster may have accepted this node before.
            Ok(_) => self.check_cluster(&target, reports).await.map(|()| JoinResult::Joined)?,
            Err(error) if request.retry => JoinResult::Retrying(error.to_string()),
            Err(error) if error.code == REFUSED => {
                return Err(Error { code: Code::Upstream, ..error });
            }
            Err(error) => return Err(error),
        };

        *self.requested.lock() = Some(target);
        self.wake.notify_one();
        Ok(result)
    }

    /// Fails unless `target` names the cluster that this node is joining.
    async fn check_cluster(&self, target: &JoinTarget, reports: &LocalReportCache) -> Result<()> {
        // Only the node that is active on the storage of this node admits it to a lock cluster.
        if self.facts.lock_storage().is_some() {
            return Ok(());
        }

        let entrance = self.entrance.lock().clone();
        if entrance.as_ref().is_some_and(|it| Arc::ptr_eq(&it.contact, &target.contact)) {
            return Ok(());
        }
        own_cluster::check(&self.facts, reports, entrance, target).await
    }

    /// Enters an unseal key on a node that has no data yet. The last required key lets the node
    /// join its cluster.
    pub fn enter_key_to_join(&self, entered: Secret<Vec<u8>>) -> Result<()> {
        let mut key = self.facts.join_key.lock();
        let combined = match &*key {
            Some(JoinKey::Missing(wrapped)) => {
                self.facts.protection.enter_key_early(wrapped, entered)
            }
            Some(JoinKey::Combined(_)) => Ok(None),
            None => {
                let why = "this node has not received the data of its cluster yet; retry in a few \
                           seconds";
                return Err(Error::unavailable(why, "the node has no seal configuration"));
            }
        };

        if let Some(combined) = combined.map_err(seal_error)? {
            *key = Some(JoinKey::Combined(combined));
            self.wake.notify_one();
        }
        Ok(())
    }

    /// Tries the targets of the configuration until a leader accepts or refuses this node.
    async fn join_configured(&self) -> Result<JoinOutcome, Vec<JoinFailure>> {
        let mut failures = Vec::new();
        for target in &self.facts.settings.join.targets {
            match self.join_cluster(target).await {
                Ok(joined) => return Ok(joined),
                Err(failure) if failure.error.code == REFUSED => return Err(vec![failure]),
                Err(failure) => failures.push(failure),
            }
        }
        Err(failures)
    }

    /// Asks the nodes of a cluster to accept this node, until one of them responds as expected.
    async fn join_cluster(&self, target: &JoinTarget) -> Result<JoinOutcome, JoinFailure> {
        let mut accepted = self.accepted.lock().await;
        let is_member = self.facts.clustered()?.membership() != Membership::None;
        if is_member && !self.facts.is_initialized() {
            let error = Error::invalid(
                "an interrupted initialization has created a cluster on this node; initialize it \
                 again, or stop it and delete the folder of its storage to join another cluster",
            );
            return Err(error.into());
        }
        if is_member || accepted.is_some_and(|at| at.elapsed() < DATA_TIMEOUT) {
            return Ok(JoinOutcome::Accepted);
        }

        // A cluster that only provides the HA lock sends no data to this node's storage.
        if self.facts.lock_storage().is_none() {
            self.facts.store.check_minimums().map_err(Error::invalid)?;
        }

        let mut failures = Vec::new();
        for address in target.contact.nodes().await? {
            match self.join_through(target, &address).await {
                Ok(joined) => {
                    let contact = Arc::clone(&target.contact);
                    *self.entrance.lock() = Some(Entrance { contact, address });
                    *accepted = (joined == JoinOutcome::Accepted).then(Instant::now);
                    return Ok(joined);
                }
                Err(error) if error.code == REFUSED => return Err(error.into()),
                Err(error) => failures.push(JoinFailure::of_node(error)),
            }
        }

        Err(JoinFailure::combine(&failures).unwrap_or_else(|| {
            Error::new(Code::Upstream, "found no node to join; check the address of the cluster")
                .into()
        }))
    }

    /// Runs the steps 1 to 4 of this module's comment through the node at `address`. An enrolled
    /// node uses its ticket instead.
    async fn join_through(&self, target: &JoinTarget, address: &str) -> Result<JoinOutcome> {
        let JoinTarget { contact, candidate } = target;
        if let Some(ticket) = contact.ticket() {
            self.join_with_ticket(contact.as_ref(), address, ticket).await?;
            return Ok(JoinOutcome::Accepted);
        }

        let this = self.facts.clustered()?.this_node();
        let nonce = crypto::random::uuid();
        let request = json!({ "server_id": this.id, "nonce": nonce });
        witness::refuse(&self.facts, witness::NEEDS_CREDENTIAL)?;
        let challenge = self.send_to_member(contact.as_ref(), address, CHALLENGE, request).await?;

        let has_asked_for_keys = self.needs_keys();
        let request = ChallengeId { server_id: &this.id, nonce: &nonce };
        let Some(secret) = self.solve_challenge(address, challenge, request).await? else {
            if !has_asked_for_keys {
                tracing::info!(
                    node = this.id,
                    join_address = address,
                    "found the cluster, and the node waits for unseal keys to join it; enter them \
                     with \"strongroom operator unseal\""
                );
            }
            return Ok(JoinOutcome::NeedsKeys);
        };

        let answer = json!({
            "server_id": this.id,
            "cluster_addr": this.address,
            "fingerprint": this.fingerprint,
            "non_voter": *candidate == Candidate::NonVoter,
            "answer": secret.answer(&this, *candidate),
        });
        self.send_to_member(contact.as_ref(), address, JOIN_ANSWER, answer).await?;
        tracing::info!(
            node = this.id,
            join_address = address,
            "the cluster has accepted this node and replicates data to it"
        );
        Ok(JoinOutcome::Accepted)
    }

    /// Unwraps the secret of a join challenge, and lets the storage accept connections from the
    /// cluster's members. Returns `None` if the unseal keys are missing.
    async fn solve_challenge(
        &self,
        address: &str,
        challenge: Value,
        request: ChallengeId<'_>,
    ) -> Result<Option<JoinSecret>> {
        let unexpected = || unproven_cluster(address);
        let challenge: Challenge = serde_json::from_value(challenge).map_err(|_| unexpected())?;
        let wrapped = STANDARD.decode(&challenge.challenge).map_err(|_| unexpected())?;

        // No initialization can begin before this has ended.
        let transition = self.transition.lock().await;
        let clustered = self.facts.clustered()?;
        if clustered.membership() != Membership::None {
            return Err(Error::invalid("cannot join: this node was initialized in the meantime"));
        }

        // A standby that joins a lock cluster is unsealed. Any other node has only the keys that
        // operators have entered for the join.
        let kek = match self.facts.as_standby() {
            Some(unsealed) => combined_key(&self.facts.protection, &unsealed.barrier).await?,
            None => self.combined_key(),
        };
        let secret = match self.facts.protection.unwrap(kek.as_ref(), &wrapped).await {
            Ok(bytes) => JoinSecret::parse(&bytes).ok_or_else(unexpected)?,
            Err(error) if self.facts.has_data() => return Err(seal_error(error)),
            Err(error) => {
                self.facts.protection.check_kind(&challenge.seal_config).map_err(seal_error)?;
                if challenge.seal_config.kind != seal::SHAMIR {
                    return Err(seal_error(error));
                }

                // The unseal keys are missing, or a rekey of the cluster has replaced them.
                self.ask_for_keys(&transition, challenge.seal_config, wrapped, kek.as_ref())?;
                return Ok(None);
            }
        };

        let members = secret.open_members(&challenge.members, request).ok_or_else(unexpected)?;
        if !self.facts.has_data() {
            // Only the seal status needs the main seal, which this node may not have.
            let _ = self.facts.protection.adopt(challenge.seal_config);
        }
        self.accept_members(&transition, members).await?;
        Ok(Some(secret))
    }

    /// Makes this node wait for the unseal keys that unwrap the secret `wrapped`. `failed_key` is the
    /// combined key that could not unwrap it.
    fn ask_for_keys(
        &self,
        transition: &Transition<'_>,
        seal_config: SealConfig,
        wrapped: Vec<u8>,
        failed_key: Option<&Secret<Vec<u8>>>,
    ) -> Result<()> {
        self.facts.protection.adopt(seal_config).map_err(seal_error)?;

        let mut key = self.facts.join_key.lock();
        // An operator may have entered the last key in the meantime.
        if failed_key.is_some() || !matches!(&*key, Some(JoinKey::Combined(_))) {
            *key = Some(JoinKey::Missing(wrapped));
        }

        transition.enter(Arc::new(State::Joining));
        Ok(())
    }

    /// Lets the members of the cluster connect to this node, and send it their data.
    pub(super) async fn accept_members(
        &self,
        transition: &Transition<'_>,
        members: Vec<NodeIdentity>,
    ) -> Result<()> {
        self.facts.clustered()?.join(op(), members).await.map_err(storage_error)?;
        if !self.facts.has_data() {
            transition.enter(Arc::new(State::Joining));
        }
        Ok(())
    }

    /// Sends a request to an address, and repeats it if a load balancer may have passed it to a
    /// node that has not joined yet.
    async fn send_to_member(
        &self,
        contact: &dyn ClusterContact,
        address: &str,
        path: &str,
        body: Value,
    ) -> Result<Value> {
        for _ in 1..self.facts.settings.join.tries() {
            match contact.send(address, path, Some(body.clone())).await {
                Err(error) if error.code == Code::Sealed => {}
                result => return result,
            }
        }
        contact.send(address, path, Some(body)).await
    }
}

fn unproven_cluster(address: &str) -> Error {
    let text = format!("{address} does not prove that it belongs to the cluster of this seal");
    Error::new(Code::Upstream, text)
}
