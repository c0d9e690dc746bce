//! The settings below `sys/`, and the entries with which the old server has managed itself.

use std::rc::Rc;

use serde_json::json;

use crate::{Result, part::Part, report::ItemKind, tables::Tenant};

mod audit;
pub(crate) mod origin;
mod policies;
mod quotas;
mod ui_headers;

/// Entries about the nodes and the past of the old server. No client depends on them.
const OF_OLD_SERVER: &[&str] = &[
    "autopilot/",
    "core/canary-keyring",
    "core/cluster/feature-flags",
    "core/cluster/local/name",
    "core/initialize-lock",
    "core/leader/",
    "core/lock",
    "core/migration",
    "core/raft/",
    "core/status/",
    "core/upgrade/",
    "core/versions/",
    "diagnose/",
    "pki-certificate-counts/",
    // Parts of large writes that a change of the leader has interrupted.
    "raftchunking/",
    "sys/activation-flags",
    "sys/activation-flags/",
    "sys/billing/",
    "sys/counters/",
    "sys/uiconfig_plaintext",
];

/// Entries that stay behind although an operator may miss them, each with its note.
const NOTED: &[(&str, &str)] = &[
    ("core/plugin-catalog/", "The catalog of external plugins stays behind."),
    ("core/plugin-runtime-catalog/", "The catalog of plugin runtimes stays behind."),
    (
        "core/raft/autopilot/configuration",
        "The settings of autopilot stay behind; set them again for the new cluster.",
    ),
    ("core/recovery-keys-backup", "The encrypted backup of the recovery keys stays behind."),
    ("core/unseal-keys-backup", "The encrypted backup of the unseal keys stays behind."),
    ("sys/counters/activity/log/", "The counts of clients stay behind; Strongroom counts none."),
];

const CLUSTER: &str = "core/cluster/local/info";
/// The converters of the auth methods read this folder. The rest belongs to disabled mounts.
const LOCKED_USERS: &str = "core/login/lockedUsers/";

/// Accounts for the entries of a namespace that never move. Some of them are not encrypted.
pub(crate) fn leave_behind(tenant: &Tenant<'_>) -> Result {
    let part = tenant.area("sys/", "", "");
    part.covered(OF_OLD_SERVER);
    NOTED.iter().try_for_each(|(key, note)| part.left_behind(key, note))
}

/// Converts the settings of a namespace. Those of the whole server are in the root namespace.
pub(crate) async fn convert(tenant: &Tenant<'_>, all: &[Rc<Tenant<'_>>]) -> Result {
    let part = &tenant.area("sys/", "", "");
    part.covered(&[LOCKED_USERS]);
    policies::convert(part, all).await?;
    crate::identity::mfa::convert(tenant).await?;
    part.refuse(
        "sys/workflows/",
        "workflows/manage/",
        ItemKind::Workflow,
        "Strongroom lacks workflows",
    )
    .await?;

    if tenant.parent.is_none() {
        audit::convert(part).await?;
        quotas::convert(part, all).await?;
        convert_cluster_identity(part).await?;
        convert_cors(part).await?;
        ui_headers::convert(part).await?;
    }
    Ok(())
}

/// Converts the name and the ID of the cluster, which clients see in `sys/health`.
async fn convert_cluster_identity(part: &Part<'_>) -> Result {
    part.each(CLUSTER, "health", ItemKind::Setting, async |entry, target| {
        let mut record = entry.record()?;
        let name: String = record.take("name")?;
        let id: String = record.take("id")?;
        record.finish()?;
        Ok(target.view.put(CLUSTER, json!({"name": name, "id": id}).to_string().into())?)
    })
    .await
}

async fn convert_cors(part: &Part<'_>) -> Result {
    part.each("sys/config/cors", "config/cors", ItemKind::Setting, async |entry, target| {
        let mut record = entry.record()?;
        if record.take::<u32>("enabled")? == 0 {
            return Ok(());
        }

        let origins = record.take("allowed_origins")?;
        let headers = record.take("allowed_headers")?;
        let allow_credentials = record.take("allow_credentials")?;
        record.finish()?;
        Ok(sys::import::cors(target.view, origins, headers, allow_credentials)?)
    })
    .await
}
