//! A semaphore that shares its permits fairly among tenants, and the [`KeyedLimiter`].
//!
//! A tenant is a mount in a namespace. One tenant can use all *shared* permits. A released permit
//! goes to the waiting namespace that holds the fewest, and there to the mount that holds the
//! fewest. Equal tenants take turns.
//!
//! Running work cannot be interrupted, and may take seconds. So there are extra permits, the
//! *reserve*, from which a tenant that holds no permit gets one at once. Half of the reserve is
//! only for namespaces that hold no permit, so that a namespace cannot use it up with many mounts.

use std::{
    cell::Cell,
    collections::BTreeMap,
    future::poll_fn,
    hash::{BuildHasher, Hash, RandomState},
    sync::LazyLock,
    task::{Poll, Waker},
};

use parking_lot::Mutex;

pub use crate::keyed::{KeyedLimiter, Load, Ticket};

mod keyed;
#[cfg(test)]
mod tests;

/// The owner of some work: a namespace, and a mount or another part of this namespace.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Tenant {
    namespace: u64,
    mount: u64,
}

/// A semaphore with one queue for each [`Tenant`]. Its users limit the number of waiting tasks.
pub struct FairSemaphore {
    shared: usize,
    reserve: usize,
    state: Mutex<State>,
}

/// A permit of a [`FairSemaphore`]. Dropping it releases it.
#[must_use]
pub struct Permit<'a> {
    semaphore: &'a FairSemaphore,
    /// The tenant and the ticket in its queue. `None` if the permit counts for no tenant.
    ticket: Option<(Tenant, u64)>,
}

#[derive(Default)]
struct State {
    /// Number of the permits that are held, by all tenants and without a tenant.
    held: usize,
    /// A logical clock, which advances with each new ticket and each release. A *ticket* is the
    /// value of the clock at which a task has joined its queue.
    clock: u64,
    /// The namespaces that hold or await a permit, each with its mounts that do so.
    namespaces: BTreeMap<u64, Account<Mount>>,
}

/// The account of a mount, with its waiting tasks by ticket.
type Mount = Account<Waker>;

/// The permits that a namespace or a mount holds, and its members.
struct Account<T> {
    held: usize,
    /// Value of the clock at the last release, or else at the first ticket.
    since: u64,
    /// The mounts of a namespace by their hash, or the waiting tasks of a mount by their ticket.
    members: BTreeMap<u64, T>,
}

thread_local!(static POLLS_NEED_PERMITS: Cell<bool> = const { Cell::new(false) });

/// Declares that the tasks of this thread wait for a permit before each poll.
pub fn set_polls_need_permits() {
    POLLS_NEED_PERMITS.set(true);
}

/// Reports whether the calling task waits for a permit before each poll. Such a task can be held up
/// by its tenant's other work. So it must not run work that other tenants wait for.
pub fn polls_need_permits() -> bool {
    POLLS_NEED_PERMITS.get()
}

/// Hashes a name with a secret seed, so that clients cannot choose names that collide.
fn hash(name: impl Hash) -> u64 {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    HASHER.hash_one(name)
}

// === impl Tenant ===

impl Tenant {
    /// Returns the tenant with these names.
    pub fn new(namespace: impl Hash, mount: impl Hash) -> Self {
        Self { namespace: hash(namespace), mount: hash(mount) }
    }

    /// Returns a tenant for the server's own work, all of which counts as one namespace.
    pub fn server(part: impl Hash) -> Self {
        Self::new((), part)
    }
}

/// Sorts a queue so that namespaces take turns, and the mounts within each namespace. The items of
/// one tenant keep their order, and the first item stays first.
pub fn interleave<T>(queue: &mut Vec<T>, tenant_of: impl Fn(&T) -> Tenant) {
    let mut items: Vec<_> = queue.drain(..).map(|item| (0, tenant_of(&item), item)).collect();
    // Each pass numbers the items of a group as rounds 0, 1, 2, …, and sorts by round. The sort is
    // stable, so the pass by namespace keeps the order of the mounts from the first pass.
    for by_mount in [true, false] {
        let mut counts = BTreeMap::<_, usize>::new();
        for (round, tenant, _) in &mut items {
            let key = (tenant.namespace, by_mount.then_some(tenant.mount));
            *round = *counts.entry(key).and_modify(|count| *count += 1).or_default();
        }
        items.sort_by_key(|(round, ..)| *round);
    }
    queue.extend(items.into_iter().map(|(.., item)| item));
}

// === impl FairSemaphore ===

impl FairSemaphore {
    /// Creates a semaphore with `shared + reserve` permits.
    pub fn new(shared: usize, reserve: usize) -> Self {
        Self { shared, reserve, state: Mutex::default() }
    }

