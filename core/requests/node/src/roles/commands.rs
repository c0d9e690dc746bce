//! The commands of `sys/replication/`: which role permits them, and what they write.

mod follow;
mod kinds;
mod switch;

use std::sync::{Arc, Weak};

use activation::{Active, Invalidation};
use barrier::Transaction;
use logical::{Error, Result};
use mount::TransactionView;
use pipeline::pause::{Pause, RequestLock};
use replication::{
    Kind, Mode, Role, Unfinished,
    link::{IssuedToken, Links, TokenRequest, parse_address},
};
use sys::PathFilters;

pub(crate) use self::kinds::{FollowCommand, IfIncomplete, ReplicationCommand};
use super::errors::receiver_error;
use crate::Node;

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
    /// Begins a command. It reads the role in the transaction, so the commit fails if another
    /// request changes the role.
    pub(crate) async fn begin(
        node: &Node,
        active: &Arc<Active>,
        transaction: &'a Transaction,
        kind: Kind,
    ) -> Result<Self> {
        let role = Role::read(transaction, kind).await?;
        check_state_is_valid(active)?;

        Ok(Self {
            node: node.weak_self.clone(),
            active: Arc::clone(active),
            links: node.replication.links(active),
            requests: node.replication.requests.clone(),
            transaction,
            kind,
            role,
        })
    }

    /// Creates the activation token of a new secondary.
    pub(crate) async fn issue_token(&self, request: TokenRequest<'_>) -> Result<IssuedToken> {
        self.require_mode(Mode::Primary)?;
        self.links.issue_token(&TransactionView(self.transaction), self.kind, request).await
    }

    /// Creates a key pair for the encryption of an activation token, and returns the public key.
    pub(crate) async fn generate_public_key(&self) -> Result<String> {
        self.links.generate_public_key(&TransactionView(self.transaction), self.kind).await
    }

    /// Carries out a command. It takes effect with the commit of the transaction.
    pub(crate) async fn run(&self, command: ReplicationCommand<'_>) -> Result<()> {
        match command {
            ReplicationCommand::EnablePrimary(address) => self.enable_primary(address).await,
            ReplicationCommand::Demote(successor) => self.demote(successor).await,
            ReplicationCommand::Move(id) => self.move_to(id).await,
            ReplicationCommand::CheckMove(id) => self.check_move(id).await,
            ReplicationCommand::Compare(id) => self.compare(id),
            ReplicationCommand::DisablePrimary => self.disable_primary().await,
            ReplicationCommand::Revoke(id) => self.revoke(id).await,
            ReplicationCommand::Promote { primary_cluster_addr, if_incomplete } => {
                self.promote(primary_cluster_addr, if_incomplete).await
            }
            ReplicationCommand::DisableSecondary => self.disable_secondary().await,
            ReplicationCommand::Recover => {
                self.reconnect_on_commit();
                Ok(())
            }
        }
    }

    async fn enable_primary(&self, address: Option<&str>) -> Result<()> {
        self.require_mode(Mode::Disabled)?;
        self.links.enable_primary(&TransactionView(self.transaction), self.kind, address).await?;
        self.change_to(&Role::new(Mode::Primary, None)).await
    }

    async fn disable_primary(&self) -> Result<()> {
        self.require_mode(Mode::Primary)?;
        // Without replication, the cluster would serve its outdated data again.
        self.active.hold().check_not_superseded()?;

        self.links.disable(&TransactionView(self.transaction), self.kind).await?;
        self.change_to(&Role::default()).await
    }

    async fn disable_secondary(&self) -> Result<()> {
        self.require_data("disabled").await?;
        self.change_to(&Role::new(Mode::Disabled, Some(Unfinished::Departure))).await
    }

    /// Asks a connected secondary to compare all its entries with those of this primary.
    fn compare(&self, id: &str) -> Result<()> {
        self.require_mode(Mode::Primary)?;
        if !self.active.links.connected(self.kind).iter().any(|known| known == id) {
            return Err(Error::invalid(
                "id: no secondary with this ID is connected; see the status, and try again later",
            ));
        }

        self.active.replication.progress(self.kind, id).ask_for_comparison();
        Ok(())
    }

    async fn revoke(&self, id: &str) -> Result<()> {
        self.require_mode(Mode::Primary)?;
        self.links.revoke(&TransactionView(self.transaction), self.kind, id).await?;

        let active = Arc::clone(&self.active);
        let kind = self.kind;
        let id = id.to_owned();
        self.transaction.on_commit(Box::new(move || active.replication.forget(kind, &id)));
        Ok(())
    }

    async fn promote(&self, address: Option<&str>, if_incomplete: IfIncomplete) -> Result<()> {
        self.require_data("promoted").await?;
        let parsed = address.map(|text| parse_address("primary_cluster_addr", text)).transpose()?;

        if if_incomplete == IfIncomplete::Reject {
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
        let filter_generation = replication::stored_filter(barrier, self.kind).await;
        let is_filtered = filter_generation.map_err(receiver_error)? != 0;
        if is_filtered {
            return Err(Error::invalid(
                "a path filter keeps data from this secondary, and a promotion would delete that \
                 data on all clusters; promote another secondary, or set force to true",
            ));
        }

        let Some(receiver) = self.active.replication.receiver(self.kind) else { return Ok(()) };
        let status = receiver.progress().status();
        if status.is_final && status.lag_commits > 0 {
            return Err(Error::invalid(format!(
                "the demoted primary is still sending its last {} commits; try again in a moment, \
                 or set force to true to lose them",
                status.lag_commits
            )));
        }
        Ok(())
    }

    /// Checks that this is a secondary whose first copy has ended. The error names the `action`.
    async fn require_data(&self, action: &str) -> Result<()> {
        self.require_mode(Mode::Secondary)?;

        let position = replication::stored_position(&self.active.barrier, self.kind).await;
        match position.map_err(receiver_error)? {
            Some(_) => Ok(()),
            None => Err(Error::invalid(format!(
                "this secondary cannot be {action}, because its first copy has not ended and its \
                 data is incomplete; wait for the copy, or call update-primary with the token of a \
                 primary that works"
            ))),
        }
    }

    /// Checks that the cluster has the mode that a command needs.
    fn require_mode(&self, needed: Mode) -> Result<()> {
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

    /// Pauses new requests, waits briefly for the running ones, and stores a new role. If a request
    /// runs for too long, the role changes without a pause.
    async fn change_to(&self, role: &Role) -> Result<()> {
        self.store_role(role, self.requests.try_pause().await)
    }

    /// Stores a new role. The commit first ends the activation and then the pause, so the waiting
    /// requests run in the new role.
    fn store_role(&self, role: &Role, pause: Option<Pause>) -> Result<()> {
        let active = Arc::clone(&self.active);
        self.transaction.on_commit(Box::new(move || {
            active.gate.invalidate(Invalidation::NewRole);
            drop(pause);
        }));
        role.write(self.transaction, self.kind)
    }

    fn reconnect_on_commit(&self) {
        let links = self.links.clone();
        let kind = self.kind;
        self.transaction.on_commit(Box::new(move || links.reconnect(kind)));
    }
}

/// Fails if this node must load its state again, for example after a failover or a change of role.
fn check_state_is_valid(active: &Active) -> Result<()> {
    if active.gate.invalidation().is_some() {
        let text = "the server is loading its state again; retry the request";
        return Err(Error::unavailable(text, "the activation has ended"));
    }
    Ok(())
}
