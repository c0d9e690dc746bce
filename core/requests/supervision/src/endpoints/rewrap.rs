//! `sys/seals/root-key/rewrap`: wraps the root key again under the current key of each seal.

use sdk::{Context, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::Serialize;
use sys::{REKEYS, Services};

use crate::health::seals::SealProofs;

#[derive(JsonSchema, Serialize)]
struct Rewrapped {
    /// Names of the seals that have wrapped the root key again.
    rewrapped: Vec<String>,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("seals/root-key/rewrap", "Rewraps the root key under each seal's current key.")
        .reaches(REKEYS)
        .flags(&[Flag::OnDrSecondaries, Flag::CarriesKeys])
        .auth(PathAuth::Sudo)
        .write(rewrap)
        .writes(Writes::Local);
}

async fn rewrap(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<Rewrapped>> {
    let (rewrapped, warnings) = sys.part::<SealProofs>()?.rewrap_seals(&*sys.part()?).await?;
    Ok(Reply::new(&Rewrapped { rewrapped })?.with_warnings(warnings))
}
