//! The recovery of a KV secret or folder into an existing mount.
//!
//! The commit of the request stores a [`Task`] in the staging mount. The request then does its steps.
//! After a crash, the next active node finishes them.

use std::sync::Arc;

use bytes::Bytes;
use engine_kv::kv::{PlannedSecret, RecoveryProgress, Secret, SecretEntry};
use logical::{
    Data, Memo,
    Operation::{Create, Delete, Update},
    PrefixView, View,
};
use mount::{MountClass, MountRecord, keys, mount::data_prefix, staging};
use sdk::{Error, Reply, Result};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    AUDITED_MAX, Output, Recovery, Replaced, mounts::check_moved, source::not_found, stage::Stage,
    undo,
};
use crate::{kv::location::Location, permissions::parameter};

/// Maximum number of paths in a response.
const NAMES_MAX: usize = 100;

/// The stored task of a recovery that must be finished.
#[derive(Deserialize, Serialize)]
struct Task {
    /// UUID of the mount that receives the secrets.
    mount: String,
    progress: RecoveryProgress,
}

/// Secrets that are staged. All attempts of the request share them.
struct Staged {
    target: Location,
    stage: Stage,
    output: Output,
    /// API paths of the KV secrets, up to one more than [`AUDITED_MAX`].
    paths: Vec<String>,
    /// The caller's policy rules at the time of staging. The recovery fails if they change, because
    /// each secret was checked against them.
    rules: Vec<Value>,
}

/// The state of a recovery after one step.
enum Step {
    Continues,
    /// The recovery has ended. The number counts the secrets that it has skipped, because clients
    /// have changed them meanwhile.
    Finished(u64),
    /// The recovery was never committed, so its task is missing or still empty. Or the mount that
    /// receives the secrets was disabled.
    Dropped,
}

/// Stages the secrets in the first attempt, and stores the [`Task`] in a later one. After the
/// commit, [`finish`] copies the secrets.
pub(super) async fn recover(recovery: &Recovery<'_>) -> Result<Reply<Output>> {
    let Recovery { cx, input, permissions, .. } = recovery;
    let target = find_target(recovery).await?;

    let mount = target.mount.record.uuid.clone();
    let staged = match cx.memo.get::<_, Arc<Staged>>(&()) {
        Some(staged) if staged.target.mount.record.uuid == mount => staged,
        Some(_) => return Err(mount_gone()),
        None => return Err(recovery.rerun_with(Arc::new(stage(recovery, target).await?))),
    };
    if staged.rules != permissions.acl.resultant_of_each() {
        return Err(Error::invalid(
            "the policies of the token have changed meanwhile, so nothing was recovered; run the \
             command again",
        ));
    }
    if input.dry_run {
        return staged.output.reply(cx.memo);
    }

    if staged.output.replaced > 0 {
        // The task skips a secret that has changed since it was staged, so writes can usually
        // continue. But a secret without versions could change before the safety snapshot and then
        // change back unnoticed. So writes to such secrets pause.
        let paused = (!staged.target.is_versioned).then(|| Replaced::Secrets {
            data_prefix: staged.target.mount.data_prefix().to_owned(),
            path: staged.target.path.clone(),
        });
        recovery.save_first("kv", &input.kv, paused).await?;
    }

    let key = staging::task_key(&staged.stage.uuid);
    let task = Task { mount, progress: RecoveryProgress::default() };
    cx.view.put(&key, sdk::encode(&key, &task)?)?;

    recovery.audit(staged.target.api("data", ""), &staged.paths);
    recovery.log(format!("KV path {}", staged.target.shown("")));
    Ok(Reply::pending())
}

/// Finds the secret or folder that the request names, in a mount of the running cluster.
async fn find_target(recovery: &Recovery<'_>) -> Result<Location> {
    let Recovery { cx, input, permissions, .. } = recovery;
    let shown = format!("the path {:?}", input.kv);
    if permissions.mounts.resolve(input.kv.trim_start_matches('/')).is_none() {
        return Err(Error::invalid(format!(
            "{shown} is in no mount; give a namespace with -namespace, enable a KV mount at the \
             path, or recover the whole mount"
        )));
    }

    let target = Location::find(permissions, cx.view, &shown, &input.kv).await?;
    if target.is_folder() && !input.kv.ends_with('/') {
        return Err(Error::invalid(format!("{shown} is a mount; add a slash for all its secrets")));
    }
    Ok(target)
}

