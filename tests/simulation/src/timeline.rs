//! Prints the faults and the logs of all machines, each line with the true time.

use std::{fmt, time::Duration};

use tracing::Level;
use tracing_subscriber::{
    filter::Targets,
    fmt::{format::Writer, time::FormatTime},
    layer::SubscriberExt as _,
    util::SubscriberInitExt as _,
};

use crate::{Machine, now};

/// The word before a measurement in a line of the timeline.
pub(crate) const MEASURED: &str = "measured ";

struct Prefix;

impl FormatTime for Prefix {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        write!(writer, "{:9.4} {:5}", now().as_secs_f64(), Machine::current())
    }
}

/// Adds a line to the timeline.
pub fn note(text: impl fmt::Display) {
    println!("{:9.4} {:5}       {text}", now().as_secs_f64(), Machine::current());
}

/// Adds a measurement, for [`Run::print_distribution`](crate::Run::print_distribution).
pub fn measure(name: &str, value: f64) {
    note(format_args!("{MEASURED}{name}: {value:.4}"));
}

/// Waits for a condition, and returns how many seconds that has taken. Fails after `limit`.
pub async fn until(what: &str, limit: Duration, mut holds: impl FnMut() -> bool) -> f64 {
    let start = now();
    while !holds() {
        assert!(now() - start < limit, "it takes over {limit:?} until {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    (now() - start).as_secs_f64()
}

/// Sends the log of the product to the timeline. Like the server, it leaves out that of openraft.
pub(crate) fn include_log() {
    let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_target(false);
    let levels = Targets::new().with_default(Level::INFO).with_target("openraft", None);
    tracing_subscriber::registry().with(lines.with_timer(Prefix)).with(levels).init();
}
