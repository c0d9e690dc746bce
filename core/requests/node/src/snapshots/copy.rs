//! Marks the snapshot of another cluster as a copy, before it is restored.
//!
//! The marker is an entry of the archive, so it arrives with the data, also after a crash. It is not
//! encrypted, because the restoring node may lack the keys of the snapshot.

use std::{fs::File, sync::Arc};

use bytes::Bytes;
use logical::Result;
use snapshot::Writer;

use super::{Archives, blocking};
use crate::{
    active::{Active, cluster_record, hold::Restored},
    storage_calls::{op, storage_error},
};

/// Storage key of the unencrypted marker of a restored copy.
pub const HOLD_MARKER: &str = "core/hold";
/// Value of [`HOLD_MARKER`] in a test copy.
pub const TEST_COPY: &str = "test-copy";
/// Only a cluster that takes part in replication has keys in this folder.
const REPLICATION: &str = "core/replication/";

impl Restored {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Secondary => "secondary",
            Self::TestCopy => TEST_COPY,
        }
    }

    /// A damaged marker holds everything.
    fn parse(value: &[u8]) -> Self {
        if value == Self::Secondary.as_str().as_bytes() { Self::Secondary } else { Self::TestCopy }
    }
}

/// The entries of an archive that tell whose copy it is.
#[derive(Default)]
struct Traits {
    marker: Option<Restored>,
    cluster_record: Bytes,
    has_replication: bool,
}

impl Archives {
    /// Reads the marker in the storage.
    pub(crate) async fn restored(&self) -> Result<Option<Restored>> {
        let marker = self.storage.get(op(), HOLD_MARKER).await.map_err(storage_error)?;
        Ok(marker.map(|marker| Restored::parse(&marker.value)))
    }

    /// Returns the archive with the marker that it needs. A copy stays one after a further restore.
    pub(crate) async fn mark_copy(
        &self,
        active: &Active,
        archive: Arc<File>,
        is_test_copy: bool,
    ) -> Result<Arc<File>> {
        let file = Arc::clone(&archive);
        let traits = blocking(move || traits(&file)).await?;
        let is_own =
            cluster_record::is_of(&active.barrier, &traits.cluster_record, &active.cluster);
        let needed = match is_test_copy {
            true => Some(Restored::TestCopy),
            false => (traits.has_replication && !is_own).then_some(Restored::Secondary),
        };
        let needed = needed.max(self.restored().await?);
        if needed < Some(Restored::TestCopy) && !is_own {
            tracing::warn!(
                "the snapshot comes from another cluster and is restored as no test copy, so this \
                 cluster will revoke its leases, rotate its passwords and follow its schedules"
            );
        }
        match needed.filter(|_| needed > traits.marker) {
            Some(marker) => blocking(move || with_marker(&archive, marker)).await.map(Arc::new),
            None => Ok(archive),
        }
    }
}

fn traits(archive: &File) -> snapshot::Result<Traits> {
    let mut traits = Traits::default();
    snapshot::read(archive, |key, value| {
        match key.as_str() {
            HOLD_MARKER => traits.marker = Some(Restored::parse(&value)),
            cluster_record::CLUSTER => traits.cluster_record = value,
            key => traits.has_replication |= key.starts_with(REPLICATION),
        }
        Ok(())
    })?;
    Ok(traits)
}

/// Copies an archive that has a keyring, whose key follows that of the marker.
fn with_marker(archive: &File, marker: Restored) -> snapshot::Result<File> {
    let mut writer = Writer::new(snapshot::temporary_file()?, 0, 0)?;
    let mut marker = Some(Bytes::from_static(marker.as_str().as_bytes()));
    let summary = snapshot::read(archive, |key, value| {
        if let Some(marker) = marker.take_if(|_| key.as_str() >= HOLD_MARKER) {
            writer.add(HOLD_MARKER.to_owned(), marker)?;
        }
        if key == HOLD_MARKER { Ok(()) } else { writer.add(key, value) }
    })?;
    // The seal has checked the original, and nothing reads these checksums again.
    writer.end()?.finish(&summary.sealed)
}
