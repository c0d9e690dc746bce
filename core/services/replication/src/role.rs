//! The stored roles of a cluster: one for disaster recovery (DR), and one for performance replication.
//!
//! The DR role is private. The performance role is local data, so a DR secondary receives it and
//! takes it on with its promotion.

use barrier::{Barrier, Position, Transaction};
use logical::{
    Error, Result,
    record::{encode, keep_unknown, recode},
};
use serde::{Deserialize, Serialize};

use crate::Kind;

/// Folder in which a DR secondary keeps its own operation tokens and the salts of its audit devices.
/// It has the layout of a namespace.
pub const DR_SECONDARY_FOLDER: &str = "core/replication/dr/own/";

/// Version of the stored [`Role`].
const FORMAT: u32 = 1;

/// The part that a cluster has in one kind of replication.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// The cluster does not take part.
    #[default]
    Disabled,
    /// The cluster sends its commits to secondaries.
    Primary,
    /// The cluster applies the commits of a primary. A demoted primary is a secondary too.
    Secondary,
}

/// The state of a cluster that sends data to secondaries.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum PrimaryState {
    /// The cluster has the mode [`Mode::Primary`].
    Acting,
    /// The cluster was demoted, and only sends its remaining commits.
    Demoted,
}

/// The modes of a cluster. They never change during an activation.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Roles {
    /// Mode in DR replication.
    pub dr: Mode,
    /// Mode in performance replication. On a DR secondary, it has no effect until the promotion.
    pub performance: Mode,
    /// The value of [`Role::relays`] in DR replication.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relays: bool,
}

/// The stored role of a cluster in one kind of replication.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Role {
    /// Whether the cluster is a primary, a secondary, or neither.
    pub mode: Mode,
    /// Work that the next activation must do before the cluster acts in this mode.
    pub unfinished: Option<Unfinished>,
    /// The last commit of a demoted primary.
    pub demoted_at: Option<Position>,
    /// The position at which a promoted secondary has taken over.
    pub took_over: Option<TookOver>,
    /// Whether this DR secondary has moved, and relays the requests of its clients to the primary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relays: bool,
}

/// A change of role that is committed, and that the next activation must complete. The activation
/// that has committed the change may write afterwards, so only the next one knows the final
/// position.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Unfinished {
    /// A primary has become a secondary.
    Demotion,
    /// A secondary has become a primary.
    Promotion {
        /// Address that the new primary gives to its secondaries.
        primary_cluster_addr: Option<String>,
    },
    /// A secondary has left its primary, and keeps the data.
    Departure,
}

/// The position at which a secondary was promoted, in the histories of both clusters. Both
/// positions stand for the same data.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct TookOver {
    /// The position in the history of the former primary.
    pub theirs: Position,
    /// The position in the history of this cluster.
    pub own: Position,
}

#[derive(Deserialize)]
struct Header {
    format: u32,
}

#[derive(Serialize)]
struct Stored<'a> {
    format: u32,
    #[serde(flatten)]
    role: &'a Role,
}

// === impl Mode ===

impl Mode {
    /// Returns the name of the mode in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Primary => "primary",
            Self::Secondary => "secondary",
        }
    }
}

// === impl Roles ===

impl Roles {
    /// Reads the stored modes.
    pub async fn load(barrier: &Barrier) -> Result<Self> {
        let transaction = barrier.begin();
        let Role { mode: dr, relays, .. } = Role::read(&transaction, Kind::Dr).await?;
        let performance = Role::read(&transaction, Kind::Performance).await?.mode;
        Ok(Self { dr, performance, relays })
    }

    /// Returns the mode in which the cluster acts. A DR secondary has no performance replication.
    pub fn of(self, kind: Kind) -> Mode {
        match kind {
            Kind::Dr => self.dr,
            Kind::Performance if self.is_dr_secondary() => Mode::Disabled,
            Kind::Performance => self.performance,
        }
    }

    /// Reports whether the cluster acts as a primary of this kind.
    pub fn is_primary(self, kind: Kind) -> bool {
        self.of(kind) == Mode::Primary
    }

    /// Reports whether the cluster acts as a secondary of this kind.
    pub fn is_secondary(self, kind: Kind) -> bool {
        self.of(kind) == Mode::Secondary
    }

    /// Reports whether the cluster is a DR secondary, which serves no secrets.
    pub fn is_dr_secondary(self) -> bool {
        self.dr == Mode::Secondary
    }

    /// Reports whether the cluster acts as a performance secondary.
    pub fn is_performance_secondary(self) -> bool {
        self.is_secondary(Kind::Performance)
    }

    /// Reports whether the cluster may change shared data, because it is no secondary.
    pub fn owns_shared_data(self) -> bool {
        self.dr != Mode::Secondary && self.performance != Mode::Secondary
    }

    /// Reports whether the cluster takes part in any replication.
    pub fn is_enabled(self) -> bool {
        self != Self::default()
    }
}

// === impl Role ===

impl Role {
    /// Reports whether the cluster is a former primary that has received nothing from a new one.
    pub async fn is_demoted(
        &self,
        barrier: &Barrier,
        kind: Kind,
    ) -> std::result::Result<bool, crate::Error> {
        if self.unfinished == Some(Unfinished::Demotion) {
            return Ok(true);
        }

        let Some(demoted_at) = self.demoted_at else { return Ok(false) };
        Ok(crate::stored_position(barrier, kind).await? == Some(demoted_at))
    }

    /// Creates a role without the positions of an earlier demotion or promotion.
    pub fn new(mode: Mode, unfinished: Option<Unfinished>) -> Self {
        Self { mode, unfinished, ..Self::default() }
    }

    /// Reads the stored role. Without a record, replication is disabled.
    pub async fn read(transaction: &Transaction, kind: Kind) -> Result<Self> {
        let key = key(kind);
        let stored = transaction.get(key).await.map_err(|cause| match cause {
            barrier::Error::Sealed => Error::sealed(),
            cause if cause.is_damage() => Error::damaged(key, cause),
            cause => Error::unavailable("cannot read the replication role; try again", cause),
        })?;
        let Some(value) = stored else { return Ok(Self::default()) };

        let corrupt = |cause| Error::internal(format!("storage entry {key} is corrupt: {cause}"));
        if serde_json::from_slice::<Header>(&value).map_err(corrupt)?.format > FORMAT {
            let text = format!("{key} has the format of a newer release; upgrade this node");
            return Err(Error::internal(text));
        }

        serde_json::from_slice(&value).map_err(corrupt)
    }

    /// Stores the role with the commit of a transaction.
    pub fn write(&self, transaction: &Transaction, kind: Kind) -> Result<()> {
        if self.mode == Mode::Disabled && self.unfinished.is_none() {
            transaction.delete(key(kind));
            return Ok(());
        }

        let key = key(kind);
        let value = encode(key, &Stored { format: FORMAT, role: self })?;
        transaction.put(key, keep_unknown(transaction.seen(key).as_deref(), value, recode::<Self>));
        Ok(())
    }
}

pub(crate) const fn key(kind: Kind) -> &'static str {
    match kind {
        Kind::Dr => "core/replication/dr/role",
        Kind::Performance => "core/replication/performance/role",
    }
}
