//! The reasons why a new instance cannot stand in for a running storage backend or HA lock.

/// The reason why a new instance cannot stand in for the running one.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Refusal {
    /// The new instance has other data, or a copy. The text says what shows this.
    #[error("{0}")]
    OtherData(&'static str),
    /// The new instance does not share the locks of the running one.
    #[error("the new instance does not see the HA locks of the old one")]
    OtherLock,
    /// The new instance reads the data, but keeps failing to write while the running one can.
    #[error(
        "the new settings can read the data but cannot write, as with a read-only replica: {0}"
    )]
    ReadOnly(String),
    /// The new instance has passed the comparison, but differs in what a running node relies on.
    #[error("the new instance {0}; restart the server to use it")]
    NeedsRestart(&'static str),
    /// A step has failed, so it is unknown where the new settings lead.
    #[error("{0}")]
    Failed(String),
}

impl From<String> for Refusal {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}

impl From<&str> for Refusal {
    fn from(why: &str) -> Self {
        Self::Failed(why.to_owned())
    }
}
