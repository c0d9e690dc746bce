//! The recovery of a secrets mount. It gets a new UUID, so the deletion of its old data, which may
//! still run here or on a secondary, cannot touch it.

use std::sync::Arc;

use access::RevokeMode;
use engine_kv::kv::SecretEntry;
use logical::{Data, INTENTS, LOCAL, Operation, PeekView, RecoveryRules, View, keys_below};
use mount::{Mount, MountClass::Secret, MountRecord, mount::data_prefix, programs};
use policy::Capability;
use sdk::{Code, Error, Reply, Result};
use serde_json::{Value, json};

use super::{AUDITED_MAX, Output, Recovery, Replaced, source::Source, stage::Stage};
use crate::kv::location::data_path;

/// Maximum number of dropped tasks that a warning names.
const NAMED_TASKS_MAX: usize = 20;

/// A mount whose data is staged. All attempts of the request share it.
struct Staged {
    record: MountRecord,
    rules: RecoveryRules,
    /// API paths of the KV secrets, up to one more than [`AUDITED_MAX`].
    paths: Vec<String>,
    _stage: Stage,
}

pub(super) async fn recover(recovery: &Recovery<'_>) -> Result<Reply<Output>> {
    let Recovery { sys, cx, input, permissions, .. } = recovery;
    let path = format!("{}/", input.mount.trim_matches('/'));
    logical::path::check("mount", &path)?;
    require_no_denial(recovery, &path)?;
    let Some(staged) = cx.memo.get::<_, Arc<Staged>>(&()) else {
        return Err(recovery.repeat_with(Arc::new(stage(recovery, &path).await?)));
    };
    let mut record = staged.record.clone();
    if check_moved(recovery, &record, &path)? {
        record.accessor = MountRecord::new(Secret, "", &record.kind).accessor;
    }
    let replaced = match input.dry_run {
        true => permissions.mounts.at(&path),
        false => permissions.mounts.publish(cx.view, record).await?,
    };
    // The policies and the mount table may have changed while the data was staged.
    require(recovery, &staged.record, replaced.as_deref())?;
    if !input.dry_run {
        if let Some(replaced) = &replaced {
            let paused = Replaced::Mount(replaced.record.uuid.clone());
            recovery.save_first("mount", &input.mount, Some(paused)).await?;
            sys.leases.revoke_prefix(cx.view, &path, RevokeMode::Queued, cx.now).await?;
        }
        recovery.audit(path.clone(), &staged.paths);
        recovery.log(format!("mount {path}"));
    }
    let mut warnings = warnings(&staged);
    if let Some(replaced) = &replaced {
        warnings.push("Overwriting a mount revokes its leases.".to_owned());
        warnings.extend(dropped_tasks(cx.view, replaced).await?);
    }
    Output::of_one(&path, replaced.is_some(), warnings).reply(cx.memo)
}

/// Returns a warning about the changes to other systems that a replaced mount leaves unfinished.
/// They must not run, because even a deleted key may be the one that the recovered mount uses.
async fn dropped_tasks(view: &dyn View, replaced: &Mount) -> Result<Option<String>> {
    if replaced.record.is_external || replaced.backend.has_internal_intents() {
        return Ok(None);
    }

    let folder = [INTENTS, replaced.data_prefix()].concat();
    let names = keys_below(view, &folder, NAMED_TASKS_MAX).await?;
    Ok((!names.is_empty()).then(|| {
        format!(
            "Overwriting this mount drops its unfinished rotations and key deletions, including \
             {names:?}. Old credentials may stay valid; once you need no undo, revoke those that \
             the recovered mount does not use."
        )
    }))
}

/// Checks the recovery, and copies the data into a staging mount.
async fn stage(recovery: &Recovery<'_>, path: &str) -> Result<Staged> {
    let (source, mounts) = (recovery.source().await?, &recovery.permissions.mounts);
    let mut record = source.mount(path, None).await?;
    let rules = mounts.check_recovery(&PeekView(recovery.cx.view), &record).await?;
    record.is_held = rules.needs_hold;
    require(recovery, &record, mounts.at(path).as_deref())?;
    check_moved(recovery, &record, path)?;
    if let Some(known) = recovery.sys.control.programs().filter(|_| record.is_external) {
        let (root, version) = (recovery.cx.view.in_namespace("")?, &record.config.plugin_version);
        programs::find(&*root, &*known, Secret.into(), &record.kind, version).await?;
        if record.plugin_uuid.is_empty() {
            record.plugin_uuid = record.uuid.clone();
        }
    }
    let mut stage = Stage::create(recovery, &record)?;
    let paths = copy(&source, &record, rules, &mut stage).await?;
    let record = MountRecord { uuid: stage.uuid.clone(), former_paths: Vec::new(), ..record };
    Ok(Staged { record, rules, paths, _stage: stage })
}

