//! The commands of `sys/replication/`: which role permits them, and what they write.

mod follow;
mod kinds;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{
    active::{Active, gate::Invalidation},
    background::namespaces,
    performance,
    transfers::log_of,
};
use barrier::Transaction;
use jiff::Timestamp;
use logical::{Error, Result};
use mount::{MountClass, TransactionView};
use pipeline::pause::{Pause, RequestLock};
use replication::{
    Kind, Mode, Phase, Role, Unfinished,
    link::{IssuedToken, Links, TokenRequest, parse_address},
};
use sys::PathFilters;
use tokio::time::timeout;

pub(crate) use self::kinds::{FollowCommand, ReplicationCommand};
use super::{begin::failed, handover::Handover};
use crate::Node;

/// Time for which a planned switch waits until the successor has the commits so far.
const CATCH_UP_MAX: Duration = Duration::from_secs(10);
/// Time for which a planned switch waits for the probes of this node.
const PROBES_MAX: Duration = Duration::from_secs(12);
/// Time for which a move waits for the successor while the requests are paused.
const LAST_COMMITS_MAX: Duration = Duration::from_secs(2);

/// Minimum time for which the keys of older batch tokens stay. The longest TTL may have been lowered.
const FORMER_KEYS_TIME: Duration = Duration::from_hours(768);
const NO_LINK: &str = "does not replicate at present; see the status, and try again later";

/// One command in the transaction of its request.
pub(crate) struct Command<'a> {
    node: Weak<Node>,
    active: Arc<Active>,
    links: Links,
    requests: RequestLock,
    transaction: &'a Transaction,
    kind: Kind,
    role: Role,
}

impl<'a> Command<'a> {
    /// Reads the role. So the commit fails if another request changes it.
    pub(crate) async fn begin(
        node: &Node,
        active: &Arc<Active>,
        transaction: &'a Transaction,
        kind: Kind,
    ) -> Result<Self> {
        let role = Role::read(transaction, kind).await?;
        check_activation(active)?;
        let (links, requests) = (node.replication.links(active), node.replication.requests.clone());
        let node = node.weak_self.clone();
        Ok(Self { node, active: Arc::clone(active), links, requests, transaction, kind, role })
    }

    /// Creates the activation token of a new secondary.
    pub(crate) async fn issue_token(&self, request: TokenRequest<'_>) -> Result<IssuedToken> {
        self.require(Mode::Primary)?;
        self.links.issue_token(&TransactionView(self.transaction), self.kind, request).await
    }

    /// Creates a key pair for the encryption of an activation token, and returns the public key.
    pub(crate) async fn generate_public_key(&self) -> Result<String> {
        self.links.generate_public_key(&TransactionView(self.transaction), self.kind).await
    }

    pub(crate) async fn run(&self, command: ReplicationCommand<'_>) -> Result<()> {
        let (view, kind) = (&TransactionView(self.transaction), self.kind);
        match command {
            ReplicationCommand::EnablePrimary(address) => {
                self.require(Mode::Disabled)?;
                self.links.enable_primary(view, kind, address).await?;
                self.change_to(&Role::new(Mode::Primary, None)).await
            }
            ReplicationCommand::Demote(successor) => {
                self.change_to(&self.prepare_demotion(successor, false).await?).await
            }
            ReplicationCommand::Move(id) => self.move_to(id).await,
            ReplicationCommand::CheckMove(id) => self.check_move(id).await,
            ReplicationCommand::Compare(id) => self.compare(id).await,
            ReplicationCommand::DisablePrimary => {
                self.require(Mode::Primary)?;
                self.links.disable(view, kind).await?;
                self.change_to(&Role::default()).await
            }
            ReplicationCommand::Revoke(id) => self.revoke(id).await,
            ReplicationCommand::Promote { primary_cluster_addr, force } => {
                self.promote(primary_cluster_addr, force).await
            }
            ReplicationCommand::DisableSecondary => {
                self.require_data("disabled").await?;
                self.change_to(&Role::new(Mode::Disabled, Some(Unfinished::Departure))).await
            }
            ReplicationCommand::Recover => {
                self.reconnect_on_commit();
                Ok(())
            }
        }
    }

    /// Checks a demotion and writes its records. Returns the role that completes it.
    async fn prepare_demotion(&self, successor: Option<&str>, relays: bool) -> Result<Role> {
        self.require(Mode::Primary)?;
        let view = &TransactionView(self.transaction);
        self.links.demote(view, self.kind, successor).await?;
        if self.kind == Kind::Dr {
            self.links.permit_relay(view, relays).await?;
        }
        if let Some(id) = successor {
            self.check_successor(id, relays).await?;
        }
        let role = Role::new(Mode::Secondary, Some(Unfinished::Demotion));
        Ok(Role { took_over: self.role.took_over, relays, ..role })
    }

