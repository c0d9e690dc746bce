//! The task of `unseal_from_peers`: asks for the root key while the node is sealed, and replaces the
//! node's ticket while it is unsealed. `supervision::cluster::peer_unseal` has the rules.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use cluster::UnsealChannel;
use futures_util::future::BoxFuture;
use jiff::{SignedDuration, Timestamp};
use seal::UnsealedKeys;
use supervision::{
    cluster::peer_unseal::{Failure, PeerUnseal, Reason},
    facts::state::Unsealed,
};
use tokio::time::{sleep, timeout};

use crate::{Node, lifecycle::unseal::MainSeal};

/// Shortest pause between two attempts, and the time between two looks at the state of a sealed node.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// Longest pause between two attempts, and the time between two checks of a registered ticket.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// Time after which a sealed node says why it waits. Each restart fails a few attempts.
const SEALED_PATIENCE: Duration = Duration::from_secs(3);
/// Time after which an unsealed node says why it cannot register. A failover takes less.
const UNSEALED_PATIENCE: Duration = Duration::from_secs(15);
/// Age at which a ticket is replaced.
const TICKET_AGE_MAX: SignedDuration = SignedDuration::from_hours(24);

impl Node {
    /// Lets the active node unseal this node after its start, and lets this node unseal others.
    /// Runs until it is dropped. `ticket_file` must last as long as the node's key.
    pub fn unseal_from_peers(
        &self,
        channel: Arc<dyn UnsealChannel>,
        ticket_file: PathBuf,
    ) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let peers = PeerUnseal::start(&self.facts, channel, ticket_file);
            loop {
                let unsealed = self.facts.state.load().unsealed().cloned();
                match unsealed {
                    Some(unsealed) => self.keep_ticket_current(&peers, &unsealed).await,
                    None if self.awaits_peers() => self.await_key(&peers).await,
                    None => sleep(PAUSE_MIN).await,
                }
                peers.report(None);
            }
        })
    }

    /// Reports whether this node may take the root key from the active node now.
    pub(super) fn awaits_peers(&self) -> bool {
        self.facts.settings.unseal_from_peers
            && self.may_unseal_itself()
            && !self.is_in_recovery_mode()
            && !self.facts.is_removed()
    }

    /// Asks for the root key until this node is unsealed, by its peers or by the key holders.
    async fn await_key(&self, peers: &PeerUnseal) {
        let since = Instant::now();
        while self.awaits_peers() {
            let Err(failure) = self.try_peer_unseal(peers).await else { return };
            if failure.reason == Reason::NoTicket || since.elapsed() >= SEALED_PATIENCE {
                peers.report(Some(&failure));
            }

            let next = Instant::now() + pause(since);
            while self.awaits_peers() && Instant::now() < next {
                sleep(PAUSE_MIN).await;
            }
        }
    }

    /// Makes one attempt to get the root key, and unseals this node with it.
    async fn try_peer_unseal(&self, peers: &PeerUnseal) -> Result<(), Failure> {
        let root_key = peers.request_key().await?;

        let transition = self.transition.lock().await;
        if !self.awaits_peers() {
            return Ok(());
        }
        self.load_seals().await?;

        // The barrier has the key of the seal, because the active node has stored it.
        let keys = UnsealedKeys { root_key, seal_key: None, entered: None };
        self.activate_unsealed(&transition, keys, MainSeal::Keep).await?;
        // Key holders may have entered some of their keys in the meantime.
        self.facts.protection.reset();

        tracing::info!("the active node has unsealed this node");
        Ok(())
    }

    /// Replaces the ticket now, once a day, and whenever the barrier lacks it. Also watches the
    /// records of all nodes. Returns when the node is sealed.
    async fn keep_ticket_current(&self, peers: &PeerUnseal, unsealed: &Unsealed) {
        let mut replaced_at = None;
        let mut failing_since = None;
        loop {
            let wait = match self.replace_ticket_if_due(peers, unsealed, &mut replaced_at).await {
                Ok(()) => {
                    failing_since = None;
                    peers.report(None);
                    PAUSE_MAX
                }
                Err(failure) => {
                    let since = *failing_since.get_or_insert_with(Instant::now);
                    if since.elapsed() >= UNSEALED_PATIENCE {
                        peers.report(Some(&failure));
                    }
                    pause(since)
                }
            };

            if timeout(wait, unsealed.wait_for_seal()).await.is_ok() {
                return;
            }
        }
    }

    /// `replaced_at` is the time of the last replacement since the unseal.
    async fn replace_ticket_if_due(
        &self,
        peers: &PeerUnseal,
        unsealed: &Unsealed,
        replaced_at: &mut Option<Timestamp>,
    ) -> Result<(), Failure> {
        // A failure here must not keep the old ticket valid, so it is returned last.
        let watched = peers.watch_records(&unsealed.barrier).await;

        let now = self.facts.clock.now();
        // The clock may have been set back.
        let is_fresh = replaced_at.is_some_and(|at| now.duration_since(at).abs() < TICKET_AGE_MAX);

        if !is_fresh || !peers.has_registered_ticket(&unsealed.barrier).await? {
            peers.replace_ticket(&unsealed.barrier).await?;
            *replaced_at = Some(now);
        }
        watched
    }
}

/// Returns the pause before the next attempt. It adds at most a tenth to the time of a long wait.
fn pause(failing_since: Instant) -> Duration {
    (failing_since.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX)
}
