//! Formats the status of replication for people.

use jiff::Timestamp;
use terminal::{
    durations,
    show::{table, text::printable},
};

use super::state::{Kind, LinkProgress, Mode, Peer, Problem, Readiness, Replication, State};

/// Returns the tables of one kind, followed by its problems.
pub(super) fn text(kind: Kind, state: &State) -> String {
    let mut rows = vec![("Role", role(kind, state))];
    if state.mode == Mode::Secondary {
        rows.extend(secondary_rows(state));
        rows.extend(state.readiness.as_ref().map(|it| ("Readiness", readiness(it))));
    } else {
        rows.push(("Last Commit", state.last_wal.to_string()));
    }
    rows.push(("Epoch", state.epoch.to_string()));
    rows.push(("Replication ID", printable(&state.cluster_id)));

    let mut parts = vec![table::plain_pairs(&rows)];
    if !state.secondaries.is_empty() {
        let header = ["Secondary", "Link", "Lag", "Last Contact", "Readiness"];
        parts.push(table::with_header(&header, state.secondaries.iter().map(peer_row)));
    } else if state.mode == Mode::Primary {
        let command = format!("strongroom operator replication add -kind={} ID", kind.name());
        parts.push(format!("There is no secondary. Add one with:\n\n    {command}"));
    }

    parts.extend(problems(state));
    parts.extend(state.warnings.iter().map(|warning| problem("Warning", warning).text));

    for peer in state.secondaries.iter().filter(|peer| peer.is_connected()) {
        parts.extend(not_checked(state, Some(&peer.node_id)).map(|line| line.text));
    }
    if state.is_connected() {
        parts.extend(not_checked(state, None).map(|line| line.text));
    }

    parts.dedup();
    parts.join("\n\n")
}

/// A line of a report about a problem or a warning.
#[derive(PartialEq)]
pub(super) struct Line {
    pub(super) text: String,
    /// The text without its label, as the warnings of the server repeat it.
    pub(super) message: String,
}

impl Line {
    fn new(label: &str, message: &str) -> Self {
        Self { text: printable(&format!("{label}: {message}")), message: printable(message) }
    }
}

/// The way in which a secondary becomes the primary.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Switch {
    Promotion,
    Move,
}

/// Returns a line for each reason why a secondary may not serve as its primary does. `id` names the
/// secondary, and `None` means this cluster.
///
/// A move takes the snapshot schedules along, so a missing schedule does not count for a move.
pub(super) fn differences(state: &State, id: Option<&str>, switch: Switch) -> Vec<Line> {
    let counts = |kind: &str| switch != Switch::Move || kind != "no-snapshots";
    let listed = state.readiness_of(id).into_iter().flat_map(|it| &it.differences);
    let listed = listed.filter(|it| counts(&it.kind));
    let mut lines = Vec::from_iter(listed.map(|it| Line::new("Warning", &it.message)));

    // Without a token, the status has only problems and warnings.
    if lines.is_empty() {
        let all = state.problems.iter().filter(|it| it.code == "not-ready").chain(&state.warnings);
        let own = all.filter(|it| it.secondary_id.as_deref() == id && counts(&it.code));
        lines.extend(own.map(|it| problem("Warning", it)));
        lines.dedup();
    }

    lines.extend(not_checked(state, id));
    lines
}

/// Returns a line if the readiness of a secondary is not fully checked. `id` is as for
/// [`differences`].
fn not_checked(state: &State, id: Option<&str>) -> Option<Line> {
    let readiness = state.readiness_of(id).filter(|it| !it.is_checked())?;
    let subject = id.map_or("this cluster".to_owned(), |id| format!("{id:?}"));
    let reason = readiness.reason.as_deref().unwrap_or("the reason is shown only with a token");
    Some(Line::new(&format!("The readiness of {subject} is not fully checked"), reason))
}

fn readiness(readiness: &Readiness) -> String {
    printable(&readiness.state.replace('-', " "))
}

/// Returns one line about the links that a command waits for.
pub(super) fn progress(status: &Replication) -> String {
    let mut links = Vec::new();
    for (kind, state) in status.enabled() {
        if state.mode == Mode::Secondary {
            links.push(format!("{} link: {}", kind.word(), own_link(state)));
        }
        let describe = |peer: &Peer| format!("{}: {}", printable(&peer.node_id), peer_link(peer));
        links.extend(state.secondaries.iter().map(describe));
    }
    links.join("; ")
}

/// Returns why a secondary does not follow its primary yet.
pub(super) fn obstacles(state: &State) -> String {
    let link = format!("Its link: {}.", own_link(state));
    std::iter::once(link).chain(problems(state)).collect::<Vec<_>>().join("\n")
}

/// Returns the time since a secondary has heard from its primary, such as `5s ago`.
pub(super) fn last_contact_with_primary(state: &State) -> String {
    let times = state.primaries.iter().filter_map(heartbeat);
    ago(times.max())
}

