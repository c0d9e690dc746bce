//! `sys/storage/raft/snapshot` and `snapshot-force`: saves all entries of a clustered storage in an
//! archive, and restores them.

use std::sync::Arc;

use logical::{Call, Error, NodeAction, Operation, Path, Response, Result};

use crate::Services;

pub(crate) fn paths() -> Vec<Path<Services>> {
    vec![
        Path::new("storage/raft/snapshot")
            .help("Returns a snapshot of the storage, or restores one of the same cluster.")
            .on(Operation::Read, |sys, _, _| Box::pin(save(sys)))
            .on(Operation::Update, |sys, call, _| Box::pin(restore(sys, call, false))),
        Path::new("storage/raft/snapshot-force")
            .help("Restores a snapshot of any cluster.")
            .on(Operation::Update, |sys, call, _| Box::pin(restore(sys, call, true))),
    ]
}

async fn save(sys: &Services) -> Result<Response> {
    let archive = sys.control.storage_cluster()?.create_snapshot().await?;
    let headers = [("content-disposition".to_owned(), "attachment".to_owned())].into();
    Ok(Response { archive: Some(archive), headers, ..Response::none() })
}

/// Receives and checks a snapshot archive. The node replaces its data only after the request is
/// committed and audited, because the snapshot may contain other tokens and audit devices.
async fn restore(sys: &Services, call: Call<'_>, force: bool) -> Result<Response> {
    let cluster = sys.control.storage_cluster()?;
    let upload = call.request.upload.as_ref();
    let upload = upload.ok_or_else(|| Error::invalid("the request contains no snapshot"))?;
    let archive = upload.file().await?;
    cluster.check_snapshot(Arc::clone(&archive), force).await?;
    Ok(Response { then: Some(NodeAction::Restore(archive)), ..Response::none() })
}
