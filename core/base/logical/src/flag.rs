//! Flags with which an endpoint declares where and how the server serves it.

/// A property that an endpoint has only if its declaration names it. `docs/reference/endpoints.md`
/// shows the flags of all endpoints.
///
/// [`OnStandbys`](Self::OnStandbys) applies to all mounts. The server needs the other flags before
/// it knows the mount of a request, so they apply only to `sys/` and `auth/token/`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Flag {
    /// The endpoint of `sys/` also exists in namespaces other than the root.
    InNamespaces,
    /// A standby may run the handlers that write nothing. They must use only stored data and the
    /// caches that a standby keeps current, and no timers, counters or settings of the node.
    OnStandbys,
    /// A DR secondary serves the endpoint, which must use no replicated data.
    OnDrSecondaries,
    /// The HTTP layer of each node answers without a token, also while the node is sealed.
    OnEveryNode,
    /// A performance secondary serves the endpoint without waiting for the data of its primary.
    /// [`OnDrSecondaries`](Self::OnDrSecondaries) includes this.
    BeforeFirstCopy,
    /// Operators need the endpoint to repair a corrupt rate limit quota, which blocks all others.
    RepairsQuotas,
    /// The endpoint describes one node, so a standby redirects the client instead of forwarding.
    Redirected,
    /// A cluster that has moved relays reads, so that backups and monitoring keep their tokens.
    RelaysReads,
    /// A write may change the cluster's role in replication.
    ChangesRole,
    /// A standby handles a write itself while its cluster has no quorum.
    TakeOver,
    /// A request or response contains keys or a root token. The connection closes afterwards,
    /// because its buffers would keep these secrets.
    CarriesKeys,
    /// A request or response is a snapshot archive, without limits for size and duration.
    Archive,
    /// The HTTP layer rejects all methods except POST and PUT before the token is checked.
    WriteOnly,
    /// The listener's `redact_*` settings apply to the response.
    Redacted,
    /// The listener's `disable_replication_status_endpoints` hides the endpoint.
    ReplicationStatus,
    /// The listener's `disable_unauthed_rekey_endpoints` demands a token.
    Rekey,
    /// The listener's `disable_unauthed_generate_root_endpoints` demands a token.
    GenerateRoot,
    /// A request goes to the namespace of the caller's token.
    FollowsOwnToken,
    /// A request goes to the namespace of the parameter `token`, or else of the caller's token.
    FollowsNamedToken,
}
