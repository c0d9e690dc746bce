//! Flags of Vault's command line for features that Strongroom lacks.
//!
//! A flag is ignored with a warning if the command still does what the user expects. Otherwise it is
//! refused. The help text of the flag is also the text of the warning or error.

use terminal::{
    args::Args,
    failure::{Failure, Outcome},
    flags::{Flag, FlagType},
    out,
};

pub(super) const SNAPSHOT_ID: &[Flag] = &[Flag::new(
    &["snapshot-id"],
    FlagType::Text,
    "Not supported: the server loads no snapshots for reading. Restore the snapshot to a test copy.",
)];

pub(super) const CONSUL: &[Flag] = &[
    Flag::new(
        &["consul-auto"],
        FlagType::Bool,
        "Not supported: the command does not search Consul for nodes. Name one with -address.",
    ),
    Flag::new(
        &["consul-service"],
        FlagType::Text,
        "Not supported: the command does not search Consul for nodes. Name one with -address.",
    ),
];

const ONLY_FOR_CLIENTS: &str = "Has no effect: only client commands use this flag.";

pub(super) const SERVER: &[Flag] = &[
    Flag::new(
        &["exit-on-core-shutdown"],
        FlagType::Bool,
        "Has no effect: the server has no core that shuts down apart from its process.",
    ),
    Flag::new(&["experiment"], FlagType::List, "Has no effect: the server has no experiments."),
    Flag::new(&["pprof-dump-dir"], FlagType::Text, "Has no effect: the server writes no profiles."),
    Flag::new(
        &["dev-cluster-json"],
        FlagType::Text,
        "Has no effect: no such file is written. -dev-nodes prints the addresses and the root token.",
    ),
    Flag::new(
        &["dev-ha", "dev-transactional"],
        FlagType::Bool,
        "Has no effect beyond that of -dev. For a cluster, use -dev-nodes.",
    ),
    Flag::new(
        &["dev-latency", "dev-latency-jitter"],
        FlagType::Text,
        "Has no effect: the storage backend is never delayed.",
    ),
    Flag::new(&["address"], FlagType::Text, ONLY_FOR_CLIENTS),
    Flag::new(&["ca-cert"], FlagType::Text, ONLY_FOR_CLIENTS),
    Flag::new(&["ca-path"], FlagType::Text, ONLY_FOR_CLIENTS),
    Flag::new(&["client-cert"], FlagType::Text, ONLY_FOR_CLIENTS),
    Flag::new(&["client-key"], FlagType::Text, ONLY_FOR_CLIENTS),
    Flag::new(&["tls-server-name"], FlagType::Text, ONLY_FOR_CLIENTS),
    Flag::new(&["tls-skip-verify"], FlagType::Bool, ONLY_FOR_CLIENTS),
    Flag::new(&["non-interactive"], FlagType::Bool, ONLY_FOR_CLIENTS),
];

pub(super) const MOUNT: &[Flag] = &[
    Flag::new(
        &["identity-token-key"],
        FlagType::Text,
        "Has no effect: mounts get no identity tokens of their own.",
    ),
    Flag::new(
        &["override-pinned-version"],
        FlagType::Bool,
        "Has no effect: plugin versions are not pinned.",
    ),
    Flag::new(
        &["trim-request-trailing-slashes"],
        FlagType::Bool,
        "Has no effect: a trailing slash is never removed.",
    ),
];

pub(super) const ENGINE: &[Flag] = &[
    Flag::new(
        &["allowed-managed-keys"],
        FlagType::List,
        "Has no effect: the server has no managed keys.",
    ),
    Flag::new(
        &["delegated-auth-accessors"],
        FlagType::List,
        "Has no effect: engines cannot delegate logins.",
    ),
];

/// Returns an error if the command line uses one of the flags.
pub(super) fn refuse(args: &Args, flags: &[Flag]) -> Outcome {
    used(args, flags).next().map_or(Ok(()), |text| Err(Failure::Local(text)))
}

/// Warns of each of the flags that the command line uses.
pub(super) fn warn(args: &Args, flags: &[Flag]) {
    used(args, flags).for_each(|text| out::warning(&format!("WARNING! {text}")));
}

/// Returns a message for each flag that asks for its feature. `false` and an empty value do not.
fn used(args: &Args, flags: &[Flag]) -> impl Iterator<Item = String> {
    let is_used = move |flag: &&Flag| match flag.kind {
        FlagType::Bool => args.flags.is(flag.name()),
        _ => args.flags.non_empty(flag.name()).is_some(),
    };
    flags.iter().filter(is_used).map(|flag| format!("-{}: {}", flag.name(), flag.help))
}