/// Copies the data and the tasks of a mount, except those of its leases. Returns [`Staged::paths`].
async fn copy(
    source: &Source,
    record: &MountRecord,
    rules: RecoveryRules,
    stage: &mut Stage,
) -> Result<Vec<String>> {
    let (prefix, local_tasks) = (data_prefix(Secret, &record.uuid), [INTENTS, LOCAL].concat());
    let mut areas = vec!["", INTENTS, LOCAL];
    if !record.is_held {
        areas.push(&local_tasks);
    }
    let mut paths = Vec::new();
    let mut entries = source.entries();
    while let Some((key, stored)) = entries.next().await? {
        if let Some((area, rest)) = key.split_once(&prefix)
            && areas.contains(&area)
            && !(area == LOCAL && rules.skipped_local_data.iter().any(|it| rest.starts_with(it)))
        {
            stage.put(area, rest, source.decrypt(&key, &stored)?).await?;
            if let Some(entry) = SecretEntry::parse(rest)
                && entry.version_of.is_none()
                && paths.len() <= AUDITED_MAX
            {
                paths.extend(data_path(record, &entry));
            }
        }
    }
    stage.flush().await.map(|()| paths)
}

/// Checks that the caller may enable this mount, and disable the one that it replaces.
fn require(recovery: &Recovery<'_>, record: &MountRecord, replaced: Option<&Mount>) -> Result<()> {
    let api = format!("sys/mounts/{}", record.path.trim_end_matches('/'));
    let is_set = |value: &Value| {
        ![json!(null), json!(false), json!(0), json!(""), json!([]), json!({})].contains(value)
    };
    let members = |value: Value| {
        let mut members = value.as_object().cloned().unwrap_or_default();
        members.retain(|_, value| is_set(value));
        members
    };
    let parameters = members(json!({
        "type": record.kind,
        "options": record.options,
        "local": record.local,
        "config": members(json!(record.config)),
    }));
    recovery.permissions.require(Operation::Update, &api, &parameters)?;
    let Some(replaced) = replaced else { return Ok(()) };
    recovery.check_overwrite(&format!("the mount {}", record.path))?;
    recovery.host(replaced.record.local)?;
    recovery.permissions.require(Operation::Delete, &api, &Data::new())
}

/// Fails if a rule denies the caller a path in the mount, because the recovery writes all of them.
fn require_no_denial(recovery: &Recovery<'_>, mount: &str) -> Result<()> {
    let acl = &recovery.permissions.acl;
    let depth = recovery.sys.namespace.path.matches('/').count() + mount.matches('/').count();
    let rules = acl.resultant();
    let groups = rules.as_object().into_iter().flatten().filter_map(|(_, it)| it.as_object());
    for pattern in groups.flat_map(Data::keys) {
        // A wildcard matches itself, so this path is an example of what the rule covers.
        let path = format!("{mount}{}", pattern.splitn(depth + 1, '/').nth(depth).unwrap_or("*"));
        if acl.denies(&path, Capability::Update) {
            let text = format!("permission denied: your policies deny {path:?} in this mount");
            return Err(Error::new(Code::PermissionDenied, text));
        }
    }
    Ok(())
}

/// Reports whether a mount of the snapshot now exists at another path than `path`. Its data would
/// then escape the policies for that path, so only a root token may continue.
pub(super) fn check_moved(
    recovery: &Recovery<'_>,
    saved: &MountRecord,
    path: &str,
) -> Result<bool> {
    let permissions = &recovery.permissions;
    if permissions.mounts.by_accessor(&saved.accessor).is_none_or(|live| live.path() == path) {
        return Ok(false);
    }
    let moved = format!("the mount {path} of the snapshot was moved to another path");
    match (saved.is_external, permissions.acl.is_root()) {
        (true, _) => Err(Error::invalid(format!(
            "{moved}, and a plugin cannot serve it twice; move it back or disable it first"
        ))),
        (false, false) => Err(Error::new(
            Code::PermissionDenied,
            format!("permission denied: {moved}; move it back, or use a root token"),
        )),
        (false, true) => Ok(true),
    }
}

fn warnings(Staged { record, rules, .. }: &Staged) -> Vec<String> {
    let hold = record.is_held.then_some(match record.is_external {
        true => "The plugin of this mount does not run until \"strongroom operator hold release\".",
        false => "Rotations are held until \"strongroom operator hold release\".",
    });
    [rules.warning, hold].into_iter().flatten().map(str::to_owned).collect()
}
