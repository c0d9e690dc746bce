//! Audit devices with their salts, and the audited request headers.

use std::collections::BTreeMap;

use audit::{DeviceRecord, import};
use serde::Deserialize;

use crate::{
    Error, Result,
    part::{Entry, Part},
    report::ItemKind,
    tables::entry::{TableEntry, read_table},
    target::Target,
};

/// Name of the table for the devices that the configuration of OpenBao declares.
const DECLARED: &str = "audit-config";
/// Options of Vault Enterprise that keep requests or fields out of a device.
const FILTERS: [&str; 2] = ["exclude", "filter"];

#[derive(Deserialize)]
struct Header {
    #[serde(default)]
    hmac: bool,
}

pub(super) async fn convert(part: &Part<'_>) -> Result {
    // The salts of disabled devices stay in this folder too.
    part.covered(&["audit/"]);
    for table in ["core/audit", "core/local-audit"] {
        for entry in read_table(part, table)? {
            let at = format!("audit/{}", entry.path.trim_end_matches('/'));
            part.item(&at, ItemKind::AuditDevice, async |target| {
                convert_device(part, entry, target).await
            })
            .await?;
        }
    }

    let key = "sys/audited-headers-config/audited-headers";
    let at = "config/auditing/request-headers";
    part.each(key, at, ItemKind::Setting, audited_headers).await
}

async fn audited_headers(entry: Entry, target: &Target<'_>) -> Result {
    let headers: Option<BTreeMap<String, Header>> = serde_json::from_slice(&entry.value)
        .map_err(|_| Error::item("the list has an unknown format"))?;

    let headers = headers.into_iter().flatten();
    let headers = headers.map(|(name, header)| (name.to_ascii_lowercase(), header.hmac));
    Ok(import::store_headers(target.view, &headers.collect())?)
}

/// Stores an audit device with its salt, so that hashes in the log stay the same. If the new
/// configuration declares a device of this name, only the salt is stored.
async fn convert_device(part: &Part<'_>, entry: TableEntry, target: &Target<'_>) -> Result {
    let options = part.run.options;
    let salt = part.get(&format!("audit/{}/salt", entry.uuid))?;

    let name = entry.path.trim_end_matches('/');
    let declared = options.declared_audit.iter().find(|it| it.name.trim_matches('/') == name);
    if let Some(declared) = declared {
        if let Some(salt) = salt {
            import::store_declared_salt(target.view, declared, salt)?;
        }
        return Ok(());
    }
    if entry.table == DECLARED {
        return Err(Error::item(
            "the old configuration declares this audit device; copy its stanza to the new one",
        ));
    }

    let record = DeviceRecord {
        path: entry.path,
        kind: entry.kind,
        uuid: entry.uuid,
        description: entry.description,
        local: entry.local,
        options: entry.options.unwrap_or_default(),
    };
    if FILTERS.iter().any(|name| record.options.get(*name).is_some_and(|it| !it.is_empty())) {
        return Err(Error::item(
            "Strongroom lacks the options filter and exclude of audit devices",
        ));
    }

    let stored = import::store_device(target.view, &record, salt, options.audit_restrictions).await;
    stored
        .map_err(|error| Error::item(format!("the new server could not open this device: {error}")))
}
