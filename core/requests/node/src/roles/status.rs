//! The status of replication: combines the role, the links and the progress of the data.

use activation::{Active, errors::no_longer_active, log_of, read_only};
use barrier::{CommitLog, Position};
use futures_util::future::BoxFuture;
use logical::Result;
use replication::{
    Compared, ComparisonState, Kind, Mode, Phase, Status,
    link::{self, DifferenceKind, LinkStatus, Links, Profile},
};
use supervision::readiness::{
    compare::{Candidate, compare},
    size,
};
use sys::{
    ComparisonStatus, CopyStatus, Following, Readiness, ReadinessState, RemoteCluster,
    ReplicationDetails, ReplicationLag, ReplicationProblem, ReplicationStatus, SecondaryStatus,
};

use super::{errors::receiver_error, secondary_kind::SecondaryKind};
use crate::Replication;

/// Length of `merkle_root` in Vault, in bytes.
const MERKLE_ROOT_BYTES: usize = 20;

impl Replication {
    /// Returns the status of one kind of replication. Fails if this node is not active.
    pub fn status(&self, kind: Kind) -> BoxFuture<'_, Result<ReplicationStatus>> {
        Box::pin(async move {
            let active = self.node.upgrade().ok_or_else(no_longer_active)?.facts.active()?;
            describe(&active, &self.links(&active), kind).await
        })
    }
}

/// Returns the status of one kind of replication.
pub(crate) async fn describe(
    active: &Active,
    links: &Links,
    kind: Kind,
) -> Result<ReplicationStatus> {
    let mode = active.roles.of(kind);
    let link_status = if mode == Mode::Disabled { None } else { links.status(kind).await? };
    let Some(mut link_status) = link_status else {
        return Ok(ReplicationStatus { mode: Mode::Disabled, details: None });
    };

    let mut details = own_details(active, kind, &link_status);
    details.problems.extend(problem("higher-epoch", None, link_status.warning.as_ref()));

    let own_kind = SecondaryKind::from_relays(active.roles.relays);
    assume_moved_schedules(&mut link_status, own_kind);
    let readiness = own_readiness(kind, mode, &link_status);
    add_differences(&mut details, None, &readiness, own_kind);
    if mode == Mode::Secondary {
        details.readiness = Some(readiness);
    }
    if mode == Mode::Primary || link_status.is_demoted {
        add_secondaries(&mut details, active, kind, &link_status);
    }
    if mode == Mode::Secondary {
        add_primary(&mut details, active, kind, link_status).await?;
    }
    Ok(ReplicationStatus { mode, details: Some(details) })
}

/// Returns the part of the status that a primary and a secondary have in common.
fn own_details(active: &Active, kind: Kind, link_status: &LinkStatus) -> ReplicationDetails {
    let position = log_of(active).map(CommitLog::position);
    let last_wal = position.map_or(0, |position| position.number);
    let mut details = ReplicationDetails {
        state: "running",
        cluster_id: link_status.set_id.clone(),
        epoch: link_status.epoch,
        last_wal,
        merkle_root: merkle_root(position),
        primary_cluster_addr: link_status.advertised.clone().unwrap_or_default(),
        ..ReplicationDetails::default()
    };

    if active.roles.of(kind) == Mode::Primary {
        match kind {
            Kind::Dr => details.last_dr_wal = Some(last_wal),
            Kind::Performance => details.last_performance_wal = Some(last_wal),
        }
    }
    details
}

/// Adds the secondaries that follow this cluster, with their problems.
fn add_secondaries(
    details: &mut ReplicationDetails,
    active: &Active,
    kind: Kind,
    link_status: &LinkStatus,
) {
    let mut described = Vec::new();
    for secondary in &link_status.secondaries {
        let mut data = Status::default();
        if !secondary.is_pending {
            let progress = active.replication.progress(kind, &secondary.id);
            progress.note_head(details.last_wal);
            data = progress.status();
        }

        let id = Some(&secondary.id);
        details.problems.extend(link_problems(id, &data, secondary.problem.as_ref()));
        let readiness =
            mark_if_data_outdated(readiness_of(kind, &link_status.profile, secondary), &data);
        add_differences(details, id, &readiness, SecondaryKind::from_relays(secondary.relays));

        described.push(SecondaryStatus {
            node_id: secondary.id.clone(),
            pending: secondary.is_pending,
            relays: secondary.relays,
            readiness,
            move_warning: move_warning(kind, &link_status.profile, secondary),
            comparison: data.comparison.map(comparison),
            state: state(data.phase),
            remote: RemoteCluster {
                api_address: secondary.api_address.clone(),
                cluster_address: secondary.cluster_addresses.first().cloned().unwrap_or_default(),
                connection_status: connection(secondary.is_connected),
                last_heartbeat: secondary.last_heartbeat,
            },
            lag: lag(&data, data.position),
        });
    }

    details.known_secondaries =
        Some(link_status.secondaries.iter().map(|it| it.id.clone()).collect());
    details.secondaries = Some(described);
}

