//! The endpoints below `sys/` that reach the same objects.

use sdk::Twins;

/// Paths that create new unseal keys or recovery keys.
const REKEYS: &[&str] =
    &["rekey/init", "rekey-recovery-key/init", "rotate/root/init", "rotate/recovery/init"];

/// Paths with which Vault's policies protect the list of a cluster's members.
const MEMBERS: &[&str] = &["storage/raft/configuration", "storage/raft/remove-peer"];

pub(crate) const TWINS: &[Twins] = &[
    Twins::Renamed(&["auth/:first/:path*", "mounts/auth/:first/:path*"]),
    Twins::Renamed(&["policies/acl/:name*", "policy/:name*"]),
    Twins::Reaches("policies/detailed/acl", &["policies/acl"]),
    Twins::Reaches("policies/detailed/acl/:name*", &["policies/acl/:name*", "policy/:name*"]),
    Twins::Renamed(&["leases/renew/:id*", "renew/:id*"]),
    Twins::Renamed(&["leases/revoke/:id*", "revoke/:id*"]),
    Twins::Renamed(&["leases/revoke-force/:prefix*", "revoke-force/:prefix*"]),
    Twins::Renamed(&["leases/revoke-prefix/:prefix*", "revoke-prefix/:prefix*"]),
    Twins::Same(&["generate-root/:step", "generate-root-token/:step"]),
    Twins::Same(&["rekey/recovery-key-backup", "rotate/recovery/backup"]),
    Twins::Same(&["rekey/:step", "rotate/root/:step"]),
    Twins::Same(&["rekey-recovery-key/:step", "rotate/recovery/:step"]),
    Twins::Same(&["rotate", "rotate/keyring"]),
    Twins::Same(&["rotate/config", "rotate/keyring/config"]),
    Twins::Reaches("rotate/root", &["rotate", "rekey/init"]),
    Twins::Reaches("seals/:name", REKEYS),
    Twins::Reaches("seals/root-key/rewrap", REKEYS),
    Twins::Reaches("ha-status/connectivity", &["ha-status"]),
    Twins::Reaches("ha-status/forget", &["ha-status"]),
    Twins::Reaches("peers/config", &["config/state/sanitized"]),
    Twins::Reaches("peers/credentials/:id*", &["storage/raft/configuration", "storage/raft/join"]),
    Twins::Reaches("peers/nodes/:node_id*", &["storage/raft/configuration"]),
    Twins::Reaches("plugins/runtime/:name*", &["config/state/sanitized"]),
    Twins::Reaches("replication/dr/primary/move", &["replication/dr/primary/demote"]),
    Twins::Reaches("storage/limits", &["config/state/sanitized"]),
    Twins::Reaches("storage/raft/demote", MEMBERS),
    Twins::Reaches("storage/raft/promote", MEMBERS),
    Twins::Reaches("storage/raft/take-over", MEMBERS),
    Twins::Reaches("storage/raft/snapshot-copy", &["storage/raft/snapshot-force"]),
    Twins::Reaches("storage/raft/snapshot-recover", &["storage/raft/snapshot"]),
    Twins::Reaches("storage/raft/snapshot-status", &["storage/raft/snapshot-auto/status"]),
    // These handlers check the policies for each path that they use.
    Twins::None(&["kv/copy", "kv/move", "policies/explain", "policies/who-can"]),
    // These show only what clients also see without a token, or what no other path has.
    Twins::None(&[
        "hold",
        "hold/release",
        "replication/dr/primary/check-move",
        "replication/dr/primary/compare",
        "seals",
        "storage/rollback/acknowledge",
        "wrapping/pubkey",
        "internal/counters/tokens",
        "verify",
    ]),
];
