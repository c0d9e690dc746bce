//! The commands that let a primary replace the data of this cluster.
//!
//! Each runs its checks, saves a safety snapshot, and only then uses the activation token and stores
//! the operator's consent. Without this consent, a receiver discards no commit.

use activation::errors::no_longer_active;
use backup::undo::{Purpose, not_saved};
use logical::{Error, IfUnsaved, Memo, Result};
use mount::TransactionView;
use replication::{Consent, Kind, Mode, Role};
use sys::Replaced;

use super::{Command, FollowCommand, check_state_is_valid};
use crate::roles::{errors::receiver_error, secondary_kind::SecondaryKind};

/// Key in the memo, which keeps results across the attempts of a request. It ensures that a request
/// saves only one safety snapshot. Its value is the warning that the response must still carry.
#[derive(PartialEq)]
struct SnapshotSaved;

impl Command<'_> {
    /// Carries out a command. Returns the warning for the response.
    pub(crate) async fn follow(
        &self,
        command: FollowCommand<'_>,
        if_unsaved: IfUnsaved,
        memo: &Memo,
    ) -> Result<Option<String>> {
        let becomes = self.check_follow(command).await?;

        if memo.get::<_, Option<String>>(&SnapshotSaved).is_none() {
            let warning = Box::pin(self.save_safety_snapshot(becomes, if_unsaved, memo)).await?;

            // `warn_early` sends the warning at once, and returns it only if the client does not
            // listen.
            memo.insert(SnapshotSaved, warning.and_then(logical::warn_early));
        }

        self.store_consent(command).await?;
        Ok(memo.get::<_, Option<String>>(&SnapshotSaved).flatten())
    }

    /// Checks a command, and changes nothing. Returns what the cluster would be afterwards.
    async fn check_follow(&self, command: FollowCommand<'_>) -> Result<SecondaryKind> {
        match command {
            FollowCommand::Enable(_) => self.check_enable().await?,
            _ => self.require_mode(Mode::Secondary)?,
        }

        let relays = match command {
            FollowCommand::Enable(token) | FollowCommand::UpdateToken(token) => {
                self.links.check_token(self.kind, token, self.has_filtered_data().await?).await?
            }
            FollowCommand::UpdateAddresses(addresses) => {
                // This transaction is never committed.
                let scratch = self.active.begin();
                let view = TransactionView(&scratch);
                self.links.update_addresses(&view, self.kind, addresses).await?;
                self.role.relays
            }
            FollowCommand::Reindex => self.role.relays,
        };
        Ok(SecondaryKind::from_relays(relays))
    }

    async fn check_enable(&self) -> Result<()> {
        self.require_mode(Mode::Disabled)?;
        let node = self.node.upgrade().ok_or_else(no_longer_active)?;
        node.facts.store.check_minimums().map_err(Error::invalid)?;

        if self.kind == Kind::Dr
            && Role::read(self.transaction, Kind::Performance).await?.mode != Mode::Disabled
        {
            return Err(Error::invalid(
                "a DR secondary gets the performance role of its primary; disable performance \
                 replication on this cluster first",
            ));
        }
        Ok(())
    }

    /// Checks the storage, keeps writes from getting lost, and saves a safety snapshot.
    ///
    /// Returns the warning for the operator, which says how to undo the command or why an undo may
    /// be impossible. Returns `None` if the cluster has no data that is worth saving.
    async fn save_safety_snapshot(
        &self,
        becomes: SecondaryKind,
        if_unsaved: IfUnsaved,
        memo: &Memo,
    ) -> Result<Option<String>> {
        let node = self.node.upgrade().ok_or_else(no_longer_active)?;
        let is_secondary = self.role.mode == Mode::Secondary;

        // Another cluster may keep its entries in the same storage, where the copy would replace
        // them. That is an error, except on a secondary, which must be able to follow a new primary
        // after a failover.
        let only_warns = is_secondary;
        for warning in node.archives.check_neighbors(only_warns).await? {
            tracing::warn!("{warning}");
            drop(logical::warn_early(warning));
        }

        let mut pause_warning = None;
        // A secondary needs no pause: what it receives meanwhile also stays on the sending primary.
        if is_secondary {
            // An unfinished first copy cannot be served, and the join has saved the earlier data.
            if let Ok(None) = replication::stored_position(&self.active.barrier, self.kind).await {
                return Ok(None);
            }
            self.withdraw_consent().await?;
        } else {
            // The snapshot must contain every acknowledged write. So all other writers wait until
            // this request ends.
            let paused = self.active.pause_writes(&Replaced::All, memo).await;
            check_state_is_valid(&self.active)?;
            if let Err(error) = paused {
                pause_warning = Some(not_saved(&error, if_unsaved)?);
            }
        }

        // The size of the primary's data is unknown here, so no disk space is set aside for it.
        let purpose = Purpose::Replacement { room: 0 };
        let saved = node.archives.save_first(&self.active, purpose).await;
        check_state_is_valid(&self.active)?;

        let undo = match saved {
            Ok(None) => return Ok(None),
            Ok(Some(saved)) if becomes == SecondaryKind::Relaying => saved.undo_offline(),
            Ok(Some(saved)) => saved.undo_by_restore(),
            Err(error) => return not_saved(&error, if_unsaved).map(Some),
        };
        tracing::warn!("following a primary: {}", undo.replace('\n', " "));

        let first_line = pause_warning.as_deref().unwrap_or(self.undo_advice(becomes));
        Ok(Some(format!("{first_line}\n{undo}")))
    }

    /// Deletes an unused consent to a full copy. If the snapshot contained a consent, the primary
    /// would replace the restored data again.
    async fn withdraw_consent(&self) -> Result<()> {
        let transaction = self.active.begin();
        replication::withdraw_consent(&transaction, self.kind);
        self.active.commit(transaction).await
    }

    /// Returns what the operator must know before an undo.
    fn undo_advice(&self, becomes: SecondaryKind) -> &'static str {
        if self.role.mode == Mode::Secondary {
            return "After an undo, the cluster is still a secondary.";
        }
        if becomes == SecondaryKind::Relaying {
            return "Your token ends with the join.";
        }

        match self.kind {
            Kind::Dr => "Your token ends with the join; a DR operation token is valid then.",
            Kind::Performance => "Your token ends with the join; log in again after the copy.",
        }
    }

    /// Writes the link and the consent into the transaction of the request.
    async fn store_consent(&self, command: FollowCommand<'_>) -> Result<()> {
        match command {
            FollowCommand::Enable(token) => {
                let relays = self.redeem_activation_token(token).await?.relays();
                replication::reset(self.transaction, self.kind);
                self.change_to(&Role { relays, ..Role::new(Mode::Secondary, None) }).await
            }
            FollowCommand::UpdateToken(token) => {
                let relays = self.redeem_activation_token(token).await?.relays();
                replication::permit_copy(self.transaction, self.kind, Consent::IfDiverged);

                if relays == self.role.relays {
                    return Ok(());
                }
                self.change_to(&Role { relays, ..self.role.clone() }).await
            }
            FollowCommand::UpdateAddresses(addresses) => {
                replication::permit_copy(self.transaction, self.kind, Consent::IfDiverged);
                let view = TransactionView(self.transaction);
                self.links.update_addresses(&view, self.kind, addresses).await
            }
            FollowCommand::Reindex => {
                replication::permit_copy(self.transaction, self.kind, Consent::Always);
                self.reconnect_on_commit();
                Ok(())
            }
        }
    }

    /// Uses an activation token, and stores its link. Returns what the token makes of this cluster.
    async fn redeem_activation_token(&self, token: &str) -> Result<SecondaryKind> {
        let registration =
            self.links.register(self.kind, token, self.has_filtered_data().await?).await?;
        let becomes = SecondaryKind::from_relays(registration.relays);

        self.links.become_secondary(&TransactionView(self.transaction), registration).await?;
        Ok(becomes)
    }

    /// Reports whether this is a secondary whose data has passed a path filter.
    async fn has_filtered_data(&self) -> Result<bool> {
        if self.role.mode != Mode::Secondary {
            return Ok(false);
        }

        // This is the generation of the filter, or 0 if the data has passed none.
        let generation = replication::stored_filter(&self.active.barrier, self.kind).await;
        Ok(generation.map_err(receiver_error)? != 0)
    }
}