/// Returns the warning about the size of a secondary. Only a DR secondary can be the target of a move.
fn move_warning(kind: Kind, own: &Profile, secondary: &link::SecondaryStatus) -> Option<String> {
    if kind != Kind::Dr {
        return None;
    }
    size::move_warning(own.size?, secondary.profile.as_ref()?.size?)
}

/// Adds the primary that this secondary follows, and the progress of the received data.
async fn add_primary(
    details: &mut ReplicationDetails,
    active: &Active,
    kind: Kind,
    link_status: LinkStatus,
) -> Result<()> {
    let receiver = active.replication.receiver(kind);
    let mut data = receiver.map(|receiver| receiver.progress().status()).unwrap_or_default();
    if active.claim.is_none() {
        data.problem = Some(read_only().to_string());
        data.needs_operator = true;
    }

    let stored =
        replication::stored_position(&active.barrier, kind).await.map_err(receiver_error)?;
    let position = data.position.or(stored);

    details.problems.extend(link_problems(None, &data, link_status.problem.as_ref()));
    details.readiness = details.readiness.take().map(|found| mark_if_data_outdated(found, &data));
    details.state = state(data.phase);
    details.merkle_root = merkle_root(position);
    let address = link_status.primary.as_ref().map(|primary| &primary.cluster_address);
    details.primary_cluster_addr =
        address.or(link_status.primary_addresses.first()).cloned().unwrap_or_default();

    let primaries = link_status.primary.into_iter().map(|primary| RemoteCluster {
        api_address: primary.api_address,
        cluster_address: primary.cluster_address,
        connection_status: connection(primary.is_connected),
        last_heartbeat: Some(primary.last_heartbeat),
    });
    details.following = Some(Following {
        connection_state: link_status.connection.as_str(),
        secondary_id: link_status.id,
        known_primary_cluster_addrs: link_status.primary_addresses,
        primaries: primaries.collect(),
        has_data: stored.is_some(),
        demoted: link_status.is_demoted,
        relays: active.roles.relays,
        lag: lag(&data, position),
    });
    Ok(())
}

fn lag(data: &Status, position: Option<Position>) -> ReplicationLag {
    ReplicationLag {
        last_remote_wal: position.map_or(0, |position| position.number),
        lag_commits: data.lag_commits,
        lag_seconds: (data.lag.as_secs_f64() * 1000.0).round() / 1000.0,
        copy: data.copy.map(|copy| CopyStatus { entries: copy.entries, bytes: copy.bytes }),
    }
}

fn comparison(state: ComparisonState) -> ComparisonStatus {
    match state {
        ComparisonState::Running => ComparisonStatus::default(),
        ComparisonState::Done(Compared { entries, differences }) => {
            ComparisonStatus { finished: true, entries, differences }
        }
    }
}

const fn candidate(kind: Kind) -> Candidate {
    match kind {
        Kind::Dr => Candidate::Dr,
        Kind::Performance => Candidate::Performance,
    }
}

/// Changes the profiles so that a cluster that has moved does not seem to lack snapshot schedules.
/// A move back would bring the schedules along.
fn assume_moved_schedules(link_status: &mut LinkStatus, own_kind: SecondaryKind) {
    if own_kind == SecondaryKind::Relaying {
        link_status.primary_profile.schedules.clear();
    }

    for secondary in &mut link_status.secondaries {
        if secondary.relays
            && let Some(profile) = &mut secondary.profile
        {
            profile.schedules.clone_from(&link_status.profile.schedules);
        }
    }
}

/// Compares this cluster with its primary, or with its former primary.
fn own_readiness(kind: Kind, mode: Mode, link_status: &LinkStatus) -> Readiness {
    let follows = mode == Mode::Secondary && !link_status.is_demoted;
    let candidate = if follows { candidate(kind) } else { Candidate::Promoted };
    let found =
        compare(&link_status.primary_profile, &link_status.profile, candidate, "this cluster");
    mark_if_disconnected(found, link_status.primary.as_ref().is_some_and(|it| it.is_connected))
}