/// Checks all secrets, and copies them into a staging mount.
async fn stage(recovery: &Recovery<'_>, target: Location) -> Result<Staged> {
    let source = recovery.source().await?;
    let live = &target.mount.record;
    let saved = source.mount(&live.path, Some(&live.accessor)).await?;
    check_moved(recovery, &saved, &live.path)?;
    check_compatible(&saved, &target)?;

    let stage = Stage::create(recovery, live)?;
    let rules = recovery.permissions.acl.resultant_of_each();
    let mut staged = Staged { target, stage, output: Output::default(), paths: Vec::new(), rules };

    let prefix = data_prefix(MountClass::Secret, &saved.uuid);
    let mut entries = source.entries();
    while let Some((full, stored)) = entries.next().await? {
        if let Some(key) = full.strip_prefix(&prefix)
            && let Some(entry) = SecretEntry::parse(key)
            && let Some(name) = entry.path.strip_prefix(&staged.target.path)
            && (name.is_empty() || staged.target.is_folder())
        {
            let value = source.decrypt(&full, &stored)?;
            match &entry.version_of {
                None => staged.add_record(recovery, name, key, value).await?,
                Some(record) => staged.add_version(recovery, name, record, key, value).await?,
            }
        }
    }

    staged.conclude(recovery)?;
    staged.stage.flush().await?;
    Ok(staged)
}

/// Checks that the target can store the secrets of the saved mount.
fn check_compatible(saved: &MountRecord, target: &Location) -> Result<()> {
    let live = &target.mount.record;
    let loses_versions = saved.option("version") == "2" && !target.is_versioned;
    if saved.kind != live.kind || saved.is_external || live.is_external || loses_versions {
        return Err(Error::invalid(format!(
            "the mount {} has another secrets engine or KV version in the snapshot; recover the \
             whole mount",
            live.path
        )));
    }
    Ok(())
}

impl Staged {
    /// Checks and stages the record of a secret, unless the secret exists and must stay.
    async fn add_record(
        &mut self,
        recovery: &Recovery<'_>,
        name: &str,
        key: &str,
        value: Bytes,
    ) -> Result<()> {
        let transaction = self.stage.host.begin();
        let view = self.stage.view(&transaction);
        let path = self.target.secret(name);
        let replaces = PlannedSecret::stamp(&self.target.mount.view(&view), &path).await?;
        let overwrites = replaces.is_some() && recovery.input.overwrite;
        let planned = PlannedSecret { key: key.to_owned(), replaces };

        // This transaction is never committed. It lets the checks read what the task will read.
        let trial = PrefixView::new(&view, self.stage.prefix.clone());
        trial.put(key, value.clone())?;
        let (_, secret) = planned.read(&trial).await?;
        self.require(recovery, name, &secret, overwrites)?;
        if planned.replaces.is_some() && !overwrites {
            self.output.skipped += 1;
            return Ok(());
        }

        self.put(recovery, name, key, value).await?;
        let plan_key = PlannedSecret::key_of(self.output.recovered);
        let plan = sdk::encode(&plan_key, &planned)?;
        self.output.replaced += u64::from(overwrites);
        self.note_recovered(name);
        self.stage.put("", &plan_key, plan).await
    }

    /// Counts a staged secret, and notes its path for the response and for the audit log.
    fn note_recovered(&mut self, name: &str) {
        self.output.recovered += 1;
        if self.output.names.len() < NAMES_MAX {
            self.output.names.push(self.target.shown(name));
        }
        if self.paths.len() <= AUDITED_MAX {
            self.paths.push(self.target.api("data", name));
        }
    }

    /// Checks one version of a secret, and stages it if the record of that secret is staged.
    async fn add_version(
        &mut self,
        recovery: &Recovery<'_>,
        name: &str,
        record: &str,
        key: &str,
        value: Bytes,
    ) -> Result<()> {
        let data = parameter("data", sdk::decode::<Value>(key, &value)?);
        recovery.permissions.require(Create, &self.target.api("data", name), &data)?;

        if self.stage.has(record).await? {
            self.put(recovery, name, key, value).await?;
        }
        Ok(())
    }

    /// Stages an entry, unless it is too large. The task must commit the entry together with its
    /// own progress, so it could never finish with a larger one.
    async fn put(
        &mut self,
        recovery: &Recovery<'_>,
        name: &str,
        key: &str,
        value: Bytes,
    ) -> Result<()> {
        let limit = recovery.cx.view.value_bytes_max();
        if value.len() > limit {
            return Err(Error::invalid(format!(
                "the secret {:?} has more than {limit} bytes, so nothing was changed; raise the \
                 limit of the storage backend, or recover the whole mount",
                self.target.shown(name)
            )));
        }
        self.stage.put("", key, value).await
    }

    /// Checks that the caller may write a secret with its settings.
    fn require(
        &self,
        recovery: &Recovery<'_>,
        name: &str,
        secret: &Secret,
        overwrites: bool,
    ) -> Result<()> {
        let permissions = &recovery.permissions;
        let data = self.target.api("data", name);
        if !self.target.is_versioned {
            let content = secret.current_data(recovery.cx.now)?.unwrap_or_default();
            return permissions.require(if overwrites { Update } else { Create }, &data, &content);
        }

        for content in secret.contents() {
            permissions.require(Create, &data, &parameter("data", content?))?;
        }

        let metadata = self.target.api("metadata", name);
        permissions.require(Create, &metadata, &secret.settings())?;
        if overwrites {
            permissions.require(Delete, &metadata, &Data::new())?;
        }
        Ok(())
    }

