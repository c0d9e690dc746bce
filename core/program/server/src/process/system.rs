//! The protections of memory that only Linux has.

#[cfg(target_os = "linux")]
pub(super) use self::linux::{forbid_piped_dumps, lock_memory};
#[cfg(not(target_os = "linux"))]
pub(super) use self::portable::{forbid_piped_dumps, lock_memory};

#[cfg(target_os = "linux")]
mod linux {
    use rustix::{
        io,
        mm::{MlockAllFlags, mlockall},
        process::{
            DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit,
        },
    };

    /// Marks the process as not dumpable, which also stops dumps that the kernel pipes to a
    /// program.
    pub(crate) fn forbid_piped_dumps() -> io::Result<()> {
        set_dumpable_behavior(DumpableBehavior::NotDumpable)
    }

    /// Locks each page of memory when it is used for the first time.
    ///
    /// Fails if there is a limit on locked memory and the process lacks the capability that overrides
    /// it: allocations would fail later, when the limit is reached.
    pub(crate) fn lock_memory() -> io::Result<()> {
        let limit = getrlimit(Resource::Memlock);
        // With a limit of 0, the call succeeds only if the process has the capability.
        let current = limit.maximum.map(|_| 0);
        setrlimit(Resource::Memlock, Rlimit { current, ..limit })?;
        let locked =
            mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT);
        if current.is_some() {
            setrlimit(Resource::Memlock, limit)?;
        }
        locked
    }
}

#[cfg(not(target_os = "linux"))]
mod portable {
    use rustix::io;

    /// Other systems write core dumps only to files.
    pub(crate) fn forbid_piped_dumps() -> io::Result<()> {
        Ok(())
    }

    pub(crate) fn lock_memory() -> io::Result<()> {
        Err(io::Errno::NOSYS)
    }
}