fn readiness_of(kind: Kind, own: &Profile, secondary: &link::SecondaryStatus) -> Readiness {
    let who = format!("the secondary {}", secondary.id);
    let found = match &secondary.profile {
        Some(profile) => compare(own, profile, candidate(kind), &who),
        None => Readiness {
            state: ReadinessState::NotChecked,
            reason: Some(format!("{who} has sent no report yet")),
            differences: Vec::new(),
        },
    };
    mark_if_disconnected(found, secondary.is_connected)
}

/// Marks a result as incomplete if the profile of the other cluster may be outdated.
fn mark_if_disconnected(mut found: Readiness, is_connected: bool) -> Readiness {
    if !is_connected {
        found.mark_incomplete("the clusters are not connected");
    }
    found
}

/// Marks a result as incomplete if the data of the secondary may be outdated.
fn mark_if_data_outdated(mut found: Readiness, data: &Status) -> Readiness {
    if data.problem.is_some() && found.reason.is_none() {
        found.mark_incomplete("the secondary receives no data; see the problems of the link");
    }
    found
}

/// Lists each difference as a problem or a warning.
fn add_differences(
    details: &mut ReplicationDetails,
    secondary_id: Option<&String>,
    found: &Readiness,
    secondary_kind: SecondaryKind,
) {
    for difference in &found.differences {
        let (list, code) = match &difference.kind {
            kind if kind.prevents_switch() => (&mut details.problems, "not-ready"),
            DifferenceKind::NoAudit => (&mut details.warnings, "no-audit"),
            // The operator has already seen the other differences during the move.
            _ if secondary_kind == SecondaryKind::Relaying => continue,
            DifferenceKind::NoSnapshots => (&mut details.warnings, "no-snapshots"),
            _ => (&mut details.warnings, "differs"),
        };
        list.extend(problem(code, secondary_id, Some(&difference.finding.message())));
    }
}

/// Returns the problems of one link. A lost connection also ends the transfer, which is no second
/// problem unless it needs an operator.
fn link_problems(
    secondary_id: Option<&String>,
    data: &Status,
    of_connection: Option<&String>,
) -> Vec<ReplicationProblem> {
    let problems = if data.needs_operator {
        [
            problem("data", secondary_id, data.problem.as_ref()),
            problem("link", secondary_id, of_connection),
        ]
    } else {
        [None, problem("link", secondary_id, of_connection.or(data.problem.as_ref()))]
    };
    problems.into_iter().flatten().collect()
}

fn problem(
    code: &'static str,
    secondary_id: Option<&String>,
    message: Option<&String>,
) -> Option<ReplicationProblem> {
    let message = message?.clone();
    Some(ReplicationProblem { code, secondary_id: secondary_id.cloned(), message: Some(message) })
}

/// Returns Vault's name for what a link transmits.
const fn state(phase: Phase) -> &'static str {
    match phase {
        Phase::Idle => "idle",
        Phase::Streaming => "stream-wals",
        Phase::CatchingUp | Phase::Copying => "merkle-sync",
    }
}

const fn connection(is_connected: bool) -> &'static str {
    if is_connected { "connected" } else { "disconnected" }
}

/// Returns the value of `merkle_root`. There is no Merkle tree, so it is a hash of the position.
fn merkle_root(position: Option<Position>) -> String {
    let digits = position.map(|position| crypto::sha256_hex(position.to_string().as_bytes()));
    digits.unwrap_or_default().chars().take(2 * MERKLE_ROOT_BYTES).collect()
}

#[cfg(test)]
mod tests {
    use super::{Readiness, ReadinessState, Status, link_problems, mark_if_data_outdated};

    #[test]
    fn a_lost_connection_is_one_problem() {
        let absent = "not connected".to_owned();
        let messages = |data: &Status, of_connection: Option<&String>| -> Vec<String> {
            let all = link_problems(None, data, of_connection);
            all.into_iter().filter_map(|it| it.message).collect()
        };

        let mut data = Status { problem: Some("stopped".to_owned()), ..Status::default() };
        assert_eq!(messages(&data, None), ["stopped"]);
        assert_eq!(messages(&data, Some(&absent)), ["not connected"]);

        data.needs_operator = true;
        assert_eq!(messages(&data, Some(&absent)), ["stopped", "not connected"]);
    }

    #[test]
    fn a_secondary_that_receives_no_data_is_not_reported_as_ready() {
        let ready =
            Readiness { state: ReadinessState::Ready, reason: None, differences: Vec::new() };
        let mut data = Status::default();
        assert_eq!(mark_if_data_outdated(ready.clone(), &data).state, ReadinessState::Ready);
        data.problem = Some("the storage is full".to_owned());
        assert_eq!(mark_if_data_outdated(ready, &data).state, ReadinessState::NotChecked);
    }
}
