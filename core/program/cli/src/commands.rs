//! The list of all commands. Each family of commands has a file below this module.

mod audit;
mod auth;
mod auth_help;
mod copy_choice;
mod debug;
mod generic;
pub(crate) mod kv;
pub(crate) mod lacking;
mod lease;
mod listing;
pub(crate) mod local;
mod login;
mod monitor;
mod mounts;
mod namespace;
pub(crate) mod operator;
mod pki;
#[cfg(feature = "plugin-tools")]
mod plugin;
mod policy;
mod raft;
mod secrets;
mod server;
mod shell;
mod snapshot;
mod ssh;
mod status;
mod token;
mod transit;

#[cfg(test)]
mod tests;

use terminal::{Command, Group};

const FAMILIES: &[&[Command]] = &[
    server::COMMANDS,
    local::COMMANDS,
    shell::COMMANDS,
    status::COMMANDS,
    monitor::COMMANDS,
    debug::COMMANDS,
    login::COMMANDS,
    generic::COMMANDS,
    listing::COMMANDS,
    kv::COMMANDS,
    pki::COMMANDS,
    ssh::COMMANDS,
    transit::COMMANDS,
    token::COMMANDS,
    policy::COMMANDS,
    secrets::COMMANDS,
    auth::COMMANDS,
    auth_help::COMMANDS,
    audit::COMMANDS,
    lease::COMMANDS,
    namespace::COMMANDS,
    operator::COMMANDS,
    operator::replication::COMMANDS,
    raft::COMMANDS,
    snapshot::COMMANDS,
    #[cfg(feature = "plugin-tools")]
    plugin::COMMANDS,
];

/// Commands that the usage text lists first.
pub(crate) const COMMON: &[&str] =
    &["read", "write", "delete", "list", "login", "server", "status", "unwrap"];

/// Commands that start another program. Their first argument ends their flags.
pub(crate) const WRAPPERS: &[&str] = &["run", "ssh"];

