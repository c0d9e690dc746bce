//! The demotion of a primary, and the checks of the successor in a planned switch.
//!
//! A move is a planned switch after which the demoted cluster relays requests to its successor.

use std::{sync::Arc, time::Duration};

use activation::{Active, background::load_namespaces, log_of, performance};
use logical::{Error, Result};
use mount::{MountClass, TransactionView};
use replication::{Kind, Mode, Phase, Role, Unfinished};
use tokio::time::timeout;

use super::Command;
use crate::roles::{errors::receiver_error, handover::Handover, secondary_kind::SecondaryKind};

/// Time for which a planned switch waits until the successor has the commits so far.
const CATCH_UP_MAX: Duration = Duration::from_secs(10);
/// Time for which a planned switch waits for the probes of this node.
const PROBES_MAX: Duration = Duration::from_secs(12);
/// Time for which a move waits for the successor while the requests are paused.
const LAST_COMMITS_MAX: Duration = Duration::from_secs(2);

const NO_LINK: &str = "does not replicate at present; see the status, and try again later";

impl Command<'_> {
    /// Makes this primary a secondary. A `successor` then promotes itself.
    pub(super) async fn demote(&self, successor: Option<&str>) -> Result<()> {
        let role = self.prepare_demotion(successor, SecondaryKind::Plain).await?;
        self.change_to(&role).await
    }

    /// Demotes this cluster without failing a request. The last commit passes on what replication
    /// does not copy: the schedules, and the keys of older batch tokens.
    pub(super) async fn move_to(&self, id: &str) -> Result<()> {
        self.check_hold()?;
        let role = self.prepare_demotion(Some(id), SecondaryKind::Relaying).await?;
        let longest_ttl = longest_batch_ttl(&self.active).await?;

        let pause = self.requests.pause().await?;
        // The successor may have failed during the wait for the pause.
        self.catch_up(id, LAST_COMMITS_MAX).await.map_err(|why| refusal(id, &why))?;

        let view = &TransactionView(self.transaction);
        let barrier = &self.active.barrier;
        Handover::store(view, barrier).await?;
        let batch_keys = &self.active.namespaces.shared.batch_keys;
        batch_keys.export_former(view, barrier, longest_ttl, self.active.clock.now())?;
        self.store_role(&role, Some(pause))
    }

    /// Runs the checks of [`move_to`](Self::move_to), and changes nothing.
    pub(super) async fn check_move(&self, id: &str) -> Result<()> {
        self.require_mode(Mode::Primary)?;
        self.check_hold()?;
        self.check_successor(id, SecondaryKind::Relaying).await?;
        longest_batch_ttl(&self.active).await.map(drop)
    }

    /// Checks a demotion and writes its records. Returns the role that completes it.
    async fn prepare_demotion(
        &self,
        successor: Option<&str>,
        becomes: SecondaryKind,
    ) -> Result<Role> {
        self.require_mode(Mode::Primary)?;

        let view = &TransactionView(self.transaction);
        self.links.demote(view, self.kind, successor).await?;
        if self.kind == Kind::Dr {
            self.links.permit_relay(view, becomes.relays()).await?;
        }

        if let Some(id) = successor {
            self.check_successor(id, becomes).await?;
        }

        let role = Role::new(Mode::Secondary, Some(Unfinished::Demotion));
        Ok(Role { took_over: self.role.took_over, relays: becomes.relays(), ..role })
    }

    /// Fails if an operator has put this cluster on hold, because the successor would do the held
    /// work. The successor finds the other reasons for a hold by itself.
    fn check_hold(&self) -> Result<()> {
        if self.active.hold().reasons().holds_requests() {
            return Err(Error::invalid(
                "this cluster is on hold, and the new one would do the held work; run \"strongroom \
                 operator hold release\" first",
            ));
        }
        Ok(())
    }

    /// Checks that a secondary can take over soon and can serve, because nobody can write until then.
    /// `becomes` is what this cluster is after the switch.
    async fn check_successor(&self, id: &str, becomes: SecondaryKind) -> Result<()> {
        // The successor would serve the outdated data of this cluster.
        self.active.hold().check_not_superseded()?;
        self.check_receives_all_data(id).await?;

        // A probe that fails on both clusters does not prevent the switch. So this node repeats its
        // own probes, to compare results of the same age.
        if let Some(node) = self.node.upgrade() {
            let is_demanded = true;
            let _ = timeout(PROBES_MAX, Box::pin(node.rounds.run_round(is_demanded))).await;
        }

        self.prove_successor(id, becomes).await.map_err(|why| refusal(id, &why))
    }

    /// Checks that a secondary is connected, has a full copy, and has no path filter.
    async fn check_receives_all_data(&self, id: &str) -> Result<()> {
        let status = self.active.replication.progress(self.kind, id).status();
        if status.phase == Phase::Idle || status.problem.is_some() {
            return Err(refusal(id, NO_LINK));
        }
        if status.position.is_none() || status.phase == Phase::Copying {
            let why = "is receiving a full copy; try again when its state is stream-wals";
            return Err(refusal(id, why));
        }

        if self.kind == Kind::Performance {
            let filter = performance::filter(&self.active, id);

            // Without any keys, `apply` only returns the generation of the filter. 0 means no
            // filter.
            if filter.apply(&[], &mut []).await.map_err(receiver_error)? != 0 {
                let why = "lacks data because of a path filter; delete the filter first";
                return Err(refusal(id, why));
            }
        }
        Ok(())
    }

    /// Lets a secondary prove that it can serve the latest data. The error is for [`refusal`].
    async fn prove_successor(&self, id: &str, becomes: SecondaryKind) -> Result<(), String> {
        self.catch_up(id, CATCH_UP_MAX).await?;
        self.links.demand_proof(self.kind, id).await?;

        if becomes == SecondaryKind::Relaying {
            self.links.check_relay(id).await?;
            // The secondary may have fallen behind during the proof.
            self.catch_up(id, CATCH_UP_MAX).await?;
        }
        Ok(())
    }

    /// Waits until a connected secondary has the commits so far. The error is for [`refusal`].
    async fn catch_up(&self, id: &str, time: Duration) -> Result<(), String> {
        let progress = self.active.replication.progress(self.kind, id);
        progress.hurry();

        let last_commit = log_of(&self.active).map_or(0, |log| log.position().number);
        let reached = timeout(time, progress.reached(last_commit)).await;

        if progress.status().phase == Phase::Idle {
            return Err(NO_LINK.to_owned());
        }
        reached.map_err(|_| "is too far behind; see the status, and try again later".to_owned())
    }
}

fn refusal(successor: &str, why: &str) -> Error {
    Error::invalid(format!("successor: the secondary {successor} {why}"))
}

/// Returns the longest TTL that a batch token of any auth method can have.
async fn longest_batch_ttl(active: &Arc<Active>) -> Result<Duration> {
    load_namespaces(Arc::clone(active)).await?;

    let mut longest = access::OLD_KEYS_TIME_MIN;
    for namespace in active.namespaces.loaded() {
        for method in namespace.mounts.list(MountClass::Auth) {
            longest = longest.max(method.info.max_ttl);
        }
    }
    Ok(longest)
}
