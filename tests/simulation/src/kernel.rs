//! Commands for the preloaded library, whose side is in `kernel/control.c`.

use std::{
    fmt,
    fs::File,
    io::{Read as _, Write as _},
    sync::LazyLock,
    time::Duration,
};

static CONTROL: LazyLock<File> =
    LazyLock::new(|| File::options().read(true).write(true).open("/simulation").unwrap());

/// A machine with its own clock and disk. The test itself runs on [`Machine::TEST`].
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Machine(pub usize);

/// Returns the true time since the start of the simulation.
pub fn now() -> Duration {
    Duration::from_nanos(status()[0])
}

fn status() -> [u64; 2] {
    let mut bytes = [[0; 8]; 2];
    (&*CONTROL).read_exact(bytes.as_flattened_mut()).unwrap();
    bytes.map(u64::from_ne_bytes)
}

impl Machine {
    /// The machine of the clients and the faults. Its clock is exact, and it never fails.
    pub const TEST: Self = Self(0);

    /// Returns the machine of the calling thread.
    pub fn current() -> Self {
        Self(usize::try_from(status()[1]).unwrap())
    }

    /// Calls a function that reads the clock of this machine. The function must not wait.
    pub fn inspect<T>(self, read: impl FnOnce() -> T) -> T {
        let own = Self::current();
        self.enter();
        let result = read();
        own.enter();
        result
    }

    /// Lets the clock run faster by some millionths. This must precede all readings of the clock.
    pub fn set_drift(self, millionths: i64) {
        self.command("drift", millionths);
    }

    /// Sets the average duration of a sync.
    pub fn set_sync_time(self, time: Duration) {
        self.command("sync-time", time.as_nanos());
    }

    /// Lets a coming sync hang until the process is killed. The next one has the number 1.
    pub fn hang_sync(self, number: usize) {
        self.command("hang-sync", number);
    }

    /// Stops or continues all threads, like SIGSTOP and SIGCONT. The clock keeps running.
    pub fn set_paused(self, is_paused: bool) {
        self.command("pause", u8::from(is_paused));
    }

    /// Loses a random part of the writes and new files that are not synced.
    pub fn cut_power(self) {
        self.command("cut-power", 0);
    }

    /// Moves the calling thread, and the threads that it creates, to this machine.
    pub(crate) fn enter(self) {
        self.command("enter", 0);
    }

    /// Ends all threads, and closes their files, like SIGKILL.
    pub(crate) fn kill(self) {
        self.command("kill", 0);
    }

    fn command(self, word: &str, number: impl fmt::Display) {
        (&*CONTROL).write_all(format!("{word} {} {number}", self.0).as_bytes()).unwrap();
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::TEST => f.pad("test"),
            Self(number) => f.pad(&format!("node{number}")),
        }
    }
}
