//! The response of `sys/replication/status`, and what it says about the health of the links.

use client::Reply;
use serde::Deserialize;
use serde_json::Value;

pub(super) const PATH: &str = "sys/replication/status";

/// A kind of replication.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Kind {
    Dr,
    Performance,
}

impl Kind {
    pub(super) const ALL: [Self; 2] = [Self::Dr, Self::Performance];

    /// Returns the name in paths and in `-kind`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Dr => "dr",
            Self::Performance => "performance",
        }
    }

    /// Returns the word before "primary", "secondary" or "replication" in a sentence.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Dr => "DR",
            Self::Performance => "performance",
        }
    }
}

/// The role of a cluster in one kind of replication.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Mode {
    Primary,
    Secondary,
    #[default]
    #[serde(other)]
    Disabled,
}

impl Mode {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Secondary => "secondary",
            Self::Disabled => "disabled",
        }
    }
}

/// The status of both kinds of replication.
pub(super) struct Replication {
    dr: State,
    performance: State,
}

/// The status of one kind of replication.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub(super) mode: Mode,
    pub(super) cluster_id: String,
    pub(super) epoch: u64,
    /// Number of the primary's last commit.
    pub(super) last_wal: u64,
    pub(super) secondaries: Vec<Peer>,
    pub(super) secondary_id: String,
    pub(super) primaries: Vec<Peer>,
    pub(super) known_primary_cluster_addrs: Vec<String>,
    connection_state: String,
    /// Progress of this cluster as a secondary.
    #[serde(flatten)]
    pub(super) progress: LinkProgress,
    /// Whether the first copy of a secondary has ended.
    pub(super) has_data: bool,
    /// Whether this is a former primary that has not found the new one.
    pub(super) demoted: bool,
    /// Whether the cluster has moved, and relays requests.
    pub(super) relays: bool,
    pub(super) problems: Vec<Problem>,
    /// Differences between a secondary and its primary that do not make a link unhealthy.
    pub(super) warnings: Vec<Problem>,
    pub(super) readiness: Option<Readiness>,
    /// All fields as the server has sent them.
    #[serde(skip)]
    pub(super) json: Value,
}

/// The cluster at the other end of a link.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Peer {
    pub(super) node_id: String,
    /// Whether the activation token of a secondary is still unused.
    pub(super) pending: bool,
    pub(super) relays: bool,
    /// A consequence of a move to this secondary, which completes the sentence "After the switch,
    /// …".
    pub(super) move_warning: Option<String>,
    pub(super) comparison: Option<Comparison>,
    pub(super) readiness: Option<Readiness>,
    pub(super) cluster_address: String,
    connection_status: String,
    pub(super) last_heartbeat: Option<String>,
    #[serde(flatten)]
    pub(super) progress: LinkProgress,
}

/// Whether a secondary could replace its primary.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Readiness {
    /// `ready`, `differs`, `not-ready` or `not-checked`.
    pub(super) state: String,
    /// Why the secondary is not fully checked.
    pub(super) reason: Option<String>,
    /// Empty for a client without a token.
    pub(super) differences: Vec<Difference>,
}

/// One way in which a secondary would not serve as its primary does.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Difference {
    pub(super) kind: String,
    pub(super) message: String,
}

/// How much of the primary's data a secondary has.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct LinkProgress {
    state: String,
    /// Number of the primary's last commit that the secondary has applied.
    pub(super) last_remote_wal: u64,
    pub(super) lag_commits: u64,
    pub(super) lag_seconds: f64,
    pub(super) copy: Option<CopyProgress>,
}

/// What a running copy has transferred so far.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct CopyProgress {
    pub(super) entries: u64,
    pub(super) bytes: u64,
}

/// A comparison of a secondary with its primary.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(default)]
pub(super) struct Comparison {
    pub(super) finished: bool,
    pub(super) entries: u64,
    pub(super) differences: u64,
}

/// A failure of replication. The server sends its message only to a client with a token.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Problem {
    pub(super) code: String,
    pub(super) secondary_id: Option<String>,
    pub(super) message: Option<String>,
}

