//! The stored name, ID and [data format](crate::data_format) of the cluster.
//!
//! The stored value has a prefix if older releases must not read it (`compat/record_prefix.rs`).

use barrier::{Barrier, Transaction};
use logical::{Error, Result, View};
use mount::{TransactionView, view::translate};
use replication::link::DATA_FORMAT;
use serde::{Deserialize, Serialize};

use crate::{
    compat::{fence, record_prefix},
    settings::NodeSettings,
    status::Cluster,
};

/// Storage key of the cluster name and ID.
pub const CLUSTER: &str = "core/cluster/local/info";
/// The format of data that uses no feature of a later format.
const FIRST_FORMAT: u32 = 1;

#[derive(Deserialize, Serialize)]
struct ClusterRecord {
    name: String,
    id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    data_format: Option<u32>,
    /// The newest format of the release that has created or imported the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    creator_format: Option<u32>,
}

/// Reads the cluster name and ID. Returns `None` if no node was active yet.
pub async fn stored_cluster(barrier: &Barrier, settings: &NodeSettings) -> Result<Option<Cluster>> {
    let stored = barrier.get(CLUSTER).await.map_err(translate)?;
    stored.map(|value| Ok(parse(&value)?.0.configured(settings))).transpose()
}

/// Reads the cluster name and ID, or creates them. Fails if the data format is too new.
pub async fn open(view: &dyn View, settings: &NodeSettings, is_secondary: bool) -> Result<Cluster> {
    let generated = || format!("vault-cluster-{:08x}", u32::from_be_bytes(crypto::random::bytes()));
    let record = match view.get(CLUSTER).await?.map(|value| parse(&value)).transpose()? {
        Some((record, _)) if record.format() > DATA_FORMAT => {
            let text = format!(
                "the data has format {}, but this release supports only format {DATA_FORMAT}; \
                 upgrade this node",
                record.format()
            );
            return Err(Error::new(logical::Code::Internal, text));
        }
        Some((record, was_secondary))
            if record.prefix(was_secondary) == record.prefix(is_secondary) =>
        {
            return Ok(record.configured(settings));
        }
        Some((record, _)) => record,
        None => {
            let name = settings.cluster_name.clone().unwrap_or_else(generated);
            let creator_format = Some(DATA_FORMAT);
            ClusterRecord { name, id: crypto::random::uuid(), data_format: None, creator_format }
        }
    };
    record.write(view, is_secondary)?;
    Ok(record.configured(settings))
}

/// Reads the data format.
pub async fn stored_format(barrier: &Barrier) -> Result<u32> {
    let stored = barrier.get(CLUSTER).await.map_err(translate)?;
    stored.map_or(Ok(FIRST_FORMAT), |value| Ok(parse(&value)?.0.format()))
}

/// Reads the newest format that the first release of this cluster is known to support.
pub(crate) async fn creator_format(barrier: &Barrier) -> Result<u32> {
    let stored = barrier.get(CLUSTER).await.map_err(translate)?;
    let record = stored.map(|value| parse(&value)).transpose()?;
    Ok(record.and_then(|(record, _)| record.creator_format).unwrap_or(FIRST_FORMAT))
}

/// Records that this release has created the cluster.
pub(crate) async fn mark_created(view: &dyn View) -> Result<()> {
    let Some(value) = view.get(CLUSTER).await? else { return Ok(()) };
    let (record, is_secondary) = parse(&value)?;
    ClusterRecord { creator_format: Some(DATA_FORMAT), ..record }.write(view, is_secondary)
}

/// Returns the data format in an encrypted record, if the barrier can decrypt it.
pub fn format_of(barrier: &Barrier, encrypted: &[u8]) -> Option<u32> {
    Some(parse(&barrier.decrypt_entry(CLUSTER, encrypted).ok()?).ok()?.0.format())
}

/// Stores a data format, unless the stored one is at least as high.
pub async fn raise_format(transaction: &Transaction, format: u32) -> Result<()> {
    let view = TransactionView(transaction);
    let missing = || Error::internal(format!("storage entry {CLUSTER} is missing"));
    let (mut record, is_secondary) = parse(&view.get(CLUSTER).await?.ok_or_else(missing)?)?;
    if record.format() >= format {
        return Ok(());
    }
    if format == fence::FORMAT {
        fence::write(transaction).await?;
    }
    record.data_format = Some(format);
    record.write(&view, is_secondary)
}

/// Reports whether an encrypted record is that of `cluster`.
pub fn is_of(barrier: &Barrier, encrypted: &[u8], cluster: &Cluster) -> bool {
    let value = barrier.decrypt_entry(CLUSTER, encrypted).ok();
    value.and_then(|value| parse(&value).ok()).is_some_and(|(record, _)| record.id == cluster.id)
}

/// Parses the record, and reports whether it is stored as a string.
fn parse(value: &[u8]) -> Result<(ClusterRecord, bool)> {
    let inner = record_prefix::strip(value);
    let record = serde_json::from_slice(inner.as_deref().map_or(value, str::as_bytes))
        .map_err(|cause| Error::internal(format!("storage entry {CLUSTER} is corrupt: {cause}")))?;
    Ok((record, inner.is_some()))
}

impl ClusterRecord {
    fn format(&self) -> u32 {
        self.data_format.unwrap_or(FIRST_FORMAT)
    }

    /// Returns the text for older releases, if they must not read the record.
    fn prefix(&self, is_secondary: bool) -> Option<&'static str> {
        record_prefix::needed(self.format(), is_secondary)
    }

    fn write(&self, view: &dyn View, is_secondary: bool) -> Result<()> {
        let json = serde_json::to_string(self).map_err(Error::internal)?;
        view.put(CLUSTER, record_prefix::add(json, self.format(), is_secondary).into())
    }

    /// Returns the cluster with the name from the configuration, if that has one.
    fn configured(self, settings: &NodeSettings) -> Cluster {
        Cluster { name: settings.cluster_name.clone().unwrap_or(self.name), id: self.id }
    }
}
