//! One run of the model of the stream. Each task is a future, and a random one makes the next step.

use std::{
    cell::{RefCell, RefMut},
    future::poll_fn,
    mem,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker},
};

use super::{
    Mistake, primary, sender,
    world::{Counts, World},
};

const FAULTY_STEPS: usize = 500;
/// Number of steps after the faults within which the secondary must have all data.
const CALM_STEPS_MAX: usize = 2_000;

type Task = Pin<Box<dyn Future<Output = ()>>>;

/// Access of a task to the world. Nothing else happens between two pauses of a task.
#[derive(Clone, Default)]
pub(super) struct Run {
    world: Rc<RefCell<World>>,
    spawned: Rc<RefCell<Vec<Task>>>,
}

struct Scheduler {
    run: Run,
    /// The tasks of the nodes and their storages.
    tasks: Vec<Task>,
    /// The present connection, with the sender and the receiver.
    link: Option<Task>,
}

impl Run {
    pub(super) fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    pub(super) fn has(&self, mistake: Mistake) -> bool {
        self.world().has(mistake)
    }

    pub(super) fn chance(&self, per_thousand: usize) -> bool {
        self.world().chance(per_thousand)
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.spawned.borrow_mut().push(Box::pin(task));
    }

    /// Pauses as long as random choices with this chance, in thousandths, say so.
    pub(super) async fn linger(&self, per_thousand: usize) {
        while self.chance(per_thousand) {
            pause().await;
        }
    }
}

/// Lets other tasks run.
pub(super) async fn pause() {
    let mut has_paused = false;
    poll_fn(|_| if mem::replace(&mut has_paused, true) { Poll::Ready(()) } else { Poll::Pending })
        .await;
}

/// Runs the model with one seed, and adds its events to `counts`.
pub(super) fn run(
    seed: u64,
    mistake: Option<Mistake>,
    counts: &mut Counts,
) -> Result<(), &'static str> {
    let run = Run::default();
    let has_checks = seed.is_multiple_of(2);
    *run.world() =
        World { mistake, random: seed, has_checks, counts: mem::take(counts), ..World::default() };
    run.world().buffer_max = 1 + (seed % 3) as usize;
    primary::activate(&run);
    let mut scheduler = Scheduler { run: run.clone(), tasks: Vec::new(), link: None };
    let result = scheduler.finish();
    // A spawned task refers to the list that holds it.
    run.spawned.take();
    *counts = mem::take(&mut run.world().counts);
    result
}

impl Scheduler {
    fn finish(&mut self) -> Result<(), &'static str> {
        for _ in 0..FAULTY_STEPS {
            self.step()?;
        }
        self.run.world().is_calm = true;
        for _ in 0..CALM_STEPS_MAX {
            self.step()?;
            let is_idle = self.tasks.is_empty() && self.run.spawned.borrow().is_empty();
            let world = self.run.world();
            if is_idle && world.replica.data == world.storage.data {
                return Ok(());
            }
        }
        Err("the secondary does not reach the primary's data")
    }

    fn step(&mut self) -> Result<(), &'static str> {
        primary::disturb(&self.run);
        if self.run.chance(10) {
            // The link breaks, or the secondary crashes.
            self.link = None;
        }
        let active = self.run.world().active;
        if let (None, Some(node)) = (&self.link, active) {
            self.link = Some(Box::pin(sender::connect(self.run.clone(), node)));
        }
        self.tasks.append(&mut self.run.spawned.borrow_mut());
        // The link has two chances, or it would rarely keep up with the primary.
        let chosen = self.run.world().below(self.tasks.len() + 2);
        let has_ended = |task: &mut Task| {
            task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready()
        };
        match self.tasks.get_mut(chosen).map(has_ended) {
            Some(true) => drop(self.tasks.remove(chosen)),
            Some(false) => {}
            None => drop(self.link.take_if(has_ended)),
        }
        let mut world = self.run.world();
        world.check_promotion();
        world.violation.map_or(Ok(()), Err)
    }
}
