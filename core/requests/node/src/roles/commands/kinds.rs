//! The commands that the endpoints of replication give.

/// A change of the role or the links of a cluster.
#[derive(Clone, Copy)]
pub(crate) enum ReplicationCommand<'a> {
    /// Makes the cluster a primary, which gives this address to its secondaries.
    EnablePrimary(Option<&'a str>),
    /// Makes a primary a secondary. The secondary with this ID then promotes itself.
    Demote(Option<&'a str>),
    /// Demotes a DR primary in favour of the secondary with this ID, and relays requests to it.
    Move(&'a str),
    /// Runs the checks of [`Move`](Self::Move), and changes nothing.
    CheckMove(&'a str),
    /// Lets the secondary with this ID compare all its entries with those of this primary.
    Compare(&'a str),
    /// Ends the replication of a primary.
    DisablePrimary,
    /// Ends the link to the secondary with this ID.
    Revoke(&'a str),
    /// Makes a secondary a primary.
    Promote {
        /// Address that the new primary gives to its secondaries.
        primary_cluster_addr: Option<&'a str>,
        if_incomplete: IfIncomplete,
    },
    /// Ends the replication of a secondary, which keeps its data.
    DisableSecondary,
    /// Makes a secondary connect again.
    Recover,
}

/// A command that lets a primary replace the data of this cluster.
#[derive(Clone, Copy)]
pub(crate) enum FollowCommand<'a> {
    /// Makes the cluster a secondary, with this activation token.
    Enable(&'a str),
    /// Makes a secondary follow the primary of this activation token.
    UpdateToken(&'a str),
    /// Makes a secondary look for its primary at these addresses, or at the known ones.
    UpdateAddresses(&'a [String]),
    /// Makes a secondary request a full copy.
    Reindex,
}

/// What a promotion does if the secondary is known to lack data.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum IfIncomplete {
    Reject,
    /// Promotes the secondary anyway, so the missing data is lost.
    Promote,
}
