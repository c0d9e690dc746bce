//! Reports the `GRANT` and `REVOKE` statements that PostgreSQL has skipped with only a warning.
//!
//! The change still succeeds. `GRANT … ON ALL TABLES` warns of each table of another owner, and the
//! application may need none of these tables.

use std::{future::poll_fn, sync::Arc};

use parking_lot::Mutex;
use sql::postgresql::Driver;
use tokio_postgres::{AsyncMessage, error::SqlState};

use crate::failure::Failure;

/// Maximum number of warnings that are reported for one change.
const WARNINGS_MAX: usize = 3;

/// The warnings of a session about skipped statements.
#[derive(Clone, Default)]
pub(super) struct Skipped(Arc<Mutex<Vec<String>>>);

impl Skipped {
    /// Drives a connection until it closes. A warning arrives before the result of its statement.
    pub(super) async fn collect(self, mut driver: Driver) {
        let codes =
            [SqlState::WARNING_PRIVILEGE_NOT_GRANTED, SqlState::WARNING_PRIVILEGE_NOT_REVOKED];
        while let Some(Ok(message)) = poll_fn(|context| driver.poll_message(context)).await {
            let AsyncMessage::Notice(notice) = message else { continue };
            let mut warnings = self.0.lock();
            if codes.contains(notice.code()) && warnings.len() < WARNINGS_MAX {
                warnings.push(notice.message().to_owned());
            }
        }
    }

    /// Removes and returns the warnings.
    pub(super) fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// Logs the warnings without the `secrets`, and passes them to a client that waits for the task.
pub(super) fn report(warnings: &[String], user: &str, secrets: [Option<&str>; 2]) {
    let quoted = Failure::unavailable(warnings.join("; "));
    let quoted = secrets.into_iter().flatten().fold(quoted, Failure::without);
    let text = format!(
        "{}. The connection's user must own these objects, or have the privileges WITH GRANT OPTION.",
        quoted.into_error("PostgreSQL has skipped a GRANT or REVOKE").public
    );
    tracing::warn!(user, "{text}");
    logical::warn_from_task(text);
}
