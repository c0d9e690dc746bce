//! The list of all commands. Each family of commands has a file below this module.

mod audit;
mod auth;
mod auth_help;
mod debug;
mod generic;
pub(crate) mod kv;
mod lacking;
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

use terminal::command::{Command, Group};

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
                hashes. While an audit device is enabled, the server refuses requests that it cannot \
                log.",
    },
    Group {
        name: "auth",
        summary: "Manage auth methods",
        about: "An auth method checks credentials, such as a password or a certificate, and returns \
                a token with policies. Each auth method is enabled at a path of its own.",
    },
    Group {
        name: "kv",
        summary: "Work with key-value secrets",
        about: "These commands read and write secrets of the key-value secrets engine. Version 2 of \
                the engine keeps older versions of each secret. The commands work with both versions \
                of the engine.\n\nGive the full path (secret/app), or the mount with -mount and the \
                path below it (-mount=secret app).",
    },
    Group {
        name: "kv metadata",
        summary: "Work with the metadata of key-value secrets",
        about: "In version 2 of the engine, each secret has metadata: the times of its versions, \
                settings such as the number of versions to keep, and custom keys and values.",
    },
    Group {
        name: "lease",
        summary: "Manage leases",
        about: "A generated secret is valid as long as its lease. A lease can be looked up, renewed \
                before it expires, and revoked early.",
    },
    Group {
        name: "namespace",
        summary: "Manage namespaces",
        about: "A namespace has its own mounts, policies, tokens and identities. Each command works \
                in the current namespace, which -namespace or STRONGROOM_NAMESPACE sets.",
    },
    Group {
        name: "operator",
        summary: "Operate the server: initialize, unseal, seal, rotate keys",
        about: "These commands are for operators of a server.",
    },
    Group {
        name: "operator hold",
        summary: "Show and release work that a copy of a cluster holds",
        about: "A test copy, a restored secondary and a former primary must not act as the original. \
                They hold revocations, rotations, automatic snapshots or their links.",
    },
    Group {
        name: "operator peer",
        summary: "Manage the credentials with which new nodes join",
        about: "A peer credential lets one machine join the cluster with \"strongroom operator \
                setup -join\". It is valid for 15 minutes.",
    },
    Group {
        name: "operator replication",
        summary: "Replicate the data to other clusters",
        about: "A primary sends its commits to secondaries. A DR (disaster recovery) secondary has all \
                data and tokens, and serves clients only after a promotion. A performance secondary \
                serves clients with its own tokens, and sends writes to the primary.\n\nFor a link, run \
                \"add\" on the primary and \"join\" on the secondary.",
    },
    Group {
        name: "operator seals",
        summary: "Manage the seals of the server",
        about: "A server can have several seals, and any one of them unseals it. The configuration adds \
                and removes seals with a KMS. These commands create and remove unseal keys for the day \
                on which the KMS is gone for good.",
    },
    Group {
        name: "operator raft",
        summary: "Manage a cluster whose nodes store the data themselves",
        about: "These commands manage the members and the data of a cluster with the storage \
                \"raft\".",
    },
    Group {
        name: "operator raft autopilot",
        summary: "Manage the automatic promotion and removal of members",
        about: "Autopilot gives new members a vote when they have received the data. If it is set so, it \
                also removes members that have failed.",
    },
    Group {
        name: "operator raft snapshot",
        summary: "Save and restore all data",
        about: "These commands are the same as those of \"operator snapshot\", and work with every \
                storage.",
    },
    Group {
        name: "operator snapshot",
        summary: "Save and restore all data",
        about: "A snapshot is a file with all data of a cluster. The secrets in it are encrypted. A \
                snapshot of one storage can be restored into any other.",
    },
    Group {
        name: "pki",
        summary: "Create and check certificate authorities",
        about: "These commands work with the issuers of the secrets engine pki. The path of an \
                issuer is MOUNT/issuer/NAME, with its name, its ID or \"default\".",
    },
    #[cfg(feature = "plugin-tools")]
    Group {
        name: "plugin",
        summary: "Create, build, test and inspect plugins",
        about: "A plugin is a file with a storage, an HA lock or a seal: a native library, or a \
                WASM component that runs in a sandbox. These commands create, build and test a plugin, \
                and print the stanza that loads it. With -running, \"list\" and \"info\" ask a \
                server. The commands \"register\", \"deregister\" and \"reload\" manage the plugins \
                of Vault that a server runs as secrets engines and auth methods.",
    },
    Group {
        name: "policy",
        summary: "Manage policies",
        about: "A policy lists the paths that a token may use, and the operations that are allowed \
                there. Everything else is denied.",
    },
    Group { name: "print", summary: "Print settings of this client", about: "Sends no request." },
    Group {
        name: "secrets",
        summary: "Manage secrets engines",
        about: "A secrets engine stores or generates secrets. Each is enabled at a path, and handles \
                all requests below that path.",
    },
    Group {
        name: "token",
        summary: "Manage tokens",
        about: "Clients authenticate requests with a token. The accessor of a token can be used to \
                look up or revoke the token, but not to authenticate.",
    },
    Group {
        name: "transit",
        summary: "Import keys into the secrets engine transit",
        about: "These commands encrypt a key on this machine, so that only the mount can read it.",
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
