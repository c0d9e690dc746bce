//! What an operation declares about its consequences, so that the node needs no knowledge of paths.

use crate::{Data, EndpointInfo};

/// A condition on the parameters of a request, as the client has sent them.
pub type Condition = fn(&EndpointInfo, &Data) -> bool;

/// The declared consequences of one operation of an endpoint.
#[derive(Clone, Copy, Debug)]
pub struct Consequences {
    /// Selects the requests that free space or block access. They may use the reserve: the space
    /// that a full storage backend keeps for such writes.
    pub may_use_reserve: Condition,
    /// Warning about what stays valid on the other clusters of a performance replication.
    pub on_other_clusters: Option<&'static str>,
    /// Warning of a deletion that changes no stored value.
    pub if_absent: Option<&'static str>,
    /// Whether the operation stores data in the caller's cubbyhole, which must end with the token.
    pub fills_cubbyhole: bool,
}

impl Consequences {
    /// The consequences of an operation that declares none.
    pub const NONE: Self = Self {
        may_use_reserve: |_, _| false,
        on_other_clusters: None,
        if_absent: None,
        fills_cubbyhole: false,
    };
}

impl Default for &Consequences {
    fn default() -> Self {
        &Consequences::NONE
    }
}
