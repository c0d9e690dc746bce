//! The steps of an activation that depend on the roles: it starts the stream, and finishes a change of
//! role.
//!
//! The new claim has ended all commits of the previous role. Each step can be repeated after a crash.
//!
//! The *stream* numbers the commits of an activation for standbys and secondaries. A *marked stage*
//! is a large change set that a secondary has received completely, but has not applied completely.
//!
//! A *departure* is the change of role in which a secondary leaves its primary, and keeps the data.

use std::sync::Arc;

use activation::{Active, EngineFeature, NodeSettings, new_receiver};
use backup::{schedule::SnapshotSchedule, schedules::Schedules};
use barrier::{
    Barrier, Claim, Class, CommitLog, LogOptions, Position, Stream, StreamOptions, Transaction,
};
use logical::{Error, Result, View, Walk};
use mount::{TransactionView, keys::KeyClasses, translate};
use replication::{DR_SECONDARY_FOLDER, Kind, Mode, Role, TookOver, Unfinished, link::Links};
use supervision::readiness::compare::{Candidate, compare};
use sys::PathFilters;

use super::{
    errors::receiver_error,
    handover::{Handover, Taken},
};

/// What the roles demand of the log of commits.
#[derive(Clone, Copy, Eq, PartialEq)]
struct LogNeeds {
    /// The widest class of keys that the cluster itself may write: `Private` on a DR secondary,
    /// `Local` on a performance secondary, and otherwise `Shared`.
    writable: Class,
    /// Whether another cluster may follow this one.
    is_source: bool,
}

impl LogNeeds {
    fn options(self) -> LogOptions {
        LogOptions::new(Arc::new(KeyClasses), self.writable, self.is_source)
    }
}

/// Starts the stream of an activation, and makes the stored data ready to be loaded. Returns the claim
/// with its stream. Without a claim, the storage accepts no writes.
pub(crate) async fn start_stream(
    barrier: &Barrier,
    claim: Option<Claim>,
    has_standbys: bool,
    settings: &NodeSettings,
) -> Result<Option<Claim>> {
    let Some(mut claim) = claim else {
        check_usable_without_writes(barrier).await?;
        return Ok(None);
    };

    let mut needs = log_needs(barrier).await?;
    loop {
        let options = StreamOptions { has_standbys, replication: needs.map(LogNeeds::options) };
        claim = barrier.start_stream(claim, options).await.map_err(translate)?;
        let Some(log) = claim.stream().and_then(Stream::log) else { return Ok(Some(claim)) };

        let dr_mode = prepare_role(barrier, log, settings, Kind::Dr).await?;
        if dr_mode != Mode::Secondary {
            prepare_role(barrier, log, settings, Kind::Performance).await?;
        }

        // The last changes that a DR secondary has applied may contain another performance role.
        let new_needs = log_needs(barrier).await?;
        if new_needs == needs {
            return Ok(Some(claim));
        }

        needs = new_needs;
        if let Some(stream) = claim.stream() {
            stream.stop();
        }
        claim = barrier.replace_claim(&claim).await.map_err(translate)?;
    }
}

/// Fails if the data must be changed before anything may use it.
async fn check_usable_without_writes(barrier: &Barrier) -> Result<()> {
    let transaction = barrier.begin();
    for kind in Kind::ALL {
        let role = Role::read(&transaction, kind).await?;
        if kind == Kind::Dr && role.mode == Mode::Secondary {
            return Ok(());
        }

        let is_staged =
            replication::has_marked_stage(barrier, kind).await.map_err(receiver_error)?;
        if is_staged || role.unfinished.is_some() {
            let text = "replication must finish a change, but the storage accepts no writes; fix \
                        the storage, for example free disk space";
            return Err(Error::unavailable(text, "the storage is read-only"));
        }
    }
    Ok(())
}

/// Returns what the stored roles demand of the log, or `None` if the cluster needs no log.
async fn log_needs(barrier: &Barrier) -> Result<Option<LogNeeds>> {
    let transaction = barrier.begin();
    let mut needs = None;
    for kind in [Kind::Dr, Kind::Performance] {
        let role = Role::read(&transaction, kind).await?;
        if role.mode == Mode::Disabled && role.unfinished.is_none() {
            continue;
        }

        let needs = needs.get_or_insert(LogNeeds { writable: Class::Shared, is_source: false });
        needs.is_source |= role.mode == Mode::Primary
            || role.is_demoted(barrier, kind).await.map_err(receiver_error)?;
        if role.mode == Mode::Secondary {
            needs.writable = match kind {
                Kind::Dr => Class::Private,
                Kind::Performance => Class::Local,
            };
            break;
        }
    }
    Ok(needs)
}

/// Applies the rest of a marked stage, and stores the position at which the role has changed. Returns
/// the mode.
async fn prepare_role(
    barrier: &Barrier,
    log: &CommitLog,
    settings: &NodeSettings,
    kind: Kind,
) -> Result<Mode> {
    let transaction = log.begin();
    let mut role = Role::read(&transaction, kind).await?;

    match role.unfinished {
        // Only a performance secondary must finish a marked stage now, because it loads the data. A
        // DR secondary loads none, and so stays available even if its storage is full.
        None if role.mode == Mode::Secondary && kind == Kind::Performance => {
            recover_stage(barrier, log, settings, kind).await?;
        }
        None => {}
        Some(Unfinished::Demotion) => {
            role.unfinished = None;
            role.demoted_at = Some(log.position());
            replication::set_position(&transaction, kind, log.position())
                .map_err(receiver_error)?;
            role.write(&transaction, kind)?;
        }
        Some(Unfinished::Promotion { .. }) => {
            // `reset` below deletes the position. So if there is none, an earlier activation has
            // already recorded the promotion.
            if let Some(theirs) = recover_stage(barrier, log, settings, kind).await? {
                role.took_over = Some(TookOver { theirs, own: log.position() });
                role.write(&transaction, kind)?;
                replication::reset(&transaction, kind);
            }
        }
        Some(Unfinished::Departure) => {
            recover_stage(barrier, log, settings, kind).await?;
            replication::reset(&transaction, kind);
            if kind == Kind::Dr {
                leave_performance_role(&transaction).await?;
            }
        }
    }

    transaction.commit().await.map_err(translate)?;
    Ok(role.mode)
}

