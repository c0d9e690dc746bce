//! `sys/version-history`: the versions of the server that have been active on this storage.

use jiff::Timestamp;
use sdk::{Context, Data, Flag, JsonSchema, Nothing, Reply, Result, Routes};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::Services;

/// An entry of the version history, as it is stored.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct InstalledVersion {
    /// Version of the server.
    pub version: String,
    /// Time at which a node with this version first became active.
    pub installed: Timestamp,
}

#[derive(JsonSchema, Serialize)]
struct History {
    /// The versions, in the order of their installation.
    keys: Vec<String>,
    /// `timestamp_installed`, `previous_version` and `build_date` of each version.
    key_info: Data,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("version-history", "Lists the server's version history.")
        .flags(&[Flag::InNamespaces, Flag::OnDrSecondaries])
        .list(list);
}

async fn list(sys: &Services, _: Context<'_>, _: Nothing) -> Result<Reply<History>> {
    let mut history = History { keys: Vec::new(), key_info: Data::new() };
    for InstalledVersion { version, installed } in sys.control.versions() {
        let info = json!({
            "timestamp_installed": format!("{installed:.0}"),
            "previous_version": history.keys.last(),
            "build_date": "",
        });
        history.key_info.insert(version.clone(), info);
        history.keys.push(version);
    }
    Reply::new(&history)
}
