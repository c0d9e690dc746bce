//! The record of a node, from which a later run continues, and the lock against concurrent runs.

use std::{
    fs::{self, File, TryLockError},
    path::PathBuf,
};

use serde::{Deserialize, Serialize};
use terminal::{Failure, Outcome};

use super::{
    files::{self, Readers},
    layout::Layout,
    plan::{Plan, Role},
};

/// The plan of a node, and whether it has been carried out.
#[derive(Deserialize, Serialize)]
pub(super) struct Record {
    /// The plan. Once it is finished, only the configuration has its secret settings.
    pub(super) plan: Plan,
    pub(super) is_finished: bool,
    /// ID of the node's cluster, once the plan is finished.
    pub(super) cluster_id: Option<String>,
}

fn path(layout: &Layout) -> PathBuf {
    layout.setup_folder().join("node.json")
}

impl Record {
    /// Returns the record of an earlier run. A join that the cluster has not admitted counts as
    /// none, so that the next run may have another credential and other answers.
    pub(super) fn load(layout: &Layout) -> Outcome<Option<Self>> {
        let Some(text) = files::read(&path(layout))? else { return Ok(None) };
        // The parser's message may quote a secret.
        let record: Self = serde_json::from_str(&text).map_err(|_| {
            Failure::Local(format!(
                "{} is damaged or from a newer release; the server does not need it, so start the \
                 server without this command.",
                path(layout).display()
            ))
        })?;
        let counts =
            record.is_finished || record.plan.role == Role::First || layout.enrollment()?.is_some();
        Ok(counts.then_some(record))
    }

    /// Stores the plan of a new node. The caller holds the lock.
    pub(super) fn create(layout: &Layout, plan: Plan) -> Outcome<Self> {
        if Self::load(layout)?.is_some() {
            return Err(concurrent_run(layout));
        }
        let record = Self { plan, is_finished: false, cluster_id: None };
        record.save(layout).inspect_err(|_| discard(layout))?;
        Ok(record)
    }

    /// Records that the node is set up.
    pub(super) fn finish(&self, layout: &Layout) -> Outcome {
        let cluster_id = layout.enrollment()?.map(|enrollment| enrollment.cluster_id);
        Self { plan: self.plan.without_secrets(), is_finished: true, cluster_id }.save(layout)
    }

    fn save(&self, layout: &Layout) -> Outcome {
        let text = serde_json::to_vec_pretty(self)
            .map_err(|error| Failure::Local(format!("Cannot encode the answers: {error}")))?;
        files::write(&path(layout), &text, Readers::Nobody)
    }
}

/// Removes the record of a run that has changed nothing else, and the folders that are empty then.
pub(super) fn discard(layout: &Layout) {
    // The error of the run matters more than a file that remains.
    drop(fs::remove_file(path(layout)));
    drop(fs::remove_dir(layout.setup_folder()));
    drop(fs::remove_dir(layout.peer_path()));
    if !layout.is_packaged() {
        drop(fs::remove_dir(&layout.state_folder));
    }
}

/// Locks the wizard's folder, if an earlier run has created it. The lock ends with the process.
pub(super) fn lock_existing(layout: &Layout) -> Outcome<Option<File>> {
    layout.setup_folder().is_dir().then(|| lock(layout)).transpose()
}

/// Creates the wizard's folder and locks it.
pub(super) fn lock_new(layout: &Layout) -> Outcome<File> {
    if let Some(owner) = layout.service_user.filter(|_| !layout.config_folder.exists()) {
        files::create_folder_for_group(&layout.config_folder, owner.group)?;
    }
    files::create_folder(&layout.setup_folder()).inspect_err(|_| discard(layout))?;
    lock(layout)
}

fn lock(layout: &Layout) -> Outcome<File> {
    let path = layout.setup_folder();
    let folder = File::open(&path).map_err(|error| files::failed("open", &path, &error))?;
    match folder.try_lock() {
        Ok(()) => Ok(folder),
        Err(TryLockError::WouldBlock) => Err(concurrent_run(layout)),
        Err(TryLockError::Error(error)) => Err(files::failed("lock", &path, &error)),
    }
}

fn concurrent_run(layout: &Layout) -> Failure {
    Failure::Local(format!(
        "Another \"operator setup\" uses {}; wait for its end, and run the command again.",
        layout.config_folder.display()
    ))
}