    /// Demotes this cluster without failing a request. The last commit takes along what replication
    /// does not copy.
    async fn move_to(&self, id: &str) -> Result<()> {
        self.check_hold()?;
        let role = self.prepare_demotion(Some(id), true).await?;
        let expiry = batch_tokens_end(&self.active).await?;
        let pause = self.requests.pause().await?;
        // The successor may have failed during the wait for the pause.
        self.catch_up(id, LAST_COMMITS_MAX).await.map_err(|why| refusal(id, &why))?;
        let (view, barrier) = (&TransactionView(self.transaction), &self.active.barrier);
        Handover::store(view, barrier).await?;
        self.active.namespaces.shared.batch_keys.export_former(view, barrier, expiry)?;
        self.store(&role, Some(pause))
    }

    async fn check_move(&self, id: &str) -> Result<()> {
        self.require(Mode::Primary)?;
        self.check_hold()?;
        self.check_successor(id, true).await?;
        batch_tokens_end(&self.active).await.map(drop)
    }

    /// Refuses the holds that an operator has chosen. The new cluster finds the others by itself.
    fn check_hold(&self) -> Result<()> {
        if self.active.hold().0.borrow().holds_requests() {
            return Err(Error::invalid(
                "this cluster is on hold, and the new one would do the held work; run \"strongroom \
                 operator hold release\" first",
            ));
        }
        Ok(())
    }

    async fn compare(&self, id: &str) -> Result<()> {
        self.require(Mode::Primary)?;
        if !self.active.links.connected(self.kind).iter().any(|known| known == id) {
            return Err(Error::invalid(
                "id: no secondary with this ID is connected; see the status, and try again later",
            ));
        }
        let unable = |why| Error::invalid(format!("id: the secondary {id} {why}"));
        self.links.check_release(id).map_err(unable)?;
        self.active.replication.progress(self.kind, id).ask_for_comparison();
        Ok(())
    }

    /// Checks that a secondary can take over soon and can serve, because nobody can write until then.
    async fn check_successor(&self, id: &str, relays: bool) -> Result<()> {
        let refuse = |why: &str| Err(refusal(id, why));
        let progress = self.active.replication.progress(self.kind, id);
        let status = progress.status();
        if status.phase == Phase::Idle || status.problem.is_some() {
            return refuse(NO_LINK);
        }
        if status.position.is_none() || status.phase == Phase::Copying {
            return refuse("is receiving a full copy; try again when its state is stream-wals");
        }
        if self.kind == Kind::Performance
            && performance::filter(&self.active, id).apply(&[], &mut []).await.map_err(failed)? != 0
        {
            return refuse("lacks data because of a path filter; delete the filter first");
        }
        // What fails on this node too is no difference, so its results must be as new as the proof.
        if let Some(node) = self.node.upgrade() {
            let _ = timeout(PROBES_MAX, Box::pin(node.rounds.run_round(true))).await;
        }
        let checks = async {
            self.catch_up(id, CATCH_UP_MAX).await?;
            self.links.demand_proof(self.kind, id).await?;
            if relays {
                self.links.check_relay(id).await?;
                // The secondary may have fallen behind during the proof.
                self.catch_up(id, CATCH_UP_MAX).await?;
            }
            Ok(())
        };
        checks.await.or_else(|why: String| refuse(&why))
    }

    /// Waits until a connected secondary has the commits so far.
    async fn catch_up(&self, id: &str, time: Duration) -> Result<(), String> {
        let progress = self.active.replication.progress(self.kind, id);
        progress.hurry();
        let number = log_of(&self.active).map_or(0, |log| log.position().number);
        match timeout(time, progress.reached(number)).await {
            _ if progress.status().phase == Phase::Idle => Err(NO_LINK.to_owned()),
            Ok(()) => Ok(()),
            Err(_) => Err("is too far behind; see the status, and try again later".to_owned()),
        }
    }

    async fn revoke(&self, id: &str) -> Result<()> {
        self.require(Mode::Primary)?;
        self.links.revoke(&TransactionView(self.transaction), self.kind, id).await?;
        let (active, kind, id) = (Arc::clone(&self.active), self.kind, id.to_owned());
        self.transaction.on_commit(Box::new(move || active.replication.forget(kind, &id)));
        Ok(())
    }

