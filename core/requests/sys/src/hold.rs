//! `sys/hold`: shows and releases the hold on work that changes other systems.

use jiff::Timestamp;
use sdk::{Context, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::Serialize;

use crate::Services;

#[derive(JsonSchema, Serialize)]
struct Status {
    /// Whether changes to external systems or replication links are on hold.
    held: bool,
    /// The reasons for the hold.
    reasons: Vec<String>,
    /// The time until which the expiry of restored leases and scheduled rotation wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    undo_window_end: Option<String>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("hold", "Shows whether changes to external systems are on hold.")
        .distinct()
        .flags(&[Flag::OnDrSecondaries])
        .read(status);
    routes
        .at(
            "hold/release",
            "Releases the hold, resuming changes to external systems and replication.",
        )
        .distinct()
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .write(release)
        .writes(Writes::Local);

    routes
        .at(
            "hold/end-undo-window",
            "Resumes the expiry of restored leases and scheduled rotation. Other holds remain.",
        )
        .distinct()
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .write(end_undo_window)
        .writes(Writes::Local);
}

/// Returns the sentence about an undo window that lasts until `end`.
pub fn undo_window_reason(end: Timestamp) -> String {
    format!(
        "a snapshot was restored, so the expiry of restored leases and scheduled rotation in other \
         systems wait until {end:.0}, which keeps the undo safe; to resume them earlier, run \
         \"strongroom operator hold end-undo-window\""
    )
}

async fn status(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<Status>> {
    let end = sys.control.undo_window_end()?;
    let mut reasons = sys.control.hold_reasons()?;
    reasons.extend(end.map(undo_window_reason));

    let undo_window_end = end.map(|end| format!("{end:.0}"));
    Reply::new(&Status { held: !reasons.is_empty(), reasons, undo_window_end })
}

async fn end_undo_window(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply> {
    sys.control.end_undo_window().await?;
    Ok(Reply::none())
}

async fn release(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply> {
    sys.control.release_hold().await?;
    Ok(Reply::none())
}