/// Applies the rest of a marked stage. Returns the position that the data has in the primary's log.
async fn recover_stage(
    barrier: &Barrier,
    log: &CommitLog,
    settings: &NodeSettings,
    kind: Kind,
) -> Result<Option<Position>> {
    let engines = EngineFeature::all(settings);
    new_receiver(kind, barrier, log, engines, None, None).recover().await.map_err(receiver_error)
}

/// Ends the performance role that a DR secondary has received, because its primary still has it.
async fn leave_performance_role(transaction: &Transaction) -> Result<()> {
    if Role::read(transaction, Kind::Performance).await?.mode == Mode::Disabled {
        return Ok(());
    }

    let departure = Role::new(Mode::Disabled, Some(Unfinished::Departure));
    departure.write(transaction, Kind::Performance)
}

/// Does the rest of a change of role, after the activation has loaded its state. These commits follow
/// the position of a promotion, so the former primary receives them.
pub(crate) async fn complete(active: &Active, links: &Links) -> Result<()> {
    if active.claim.is_none() || active.roles.is_dr_secondary() {
        return Ok(());
    }

    store_new_roles(active, links).await?;

    // These steps must not keep a cluster with a damaged record or a full storage from serving.
    let limits = links.enforce_limits().await;
    let filters = share_filters(active).await;
    let schedules = take_schedules(active).await;
    let losses = warn_of_losses(active, links).await;
    if let Err(error) = limits.and(filters).and(schedules).and(losses) {
        tracing::warn!(error = error.with_cause(), "cannot prepare the role as a primary");
    }
    Ok(())
}

/// Finishes each promotion and each departure, in one commit with the new key for batch tokens.
async fn store_new_roles(active: &Active, links: &Links) -> Result<()> {
    let transaction = active.begin();
    let view = &TransactionView(&transaction);

    let mut has_left = false;
    for kind in Kind::ALL {
        let mut role = Role::read(&transaction, kind).await?;
        match role.unfinished.take() {
            Some(Unfinished::Promotion { primary_cluster_addr }) => {
                links.promote(view, kind, primary_cluster_addr.as_deref()).await?;
                if kind == Kind::Performance {
                    PathFilters::inherit(view).await?;
                }
            }
            Some(Unfinished::Departure) => {
                has_left = true;
                links.disable(view, kind).await?;
            }
            Some(Unfinished::Demotion) | None => continue,
        }
        if kind == Kind::Dr {
            delete_own_folder(active).await?;
        }
        role.write(&transaction, kind)?;
    }

    let batch_keys = &active.namespaces.shared.batch_keys;
    let lacks_first_key = active.roles.is_enabled() && batch_keys.is_empty();
    // A former primary must not accept the batch tokens that this cluster issues from now on.
    if active.roles.owns_shared_data() && (has_left || lacks_first_key) {
        batch_keys.rotate(view).await?;
    }

    active.commit(transaction).await
}

/// Takes the schedules that a cluster has passed on with its move.
pub(super) async fn take_schedules(active: &Active) -> Result<()> {
    let found = Handover::read(&TransactionView(&active.begin())).await?;
    let Some(mut handover) = found else { return Ok(()) };

    loop {
        let transaction = active.begin();
        let taken = handover.take_next(&transaction).await?;
        active.commit(transaction).await?;

        if taken == Taken::All {
            Schedules::of(active).changed.notify_one();
            return Ok(());
        }
    }
}

/// Lets a performance primary update the shared copy of its path filters, which older releases do
/// not write.
async fn share_filters(active: &Active) -> Result<()> {
    if !active.roles.is_primary(Kind::Performance) {
        return Ok(());
    }
    let transaction = active.begin();
    PathFilters::share(&TransactionView(&transaction)).await?;
    active.commit(transaction).await
}

/// Logs the protections of a former primary that this primary lacks.
async fn warn_of_losses(active: &Active, links: &Links) -> Result<()> {
    for kind in Kind::ALL.into_iter().filter(|kind| active.roles.is_primary(*kind)) {
        let Some(mut status) = links.status(kind).await? else { continue };
        if !status.primary_profile.schedules.is_empty() {
            // The schedules of this activation do not run yet.
            let stored = SnapshotSchedule::read_all(&TransactionView(&active.begin())).await?;
            status.profile.schedules = stored.into_keys().collect();
        }

        let found =
            compare(&status.primary_profile, &status.profile, Candidate::Promoted, "this cluster");
        for message in found.differences.into_iter().map(|it| it.finding.message()) {
            tracing::warn!(%kind, "unlike its former primary, {message}");
        }
    }
    Ok(())
}

/// Deletes the folder of a former DR secondary, and so its operation tokens.
async fn delete_own_folder(active: &Active) -> Result<()> {
    loop {
        let transaction = active.begin();
        let view: &dyn View = &TransactionView(&transaction);
        let limit = view.writes_max();
        let names = Walk::new(view, DR_SECONDARY_FOLDER).take(limit).await?;
        for name in &names {
            transaction.delete(&format!("{DR_SECONDARY_FOLDER}{name}"));
        }
        active.commit(transaction).await?;

        if names.len() < limit {
            return Ok(());
        }
    }
}
