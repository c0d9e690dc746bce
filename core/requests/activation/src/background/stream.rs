//! Background work for the stream of commits: reacts to its end, and keeps its log short.

use std::{sync::Arc, time::Duration};

use barrier::Ending;
use logical::Result;
use tokio::{task::yield_now, time::sleep};

use crate::{
    active::{Active, gate::Invalidation},
    background::workers::StepResult,
};

/// Pause between two deletions of old log records.
const TRIM_PERIOD: Duration = Duration::from_secs(1);

/// Waits for the end of the stream. Unless this node has stopped the stream, invalidates the gate,
/// so that the activation ends even if no request arrives.
pub async fn watch_stream(active: Arc<Active>) -> Result<StepResult> {
    let Some(stream) = active.stream() else { return Ok(StepResult::Done) };
    match stream.ended().await {
        Ending::Stopped => {}
        Ending::Outdated => active.gate.invalidate(Invalidation::Outdated),
        Ending::Deposed => active.gate.invalidate(Invalidation::Deposed),
    }
    Ok(StepResult::Done)
}

/// Deletes one batch of old records of the commit log. Without replication, the worker ends when no
/// record is left.
pub async fn trim_commit_log(active: Arc<Active>) -> Result<StepResult> {
    let Some(stream) = active.stream() else { return Ok(StepResult::Done) };

    let mut has_more = false;
    let trimmed =
        active.gate.commit(async { stream.trim_log().await.map(|more| has_more = more) }).await;
    // If the stream has ended, `watch_stream` reacts to that, so an error in `trimmed` is dropped.
    if stream.check().is_err() {
        return Ok(StepResult::Done);
    }
    trimmed?;

    if has_more {
        yield_now().await;
    } else if stream.log().is_some() {
        sleep(TRIM_PERIOD).await;
    } else {
        return Ok(StepResult::Done);
    }
    Ok(StepResult::Repeat)
}
