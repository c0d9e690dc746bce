//! Commands and flags of Vault's command line for features that Strongroom lacks.
//!
//! A flag is ignored with a warning if the command still does what the user expects. Otherwise it is
//! refused, as is each flag whose parameter the API rejects. The help text of the flag is also the
//! text of the warning or error.

use terminal::{Args, Failure, Flag, FlagType, Outcome, out};

pub(super) const SNAPSHOT_ID: &[Flag] = &[Flag::text(
    "snapshot-id",
    "Not supported: the server loads no snapshots for reading. Restore the snapshot to a test copy.",
)];

pub(super) const CONSUL: &[Flag] = &[
    Flag::boolean(
        "consul-auto",
        "Not supported: the command does not search Consul for nodes. Name one with -address.",
    ),
    Flag::text(
        "consul-service",
        "Not supported: the command does not search Consul for nodes. Name one with -address.",
    ),
];

const ONLY_FOR_CLIENTS: &str = "Has no effect: only client commands use this flag.";

pub(super) const SERVER: &[Flag] = &[
    Flag::boolean(
        "exit-on-core-shutdown",
        "Has no effect: the server has no core that shuts down apart from its process.",
    ),
    Flag::list("experiment", "Has no effect: the server has no experiments."),
    Flag::text("pprof-dump-dir", "Has no effect: the server writes no profiles."),
    Flag::text(
        "dev-cluster-json",
        "Has no effect: no such file is written. -dev-nodes prints the addresses and the root token.",
    ),
    Flag::boolean("dev-ha", "Has no effect beyond that of -dev. For a cluster, use -dev-nodes.")
        .with_aliases(&["dev-transactional"]),
    Flag::text("dev-latency", "Has no effect: the storage backend is never delayed.")
        .with_aliases(&["dev-latency-jitter"]),
    Flag::text("address", ONLY_FOR_CLIENTS),
    Flag::text("agent-address", ONLY_FOR_CLIENTS),
    Flag::text("ca-cert", ONLY_FOR_CLIENTS),
    Flag::text("ca-path", ONLY_FOR_CLIENTS),
    Flag::text("client-cert", ONLY_FOR_CLIENTS),
    Flag::text("client-key", ONLY_FOR_CLIENTS),
    Flag::text("tls-server-name", ONLY_FOR_CLIENTS),
    Flag::boolean("tls-skip-verify", ONLY_FOR_CLIENTS),
    Flag::boolean("non-interactive", ONLY_FOR_CLIENTS),
    Flag::boolean("disable-redirects", ONLY_FOR_CLIENTS),
    Flag::text("header", ONLY_FOR_CLIENTS),
    Flag::text("mfa", ONLY_FOR_CLIENTS),
    Flag::text("namespace", ONLY_FOR_CLIENTS).with_aliases(&["ns"]),
    Flag::boolean("output-curl-string", ONLY_FOR_CLIENTS),
    Flag::boolean("output-policy", ONLY_FOR_CLIENTS),
    Flag::boolean("policy-override", ONLY_FOR_CLIENTS),
    Flag::text("unlock-key", ONLY_FOR_CLIENTS),
    Flag::text("wrap-ttl", ONLY_FOR_CLIENTS),
];

#[cfg(feature = "plugin-tools")]
pub(super) const PLUGIN_SOURCE: &[Flag] = &[
    Flag::boolean(
        "download",
        "Not supported: the server downloads no plugins. Copy the binary to plugin_directory.",
    ),
    Flag::text("oci_image", NO_CONTAINERS),
    Flag::text("runtime", NO_CONTAINERS),
];

#[cfg(feature = "plugin-tools")]
const NO_CONTAINERS: &str =
    "Not supported: plugins do not run in containers. Copy the binary to plugin_directory.";

#[cfg(feature = "plugin-tools")]
pub(super) const RELOAD_SCOPE: &[Flag] = &[Flag::text(
    "scope",
    "Not supported: only the active node of this cluster reloads. Reload on each cluster.",
)];

pub(super) const MOUNT: &[Flag] = &[
    Flag::text("identity-token-key", "Not supported: mounts get no identity tokens of their own."),
    Flag::boolean("override-pinned-version", "Not supported: plugin versions are not pinned."),
    Flag::boolean(
        "trim-request-trailing-slashes",
        "Not supported: a trailing slash is never removed.",
    ),
];

pub(super) const ENGINE: &[Flag] = &[
    Flag::list("allowed-managed-keys", "Not supported: the server has no managed keys."),
    Flag::list("delegated-auth-accessors", "Not supported: engines cannot delegate logins."),
];

/// Returns the alternative to a command of Vault, if the manual has one.
pub(crate) fn alternative(command: &str) -> Option<String> {
    if !matches!(command, "agent" | "proxy") {
        return None;
    }

    Some(format!(
        "Run \"vault {command}\", which works with a Strongroom server. See \"Vault Agent and \
         Vault Proxy\" in the manual."
    ))
}

/// Returns an error if the command line uses one of the flags.
pub(super) fn refuse(args: &Args, flags: &[Flag]) -> Outcome {
    match used(args, flags).next() {
        Some(text) => Err(Failure::Local(format!("{text} Remove the flag."))),
        None => Ok(()),
    }
}

/// Warns of each of the flags that the command line uses.
pub(super) fn warn(args: &Args, flags: &[Flag]) {
    for text in used(args, flags) {
        out::warning(&format!("WARNING! {text}"));
    }
}

/// Returns a message for each flag that asks for its feature. `false` and an empty value do not.
fn used(args: &Args, flags: &[Flag]) -> impl Iterator<Item = String> {
    let is_used = move |flag: &&Flag| match flag.kind {
        FlagType::Bool => args.flags.is(flag.name),
        _ => args.flags.non_empty(flag.name).is_some(),
    };
    flags.iter().filter(is_used).map(|flag| format!("-{}: {}", flag.name, flag.help))
}
