//! Restricts the files and TCP ports of a process with Landlock.
//!
//! | version | adds | on an earlier version |
//! |---|---|---|
//! | 2 | moves between directories | Landlock denies all of them |
//! | 3 | truncation | seccomp denies it, unless the file is open for writing |
//! | 4 | TCP | seccomp denies the sockets, or a grant of single ports is refused; [`gaps`] names `bind` |
//! | 5 | `ioctl` on devices | seccomp permits only a list of requests |
//! | 6 | signals | seccomp denies them |
//! | 6, 9 | abstract and named Unix sockets | [`gaps`] names them |
//!
//! A plugin needs `bind` and `connect` to talk to the server, and seccomp cannot read their addresses.

use std::path::Path;

use landlock::{
    ABI, Access, AccessFs, AccessNet, CompatLevel, Compatible, NetPort, Ruleset, RulesetAttr,
    RulesetCreatedAttr, RulesetError, Scope, path_beneath_rules,
};

use super::{Confinement, RESOLVER_FILES, RESOLVER_FOLDERS};

/// The latest version of Landlock whose rights to files this module knows.
const LATEST: ABI = ABI::V9;
const DNS_PORT: u16 = 53;

/// Folders with the loader and the libraries of programs that use C.
const LIBRARIES: [&str; 5] = ["/lib", "/lib64", "/usr/lib", "/usr/lib64", "/usr/local/lib"];

/// What each plugin may read: authorities, the settings for host names, time zones.
const READABLE: [&str; 15] = [
    "/dev/urandom",
    "/etc/gai.conf",
    "/etc/ld.so.cache",
    "/etc/localtime",
    "/etc/nsswitch.conf",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/services",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
    "/etc/ssl/certs",
    "/usr/local/share/ca-certificates",
    "/usr/share/ca-certificates",
    "/usr/share/zoneinfo",
    "/var/lib/ca-certificates",
];

/// Returns a ruleset that fails for each right which the kernel does not know.
fn strict() -> Ruleset {
    Ruleset::default().set_compatibility(CompatLevel::HardRequirement)
}

/// Reports whether Landlock restricts `ioctl` on devices.
pub(super) fn restricts_devices() -> bool {
    strict().handle_access(AccessFs::IoctlDev).is_ok()
}

/// Describes what neither this kernel's Landlock nor seccomp can deny.
pub(super) fn gaps() -> Option<String> {
    let all = [
        (strict().handle_access(AccessNet::BindTcp), "bind TCP ports if it has the grant \"*:*\""),
        (strict().scope(Scope::AbstractUnixSocket), "connect to abstract Unix sockets"),
        (strict().handle_access(AccessFs::ResolveUnix), "connect to Unix socket files"),
    ];
    let open: Vec<&str> = all.iter().filter(|it| it.0.is_err()).map(|it| it.1).collect();
    (!open.is_empty()).then(|| {
        format!(
            "with this kernel, a confined plugin can still {}; upgrade to a kernel with Landlock \
             ABI 9, or make sure that no local service trusts the server's user",
            open.join(", and ")
        )
    })
}

/// Restricts this process. It may write in `own`, the folder of its sockets.
pub(super) fn restrict(own: &Path, confinement: &Confinement) -> Result<(), String> {
    let mut ruleset = strict().handle_access(AccessFs::from_all(ABI::V1)).map_err(|_| {
        "the system offers no Landlock to confine it; use Linux 5.13, RHEL 9.6 or later with \
         landlock in the boot parameter lsm, permit the landlock_* calls in a container, or write \
         trust = \"full\""
    })?;
    // Without any port, seccomp refuses the sockets.
    let ports = confinement.ports.as_deref().unwrap_or_default();
    if !ports.is_empty() {
        ruleset = ruleset.handle_access(AccessNet::ConnectTcp).map_err(|_| {
            "Linux restricts TCP ports only from version 6.7 on; upgrade it, or permit all ports \
             with grant \"tcp\" \"all\" { address = \"*:*\" }"
        })?;
    }
    let ruleset = ruleset.set_compatibility(CompatLevel::BestEffort);
    apply(ruleset, own, confinement).map_err(|error| format!("cannot confine it: {error}"))
}

fn apply(ruleset: Ruleset, own: &Path, confinement: &Confinement) -> Result<(), RulesetError> {
    use AccessFs::{
        Execute, MakeDir, MakeReg, MakeSock, ReadDir, ReadFile, Refer, RemoveDir, RemoveFile,
        ResolveUnix, Truncate, WriteFile,
    };
    let read = ReadFile | ReadDir;
    let sockets = MakeSock | ResolveUnix;
    let write =
        read | sockets | WriteFile | Truncate | MakeReg | MakeDir | RemoveFile | RemoveDir | Refer;
    let mut rules = ruleset
        .handle_access(AccessFs::from_all(LATEST))?
        .handle_access(AccessNet::BindTcp)?
        .scope(Scope::AbstractUnixSocket | Scope::Signal)?
        .create()?
        .add_rules(path_beneath_rules(LIBRARIES, read | Execute))?
        .add_rules(path_beneath_rules(
            READABLE.iter().chain(&RESOLVER_FILES).chain(&RESOLVER_FOLDERS),
            read,
        ))?
        .add_rules(path_beneath_rules([own, Path::new("/dev/null")], write))?;
    for (path, is_writable) in &confinement.folders {
        rules =
            rules.add_rules(path_beneath_rules([path], if *is_writable { write } else { read }))?;
    }
    if let Some(ports) = confinement.ports.as_ref().filter(|ports| !ports.is_empty()) {
        for port in ports.iter().chain(&[DNS_PORT]) {
            rules = rules.add_rule(NetPort::new(*port, AccessNet::ConnectTcp))?;
        }
    }
    rules.restrict_self().map(drop)
}
