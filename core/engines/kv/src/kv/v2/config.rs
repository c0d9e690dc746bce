//! Settings of a KV version 2 mount. They are defaults for its secrets.

use std::time::Duration;

use logical::duration;
use sdk::{
    Changes, Context, DurationText, Item, JsonSchema, Nothing, Reply, Result, Routes,
    SignedSeconds, View,
};
use serde::{Deserialize, Serialize};

use crate::kv::v2::Kv2;

const CONFIG: Item<Config> = Item::new("config");

/// Settings of a KV version 2 mount. `D` is the form of the duration, which responses have as text.
#[derive(Default, Deserialize, JsonSchema, Serialize)]
pub(super) struct Config<D = SignedSeconds> {
    /// Number of versions to keep for each secret. 0 means 10.
    pub(super) max_versions: VersionCount,
    /// Whether writes require the check-and-set parameter.
    pub(super) cas_required: bool,
    /// Whether metadata writes require the check-and-set parameter.
    pub(super) metadata_cas_required: bool,
    /// Time after which a version is deleted. With 0, each secret's own setting applies. A negative
    /// value disables automatic deletion for all secrets.
    pub(super) delete_version_after: D,
}

/// A number of versions. A negative number wraps around, as in OpenBao.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema, Serialize)]
#[serde(from = "i64")]
#[schemars(description = "")]
pub(super) struct VersionCount(pub(super) u32);

impl From<i64> for VersionCount {
    fn from(number: i64) -> Self {
        Self(u32::try_from(number.rem_euclid(1 << 32)).unwrap_or(u32::MAX))
    }
}

impl Config {
    /// Loads the settings of a KV version 2 mount. Returns the default if they were never written.
    pub(super) async fn load(view: &dyn View) -> Result<Self> {
        CONFIG.get_or_default(view).await
    }
}

/// Declares the endpoint `config`.
pub(super) fn routes(routes: &mut Routes<Kv2>) {
    routes.at("config", "Reads and writes the settings of the mount.").read(read).write(write);
}

async fn read(_: &Kv2, cx: Context<'_>, _: Nothing) -> Result<Reply<Config<DurationText>>> {
    let Config { max_versions, cas_required, metadata_cas_required, delete_version_after } =
        Config::load(cx.view).await?;
    let sign = if delete_version_after.0 < 0 { "-" } else { "" };
    let after = duration::text(Duration::from_secs(delete_version_after.0.unsigned_abs()));
    let delete_version_after = DurationText(format!("{sign}{after}"));
    Reply::new(&Config { max_versions, cas_required, metadata_cas_required, delete_version_after })
}

async fn write(_: &Kv2, cx: Context<'_>, changes: Changes<Config>) -> Result<Reply> {
    CONFIG.put(cx.view, &changes.apply(Some(&Config::load(cx.view).await?))?)?;
    Ok(Reply::none())
}
