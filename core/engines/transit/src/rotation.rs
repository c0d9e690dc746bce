//! New versions of keys: on request, and when `auto_rotate_period` has passed.

use jiff::Timestamp;
use logical::{PeekView, is_ahead};
use sdk::{BackgroundCall, Code, Context, Error, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use crate::{
    Transit,
    keys::{self, KeyInfo, Name},
    new_version::add_version,
    record::{self, Record, SCHEDULE, Version, unix},
};

/// Number of rotations that one commit starts. Each changes two storage keys.
const STARTS_MAX: usize = 8;
/// Maximum number of entries of the schedule that one commit reads. It exceeds [`STARTS_MAX`],
/// because damaged entries are skipped.
const ENTRIES_READ_MAX: usize = 128;

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Task {
    /// Starts the rotations that did not fit into the previous commit.
    StartMore,
    /// Rotates the key with this name, if it is still due.
    Rotate(String),
}

pub(crate) fn routes(routes: &mut Routes<Transit>) {
    routes
        .at("keys/:name/rotate", "Rotates a key by adding a new version.")
        .write(rotate)
        .lacks(&keys::UNSUPPORTED);
    routes.internal_task(run_task);
}

async fn rotate(_: &Transit, cx: Context<'_>, Name { name }: Name) -> Result<Reply<KeyInfo>> {
    let key = record::load(cx.view, &name).await?;
    let mut key = key.ok_or_else(|| Error::invalid("key not found"))?;
    if !key.may_rotate() {
        let text = format!("imported key {name} does not allow rotation; import a new version");
        return Err(Error::invalid(text));
    }

    add_version(&cx, &name, &mut key).await?;
    key.store(cx.view, &name)?;
    keys::describe(&name, &key, &[]).await
}

/// Turns the due entries of the schedule into tasks, so that a key that fails delays no other key.
pub(crate) async fn start_due(call: BackgroundCall<'_>) -> Result<()> {
    let entries = SCHEDULE.page(call.view, "", ENTRIES_READ_MAX).await?.keys;

    let mut started = 0;
    for entry in entries.iter().take_while(|entry| is_entry_due(entry, call.now)) {
        if started == STARTS_MAX {
            return sdk::add_task(call.view, "start-more", &Task::StartMore);
        }

        // A damaged entry stays until the next change of its key writes it again.
        if Error::unless_damaged(SCHEDULE.get(&PeekView(call.view), entry).await)?.is_none() {
            tracing::warn!(
                mount = call.mount.path,
                entry,
                "a key does not rotate, because its plan is damaged; write the config of the key \
                 whose name has the SHA-256 hash at the end of the entry"
            );
        } else if let Some(name) = SCHEDULE.get(call.view, entry).await? {
            SCHEDULE.delete(call.view, entry)?;
            sdk::add_task(call.view, entry, &Task::Rotate(name))?;
            started += 1;
        }
    }
    Ok(())
}

/// Reports whether the time at the start of the name of an entry has come.
fn is_entry_due(entry: &str, now: Timestamp) -> bool {
    let Some((time, _)) = entry.split_once('-') else { return false };
    time.parse::<u64>().is_ok_and(|time| time <= unix(now))
}

/// Adds rotation tasks for keys whose latest version has a creation time in the future. A wrong
/// clock has created such a version, and the next rotation would come too late. Each call examines
/// the next few entries of the schedule.
pub(crate) async fn rotate_future_dated(engine: &Transit, call: BackgroundCall<'_>) -> Result<()> {
    let view = PeekView(call.view);
    let after = engine.schedule_cursor.lock().clone();
    let entries = SCHEDULE.page(&view, &after, STARTS_MAX).await?.keys;

    // After a page that is not full, the next search begins at the first entry again.
    let cursor = engine.schedule_cursor.clone();
    let last = entries.get(STARTS_MAX - 1).cloned();
    call.view.on_commit(Box::new(move || *cursor.lock() = last.unwrap_or_default()));

    for entry in &entries {
        // A damaged key must not stop the rotations of the others.
        if let Ok(Some(name)) = SCHEDULE.get(&view, entry).await
            && let Ok(Some(key)) = record::load_any(&view, &name).await
            && is_future_dated(&key, call.now)
        {
            sdk::add_task(call.view, entry, &Task::Rotate(name))?;
        }
    }
    Ok(())
}

/// Reports whether a key rotates automatically, and its latest version is dated in the future.
fn is_future_dated(key: &Record, now: Timestamp) -> bool {
    let latest = key.versions.values().next_back();
    key.next_rotation().is_some() && latest.is_some_and(|version| is_ahead(version.created, now))
}

/// Runs a background task of the rotation. The key may have changed since the task was added, so
/// its rotation time is checked again.
async fn run_task(_: &Transit, call: BackgroundCall<'_>, task: Task) -> Result<()> {
    let Task::Rotate(name) = task else { return start_due(call).await };
    let Some(mut key) = record::load_any(call.view, &name).await? else { return Ok(()) };

    let is_due = key.next_rotation().is_some_and(|time| time <= unix(call.now));
    if !is_due && !is_future_dated(&key, call.now) {
        // The key has changed, or the clock went back. Storing the key schedules it again.
        return key.store(call.view, &name);
    }

    let Record { kind, key_size, .. } = key;
    let now = call.now;
    let tenant = sdk::Tenant::server(&call.mount.uuid);
    let generate = move || Version::generate(kind, key_size, now);
    let version =
        if kind.is_rsa() { sdk::generate_rsa(tenant, generate).await? } else { generate()? };

    key.imported = false;
    match key.push(version).and_then(|_| key.store(call.view, &name)) {
        // Another attempt would fail too. The next change of the key schedules it again.
        Err(error) if error.code == Code::InvalidRequest => {
            tracing::warn!("cannot rotate the key {}keys/{name}: {error}", call.mount.path);
            key.unschedule(call.view)
        }
        result => result,
    }
}
