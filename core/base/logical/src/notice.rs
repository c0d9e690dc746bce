//! Notices: warnings that keep the status of a response.
//!
//! Clients rely on status 204 for a response without a body, so its warnings are in a header.

use std::cell::Cell;

use crate::{Memo, Response};

/// Header with the warnings of a response without a body.
pub const WARNING_HEADER: &str = "X-Strongroom-Warning";

/// Maximum length of the header's value, in bytes. Proxies refuse large headers.
const HEADER_BYTES_MAX: usize = 1500;

/// The key of a task's notice in a memo.
#[derive(PartialEq)]
struct TaskNotice;

tokio::task_local! {
    /// Set while a request runs the task that it waits for.
    static OF_TASK: Cell<Option<String>>;
}

/// Passes a warning from a backend's task to the request that waits for the task, if there is one.
/// A later warning replaces an earlier one. `text` must contain no secret.
pub fn set_task_notice(text: String) {
    let _ = OF_TASK.try_with(|notice| notice.set(Some(text)));
}

impl Memo {
    /// Runs the task that a request waits for, and keeps its [notice](set_task_notice).
    pub async fn run_task<T>(&self, task: impl Future<Output = T>) -> T {
        let noted = async { (task.await, OF_TASK.with(Cell::take)) };
        let (result, notice) = OF_TASK.scope(Cell::new(None), noted).await;
        if let Some(text) = notice {
            self.insert(TaskNotice, text);
        }
        result
    }

    /// Returns the notice that [`run_task`](Self::run_task) has kept.
    pub fn task_notice(&self) -> Option<String> {
        self.get(&TaskNotice)
    }
}

impl Response {
    /// Adds a warning to the body, or to [`WARNING_HEADER`] if the response has no body. `text`
    /// must contain no secret, because proxies may log headers.
    pub fn add_notice(&mut self, text: &str) {
        if !self.is_empty() {
            self.warnings.push(text.to_owned());
            return;
        }
        let value = self.headers.entry(WARNING_HEADER.to_owned()).or_default();
        if !value.is_empty() {
            value.push_str(if value.ends_with('.') { " " } else { ". " });
        }
        for c in text.chars().take(HEADER_BYTES_MAX + 1) {
            // A header can contain only printable ASCII.
            match c {
                ' '..='~' => value.push(c),
                _ => value.extend(c.escape_default()),
            }
        }
        if value.len() > HEADER_BYTES_MAX {
            value.truncate(value.floor_char_boundary(HEADER_BYTES_MAX));
            value.push_str("...");
        }
    }

    /// Returns the warnings of a response without a body.
    pub fn notice(&self) -> Option<&str> {
        self.headers.get(WARNING_HEADER).map(String::as_str)
    }
}