fn role(kind: Kind, state: &State) -> String {
    let role = format!("{} {}", kind.word(), state.mode.name());
    match state.secondary_id.as_str() {
        _ if state.demoted => format!("{role}, demoted"),
        "" => role,
        id if state.relays => format!("{role} {id:?}, relays requests"),
        id => format!("{role} {id:?}"),
    }
}

fn secondary_rows(state: &State) -> [(&'static str, String); 5] {
    let connected = state.primaries.iter().find(|peer| peer.is_connected());
    let addresses = match connected {
        Some(primary) => primary.cluster_address.clone(),
        None => state.known_primary_cluster_addrs.join(", "),
    };
    let commit = if state.has_data {
        state.progress.last_remote_wal.to_string()
    } else {
        "none, the first copy has not ended".to_owned()
    };

    [
        ("Primary", printable(&addresses)),
        ("Link", own_link(state)),
        // Only the primary knows the commits that it has made since the last contact.
        ("Lag", if state.is_connected() { lag(&state.progress) } else { "unknown".to_owned() }),
        ("Last Contact", last_contact_with_primary(state)),
        ("Last Commit", commit),
    ]
}

fn peer_row(peer: &Peer) -> Vec<String> {
    let relays = if peer.relays { ", relays requests" } else { "" };
    let mut row = vec![printable(&peer.node_id), peer_link(peer) + relays];
    if peer.pending {
        row.extend([String::new(), String::new()]);
    } else if peer.last_heartbeat.is_none() && !peer.is_connected() {
        // The active node learns the position of a secondary only when that connects.
        row.extend(["unknown", "unknown"].map(str::to_owned));
    } else {
        row.extend([lag(&peer.progress), ago(heartbeat(peer))]);
    }

    row.push(peer.readiness.as_ref().map(readiness).unwrap_or_default());
    row
}

/// Describes the link of a secondary to its primary.
fn own_link(state: &State) -> String {
    if state.demoted && !state.is_connected() {
        return "waiting for a new primary".to_owned();
    }
    link(state.is_connected(), &state.progress)
}

/// Returns what the end of the link does to the clients of a secondary, if it still has any.
pub(super) fn relay_warning(peer: &Peer) -> Option<String> {
    if !(peer.relays && peer.is_connected()) {
        return None;
    }

    let id = printable(&peer.node_id);
    Some(format!("The secondary {id:?} still relays requests. Its clients will get errors."))
}

/// Returns what the link to a secondary transmits.
pub(super) fn peer_link(peer: &Peer) -> String {
    let is_comparing = peer.comparison.is_some_and(|comparison| !comparison.finished);
    match &peer.progress.copy {
        _ if peer.pending => "has not joined".to_owned(),
        Some(copy) if is_comparing => format!("comparing ({} entries)", copy.entries),
        _ => link(peer.is_connected(), &peer.progress),
    }
}

fn link(is_connected: bool, progress: &LinkProgress) -> String {
    match &progress.copy {
        _ if !is_connected => "disconnected".to_owned(),
        Some(copy) => format!("copying ({} entries, {} MiB)", copy.entries, copy.bytes >> 20),
        None if progress.is_streaming() => "streaming".to_owned(),
        None => "catching up".to_owned(),
    }
}

fn lag(progress: &LinkProgress) -> String {
    let unit = if progress.lag_commits == 1 { "commit" } else { "commits" };
    format!("{} {unit}, {:.2} s", progress.lag_commits, progress.lag_seconds)
}

fn heartbeat(peer: &Peer) -> Option<Timestamp> {
    peer.last_heartbeat.as_deref()?.parse().ok()
}

fn ago(time: Option<Timestamp>) -> String {
    let Some(time) = time else { return "unknown".to_owned() };
    format!("{} ago", durations::human(Timestamp::now().duration_since(time).as_secs().max(0)))
}

/// Returns a line for each problem. Without their messages, two problems can look the same.
fn problems(state: &State) -> Vec<String> {
    let mut lines: Vec<String> =
        state.problems.iter().map(|it| problem("Problem", it).text).collect();
    lines.dedup();
    lines
}

/// Returns the line for a problem or a warning.
pub(super) fn problem(label: &str, problem: &Problem) -> Line {
    let subject = problem.secondary_id.as_ref().map(|id| format!(" with {id:?}"));
    let summary = match problem.code.as_str() {
        "link" => "the link does not work",
        "data" => "replication has stopped",
        "higher-epoch" => "another cluster was promoted after this one",
        "not-ready" => "the secondary cannot serve with its configuration",
        "differs" => "the clusters differ in their settings, or in the services that they reach",
        "no-snapshots" => "a snapshot schedule is missing",
        "no-audit" => "an audit device is missing",
        other => other,
    };
    let message = problem.message.clone().unwrap_or_else(|| {
        format!("{summary}. For the cause, read the log, or use a token that this cluster accepts.")
    });
    Line::new(&format!("{label}{}", subject.unwrap_or_default()), &message)
}
