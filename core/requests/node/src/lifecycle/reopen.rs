//! Replacement of an activation whose in-memory state is no longer reliable (see
//! [`Gate`](activation::Gate)).

use std::sync::{Arc, Weak};

use activation::{ACTIVATION, Active, Invalidation, background::StepResult, errors::is_deposed};
use barrier::Claim;
use logical::{Error, Result};
use mount::view::translate;
use supervision::{
    cluster::sharing::turn,
    facts::{
        state::{Activation, LeadershipCommand, SealedBy, State},
        transition::Transition,
    },
};

use crate::{HealthState, Node};

/// What a node is after [`Node::reload`].
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Reloaded {
    Active,
    /// The node is sealed, or a standby.
    NoLongerActive,
}

/// Reloads the node's state in memory as soon as it is unreliable, even if no request arrives.
pub(crate) async fn run(active: Arc<Active>, node: Weak<Node>) -> Result<StepResult> {
    let reason = active.gate.invalidated().await;
    if let Some(node) = node.upgrade() {
        node.replace_invalid(&active, reason).await?;
    }
    Ok(StepResult::Done)
}

impl Node {
    /// Returns the state of the node. Reloads it from the storage first if it is unreliable.
    pub(crate) async fn valid_state(&self) -> Result<Arc<State>> {
        let state = self.facts.state.load_full();
        if let Some(active) = state.active()
            && let Some(reason) = active.gate.invalidation()
        {
            Box::pin(self.replace_invalid(active, reason)).await?;
            return Ok(self.facts.state.load_full());
        }
        Ok(state)
    }

    /// Begins the next activation if a request has changed the role in replication. So the client
    /// finds the new role everywhere, also in `sys/health`.
    pub(crate) async fn enter_new_role(&self, active: &Arc<Active>) -> Result<()> {
        if active.gate.invalidation() != Some(Invalidation::NewRole) {
            return Ok(());
        }
        self.reopen(active).await.map_err(|error| {
            let text = "the new role is stored, but this node cannot act in it yet; it keeps \
                        trying, see its log";
            Error::unconfirmed(text, error)
        })
    }

    /// Rebuilds the active node's unreliable in-memory state. If another node has taken over the
    /// storage, this node becomes a standby instead, or seals itself if there is no HA lock.
    async fn replace_invalid(&self, invalid: &Arc<Active>, reason: Invalidation) -> Result<()> {
        match reason {
            Invalidation::Outdated | Invalidation::NewRole => self.reopen(invalid).await,
            // A rollback also replaces the claim, and a missing claim may come back. The reload
            // tells these causes from a takeover.
            Invalidation::Deposed if self.facts.watches_for_rollback() || !self.has_ha() => {
                self.reopen(invalid).await
            }
            Invalidation::Deposed => {
                self.yield_to_other_node(invalid);
                Ok(())
            }
        }
    }

    /// Reports whether the stored claim is that of another activation. Fails if the claim is
    /// missing or cannot be decrypted, because that proves no takeover.
    async fn has_other_claim(&self, invalid: &Active) -> Result<bool> {
        let found = invalid.barrier.find_claim(ACTIVATION).await.map_err(translate)?;
        let Some(owner) = found.owner() else {
            let why = "the entry core/activation is missing or corrupt, so this server waits for it; \
                       check the storage backend, or restart the server after an offline restore \
                       or a repair";
            return Err(Error::unavailable(why, "the storage has no valid claim"));
        };
        Ok(invalid.claim.as_ref().is_none_or(|own| own.owner() != owner))
    }

    /// Ends an activation that the storage no longer accepts. A node of a cluster competes for the
    /// HA lock again. A single server has read the claim of another server, and seals itself.
    fn yield_to_other_node(&self, invalid: &Arc<Active>) {
        let state = self.facts.state.load_full();
        let State::Active(activation) = &*state else { return };
        if !Arc::ptr_eq(&activation.active, invalid) {
            return;
        }

        if self.has_ha() {
            tracing::warn!(
                "this node steps down, because another node has taken over the storage, or the \
                 storage has lost its activation"
            );

            // This node has lost the storage although it still holds its lock, so the other node
            // may have a different lock. Repeated losses make this node wait longer.
            if invalid.leader_lease.state().allows_changes() {
                turn::note_lost_contest(&activation.unsealed);
            }

            self.become_standby(&activation.unsealed);
            activation.unsealed.send(LeadershipCommand::StepDown);
        } else if self.become_sealed(SealedBy::Takeover).is_some() {
            invalid.barrier.seal();
            activation.unsealed.send(LeadershipCommand::Stop);
            tracing::error!(
                "another server has taken over the storage, so this server is sealed; stop the \
                 other server before you unseal this one"
            );
        }
    }

    /// Reloads the active node's in-memory state from the storage. Does nothing if this state was
    /// already replaced, or the node is sealed or on standby.
    ///
    /// After a failure the node serves no requests until a later attempt succeeds. Each request
    /// tries again.
    async fn reopen(&self, invalid: &Arc<Active>) -> Result<()> {
        let transition = self.transition.lock().await;
        let state = self.facts.state.load_full();
        let State::Active(activation) = &*state else { return Ok(()) };
        if !Arc::ptr_eq(&activation.active, invalid) {
            return Ok(());
        }

        invalid.gate.retire().await;
        let reloaded = self.reload(&transition, activation, invalid.claim.as_ref()).await?;

        if reloaded == Reloaded::Active
            && invalid.gate.invalidation() == Some(Invalidation::Outdated)
        {
            tracing::warn!(
                "the storage did not confirm a write, so the server has reloaded its state"
            );
        }
        Ok(())
    }

    /// Reloads the active node's in-memory state, and replaces its claim (fencing token) if that is
    /// still stored. The caller has retired the commit gate.
    pub(crate) async fn reload(
        &self,
        _transition: &Transition<'_>,
        activation: &Activation,
        claim: Option<&Claim>,
    ) -> Result<Reloaded> {
        let Activation { active: retired, unsealed, .. } = activation;
        let loaded = self.activate(unsealed, &retired.leader_lease, claim).await;
        self.facts.checks.lock().has_failed_reload = loaded.is_err();

        match loaded {
            Ok(fresh) => {
                let is_installed = self.install(unsealed, fresh, Some(retired));
                Ok(if is_installed { Reloaded::Active } else { Reloaded::NoLongerActive })
            }
            Err(error) if is_deposed(&error) => {
                if !self.has_ha() && !self.has_other_claim(retired).await? {
                    return Err(error);
                }
                self.yield_to_other_node(retired);
                Ok(Reloaded::NoLongerActive)
            }
            Err(_) if self.health_state() == HealthState::Sealed => Ok(Reloaded::NoLongerActive),
            Err(error) => Err(error),
        }
    }
}
