//! Tests of the order in which tenants get permits. The tenant `a1` is mount 1 of namespace a.

use std::{pin::Pin, task::Context};

use super::*;

type Acquiring<'a> = Pin<Box<dyn Future<Output = Permit<'a>> + 'a>>;

struct Tasks<'a> {
    waiting: Vec<(&'a str, Acquiring<'a>)>,
    running: Vec<(&'a str, Permit<'a>)>,
}

fn tenant(name: &str) -> Tenant {
    Tenant::new(&name[..1], &name[1..2])
}

impl<'a> Tasks<'a> {
    fn new(semaphore: &'a FairSemaphore, names: &'a str) -> Self {
        let start = |name| (name, Box::pin(semaphore.acquire(tenant(name))) as Acquiring<'a>);
        Self { waiting: names.split(' ').map(start).collect(), running: Vec::new() }
    }

    /// Polls all tasks, and returns the names of those with a permit.
    fn poll(&mut self) -> String {
        self.waiting.retain_mut(|(name, task)| {
            let polled = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            polled.map(|permit| self.running.push((*name, permit))).is_pending()
        });
        self.running.iter().map(|it| it.0).collect::<Vec<_>>().join(" ")
    }

    fn finish(&mut self, index: usize) -> String {
        drop(self.running.remove(index));
        self.poll()
    }
}

#[test]
fn namespaces_take_turns_and_then_their_mounts() {
    let semaphore = FairSemaphore::new(1, 0);
    let mut tasks = Tasks::new(&semaphore, "a1 a1x a1y a2 a3 b1 b1");
    assert_eq!(tasks.poll(), "a1");
    assert_eq!([0; 7].map(|it| tasks.finish(it)), ["b1", "a2", "b1", "a3", "a1x", "a1y", ""]);
}

#[test]
fn short_work_keeps_its_share_beside_long_work() {
    let semaphore = FairSemaphore::new(2, 0);
    let mut tasks = Tasks::new(&semaphore, "a1 a1 a1 b1 b1 b1");
    assert_eq!(tasks.poll(), "a1 a1");
    assert_eq!([1; 4].map(|it| tasks.finish(it)), ["a1 b1", "a1 b1", "a1 b1", "a1 a1"]);
}

#[test]
fn one_namespace_cannot_use_up_the_reserve() {
    let semaphore = FairSemaphore::new(1, 4);
    let mut tasks = Tasks::new(&semaphore, "a1 a1 a2 a3 a4 b1 b1 c1 d1");
    assert_eq!(tasks.poll(), "a1 a2 a3 b1 c1");
    assert_eq!(tasks.finish(0), "a2 a3 b1 c1 d1");
}

#[test]
fn cancelled_tasks_leave_nothing_behind() {
    let semaphore = FairSemaphore::new(2, 0);
    let uncontended = semaphore.try_acquire_uncontended().unwrap();
    assert!(semaphore.try_acquire_uncontended().is_none());
    let mut tasks = Tasks::new(&semaphore, "a1 b1 c1 d1");
    assert_eq!(tasks.poll(), "a1");
    // b1 gets this permit, but is cancelled before it notices.
    drop(uncontended);
    drop(tasks.waiting.remove(0));
    assert_eq!(tasks.poll(), "a1 c1");
    drop(tasks);
    let state = semaphore.state.lock();
    assert_eq!((state.held, state.namespaces.len()), (0, 0));
}

#[test]
fn interleaving_keeps_the_order_of_each_tenant() {
    let mut queue = vec!["a1x", "a1y", "a1z", "a2", "b1x", "b1y"];
    interleave(&mut queue, |name| tenant(name));
    assert_eq!(queue, ["a1x", "b1x", "a2", "b1y", "a1y", "a1z"]);
}

fn poll_ticket(task: Pin<&mut impl Future<Output = Ticket>>) -> Poll<Ticket> {
    task.poll(&mut Context::from_waker(Waker::noop()))
}

#[test]
fn a_lock_waits_for_the_permits_of_its_key_and_is_not_overtaken() {
    let limiter = KeyedLimiter::new(2);
    let first = limiter.try_acquire("a").unwrap();
    let mut lock = Box::pin(limiter.lock("a"));
    let mut later = Box::pin(limiter.acquire("a"));
    assert!(poll_ticket(lock.as_mut()).is_pending());
    assert!(poll_ticket(later.as_mut()).is_pending());
    assert!(limiter.try_acquire("b").is_some());

    drop(first);
    let locked = poll_ticket(lock.as_mut());
    assert!(locked.is_ready() && poll_ticket(later.as_mut()).is_pending());

    drop(locked);
    assert!(poll_ticket(later.as_mut()).is_ready());
    assert!(limiter.is_empty());
}

#[test]
fn cancelled_and_rejected_work_leaves_no_key_behind() {
    let limiter = KeyedLimiter::default();
    let first = limiter.try_acquire("a").unwrap();
    let mut waiting = Box::pin(limiter.lock("a"));
    assert!(poll_ticket(waiting.as_mut()).is_pending());
    assert!(limiter.try_acquire("a").is_none());

    let load = limiter.try_enter("b", |load| load.total < 2).err().unwrap();
    assert_eq!((load.of_key, load.total), (0, 2));

    drop(first);
    assert!(limiter.contains("a"));
    drop(waiting);
    assert!(limiter.is_empty() && !limiter.contains("a") && !limiter.contains("b"));
}
