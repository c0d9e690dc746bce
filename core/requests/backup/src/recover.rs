//! The node's side of the recovery of one mount, KV path or policy. `sys` has the steps.

use std::{fs::File, sync::Arc};

use activation::{Active, NamespaceState, WriteOrigin, cluster_record::CLUSTER};
use async_trait::async_trait;
use barrier::Transaction;
use bytes::Bytes;
use logical::{Error, Memo, Result};
use outlined::outlined;
use plugin_api::EntryStream;
use snapshot::Summary;
use sys::{Overwrite, RecoveryHost, Services};

use super::{
    archive::ArchiveEntries,
    blocking,
    checksums::{self, Verdict},
    undo::{Purpose, not_saved},
};
use crate::Archives;

/// The activation and the namespace in which a recovery runs.
pub(crate) struct Host {
    archives: Arc<Archives>,
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
}

/// The parts of an archive that show whether this cluster has saved it.
struct Evidence {
    summary: Summary,
    /// The encrypted record with the name and the ID of the cluster. Empty if there is none.
    cluster_record: Bytes,
}

impl Host {
    /// Returns the host for the namespace of a request.
    pub(crate) fn find(sys: &Services) -> Result<Arc<dyn RecoveryHost>> {
        let active = sys.part::<Active>()?;
        let namespace = active.namespaces.if_loaded(&sys.namespace.uuid);
        let namespace = namespace.ok_or_else(sys::namespace_not_found)?;
        Ok(Arc::new(Self { archives: sys.part()?, active, namespace }))
    }

    /// Returns the command that recovers the same object again, without the program and the file.
    fn undo_command(&self, flag: &str, name: &str) -> Result<String> {
        let namespace = match &*self.namespace.namespace.path {
            "" => String::new(),
            path => argument("namespace", path)?,
        };
        Ok(format!("operator snapshot recover{namespace}{} -overwrite", argument(flag, name)?))
    }

    /// Compares an archive with its checksums. Fails for the archive of a cluster with other keys.
    async fn verify(&self, evidence: &Evidence) -> Result<Verdict> {
        let barrier = &self.active.barrier;
        if let Some(is_match) = checksums::match_keyring(barrier, &evidence.summary) {
            return Ok(Verdict::of(is_match));
        }

        if barrier.decrypt_entry(CLUSTER, &evidence.cluster_record).is_err() {
            return Err(Error::invalid(
                "the snapshot comes from a cluster with other encryption keys; recover on that \
                 cluster if it is the replication primary, or use a snapshot of this one",
            ));
        }
        checksums::match_seal(&self.archives.protection, &self.active, &evidence.summary).await
    }
}

#[async_trait]
#[outlined]
impl RecoveryHost for Host {
    fn check_owns(&self, is_local: bool) -> Result<()> {
        let Active { roles, performance, .. } = &*self.active;
        // A performance secondary has local data of its own, but only after its first copy.
        let owns_local = roles.is_performance_secondary() && performance.has_data();
        let owns_data = roles.owns_shared_data() || (is_local && owns_local);

        if roles.is_dr_secondary() || !owns_data {
            return Err(Error::invalid(
                "this cluster receives the data from its replication primary; recover it there, \
                 from a snapshot of the primary",
            ));
        }
        Ok(())
    }

    async fn authenticate(&self, archive: Arc<File>, force: bool) -> Result<()> {
        let evidence = blocking(move || read_evidence(&archive)).await?;
        match self.verify(&evidence).await? {
            Verdict::Changed => Err(Error::invalid(
                "the snapshot was changed after it was saved; use another copy of it",
            )),
            Verdict::Unknown if !force => Err(Error::invalid(
                "no present key opens the checksums of the snapshot, so entries may have been \
                 removed; if you trust the file, set force (the flag -force)",
            )),
            Verdict::Intact | Verdict::Unknown => Ok(()),
        }
    }

    fn entries(&self, archive: Arc<File>) -> Box<dyn EntryStream> {
        Box::new(ArchiveEntries::read(archive))
    }

    fn begin(&self) -> Transaction {
        self.active.begin()
    }

    async fn commit(&self, transaction: Transaction, memo: Option<&Memo>) -> Result<()> {
        self.namespace.admit(&transaction, WriteOrigin::Request).await?;
        self.active.admit_writes(&transaction, memo).await?;
        self.active.commit_awaiting(transaction, None).await
    }

    async fn save_first(&self, overwrite: Overwrite<'_>, memo: &Memo) -> Result<Vec<String>> {
        let Overwrite { paused, flag, name, if_unsaved } = overwrite;
        let command = self.undo_command(flag, name)?;

        let mut texts = Vec::new();
        if let Some(replaced) = paused
            && let Err(error) = self.active.pause_writes(replaced, memo).await
        {
            texts.push(not_saved(&error, if_unsaved)?);
        }

        match self.archives.save_first(&self.active, Purpose::Recovery).await {
            Ok(None) => {}
            Ok(Some(saved)) => {
                let undo = saved.undo_by(&command);
                tracing::warn!("recovering from a snapshot: {}", undo.replace('\n', " "));
                texts.push(undo);
            }
            Err(error) => texts.push(not_saved(&error, if_unsaved)?),
        }
        Ok(texts)
    }

    fn pause_tasks(&self, prefix: &str, is_paused: bool) {
        if is_paused {
            self.active.begin_staging(prefix);
        } else {
            self.active.end_staging(prefix);
        }
    }
}

fn read_evidence(archive: &File) -> snapshot::Result<Evidence> {
    let mut cluster_record = Bytes::new();
    let summary = snapshot::read(archive, |key, value| {
        if key == CLUSTER {
            cluster_record = value;
        }
        Ok(())
    })?;
    Ok(Evidence { summary, cluster_record })
}

/// Returns a flag with its value for a shell, after a space.
fn argument(flag: &str, value: &str) -> Result<String> {
    match shlex::try_quote(value) {
        Ok(value) => Ok(format!(" -{flag}={value}")),
        Err(error) => Err(Error::invalid(format!("{flag} is invalid: {error}"))),
    }
}
