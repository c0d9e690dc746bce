//! The stored name, ID and [data format](crate::DataFormat) of the cluster.
//!
//! The stored value has a prefix if older releases must not read it (`migration/record_prefix.rs`).

use barrier::{Barrier, Transaction};
use logical::{Error, Result, View};
use mount::{TransactionView, view::translate};
use replication::link::DATA_FORMAT;
use serde::{Deserialize, Serialize};

use crate::{
    migration::{fence, record_prefix},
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

/// A record with the form in which it was found.
struct Stored {
    record: ClusterRecord,
    /// Whether the stored value has a prefix. A rewrite passes this flag as `is_secondary`: up to
    /// data format 2, only the record of a secondary has a prefix. In later formats, all records
    /// have the same prefix, whatever the role.
    has_prefix: bool,
}

/// Reads the cluster name and ID. Returns `None` if no node was active yet.
pub async fn stored_cluster(barrier: &Barrier, settings: &NodeSettings) -> Result<Option<Cluster>> {
    Ok(read(barrier).await?.map(|record| record.configured(settings)))
}

/// Reads the cluster name and ID, or creates them. Fails if the data format is too new.
pub async fn open(view: &dyn View, settings: &NodeSettings, is_secondary: bool) -> Result<Cluster> {
    let Some(value) = view.get(CLUSTER).await? else {
        let record = ClusterRecord::new(settings);
        record.write(view, is_secondary)?;
        return Ok(record.configured(settings));
    };

    let Stored { record, has_prefix } = parse(&value)?;
    if record.format() > DATA_FORMAT {
        let text = format!(
            "the data has format {}, but this release supports only format {DATA_FORMAT}; upgrade \
             this node",
            record.format()
        );
        return Err(Error::new(logical::Code::Internal, text));
    }

    // The role of the cluster may have changed since the record was written.
    if record.prefix(has_prefix) != record.prefix(is_secondary) {
        record.write(view, is_secondary)?;
    }
    Ok(record.configured(settings))
}

/// Reads the data format.
pub async fn stored_format(barrier: &Barrier) -> Result<u32> {
    Ok(read(barrier).await?.map_or(FIRST_FORMAT, |record| record.format()))
}

/// Reads the newest format that the first release of this cluster is known to support.
pub(crate) async fn creator_format(barrier: &Barrier) -> Result<u32> {
    Ok(read(barrier).await?.and_then(|record| record.creator_format).unwrap_or(FIRST_FORMAT))
}

/// Records that this release has created the cluster.
pub(crate) async fn mark_created(view: &dyn View) -> Result<()> {
    let Some(value) = view.get(CLUSTER).await? else { return Ok(()) };
    let Stored { record, has_prefix } = parse(&value)?;
    ClusterRecord { creator_format: Some(DATA_FORMAT), ..record }.write(view, has_prefix)
}

/// Returns the data format in an encrypted record, if the barrier can decrypt it.
pub fn format_of(barrier: &Barrier, encrypted: &[u8]) -> Option<u32> {
    decrypt(barrier, encrypted).map(|record| record.format())
}

/// Stores a data format, unless the stored one is at least as high.
pub async fn raise_format(transaction: &Transaction, format: u32) -> Result<()> {
    let view = TransactionView(transaction);
    let Some(value) = view.get(CLUSTER).await? else {
        return Err(Error::internal(format!("storage entry {CLUSTER} is missing")));
    };
    let Stored { mut record, has_prefix } = parse(&value)?;
    if record.format() >= format {
        return Ok(());
    }

    if format == fence::FORMAT {
        fence::write(transaction).await?;
    }
    record.data_format = Some(format);
    record.write(&view, has_prefix)
}

/// Reports whether an encrypted record is that of `cluster`.
pub fn is_of(barrier: &Barrier, encrypted: &[u8], cluster: &Cluster) -> bool {
    decrypt(barrier, encrypted).is_some_and(|record| record.id == cluster.id)
}

async fn read(barrier: &Barrier) -> Result<Option<ClusterRecord>> {
    let Some(value) = barrier.get(CLUSTER).await.map_err(translate)? else { return Ok(None) };
    Ok(Some(parse(&value)?.record))
}

fn decrypt(barrier: &Barrier, encrypted: &[u8]) -> Option<ClusterRecord> {
    let value = barrier.decrypt_entry(CLUSTER, encrypted).ok()?;
    Some(parse(&value).ok()?.record)
}

fn parse(value: &[u8]) -> Result<Stored> {
    let inner = record_prefix::strip(value);
    let record = serde_json::from_slice(inner.as_deref().map_or(value, str::as_bytes))
        .map_err(|cause| Error::internal(format!("storage entry {CLUSTER} is corrupt: {cause}")))?;
    Ok(Stored { record, has_prefix: inner.is_some() })
}

impl ClusterRecord {
    /// Returns the record of a new cluster.
    fn new(settings: &NodeSettings) -> Self {
        let name = match &settings.cluster_name {
            Some(name) => name.clone(),
            None => format!("vault-cluster-{:08x}", u32::from_be_bytes(crypto::random::bytes())),
        };
        Self {
            name,
            id: crypto::random::uuid(),
            data_format: None,
            creator_format: Some(DATA_FORMAT),
        }
    }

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