    /// Fails if there is nothing to recover, and warns of skipped secrets.
    fn conclude(&mut self, recovery: &Recovery<'_>) -> Result<()> {
        let skipped = self.output.skipped;
        if self.output.recovered > 0 {
            if skipped > 0 {
                self.output.warnings.push(format!(
                    "Existing secrets ({skipped}) are skipped, even if their versions are deleted \
                     or destroyed. Set overwrite (the flag -overwrite) to replace them."
                ));
            }
            return Ok(());
        }

        let path = self.target.shown("");
        let what = if self.target.is_folder() { "secret in" } else { "secret" };
        if skipped == 0 {
            return Err(not_found(&format!("{what} {path:?} (a folder ends in a slash)")));
        }

        let article = if self.target.is_folder() { "each" } else { "the" };
        recovery.check_may_overwrite(&format!("{article} {what} {path:?}"))
    }
}

/// Does all steps of the task that the request has stored, and returns the response.
pub(super) async fn finish(memo: &Memo) -> Result<Reply<Output>> {
    let staged = memo.get::<_, Arc<Staged>>(&());
    let staged = staged.ok_or_else(|| Error::internal("no secrets are staged"))?;

    let changed = loop {
        match mount::retry_conflicts(|_| commit_step(&staged.stage, memo)).await {
            Ok(Step::Continues) => {}
            Ok(Step::Finished(changed)) => break changed,
            Ok(Step::Dropped) => return Err(mount_gone()),
            Err(error) => return Err(interrupted(&error, memo)),
        }
    };

    let mut output = staged.output.clone();
    if changed > 0 {
        output.recovered = output.recovered.saturating_sub(changed);
        output.replaced = output.replaced.min(output.recovered);
        output.skipped += changed;
        output.warnings.push(format!(
            "Clients have changed {changed} of these secrets during the recovery. They keep their \
             new content."
        ));
    }
    output.reply(memo)
}

/// Does the next step in a commit of its own.
async fn commit_step(stage: &Stage, memo: &Memo) -> Result<Step> {
    let transaction = stage.host.begin();
    let state = step(&stage.view(&transaction), &stage.uuid).await?;
    stage.host.commit(transaction, Some(memo)).await?;
    Ok(state)
}

/// Returns the error for a step that has failed after the task was committed.
fn interrupted(cause: &Error, memo: &Memo) -> Error {
    let text = "the recovery was interrupted, and the active node finishes it in the background; \
                check the secrets before you repeat the request";
    let mut lines = vec![text.to_owned()];
    lines.extend(undo::warnings(memo));
    Error::unconfirmed(lines.join("\n"), cause.with_cause())
}

/// Handles the background task at `key`, if the key belongs to a staging mount. Returns `false` for
/// all other tasks, which the caller must handle. `view` is the view of the namespace.
pub async fn resume_recovery(view: &dyn View, key: &str, owns_shared_data: bool) -> Result<bool> {
    let Some(uuid) = keys::owner(key, None).mount else { return Ok(false) };
    let record = MountRecord::read(view, uuid).await?;
    let Some(record) = record.filter(|record| record.is_staging()) else { return Ok(false) };

    // A secondary leaves the task of a shared staging mount to its primary.
    if !record.local && !owns_shared_data {
        return Ok(true);
    }

    if key == staging::task_key(uuid) {
        step(view, uuid).await?;
    } else {
        // This task was staged with the data of a mount whose recovery has not taken place.
        view.delete(key)?;
    }
    Ok(true)
}

/// Copies the next secret of a staging mount, or discards that mount.
async fn step(view: &dyn View, uuid: &str) -> Result<Step> {
    let state = advance_task(view, uuid).await?;
    if !matches!(state, Step::Continues) {
        staging::discard(view, uuid)?;
    }
    Ok(state)
}

/// Copies the next secret, and stores the progress of the task if it continues.
async fn advance_task(view: &dyn View, uuid: &str) -> Result<Step> {
    let key = staging::task_key(uuid);
    let stored = view.get(&key).await?.filter(|value| !value.is_empty());
    let Some(stored) = stored else { return Ok(Step::Dropped) };
    let mut task: Task = sdk::decode(&key, &stored)?;

    // The commit fails if the mount is disabled or upgraded after this read.
    let Some(record) = MountRecord::read(view, &task.mount).await? else {
        return Ok(Step::Dropped);
    };

    let staged = PrefixView::new(view, data_prefix(MountClass::Secret, uuid));
    let target = PrefixView::new(view, data_prefix(MountClass::Secret, &task.mount));
    if !task.progress.advance(&target, record.option("version"), &staged).await? {
        return Ok(Step::Finished(task.progress.changed));
    }

    view.put(&key, sdk::encode(&key, &task)?)?;
    Ok(Step::Continues)
}

fn mount_gone() -> Error {
    Error::invalid("the mount was disabled or moved during the recovery; repeat the request")
}
