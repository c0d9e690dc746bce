//! The process that becomes a plugin: it checks the bytes of the program, confines itself, and runs them.

use std::{
    fs::File,
    io::{self, Seek},
    os::{
        fd::AsRawFd,
        unix::{fs::FileExt, process::CommandExt},
    },
    process::Command,
};

use caps::CapSet;
use rustix::{
    fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create},
    io::Errno,
    process::{Resource, Rlimit, Signal, getppid, set_parent_process_death_signal, setrlimit},
};

use super::{Confinement, LaunchOrder, check_digest, files, open_program, system_calls};

/// Replaces this process by the plugin. `parent` is the process ID of the supervisor.
pub(super) fn run(parent: &str) -> Result<(), String> {
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(|error| error.to_string())?;
    // The signal never comes if the supervisor has ended before it was set, so check the parent
    // now.
    if getppid().is_none_or(|id| id.as_raw_nonzero().to_string() != parent) {
        return Err("only the server can use this command".to_owned());
    }

    let order: LaunchOrder =
        serde_json::from_reader(io::stdin()).map_err(|error| error.to_string())?;
    let path = order.path.display();
    let copy = checked_copy(&order)?;

    // The plugin must inherit only the three standard streams. A library of the server, such as
    // that of an HSM, may have opened files without the flag close-on-exec.
    close_fds::set_fds_cloexec(3, &[]);
    // A core dump would contain secrets.
    let none = Rlimit { current: Some(0), maximum: Some(0) };
    setrlimit(Resource::Core, none).map_err(|error| error.to_string())?;
    if let Some(confinement) = &order.confinement {
        confine(&order, confinement)?;
    }

    let mut command = Command::new(format!("/proc/self/fd/{}", copy.as_raw_fd()));
    command.arg0(&order.path).args(&order.args).current_dir(&order.folder);
    let error = command.env_clear().envs(order.env.iter().cloned()).exec();
    Err(format!("cannot run {path}: {error}; it may be built for another processor or C library"))
}

/// Returns a sealed copy of the program, after checking the digest and the format of that copy. The
/// file on the disk could change between a check and its execution, but the copy cannot.
fn checked_copy(order: &LaunchOrder) -> Result<File, String> {
    let path = order.path.display();
    let mut source = open_program(&order.path)?;
    let copy = sealed_copy(&mut source).map_err(|error| format!("cannot copy {path}: {error}"))?;
    check_digest(&copy, &order.path, &order.sha256)?;

    let mut magic = [0; 4];
    if copy.read_exact_at(&mut magic, 0).is_err() || magic != *b"\x7fELF" {
        return Err(format!("{path} is not a program for Linux; unpack it, if it is an archive"));
    }
    Ok(copy)
}

/// Copies a program to a file in memory that nobody can change.
fn sealed_copy(source: &mut io::Take<File>) -> io::Result<File> {
    let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
    let mut copy = File::from(match memfd_create("plugin", flags | MemfdFlags::EXEC) {
        // Linux knows the flag `EXEC` from version 6.3 on.
        Err(Errno::INVAL) => memfd_create("plugin", flags)?,
        Err(Errno::ACCESS) => return Err(io::Error::other("vm.memfd_noexec must be below 2")),
        created => created?,
    });

    io::copy(source, &mut copy)?;
    fcntl_add_seals(
        &copy,
        SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK | SealFlags::SEAL,
    )?;
    copy.rewind().map(|()| copy)
}

/// Restricts files and ports with Landlock, drops all capabilities, and installs the seccomp
/// filter.
fn confine(order: &LaunchOrder, confinement: &Confinement) -> Result<(), String> {
    // This call examines the granted paths, so it runs before any restriction.
    let filters_ioctl = files::needs_ioctl_filter(confinement);
    files::restrict(&order.folder, confinement)?;
    for set in [CapSet::Inheritable, CapSet::Effective, CapSet::Permitted] {
        caps::clear(None, set).map_err(|error| format!("cannot drop capabilities: {error}"))?;
    }
    system_calls::restrict(confinement.has_network(), filters_ioctl).map_err(|error| {
        format!(
            "cannot confine it with seccomp: {error}; permit that call, or write trust = \"full\""
        )
    })
}
