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

use super::{AUDITED_MAX, Locality, Output, Recovery, Replaced, source::Source, stage::Stage};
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

/// Recovers a mount. The first attempt stages the data, and a later attempt turns the staging mount
/// into the recovered mount.
pub(super) async fn recover(recovery: &Recovery<'_>) -> Result<Reply<Output>> {
    let Recovery { sys, cx, input, permissions, .. } = recovery;
    let path = format!("{}/", input.mount.trim_matches('/'));
    logical::path::check("mount", &path)?;
    require_no_denial(recovery, &path)?;

    let Some(staged) = cx.memo.get::<_, Arc<Staged>>(&()) else {
        return Err(recovery.rerun_with(Arc::new(stage(recovery, &path).await?)));
    };

    let mut record = staged.record.clone();
    if check_moved(recovery, &record, &path)? {
        // The mount that has moved still uses the saved accessor, so the recovered mount needs a
        // new one.
        record.accessor = MountRecord::new(Secret, "", &record.kind).accessor;
    }
    let replaced = if input.dry_run {
        permissions.mounts.at(&path)
    } else {
        permissions.mounts.publish(cx.view, record).await?
    };
    // The policies and the mount table may have changed while the data was staged.
    require_mount_permissions(recovery, &staged.record, replaced.as_deref())?;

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
        warnings.extend(dropped_tasks_warning(cx.view, replaced).await?);
    }
    Output::of_one(&path, replaced.is_some(), warnings).reply(cx.memo)
}

/// Returns a warning about the unfinished tasks of a replaced mount, which would change other
/// systems. These tasks must not run, because they could delete a key that the recovered mount
/// uses.
async fn dropped_tasks_warning(view: &dyn View, replaced: &Mount) -> Result<Option<String>> {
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
    let source = recovery.source().await?;
    let mut record = source.mount(path, None).await?;

    let mounts = &recovery.permissions.mounts;
    let rules = mounts.check_recovery(&PeekView(recovery.cx.view), &record).await?;
    record.is_held = rules.needs_hold;
    require_mount_permissions(recovery, &record, mounts.at(path).as_deref())?;
    check_moved(recovery, &record, path)?;

    if let Some(known) = recovery.sys.control.programs()
        && record.is_external
    {
        let root = recovery.cx.view.in_namespace("")?;
        let version = &record.config.plugin_version;
        programs::find(&*root, &*known, Secret.into(), &record.kind, version).await?;
        // The mount gets a new UUID, but its plugin still sees the old one, because the keys of the
        // plugin can contain it.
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
    // An area is the part of a key before the prefix of the mount, `logical/<uuid>/`. It is empty
    // for shared data, `local/` for local data, `core/intents/` for shared tasks, and
    // `core/intents/local/` for local tasks. A held mount gets no local tasks from the snapshot,
    // because its hold delays only shared tasks.
    let local_tasks = [INTENTS, LOCAL].concat();
    let mut areas = vec!["", INTENTS, LOCAL];
    if !record.is_held {
        areas.push(&local_tasks);
    }

    let prefix = data_prefix(Secret, &record.uuid);
    let mut paths = Vec::new();
    let mut entries = source.entries();
    while let Some((key, stored)) = entries.next().await? {
        let Some((area, rest)) = key.split_once(&prefix) else { continue };
        let is_skipped =
            area == LOCAL && rules.skipped_local_data.iter().any(|it| rest.starts_with(it));
        if is_skipped || !areas.contains(&area) {
            continue;
        }

        stage.put(area, rest, source.decrypt(&key, &stored)?).await?;
        if let Some(entry) = SecretEntry::parse(rest)
            && entry.version_of.is_none()
            && paths.len() <= AUDITED_MAX
        {
            paths.extend(data_path(record, &entry));
        }
    }

    stage.flush().await?;
    Ok(paths)
}

/// Checks that the caller may enable this mount, and disable the one that it replaces.
fn require_mount_permissions(
    recovery: &Recovery<'_>,
    record: &MountRecord,
    replaced: Option<&Mount>,
) -> Result<()> {
    let api = format!("sys/mounts/{}", record.path.trim_end_matches('/'));
    let parameters = members_with_values(&json!({
        "type": record.kind,
        "options": record.options,
        "local": record.local,
        "config": members_with_values(&json!(record.config)),
    }));
    recovery.permissions.require(Operation::Update, &api, &parameters)?;

    let Some(replaced) = replaced else { return Ok(()) };
    recovery.check_may_overwrite(&format!("the mount {}", record.path))?;
    // This fails if the replaced mount belongs to the replication primary.
    recovery.host(Locality::of(&replaced.record))?;
    recovery.permissions.require(Operation::Delete, &api, &Data::new())
}

/// Returns the members of a JSON object that are not null, false, zero or empty.
fn members_with_values(object: &Value) -> Data {
    let unset = [json!(null), json!(false), json!(0), json!(""), json!([]), json!({})];
    let mut members = object.as_object().cloned().unwrap_or_default();
    members.retain(|_, value| !unset.contains(value));
    members
}

/// Fails if a rule denies the caller a path in the mount, because the recovery writes all of them.
fn require_no_denial(recovery: &Recovery<'_>, mount: &str) -> Result<()> {
    let acl = &recovery.permissions.acl;
    let depth = recovery.sys.namespace.path.matches('/').count() + mount.matches('/').count();

    let rules = acl.resultant_of_each();
    let groups =
        rules.iter().filter_map(Value::as_object).flatten().filter_map(|(_, it)| it.as_object());
    for pattern in groups.flat_map(Data::keys) {
        // Puts the end of the pattern below the mount: `+/app/*` becomes `secret/app/*`. The result
        // serves as an example path, because a wildcard also matches its own character.
        let below_mount = pattern.splitn(depth + 1, '/').nth(depth).unwrap_or("*");
        // An inner `*` can stand for the end of the mount's path.
        let from_star = pattern.find('*').and_then(|star| pattern.get(star..));

        let mut paths = [below_mount].into_iter().chain(from_star).map(|it| format!("{mount}{it}"));
        if let Some(path) = paths.find(|path| acl.denies(path, Capability::Update)) {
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
    if saved.is_external {
        return Err(Error::invalid(format!(
            "{moved}, and a plugin cannot serve it twice; move it back or disable it first"
        )));
    }
    if !permissions.acl.is_root() {
        let text = format!("permission denied: {moved}; move it back, or use a root token");
        return Err(Error::new(Code::PermissionDenied, text));
    }
    Ok(true)
}

fn warnings(Staged { record, rules, .. }: &Staged) -> Vec<String> {
    let mut warnings = Vec::from_iter(rules.warning.map(str::to_owned));
    if record.is_held {
        let hold = if record.is_external {
            "The plugin of this mount does not run until \"strongroom operator hold release\"."
        } else {
            "Rotations are held until \"strongroom operator hold release\"."
        };
        warnings.push(hold.to_owned());
    }
    warnings
}
