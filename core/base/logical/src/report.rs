//! Reports that reach the client while its request still runs.

use serde::Serialize;
use tokio::sync::mpsc::Sender;

/// A message for the client of a long request. It must contain no secret.
#[derive(Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Report {
    /// How far the work is.
    Progress(String),
    /// What the operator must know even if the response gets lost.
    Warning(String),
}

tokio::task_local! {
    /// Set while a request runs whose client has asked for reports.
    static LISTENER: Sender<Report>;
}

/// Runs a request, and passes its reports to `listener`.
pub async fn with_reports<T>(listener: Sender<Report>, request: impl Future<Output = T>) -> T {
    LISTENER.scope(listener, request).await
}

/// Tells the client of the running request how far the work is, if it listens.
pub fn report_progress(text: String) {
    send(Report::Progress(text));
}

/// Sends a warning to the client of the running request. If the client does not listen, returns the
/// text as one line, for the response.
#[must_use]
pub fn warn_early(text: impl AsRef<str>) -> Option<String> {
    let text = text.as_ref();
    if send(Report::Warning(text.to_owned())) {
        return None;
    }

    Some(Vec::from_iter(text.lines().map(str::trim)).join(" "))
}

/// Sends a report without waiting. Returns `false` if no client listens, or its queue is full.
fn send(report: Report) -> bool {
    LISTENER.try_with(|listener| listener.try_send(report).is_ok()).unwrap_or(false)
}
