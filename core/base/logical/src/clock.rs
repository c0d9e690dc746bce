//! The source of the current time, which tests can replace.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use jiff::{SignedDuration, Timestamp};

/// Time by which the clock of another node may be ahead without being wrong.
pub const AHEAD_MAX: SignedDuration = SignedDuration::from_mins(5);

/// Reports whether a stored time is so far ahead of `now` that a wrong clock must have produced it.
/// Callers must not wait for such a time.
pub fn is_ahead(time: Timestamp, now: Timestamp) -> bool {
    time.duration_since(now) > AHEAD_MAX
}

/// Reports whether a number that should be a Unix time looks like a date in digits. The forms are
/// `YYYYMMDD`, `YYYYMMDDhh` and `YYYYMMDDhhmm`.
pub fn resembles_date(seconds: i64) -> bool {
    match seconds {
        19_700_101..=99_991_231 | 197_001_010_000..=219_912_312_359 => true,
        // These are also real Unix times of the years 2033 to 2036, so each part must be valid.
        2_000_010_100..=2_099_123_123 => {
            let month = seconds / 10_000 % 100;
            let day = seconds / 100 % 100;
            let hour = seconds % 100;
            matches!((month, day, hour), (1..=12, 1..=31, 0..=23))
        }
        _ => false,
    }
}

/// A system clock, or a manual clock for tests.
#[derive(Clone, Debug, Default)]
pub enum Clock {
    /// The clock of the operating system.
    #[default]
    System,
    /// A clock that only tests change, in nanoseconds since 1970.
    Manual(Arc<AtomicI64>),
}

impl Clock {
    /// Creates a manual clock that is stopped at `now`.
    pub fn manual(now: Timestamp) -> Self {
        Self::Manual(Arc::new(AtomicI64::new(nanoseconds(now))))
    }

    /// Returns the current time.
    pub fn now(&self) -> Timestamp {
        match self {
            Self::System => Timestamp::now(),
            Self::Manual(at) => Timestamp::from_nanosecond(at.load(Ordering::SeqCst).into())
                .unwrap_or(Timestamp::UNIX_EPOCH),
        }
    }

    /// Moves a manual clock forward. Has no effect on the system clock.
    pub fn advance(&self, by: Duration) {
        if let Self::Manual(at) = self {
            at.fetch_add(i64::try_from(by.as_nanos()).unwrap_or(i64::MAX), Ordering::SeqCst);
        }
    }
}

fn nanoseconds(time: Timestamp) -> i64 {
    i64::try_from(time.as_nanosecond()).unwrap_or(i64::MAX)
}