    /// Returns a permit if less than half of the shared permits are held. This needs neither a
    /// tenant nor an allocation.
    pub fn try_acquire_uncontended(&self) -> Option<Permit<'_>> {
        let mut state = self.state.lock();
        if state.held >= self.shared / 2 {
            return None;
        }
        state.held += 1;
        Some(Permit { semaphore: self, ticket: None })
    }

    /// Waits for a permit. Dropping the future removes it from the queue.
    pub async fn acquire(&self, tenant: Tenant) -> Permit<'_> {
        let ticket = self.change(|state| state.enqueue(tenant));
        // The permit is created before it is granted, so that dropping it also cancels the wait.
        let permit = Permit { semaphore: self, ticket: Some((tenant, ticket)) };
        poll_fn(|context| match self.state.lock().waker(tenant, ticket) {
            Some(waker) => {
                waker.clone_from(context.waker());
                Poll::Pending
            }
            None => Poll::Ready(()),
        })
        .await;
        permit
    }

    /// Changes the state, and grants the permits that are then available.
    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock();
        let result = change(&mut state);
        while let Some(waker) = self.grant(&mut state) {
            // The lock is released first: waking may drop the task with another permit, which locks
            // again.
            drop(state);
            waker.wake();
            state = self.state.lock();
        }
        result
    }

    /// Grants a permit to the next task that may have one, and returns its waker.
    fn grant(&self, state: &mut State) -> Option<Waker> {
        let candidates = state.namespaces.iter().filter_map(|(id, namespace)| {
            let waiting = namespace.members.iter().filter(|(_, mount)| !mount.members.is_empty());
            let (mount_id, mount) = waiting.min_by_key(|(_, mount)| mount.rank())?;

            // The part of the reserve that this tenant may use.
            let reserve = match (namespace.held, mount.held) {
                (0, _) => self.reserve,
                (_, 0) => self.reserve / 2,
                _ => 0,
            };
            let has_room = state.held < self.shared.saturating_add(reserve);
            has_room.then_some((namespace.rank(), *id, *mount_id))
        });
        let (_, id, mount_id) = candidates.min()?;

        let namespace = state.namespaces.get_mut(&id)?;
        let mount = namespace.members.get_mut(&mount_id)?;
        let (_, waker) = mount.members.pop_first()?;
        mount.held += 1;
        namespace.held += 1;
        state.held += 1;
        Some(waker)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        match self.ticket {
            Some((tenant, ticket)) => drop(self.semaphore.change(|it| it.leave(tenant, ticket))),
            None => self.semaphore.change(|state| state.held -= 1),
        }
    }
}

// === impl State ===

impl State {
    /// Adds a task to the queue of its tenant, and returns its ticket.
    fn enqueue(&mut self, tenant: Tenant) -> u64 {
        self.clock += 1;
        let now = self.clock;
        let namespace = self.namespaces.entry(tenant.namespace).or_insert(Account::new(now));
        let mount = namespace.members.entry(tenant.mount).or_insert(Account::new(now));
        mount.members.insert(now, Waker::noop().clone());
        now
    }

    /// Returns the waker of a ticket, or `None` if the ticket has got its permit.
    fn waker(&mut self, tenant: Tenant, ticket: u64) -> Option<&mut Waker> {
        let namespace = self.namespaces.get_mut(&tenant.namespace)?;
        namespace.members.get_mut(&tenant.mount)?.members.get_mut(&ticket)
    }

    /// Releases the permit of a ticket. If the ticket still waits, removes and returns its waker.
    fn leave(&mut self, tenant: Tenant, ticket: u64) -> Option<Waker> {
        let namespace = self.namespaces.get_mut(&tenant.namespace)?;
        let mount = namespace.members.get_mut(&tenant.mount)?;
        let waker = mount.members.remove(&ticket);
        if waker.is_none() {
            self.clock += 1;
            self.held -= 1;
            namespace.held -= 1;
            namespace.since = self.clock;
            mount.held -= 1;
            mount.since = self.clock;
        }

        if mount.held == 0 && mount.members.is_empty() {
            namespace.members.remove(&tenant.mount);
        }
        if namespace.members.is_empty() {
            self.namespaces.remove(&tenant.namespace);
        }
        waker
    }
}

// === impl Account ===

impl<T> Account<T> {
    fn new(since: u64) -> Self {
        Self { held: 0, since, members: BTreeMap::new() }
    }

    /// Returns the sort key: the fewest permits first, and then the account that has waited
    /// longest.
    fn rank(&self) -> (usize, u64) {
        (self.held, self.since)
    }
}