    async fn promote(&self, address: Option<&str>, force: bool) -> Result<()> {
        self.require_data("promoted").await?;
        let parsed = address.map(|text| parse_address("primary_cluster_addr", text)).transpose()?;
        if !force {
            self.check_nothing_is_missing().await?;
        }
        if self.kind == Kind::Performance {
            PathFilters::check(&TransactionView(&self.active.begin())).await?;
        }
        let promotion = Unfinished::Promotion { primary_cluster_addr: parsed };
        self.change_to(&Role::new(Mode::Primary, Some(promotion))).await
    }

    /// Checks that a promotion loses nothing that this secondary knows of and could still get.
    async fn check_nothing_is_missing(&self) -> Result<()> {
        let barrier = &self.active.barrier;
        if replication::stored_filter(barrier, self.kind).await.map_err(failed)? != 0 {
            return Err(Error::invalid(
                "a path filter keeps data from this secondary, and a promotion would delete that \
                 data on all clusters; promote another secondary, or set force to true",
            ));
        }
        let status = self.active.replication.receiver(self.kind).map(|it| it.progress().status());
        match status.filter(|status| status.is_final && status.lag_commits > 0) {
            None => Ok(()),
            Some(status) => Err(Error::invalid(format!(
                "the demoted primary is still sending its last {} commits; try again in a moment, \
                 or set force to true to lose them",
                status.lag_commits
            ))),
        }
    }

    /// Checks that this is a secondary whose first copy has ended.
    async fn require_data(&self, action: &str) -> Result<()> {
        self.require(Mode::Secondary)?;
        match replication::stored_position(&self.active.barrier, self.kind).await.map_err(failed)? {
            Some(_) => Ok(()),
            None => Err(Error::invalid(format!(
                "this secondary cannot be {action}, because its first copy has not ended and its \
                 data is incomplete; wait for the copy, or call update-primary with the token of a \
                 primary that works"
            ))),
        }
    }

    /// Checks that the cluster has the mode that a command needs.
    fn require(&self, needed: Mode) -> Result<()> {
        let problem = match (self.role.mode, needed) {
            (Mode::Disabled, Mode::Primary) => "is disabled here; call primary/enable first",
            (Mode::Disabled, Mode::Secondary) => "is disabled here; call this on a secondary",
            (Mode::Primary, Mode::Disabled) => {
                "is enabled here already, as a primary; to follow another cluster, call \
                 primary/demote and then secondary/update-primary"
            }
            (Mode::Primary, Mode::Secondary) => {
                "has this cluster as its primary; call this on a secondary, or demote this cluster"
            }
            (Mode::Secondary, Mode::Disabled) => {
                "is enabled here already, as a secondary; call secondary/promote or \
                 secondary/update-primary instead"
            }
            (Mode::Secondary, Mode::Primary) => {
                "has this cluster as a secondary; call this on the primary, or promote this cluster"
            }
            _ => return Ok(()),
        };
        Err(Error::invalid(format!("{} replication {problem}", self.kind)))
    }

    /// Stores a new role, after the running requests if they end soon.
    async fn change_to(&self, role: &Role) -> Result<()> {
        self.store(role, self.requests.try_pause().await)
    }

    /// Stores a new role. The commit ends the activation, and then the pause.
    fn store(&self, role: &Role, pause: Option<Pause>) -> Result<()> {
        let active = Arc::clone(&self.active);
        self.transaction.on_commit(Box::new(move || {
            active.gate.invalidate(Invalidation::NewRole);
            drop(pause);
        }));
        role.write(self.transaction, self.kind)
    }

    fn reconnect_on_commit(&self) {
        let (links, kind) = (self.links.clone(), self.kind);
        self.transaction.on_commit(Box::new(move || links.reconnect(kind)));
    }
}

fn check_activation(active: &Active) -> Result<()> {
    if active.gate.invalidation().is_some() {
        let text = "the server is loading its state again; retry the request";
        return Err(Error::unavailable(text, "the activation has ended"));
    }
    Ok(())
}

fn refusal(successor: &str, why: &str) -> Error {
    Error::invalid(format!("successor: the secondary {successor} {why}"))
}

/// Returns the time at which a batch token with the longest TTL of any auth method would end.
async fn batch_tokens_end(active: &Arc<Active>) -> Result<Timestamp> {
    namespaces::load_all(Arc::clone(active)).await?;
    let methods =
        active.namespaces.loaded().into_iter().flat_map(|it| it.mounts.list(MountClass::Auth));
    let longest = methods.map(|method| method.info.max_ttl).fold(FORMER_KEYS_TIME, Duration::max);
    Ok(active.clock.now().saturating_add(longest).unwrap_or(Timestamp::MAX))
}
