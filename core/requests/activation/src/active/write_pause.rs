//! Pauses the writes to what a recovery or a join replaces, so that the safety snapshot has them all.
//!
//! A paused commit waits, and then fails with a conflict, so its request runs again on the recovered
//! object. Reads and all other commits continue.
//!
//! A *recovery* brings back one object from a snapshot. A *join* makes this cluster a replication
//! secondary, which replaces all its data. Both first save the present data in a *safety snapshot*.

use std::{sync::Arc, time::Duration};

use barrier::Transaction;
use logical::{Error, Memo, Result};
use mount::Mount;
use parking_lot::Mutex;
use sys::Replaced;
use tokio::{
    sync::{Mutex as AsyncMutex, OwnedMutexGuard, watch},
    time::{sleep, timeout},
};

use crate::active::{Active, gate::Invalidation};

/// Maximum time for which a commit waits for a recovery. Clients wait 60 s by default.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Maximum time for which a recovery waits for the running requests of an external plugin.
const PLUGIN_WAIT_MAX: Duration = Duration::from_secs(30);
const PLUGIN_POLL_PERIOD: Duration = Duration::from_millis(20);

/// The write pause of an activation. Recoveries take turns to use it.
#[derive(Default)]
pub(super) struct WritePause {
    state: Arc<Mutex<State>>,
    turn: Arc<AsyncMutex<()>>,
}

#[derive(Default)]
struct State {
    /// The object that is being replaced. It is set before the pause begins.
    replaced: Option<Replaced>,
    /// The sender for whose end paused commits wait. `None` while commits pass.
    pause: Option<watch::Sender<()>>,
    /// Each admitted commit holds a receiver of this sender until it ends.
    running: watch::Sender<()>,
}

/// The pause lasts until this value is dropped.
struct PauseGuard {
    state: Arc<Mutex<State>>,
    _turn: OwnedMutexGuard<()>,
}

impl Drop for PauseGuard {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        state.replaced = None;
        state.pause = None;
    }
}

impl WritePause {
    /// Counts a commit as running, and returns `None`. If a pause stops the commit, returns a
    /// receiver that wakes at the end of the pause.
    fn enter(&self, transaction: &Transaction, memo: Option<&Memo>) -> Option<watch::Receiver<()>> {
        let state = self.state.lock();
        if let Some(pause) = &state.pause
            && let Some(replaced) = &state.replaced
            && transaction.changes_any(|key| replaced.contains(key))
            && memo.and_then(|memo| memo.get::<_, Arc<PauseGuard>>(&())).is_none()
        {
            return Some(pause.subscribe());
        }

        let running = state.running.subscribe();
        drop(state);

        // A commit outlives a cancelled caller, and so does its callback.
        transaction.on_commit(Box::new(move || drop(running)));
        None
    }
}

impl Active {
    /// Fails while a recovery replaces this mount.
    pub fn check_not_being_replaced(&self, mount: &Mount) -> Result<()> {
        match &self.write_pause.state.lock().replaced {
            Some(Replaced::Mount(uuid)) if *uuid == mount.record.uuid => Err(being_replaced()),
            Some(Replaced::All) => Err(being_replaced()),
            _ => Ok(()),
        }
    }

    /// Pauses other writers of an object until the request with this memo ends. Returns when the
    /// commits that began earlier have ended. Fails if a plugin's requests do not end.
    pub async fn pause_writes(&self, replaced: &Replaced, memo: &Memo) -> Result<()> {
        let WritePause { state, turn } = &self.write_pause;
        let turn = Arc::clone(turn).lock_owned().await;
        // The memo of the request owns the guard, so the pause ends with the request.
        memo.insert((), Arc::new(PauseGuard { state: Arc::clone(state), _turn: turn }));
        state.lock().replaced = Some(replaced.clone());

        // A plugin may have changed a password, and must still be able to store it.
        let idle = timeout(PLUGIN_WAIT_MAX, async {
            while self.has_detached_calls(replaced) {
                sleep(PLUGIN_POLL_PERIOD).await;
            }
        })
        .await;

        // The pause begins here. Each commit that was admitted before holds a receiver of
        // `earlier`.
        let earlier = {
            let mut state = state.lock();
            state.pause = Some(watch::Sender::default());
            std::mem::take(&mut state.running)
        };
        earlier.closed().await;

        let text = "the changes of a running request to a plugin could not be saved";
        idle.map_err(|late| Error::unavailable(text, late))
    }

    /// Reports whether a running detached call belongs to what a recovery replaces.
    fn has_detached_calls(&self, replaced: &Replaced) -> bool {
        match replaced {
            Replaced::All => !self.detached.running.is_empty(),
            Replaced::Mount(uuid) => self.detached.running.contains(uuid),
            Replaced::Secrets { .. } | Replaced::Policy { .. } => false,
        }
    }

    /// Admits the commit of a transaction, or waits for the pause that stops it and returns a
    /// conflict. `memo` is that of the committing request, whose own pause does not stop it.
    pub async fn admit_writes(&self, transaction: &Transaction, memo: Option<&Memo>) -> Result<()> {
        let Some(mut pause) = self.write_pause.enter(transaction, memo) else {
            // A slow handler may commit after a join has stored the new role and has ended its
            // pause. This activation began without replication, so it has no commit log that would
            // reject the writes.
            let is_late = self.gate.invalidation() == Some(Invalidation::NewRole)
                && !self.roles.is_enabled()
                && transaction.changes_any(|key| Replaced::All.contains(key));
            return if is_late { Err(being_replaced()) } else { Ok(()) };
        };
        let has_ended = Box::pin(timeout(WAIT_MAX, pause.changed())).await.is_ok();

        // After a commit with an unknown outcome, the mount table may still have the replaced mount.
        if has_ended && self.gate.invalidation().is_none() {
            Err(mount::conflict())
        } else {
            Err(being_replaced())
        }
    }
}

fn being_replaced() -> Error {
    let text =
        "replication or a recovery from a snapshot is replacing this data; retry the request";
    Error::unavailable(text, "writes are paused for the safety snapshot")
}
