//! `sys/hold`: shows and releases the hold on work that changes other systems.

use sdk::{Context, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::Serialize;

use crate::Services;

#[derive(JsonSchema, Serialize)]
struct Status {
    /// Whether work on other systems or the links to other clusters are held.
    held: bool,
    /// A sentence for each cause of the hold.
    reasons: Vec<String>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("hold", "Shows whether the cluster holds its work on other systems.")
        .distinct()
        .flags(&[Flag::OnDrSecondaries])
        .read(status);
    routes
        .at("hold/release", "Begins the held work, and opens the links to other clusters.")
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
