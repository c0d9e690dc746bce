//! `sys/hold`: shows and releases the hold on work that changes other systems.

use sdk::{Context, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::Serialize;

use crate::Services;

#[derive(JsonSchema, Serialize)]
struct Status {
    /// Whether changes to external systems or replication links are on hold.
    held: bool,
    /// The reasons for the hold.
    reasons: Vec<String>,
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
}

async fn status(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<Status>> {
    let reasons = sys.control.hold_reasons()?;
    Reply::new(&Status { held: !reasons.is_empty(), reasons })
}

async fn release(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply> {
    sys.control.release_hold().await?;
    Ok(Reply::none())
}
