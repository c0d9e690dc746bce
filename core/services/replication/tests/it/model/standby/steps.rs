//! The rules of the model of standby reads: the steps that can follow a state.

use super::{
    Mistake, Model,
    world::{
        Activation, BOTH, Call, CallStage, ChangedKeys, ONLY_SECRET, Request, SECRET, TOKEN, World,
    },
};

/// Name of the step in which the standby answers its client.
pub(super) const ANSWER: &str = "the standby answers";

/// An event, and the next state or a violation.
type Step = (&'static str, Result<World, &'static str>);

struct Steps<'a> {
    model: Model,
    world: &'a World,
    found: Vec<Step>,
}

impl Model {
    pub(super) fn steps(self, world: &World) -> Vec<Step> {
        let mut steps = Steps { model: self, world, found: Vec::with_capacity(16) };
        steps.commits();
        steps.active_node();
        steps.position();
        steps.request();
        steps.call();
        steps.found
    }
}

impl Steps<'_> {
    fn add(&mut self, event: &'static str, change: impl FnOnce(&mut World)) {
        let mut next = *self.world;
        change(&mut next);
        self.found.push((event, Ok(next)));
    }

    fn commits(&mut self) {
        let (world, model) = (self.world, self.model);
        if world.sent < model.commits.min(world.finished.length + model.running_max) {
            self.add("a commit begins", |next| next.sent += 1);
        }
        for commit in 0..world.sent {
            let index = world.stored.place(commit);
            if index.is_none() {
                self.add("the storage takes a commit", |next| next.stored.push(commit));
            }
            if world.finished.place(commit).is_some() {
                continue;
            }
            match index.filter(|index| *index <= world.leader) {
                Some(index) => self.add("a commit is acknowledged", |next| {
                    next.finished.push(commit);
                    next.floor = next.floor.max(index);
                }),
                // With all rules, an unknown outcome ends the activation as a failover does.
                None if model.has(Mistake::AnswerAfterUnknownOutcome) => {
                    self.add("a commit times out", |next| next.finished.push(commit));
                }
                None => {}
            }
        }
        if world.leader < world.stored.length {
            self.add("the active node applies a commit", |next| next.leader += 1);
        }
        if world.copy < world.stored.length {
            self.add("the standby's copy applies a commit", |next| next.copy += 1);
        }
    }

    fn active_node(&mut self) {
        let (world, read) = (self.world, "a client reads on the active node");
        if world.leader < world.floor {
            self.found.push((read, Err("the active node returns older data than the standby has")));
        } else if world.leader > world.floor {
            self.add(read, |next| next.floor = next.leader);
        }
        if world.activation == Activation::Running {
            let ended = match self.model.has(Mistake::NoLeaseCheck) {
                true => Activation::Unaware(world.changed_keys()),
                false => Activation::Ended,
            };
            self.add("the activation ends", |next| next.activation = ended);
        }
    }

    /// Adds the steps with which the standby advances its position.
    fn position(&mut self) {
        let (world, model) = (self.world, self.model);
        let (known, progress) = world.known;
        let has_copy = world.copy >= progress || model.has(Mistake::AdvanceBeforeCopy);
        if world.invalidated < known && has_copy {
            let keys = world.finished.keys(world.invalidated, known);
            self.add("the standby invalidates its cache", |next| {
                (TOKEN..=SECRET).filter(|key| keys & 1 << key != 0).for_each(|key| {
                    next.cache[key] = None;
                    if let Some(request) = &mut next.request
                        && !model.has(Mistake::LateCacheFill)
                    {
                        request.fill.take_if(|filled| usize::from(*filled) == key);
                    }
                });
                next.invalidated = known;
            });
        }
        let is_early = has_copy && model.has(Mistake::AdvanceBeforeInvalidation);
        let position = if is_early { known } else { world.invalidated };
        if world.position < position {
            self.add("the standby advances", |next| next.position = position);
        }
        for key in (TOKEN..=SECRET).filter(|key| world.cache[*key].is_some()) {
            self.add("the cache evicts an entry", |next| next.cache[key] = None);
        }
    }

    fn request(&mut self) {
        let (world, confirms_first) = (self.world, self.model.has(Mistake::ConfirmBeforeReading));
        let Some(mut request) = world.request else {
            // A read index says nothing about two keys, so that mistake gets the easier case.
            for keys in [ONLY_SECRET, BOTH].into_iter().take(if confirms_first { 1 } else { 2 }) {
                let (start, floor) = (world.position, world.floor);
                let request = Request { keys, start, floor, ..Request::default() };
                self.add("a request begins", |next| next.request = Some(request));
            }
            return;
        };
        if let Some(key) = request.fill.take().map(usize::from) {
            self.add("the request fills the cache", |next| {
                (next.cache[key], next.request) = (request.values[key], Some(request));
            });
        } else if let Some(key) = request.missing() {
            if confirms_first && !request.is_confirmed {
                return;
            }
            request.values[key] = world.cache[key].or(Some(world.value(key, world.copy)));
            request.fill = world.cache[key].is_none().then_some(key as u8);
            self.add("the request reads a key", |next| next.request = Some(request));
        } else if request.is_confirmed {
            self.found.push((ANSWER, answer(world, request)));
        }
    }

    fn call(&mut self) {
        let (world, model) = (self.world, self.model);
        let confirms_first = model.has(Mistake::ConfirmBeforeReading);
        let waiter =
            world.request.filter(|it| !it.is_confirmed && (it.has_read() || confirms_first));
        let Some(Call { stage, has_waiter }) = world.call else {
            let call = Call { stage: CallStage::Sent, has_waiter: waiter.is_some() };
            return self.add("the standby calls", |next| next.call = Some(call));
        };
        let changes = match world.activation {
            Activation::Running => Some(world.changed_keys()),
            Activation::Unaware(changes) => Some(changes),
            Activation::Ended => None,
        };
        let stage = match (stage, changes) {
            (CallStage::Answered(changes), _) => {
                let waiter = waiter.filter(|_| has_waiter || model.has(Mistake::JoinRunningCall));
                return self.receive(changes, waiter);
            }
            (_, None) => return,
            (CallStage::Sent, Some(changes)) if model.has(Mistake::ProgressBeforeKeys) => {
                CallStage::HasProgress(changes.progress)
            }
            (CallStage::Sent, Some(changes)) => CallStage::Answered(changes),
            (CallStage::HasProgress(progress), Some(changes)) => {
                CallStage::Answered(ChangedKeys { progress, ..changes })
            }
        };
        let call = Call { stage, has_waiter };
        self.add("the active node handles the call", |next| next.call = Some(call));
    }

    /// Adds the step in which the answer to a call arrives. A request with a conflict ends.
    fn receive(&mut self, changes: ChangedKeys, waiter: Option<Request>) {
        let (world, model) = (self.world, self.model);
        let is_current = |request: &Request| {
            if model.has(Mistake::ConfirmBeforeReading) {
                return world.position >= changes.position;
            }
            let is_late = model.has(Mistake::PresentPosition);
            let start = if is_late { world.position } else { request.start };
            let running =
                if model.has(Mistake::IgnoreRunningCommits) { 0 } else { changes.running };
            (world.finished.keys(start, changes.position) | running) & request.keys == 0
        };
        self.add("the call returns", |next| {
            next.call = None;
            if changes.position > world.known.0 {
                next.known = (changes.position, changes.progress);
            }
            if waiter.is_some() {
                let confirmed = |request| Request { is_confirmed: true, ..request };
                next.request = waiter.filter(is_current).map(confirmed);
            }
        });
    }
}

/// Checks the values that a client gets, and returns the state after the answer.
fn answer(world: &World, request: Request) -> Result<World, &'static str> {
    let fits = |index: &u8| {
        let has_value =
            |key: usize| request.values[key].is_none_or(|it| it == world.value(key, *index));
        has_value(TOKEN) && has_value(SECRET)
    };
    let mut indexes = (0..=world.stored.length).filter(fits);
    let first = indexes.next().ok_or("the answer mixes two states")?;
    if indexes.next_back().unwrap_or(first) < request.floor {
        return Err("the answer lacks a commit that a client has seen");
    }
    Ok(World { request: None, floor: world.floor.max(first), ..*world })
}