/// Descriptions of all groups of commands.
pub(crate) const GROUPS: &[Group] = &[
    Group {
        name: "audit",
        summary: "Manage audit devices",
        about: "An audit device logs every request and every response. Secrets are logged as \
                hashes. While an audit device is enabled, the server rejects requests that it \
                cannot log.",
    },
    Group {
        name: "auth",
        summary: "Manage auth methods",
        about: "An auth method checks credentials, such as a password or a certificate, and \
                returns a token with policies. Each auth method is enabled at its own path.",
    },
    Group {
        name: "kv",
        summary: "Work with KV secrets",
        about: "These commands read and write secrets in the KV (key-value) secrets engine. They \
                work with KV versions 1 and 2. Version 2 keeps older versions of each secret.\n\n\
                Pass the full path (secret/app), or -mount and a path relative to the mount \
                (-mount=secret app).",
    },
    Group {
        name: "kv metadata",
        summary: "Work with the metadata of KV secrets",
        about: "In KV version 2, each secret has metadata: version timestamps, settings such as \
                the number of versions to keep, and custom keys and values.",
    },
    Group {
        name: "lease",
        summary: "Manage leases",
        about: "Dynamic credentials are valid until their lease expires. A lease can be looked up, \
                renewed before it expires, and revoked early.",
    },
    Group {
        name: "namespace",
        summary: "Manage namespaces",
        about: "A namespace has its own mounts, policies, tokens and identities. Each command \
                works in the current namespace, which -namespace or VAULT_NAMESPACE sets.",
    },
    Group {
        name: "operator",
        summary: "Operate the server: initialize, unseal, seal, rotate keys",
        about: "These commands are for operators of a server.",
    },
    Group {
        name: "operator hold",
        summary: "Show or release the hold on changes to external systems",
        about: "A test copy, a restored secondary and a former primary must not act as the \
                original. Their revocations, rotations, automatic snapshots or replication links \
                are put on hold. A primary that was away during a promotion also rejects its \
                clients. After a restore, the expiry of restored leases and scheduled rotation \
                wait for 15 minutes.",
    },
    Group {
        name: "operator peer",
        summary: "Manage join tokens for new nodes",
        about: "A join token (peer_credential in the API) lets one machine join the cluster with \
                \"strongroom operator setup -join\". It is valid for 15 minutes.",
    },
    Group {
        name: "operator replication",
        summary: "Manage replication to other clusters",
        about: "A primary sends its commits to secondaries. A DR (disaster recovery) secondary has \
                all data and tokens, and serves clients only after a promotion. A performance \
                secondary serves clients with its own tokens, and sends writes to the primary.\n\n\
                To set up replication, run \"add\" on the primary and \"join\" on the secondary.",
    },
    Group {
        name: "operator seals",
        summary: "Manage seals",
        about: "A server can have several seals, and any one of them unseals it. KMS seals are \
                added and removed in the server configuration. These commands create and remove \
                emergency unseal keys, for use if the KMS is permanently lost.",
    },
    Group {
        name: "operator raft",
        summary: "Manage integrated storage (Raft)",
        about: "These commands manage the members and data of a cluster that uses the \"raft\" \
                storage backend.",
    },
    Group {
        name: "operator raft autopilot",
        summary: "Manage Raft autopilot",
        about: "Autopilot promotes new members to voters once they have caught up. It can also be \
                configured to remove dead servers.",
    },
    Group {
        name: "operator raft snapshot",
        summary: "Save and restore snapshots",
        about: "These commands are the same as those of \"operator snapshot\", and work with every \
                storage backend.",
    },
    Group {
        name: "operator snapshot",
        summary: "Save and restore snapshots",
        about: "A snapshot is a file that contains all of a cluster's data. The secrets in it are \
                encrypted. A snapshot from one storage backend can be restored into any other.",
    },
    Group {
        name: "pki",
        summary: "Create and check certificate authorities",
        about: "These commands work with issuers in the PKI secrets engine. An issuer's path is \
                MOUNT/issuer/NAME, where NAME is its name, its ID or \"default\".",
    },
    #[cfg(feature = "plugin-tools")]
    Group {
        name: "plugin",
        summary: "Create, build, test and inspect plugins",
        about: "A plugin provides a storage backend, an HA lock or a seal. It is a native library, \
                or a WASM component that runs in a sandbox. These commands create, build and test \
                a plugin, and print the stanza that loads it. With -running, \"list\" and \"info\" \
                query a server. The \"register\", \"deregister\" and \"reload\" commands manage \
                the Vault plugins that a server runs as secrets engines and auth methods.",
    },
    Group {
        name: "policy",
        summary: "Manage policies",
        about: "A policy lists the paths that a token may use, and the operations that are allowed \
                there. Everything else is denied.",
    },
    Group {
        name: "print",
        summary: "Print the CLI's settings",
        about: "These commands do not contact the server.",
    },
    Group {
        name: "secrets",
        summary: "Manage secrets engines",
        about: "A secrets engine stores or generates secrets. Each is enabled at a path, and \
                handles all requests under that path.",
    },
    Group {
        name: "token",
        summary: "Manage tokens",
        about: "Clients authenticate requests with a token. A token's accessor can be used to look \
                up or revoke the token, but not to authenticate.",
    },
    Group {
        name: "transit",
        summary: "Import keys into the transit secrets engine",
        about: "These commands wrap a key locally, so that only the mount can read it.",
    },
];

pub(crate) fn all() -> impl Iterator<Item = &'static Command> {
    FAMILIES.iter().flat_map(|family| family.iter())
}

pub(crate) fn find(name: &str) -> Option<&'static Command> {
    all().find(|command| command.name == name)
}

pub(crate) fn find_group(name: &str) -> Option<&'static Group> {
    GROUPS.iter().find(|group| group.name == name)
}
