//! The state that all users of external plugins share: the stanzas, and the running processes.
//!
//! Only users in one *group* may share a process (`ProcessHost::group`). The mounts and database
//! connections of one namespace form a group, for one activation of the node. Each trial run and
//! each start of a KMS plugin has a group of its own.
//!
//! A *trial run* starts a program only to test it, for example before it is registered or mounted.

use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use arc_swap::ArcSwap;
use fair::KeyedLimiter;
use logical::{Error, ProcessHost, Program, Result};
use tokio::sync::{Mutex, Semaphore};

use crate::{launch_spec::LaunchSpec, process::Process, stanzas::Stanzas, start_error::StartError};

/// Maximum number of the processes of all plugins.
///
/// A group may start a process only while it has fewer processes than are still free. So a single
/// group can have 256 processes, and a second group then 128.
const PROCESSES_MAX: usize = 512;
/// Maximum number of concurrent trial runs.
const TRIALS_MAX: usize = 2;

/// The latest process of one [`LaunchSpec`] in one group. The mutex lets only one caller start a
/// process. The reference is weak, so the process ends with its last user.
pub(crate) type ProcessSlot = Mutex<Weak<Process>>;

/// The state of all external plugins of a server.
pub(crate) struct SharedState {
    pub(crate) stanzas: ArcSwap<Stanzas>,
    /// Number of changes of the catalog. A mount looks its program up again after each change.
    pub(crate) generation: AtomicU64,
    /// Number of the restarts that clients have asked for, by the name of the plugin.
    pub(crate) restarts: parking_lot::Mutex<HashMap<String, u64>>,
    /// The slots that are in use, by group and program.
    processes: parking_lot::Mutex<HashMap<(String, LaunchSpec), Weak<ProcessSlot>>>,
    /// One lock for each mount, by its UUID. An instance holds the lock until it has cleaned up, so
    /// two instances of a mount never overlap.
    pub(crate) mounts: KeyedLimiter,
    /// Counts the running processes of each group, for [`PROCESSES_MAX`].
    groups: KeyedLimiter,
    /// Limits the concurrent trial runs to [`TRIALS_MAX`].
    pub(crate) trials: Semaphore,
}

impl Default for SharedState {
    fn default() -> Self {
        Self {
            stanzas: ArcSwap::default(),
            generation: AtomicU64::default(),
            restarts: parking_lot::Mutex::default(),
            processes: parking_lot::Mutex::default(),
            mounts: KeyedLimiter::default(),
            groups: KeyedLimiter::default(),
            trials: Semaphore::new(TRIALS_MAX),
        }
    }
}

impl SharedState {
    pub(crate) fn new(stanzas: Stanzas) -> Self {
        Self { stanzas: ArcSwap::from_pointee(stanzas), ..Self::default() }
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    /// Finds the file and the rights of a program. Only the configuration gives rights.
    pub(crate) fn resolve(&self, program: Program) -> Result<LaunchSpec> {
        program.check()?;
        let stanzas = self.stanzas.load();
        let not_permitted = || Error::invalid("the configuration does not permit this plugin");
        let restarts = self.restarts.lock().get(&program.name).copied().unwrap_or_default();

        if program.is_declared {
            let found = stanzas.declared.iter().find(|it| it.program == program);
            return Ok(LaunchSpec { restarts, ..found.ok_or_else(not_permitted)?.clone() });
        }

        let registrable =
            stanzas.find_registrable(program.kind, &program.name).ok_or_else(not_permitted)?;
        let folder = stanzas.folder.as_ref().ok_or_else(not_permitted)?;
        Ok(LaunchSpec {
            path: folder.join(&program.command),
            rights: registrable.rights.clone(),
            program,
            restarts,
        })
    }

    /// Returns a running process that accepts another mount, or else starts one. The caller must
    /// keep the slot as long as the process, so that later callers find the process.
    pub(crate) async fn process(
        &self,
        launch: &LaunchSpec,
        host: &Arc<dyn ProcessHost>,
    ) -> Result<(Arc<Process>, Arc<ProcessSlot>), StartError> {
        let slot = self.slot_of(host.group(), launch);

        let mut latest = slot.lock().await;
        if let Some(process) = latest.upgrade() {
            process.check_grants().await;
        }

        let process = match latest.upgrade().filter(|process| process.takes_mounts()) {
            Some(process) => process,
            None => {
                let ticket =
                    self.groups.try_enter(host.group(), |it| it.of_key < PROCESSES_MAX - it.total);
                let ticket = ticket.ok().ok_or(
                    "this namespace runs too many plugins; remove some mounts or connections",
                )?;
                Arc::new(Process::start(launch, host, ticket).await?)
            }
        };

        *latest = Arc::downgrade(&process);
        drop(latest);
        Ok((process, slot))
    }

    /// Returns the slot of a program in a group, and creates it if necessary. Removes the unused
    /// slots.
    fn slot_of(&self, group: &str, launch: &LaunchSpec) -> Arc<ProcessSlot> {
        let mut all = self.processes.lock();
        all.retain(|_, process| process.strong_count() > 0);

        let entry = all.entry((group.to_owned(), launch.clone())).or_default();
        let slot = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&slot);
        slot
    }
}
