//! Restricts the files and TCP ports of a process with Landlock.
//!
//! | version | adds | on an earlier version |
//! |---|---|---|
//! | 2 | moves between directories | Landlock denies all of them |
//! | 3 | truncation | seccomp denies it, unless the file is open for writing |
//! | 4 | TCP | seccomp denies the sockets, or a grant of single ports is refused; [`gaps`] names `bind` |
//! | 5 | `ioctl` on devices | seccomp permits only a list of requests, unless a device is granted; [`gaps`] names that |
//! | 6 | signals | seccomp denies them |
//! | 6, 9 | abstract and named Unix sockets | [`gaps`] names them |
//!
//! A plugin needs `bind` and `connect` to talk to the server, and seccomp cannot read their addresses.

use std::{fs::FileType, os::unix::fs::FileTypeExt, path::Path};

use landlock::{
    ABI, Access, AccessFs, AccessNet, CompatLevel, Compatible, NetPort, Ruleset, RulesetAttr,
    RulesetCreatedAttr, RulesetError, Scope, path_beneath_rules,
};

use super::{Confinement, RESOLVER_FILES, RESOLVER_FOLDERS};

/// The latest version of Landlock whose rights to files this module knows.
const LATEST: ABI = ABI::V9;
const DNS_PORT: u16 = 53;
/// Maximum number of entries of a granted directory that are searched for a device.
const ENTRIES_MAX: usize = 1000;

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

/// Reports whether seccomp must restrict `ioctl`, because Landlock cannot.
///
/// A plugin with a grant for a device is exempt. Its seal may need `ioctl` on a TPM or an HSM, and
/// seccomp cannot tell one device from another.
pub(super) fn needs_ioctl_filter(confinement: &Confinement) -> bool {
    strict().handle_access(AccessFs::IoctlDev).is_err()
        && !confinement.folders.iter().any(|(path, _)| covers_device(path))
}

/// Reports whether a path is a device, or a directory that may contain one, such as `/dev` or `/`.
fn covers_device(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let is_device = |kind: FileType| kind.is_char_device() || kind.is_block_device();
    let mut entries = path.read_dir().into_iter().flatten().take(ENTRIES_MAX).flatten();
    // In /dev, a device can be nested or appear later. A container can have devices anywhere.
    (path.starts_with("/dev") && !path.starts_with("/dev/shm"))
        || path.parent().is_none()
        || path.metadata().is_ok_and(|it| is_device(it.file_type()))
        || entries.any(|it| it.file_type().is_ok_and(is_device))
}

/// Describes what neither this kernel's Landlock nor seccomp can deny.
pub(super) fn gaps() -> Option<String> {
    let all = [
        (strict().handle_access(AccessNet::BindTcp), "bind TCP ports if it has the grant \"*:*\""),
        (strict().handle_access(AccessFs::IoctlDev), "use ioctl if it has a grant for a device"),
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

/// Restricts this process. It may write in `own`, the folder of its sockets. Fails if the kernel
/// lacks Landlock, or cannot enforce a grant of single ports.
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

/// Adds the rules, and enforces the ruleset. Rights that the kernel does not know are skipped.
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