impl Replication {
    /// Parses the response to a request for [`PATH`]. The error is a complete message.
    pub(super) fn parse(reply: Result<Reply, client::Error>) -> Result<Self, String> {
        let reply = reply.and_then(Reply::check).map_err(not_read)?;
        Ok(Self {
            dr: State::parse(&reply, Kind::Dr)?,
            performance: State::parse(&reply, Kind::Performance)?,
        })
    }

    pub(super) fn of(&self, kind: Kind) -> &State {
        match kind {
            Kind::Dr => &self.dr,
            Kind::Performance => &self.performance,
        }
    }

    pub(super) fn is_dr_secondary(&self) -> bool {
        self.dr.mode == Mode::Secondary
    }

    /// Returns the kinds in which the cluster has a role. The performance role in the data of a DR
    /// secondary has no effect before a promotion.
    pub(super) fn enabled(&self) -> impl Iterator<Item = (Kind, &State)> {
        let has_effect = |kind: &Kind| *kind == Kind::Dr || !self.is_dr_secondary();
        let states = Kind::ALL.into_iter().filter(has_effect).map(|kind| (kind, self.of(kind)));
        states.filter(|(_, state)| state.mode != Mode::Disabled)
    }
}

fn not_read(cause: impl std::fmt::Display) -> String {
    format!("Error reading the status of replication: {cause}")
}

impl State {
    fn parse(reply: &Reply, kind: Kind) -> Result<Self, String> {
        let Some(json) = reply.data().and_then(|data| data.get(kind.name())) else {
            return Err(not_read("the server has no replication; check its address and version"));
        };

        let state = Self::deserialize(json).map_err(not_read)?;
        Ok(Self { json: json.clone(), ..state })
    }

    /// Reports whether a secondary is connected to its primary.
    pub(super) fn is_connected(&self) -> bool {
        self.connection_state == "ready"
    }

    /// Reports whether the cluster is a secondary that receives each commit of a primary.
    pub(super) fn follows(&self) -> bool {
        let is_linked = self.mode == Mode::Secondary && self.is_connected() && !self.demoted;
        is_linked && self.has_data && self.progress.is_streaming()
    }

    /// Reports whether all links of the cluster work, and none of them copies.
    pub(super) fn is_healthy(&self) -> bool {
        let works = |peer: &Peer| peer.is_connected() && peer.progress.is_streaming();
        let links_work = match self.mode {
            Mode::Secondary => self.follows(),
            Mode::Primary | Mode::Disabled => self.secondaries.iter().all(works),
        };
        links_work && self.problems.is_empty()
    }

    /// Reports whether all secondaries have applied the commit with this number, or all commits.
    pub(super) fn has_delivered(&self, commit: u64) -> bool {
        let mut links = self.secondaries.iter().map(|peer| &peer.progress);
        links.all(|link| link.lag_commits == 0 || link.last_remote_wal >= commit)
    }

    /// Returns the readiness of the secondary `id`, or else of this cluster.
    pub(super) fn readiness_of(&self, id: Option<&str>) -> Option<&Readiness> {
        match id {
            Some(id) => self.secondary(id)?.readiness.as_ref(),
            None => self.readiness.as_ref(),
        }
    }

    pub(super) fn has_secondary(&self, id: &str) -> bool {
        self.secondary(id).is_some()
    }

    pub(super) fn secondary(&self, id: &str) -> Option<&Peer> {
        self.secondaries.iter().find(|peer| peer.node_id == id)
    }
}

impl Peer {
    pub(super) fn is_connected(&self) -> bool {
        self.connection_status == "connected"
    }
}

impl Readiness {
    pub(super) fn is_checked(&self) -> bool {
        self.state != "not-checked" && self.reason.is_none()
    }
}

impl LinkProgress {
    /// Reports whether the link has caught up, and sends each new commit. `stream-wals` is Vault's
    /// name for this state.
    pub(super) fn is_streaming(&self) -> bool {
        self.state == "stream-wals"
    }
}
