//! The commands that let a primary replace the data of this cluster.
//!
//! Each runs its checks, saves a safety snapshot, and only then uses the activation token and stores
//! the operator's consent. Without this consent, a receiver discards no commit.

use activation::errors::no_longer_active;
use backup::undo::{Purpose, not_saved};
use logical::{Error, Memo, Result};
use mount::TransactionView;
use replication::{Consent, Kind, Mode, Role};
use sys::Replaced;

use super::{Command, FollowCommand, check_activation};
use crate::roles::begin::failed;

/// Key in the memo of a request that has saved the data. Its value is the warning for the response.
#[derive(PartialEq)]
struct Saved;

impl Command<'_> {
    /// Carries out a command. Returns the warning for the response.
    pub(crate) async fn follow(
        &self,
        command: FollowCommand<'_>,
        rejects_losses: bool,
        memo: &Memo,
    ) -> Result<Option<String>> {
        let relays = self.check_follow(command).await?;

        if memo.get::<_, Option<String>>(&Saved).is_none() {
            let warning = Box::pin(self.save_first(relays, rejects_losses, memo)).await?;
            memo.insert(Saved, warning.and_then(logical::warn_early));
        }

        self.store_consent(command).await?;
        Ok(memo.get::<_, Option<String>>(&Saved).flatten())
    }

    /// Checks a command, and changes nothing. Returns whether the cluster would relay requests.
    async fn check_follow(&self, command: FollowCommand<'_>) -> Result<bool> {
        match command {
            FollowCommand::Enable(_) => self.check_enable().await?,
            _ => self.require(Mode::Secondary)?,
        }

        match command {
            FollowCommand::Enable(token) | FollowCommand::UpdateToken(token) => {
                self.links.check_token(self.kind, token, self.is_filtered().await?).await
            }
            FollowCommand::UpdateAddresses(addresses) => {
                let scratch = self.active.begin();
                self.links
                    .update_addresses(&TransactionView(&scratch), self.kind, addresses)
                    .await?;
                Ok(self.role.relays)
            }
            FollowCommand::Reindex => Ok(self.role.relays),
        }
    }

    async fn check_enable(&self) -> Result<()> {
        self.require(Mode::Disabled)?;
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

    /// Saves the present data. Returns how to undo the command, or why that is impossible.
    async fn save_first(
        &self,
        relays: bool,
        rejects_losses: bool,
        memo: &Memo,
    ) -> Result<Option<String>> {
        let node = self.node.upgrade().ok_or_else(no_longer_active)?;
        // A secondary only warns, because it must be able to follow a new primary after a failover.
        for warning in node.archives.check_neighbors(self.role.mode == Mode::Secondary).await? {
            tracing::warn!("{warning}");
            drop(logical::warn_early(warning));
        }

        let mut paused = Ok(());
        // A secondary needs no pause: what it receives meanwhile also stays on the sending primary.
        if self.role.mode == Mode::Secondary {
            // An unfinished first copy cannot be served, and the join has saved the earlier data.
            if let Ok(None) = replication::stored_position(&self.active.barrier, self.kind).await {
                return Ok(None);
            }

            // With an unused consent in the snapshot, the primary would replace the restored data.
            let transaction = self.active.begin();
            replication::withdraw_consent(&transaction, self.kind);
            self.active.commit(transaction).await?;
        } else {
            paused = self.active.pause_writes(&Replaced::All, memo).await;
            check_activation(&self.active)?;
        }
        let gap = paused.err().map(|error| not_saved(&error, rejects_losses)).transpose()?;

        let saved = node.archives.save_first(&self.active, Purpose::Replacement { room: 0 }).await;
        check_activation(&self.active)?;

        let undo = match saved {
            Ok(None) => return Ok(None),
            Ok(Some(saved)) if relays => saved.undo_offline(),
            Ok(Some(saved)) => saved.undo_by_restore(),
            Err(error) => return not_saved(&error, rejects_losses).map(Some),
        };
        tracing::warn!("following a primary: {}", undo.replace('\n', " "));

        let advice = match (self.role.mode, self.kind) {
            (Mode::Secondary, _) => "After an undo, the cluster is still a secondary.",
            _ if relays => "Your token ends with the join.",
            (_, Kind::Dr) => "Your token ends with the join; a DR operation token is valid then.",
            (_, Kind::Performance) => "Your token ends with the join; log in again after the copy.",
        };
        Ok(Some(format!("{}\n{undo}", gap.as_deref().unwrap_or(advice))))
    }

    async fn store_consent(&self, command: FollowCommand<'_>) -> Result<()> {
        match command {
            FollowCommand::Enable(token) => {
                let relays = self.use_token(token).await?;
                replication::reset(self.transaction, self.kind);
                self.change_to(&Role { relays, ..Role::new(Mode::Secondary, None) }).await
            }
            FollowCommand::UpdateToken(token) => {
                let relays = self.use_token(token).await?;
                replication::permit_copy(self.transaction, self.kind, Consent::IfDiverged);
                match relays == self.role.relays {
                    true => Ok(()),
                    false => self.change_to(&Role { relays, ..self.role.clone() }).await,
                }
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

    /// Uses an activation token, and stores its link. Returns whether the link relays requests.
    async fn use_token(&self, token: &str) -> Result<bool> {
        let registration = self.links.register(self.kind, token, self.is_filtered().await?).await?;
        let relays = registration.relays;

        self.links.become_secondary(&TransactionView(self.transaction), registration).await?;
        Ok(relays)
    }

    async fn is_filtered(&self) -> Result<bool> {
        let filter = replication::stored_filter(&self.active.barrier, self.kind);
        Ok(self.role.mode == Mode::Secondary && filter.await.map_err(failed)? != 0)
    }
}
