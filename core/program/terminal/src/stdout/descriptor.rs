//! System calls on standard output. `std::io::Stdout` hides the error of a read-only descriptor.

use std::{
    fs,
    io::{self, ErrorKind, stdout},
    thread,
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    fs::{FileType, OFlags, fcntl_getfl, fstat, fstatvfs, fsync, stat, tell},
    io::{Errno, ioctl_fionread, retry_on_intr, write},
    process::{Resource, getrlimit},
};

/// Pause between two checks of a pipe that is full or unread.
const PAUSE: Duration = Duration::from_millis(1);

/// Writes all bytes, even if another program has made the descriptor non-blocking. After an error,
/// `bytes` is the unwritten rest.
pub(super) fn write_all(bytes: &mut &[u8]) -> io::Result<()> {
    let stream = stdout().lock();
    while !bytes.is_empty() {
        match retry_on_intr(|| write(&stream, bytes)) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(count) => *bytes = bytes.get(count..).unwrap_or_default(),
            Err(Errno::AGAIN) => thread::sleep(PAUSE),
            // Some shells and runtimes connect programs with a socket instead of a pipe.
            Err(Errno::CONNRESET) => return Err(Errno::PIPE.into()),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Returns the name of standard output for messages, with its path if the system tells it.
pub(super) fn name() -> String {
    match fs::read_link("/proc/self/fd/1") {
        Ok(path) if path.is_absolute() => format!("standard output ({})", path.display()),
        _ => "standard output".to_owned(),
    }
}

fn file_type() -> FileType {
    fstat(stdout()).map_or(FileType::Unknown, |found| FileType::from_raw_mode(found.st_mode))
}

/// Reports whether standard output is `/dev/null`. Rust's runtime opens it for a closed descriptor.
pub fn is_null() -> bool {
    let both = fstat(stdout()).ok().zip(stat("/dev/null").ok());
    file_type() == FileType::CharacterDevice
        && both.is_some_and(|(own, null)| own.st_rdev == null.st_rdev)
}

/// Reports whether the reader of standard output has ended.
pub fn is_closed() -> bool {
    let stream = stdout();
    let mut polled = [PollFd::new(&stream, PollFlags::OUT)];

    poll(&mut polled, Some(&Timespec::default())).is_ok()
        && polled.iter().any(|it| it.revents().intersects(PollFlags::ERR | PollFlags::HUP))
}

/// Returns the error that a write of this size would get, as far as the system can tell.
pub(super) fn probe(bytes: u64) -> io::Result<()> {
    let flags = fcntl_getfl(stdout())?;
    if !flags.intersects(OFlags::WRONLY | OFlags::RDWR) {
        return Err(Errno::BADF.into());
    }

    match file_type() {
        FileType::RegularFile if flags.contains(OFlags::APPEND) => {
            reserve(fstat(stdout())?.st_size.unsigned_abs(), bytes)
        }
        FileType::RegularFile => reserve(tell(stdout()).unwrap_or_default(), bytes),
        // An empty write prints nothing, but lets the device report an error.
        FileType::CharacterDevice => match write(stdout(), &[]) {
            Ok(_) | Err(Errno::AGAIN) => Ok(()),
            Err(error) => Err(error.into()),
        },
        _ if is_closed() => Err(Errno::PIPE.into()),
        _ => Ok(()),
    }
}

/// Reserves space in the file and keeps its length. Where that is impossible, looks for free space.
fn reserve(offset: u64, bytes: u64) -> io::Result<()> {
    if getrlimit(Resource::Fsize).current.is_some_and(|limit| limit < offset + bytes) {
        return Err(Errno::FBIG.into());
    }

    #[cfg(target_os = "linux")]
    if let result @ (Ok(()) | Err(Errno::NOSPC | Errno::DQUOT | Errno::FBIG)) =
        rustix::fs::fallocate(stdout(), rustix::fs::FallocateFlags::KEEP_SIZE, offset, bytes)
    {
        return Ok(result?);
    }

    match fstatvfs(stdout()) {
        Ok(disk) if disk.f_blocks > 0 && disk.f_bavail.saturating_mul(disk.f_frsize) < bytes => {
            Err(Errno::NOSPC.into())
        }
        _ => Ok(()),
    }
}

/// Returns the errors that appear only after a successful write of `bytes`.
///
/// A file is synced, because a network file system reports a full disk late. A pipe is watched for
/// up to `reader_time`, because its reader may end without having read anything.
pub(super) fn await_delivery(bytes: u64, reader_time: Duration) -> io::Result<()> {
    if file_type() == FileType::RegularFile {
        return match fsync(stdout()) {
            Ok(()) | Err(Errno::INVAL | Errno::NOTSUP) => Ok(()),
            Err(error) => Err(error.into()),
        };
    }

    let start = Instant::now();
    let is_unread = || ioctl_fionread(stdout()).is_ok_and(|unread| unread >= bytes);
    while file_type() == FileType::Fifo && is_unread() && start.elapsed() < reader_time {
        // The reader may have read and ended since the last check.
        if is_closed() && is_unread() {
            return Err(Errno::PIPE.into());
        }
        thread::sleep(PAUSE);
    }
    Ok(())
}
