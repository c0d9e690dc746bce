//! The rules of the HA model: which steps are possible in a state, and what they change.
//!
//! Two steps of a node are one step here if nothing that happens between them matters. For example,
//! a lock counts from the start of the call, so a call that takes effect at once is the worst case.

use super::{
    Id, Lock, Message, Mistake, Model, Name, Node, Phase, Read, Violation, World,
    history::{CommitReply, Step},
};

impl Model {
    /// Returns all steps that are possible in an HA model state, and the states to which they lead.
    pub(super) fn steps(&self, world: &World) -> Vec<(Step, World)> {
        let mut steps = Steps { model: self, world, found: Vec::with_capacity(16) };
        steps.tick();
        for name in [Name::A, Name::B] {
            match world.node(name).phase {
                Phase::Standby => steps.acquire_lock(name),
                Phase::Acquired => steps.read_claim(name),
                Phase::ClaimRead(found) => steps.claim(name, found),
                Phase::Claiming => {}
                Phase::Claimed => steps.load_state(name),
                Phase::Active => steps.serve(name),
                Phase::InDoubt => steps.claim_again(name),
            }
            steps.renew_lock(name);
            steps.stop(name);
        }
        for message in world.messages.iter().flatten() {
            steps.deliver(*message);
        }
        steps.lose_lock();
        steps.found
    }
}

/// Collects the possible steps from a state of the HA model.
struct Steps<'a> {
    model: &'a Model,
    world: &'a World,
    found: Vec<(Step, World)>,
}

/// Steps of the HA model that acquire the lock and make a node active.
impl Steps<'_> {
    fn tick(&mut self) {
        let now = self.world.now + 1;
        if now <= self.model.bounds.time && self.model.grant > 0 {
            self.add(Step::Tick { now }, |world| world.now = now);
        }
    }

    fn acquire_lock(&mut self, name: Name) {
        let (node, bounds) = (self.world.node(name), self.model.bounds);
        // The nodes are alike, so A can be the one that acquires the lock first.
        let is_first = name == Name::A || self.world.a.acquisitions > 0;
        let may_go_on = node.acquisitions < bounds.acquisitions && node.claims < bounds.claims;
        let owner = self.owner(name, node.acquisitions + 1);
        if is_first && may_go_on && self.is_free_for(owner) {
            let until = self.world.now + self.model.grant;
            self.add(Step::AcquireLock { node: name, until }, |world| {
                world.lock = Some(Lock { owner, until });
                let node = world.node_mut(name);
                node.acquisitions += 1;
                node.deadline = until;
                node.phase = Phase::Acquired;
            });
        }
    }

    fn read_claim(&mut self, name: Name) {
        let mut deadline = self.world.node(name).deadline;
        if self.has(Mistake::DeadlineFromAnswer) {
            deadline = self.world.now + self.model.grant;
        }
        let found = self.world.claim;
        self.add(Step::ReadClaim { node: name, found, deadline }, |world| {
            let node = world.node_mut(name);
            node.deadline = deadline;
            node.phase = Phase::ClaimRead(found);
        });
    }

    /// Adds the model step in which a node sends its claim (fencing token) to the store, after
    /// checking the HA lock's deadline. After the deadline, a renewal shows that it is the owner.
    fn claim(&mut self, name: Name, found: Option<Id>) {
        let is_in_time = self.is_before_deadline(name) || self.model.grant == 0;
        if is_in_time || self.is_owner(name) || self.has(Mistake::ClaimAfterDeadline) {
            self.send_claim(name, found);
        }
    }

    /// Adds the model step in which a node sends a new claim (fencing token) after a commit with an
    /// unknown outcome. The new claim keeps a late commit out.
    fn claim_again(&mut self, name: Name) {
        if self.has(Mistake::ClaimKept) {
            let value = self.world.value;
            self.add(Step::ReloadUnderOldClaim { node: name, value }, |world| {
                world.node_mut(name).memory = value;
                world.node_mut(name).phase = Phase::Active;
            });
        } else if self.has(Mistake::AnyClaimReplaced) {
            self.send_claim(name, self.world.claim);
        } else {
            self.send_claim(name, Some(self.claim_of(name)));
        }
    }

    fn send_claim(&mut self, name: Name, expected: Option<Id>) {
        let number = self.world.node(name).claims + 1;
        if number > self.model.bounds.claims {
            return;
        }
        let new = Id { node: name, number };
        let loaded = if self.has(Mistake::LoadBeforeClaim) { self.world.value } else { 0 };
        self.add(Step::SendClaim { expected, new }, |world| {
            let node = world.node_mut(name);
            node.claims = number;
            node.memory = loaded;
            node.phase = Phase::Claiming;
            world.send(Message::Claim { expected, new });
        });
    }

    fn load_state(&mut self, name: Name) {
        let value = self.world.value;
        self.add(Step::LoadState { node: name, value }, |world| {
            world.node_mut(name).memory = value;
            world.node_mut(name).phase = Phase::Active;
        });
    }

    fn renew_lock(&mut self, name: Name) {
        let node = self.world.node(name);
        let knows = !matches!(node.phase, Phase::Standby | Phase::Acquired);
        let is_left = self.world.used.renewals < self.model.bounds.renewals;
        if !knows || !is_left || !self.is_owner(name) {
            return;
        }

        let shortest = self.world.now + self.model.grant;
        let is_limited = node.has_unsettled_renewal && !self.has(Mistake::LateRenewalIgnored);
        for until in shortest.max(node.deadline + 1)..=shortest + self.model.bounds.growth {
            self.add(Step::RenewLock { node: name, until }, |world| {
                world.used.renewals += 1;
                world.lock.as_mut().unwrap().until = until;
                world.node_mut(name).deadline = if is_limited { shortest } else { until };
            });
        }

        // With a constant time to live, a late renewal can only prolong the lock.
        let may_ask = shortest >= node.deadline || self.has(Mistake::RenewalShortens);
        if self.model.bounds.growth > 0 && may_ask {
            let owner = self.owner(name, node.acquisitions);
            self.add(Step::SendRenewal { owner }, |world| {
                world.used.renewals += 1;
                world.node_mut(name).has_unsettled_renewal = true;
                world.send(Message::Renewal { owner });
            });
        }
    }

    /// Adds the model steps that end a node's activation: a crash, or a step-down that releases the
    /// HA lock afterwards.
    fn stop(&mut self, name: Name) {
        let node = self.world.node(name);
        if node.phase == Phase::Standby {
            return;
        }
        let Node { acquisitions, claims, .. } = *node;
        let read = if self.has(Mistake::RequestKept) { node.read } else { None };
        let standby = Node { acquisitions, claims, read, ..Node::default() };
        self.add(Step::Crash { node: name }, |world| *world.node_mut(name) = standby);
        if self.is_owner(name) {
            let owner = self.owner(name, acquisitions);
            self.add(Step::Resign { node: name }, |world| {
                *world.node_mut(name) = standby;
                world.send(Message::Release { owner });
            });
        }
    }

    fn lose_lock(&mut self) {
        if self.has(Mistake::LockFreedEarly) && self.world.lock.is_some() {
            self.add(Step::LoseLock, |world| world.lock = None);
        }
    }
}

/// Steps of the HA model that handle client requests.
impl Steps<'_> {
    fn serve(&mut self, name: Name) {
        let node = *self.world.node(name);
        match node.commit {
            None => self.send_commit(name),
            Some(_) => self.time_out(name),
        }
        match node.read {
            None => self.begin_read(name),
            Some(read) => self.answer_read(name, read),
        }
        match self.model.mistake {
            Some(Mistake::ActivationKept) => self.acquire_lock_again(name),
            Some(Mistake::ReleaseWhileActive) => self.release_while_active(name),
            Some(Mistake::ConfirmedBeforeRead) if self.can_confirm(name) => {
                self.add(Step::ConfirmEarly { node: name }, |world| {
                    world.node_mut(name).is_confirmed = true;
                });
            }
            Some(Mistake::CacheShared) => self.begin_cache_fill(name),
            _ => {}
        }
    }

    fn send_commit(&mut self, name: Name) {
        let number = self.world.used.writes + 1;
        if number > self.model.bounds.writes {
            return;
        }
        let (claim, based_on) = (self.claim_of(name), self.world.node(name).memory);
        self.add(Step::SendCommit { claim, value: based_on + 1 }, |world| {
            world.used.writes = number;
            world.node_mut(name).commit = Some(number);
            world.send(Message::Commit { claim, number, based_on });
        });
    }

    /// Adds the HA model step in which a node's commit times out. The node can then no longer
    /// answer requests that read from memory.
    fn time_out(&mut self, name: Name) {
        let keeps_requests = self.has(Mistake::RequestKept);
        self.add(Step::CommitTimesOut { node: name }, |world| {
            let node = world.node_mut(name);
            node.phase = Phase::InDoubt;
            node.commit = None;
            node.read = node.read.filter(|_| keeps_requests);
        });
    }

    fn begin_read(&mut self, name: Name) {
        if self.world.used.reads == self.model.bounds.reads {
            return;
        }
        let (value, seen) = (self.world.node(name).memory, self.world.seen);
        self.add(Step::BeginRead { node: name, value, seen }, |world| {
            world.used.reads += 1;
            world.node_mut(name).read = Some(Read { value, is_old: value < seen });
        });
    }

    /// Adds the model step that answers a read, if no other node can have served a newer value
    /// before the request began.
    fn answer_read(&mut self, name: Name, read: Read) {
        let is_current = self.is_before_deadline(name)
            || self.can_confirm(name)
            || self.world.node(name).is_confirmed;
        if is_current || self.has(Mistake::AnswerWithoutCheck) {
            self.add(Step::AnswerRead { node: name, value: read.value }, |world| {
                world.node_mut(name).read = None;
                world.seen = world.seen.max(read.value);
                world.violation = read.is_old.then_some(Violation::StaleRead);
            });
        }
    }

    fn acquire_lock_again(&mut self, name: Name) {
        let node = self.world.node(name);
        let owner = self.owner(name, node.acquisitions + 1);
        let is_left = node.acquisitions < self.model.bounds.acquisitions;
        if is_left && !self.is_before_deadline(name) && self.is_free_for(owner) {
            let until = self.world.now + self.model.grant;
            self.add(Step::AcquireLockAgain { node: name, until }, |world| {
                world.lock = Some(Lock { owner, until });
                world.node_mut(name).acquisitions += 1;
                world.node_mut(name).deadline = until;
            });
        }
    }

    fn release_while_active(&mut self, name: Name) {
        let owner = self.owner(name, self.world.node(name).acquisitions);
        let message = Message::Release { owner };
        if self.is_owner(name) && !self.world.messages.contains(&Some(message)) {
            self.add(Step::ReleaseWhileActive { node: name }, |world| world.send(message));
        }
    }

    fn begin_cache_fill(&mut self, name: Name) {
        let (claim, value) = (self.claim_of(name), self.world.value);
        let is_fill = |message: &Message| matches!(message, Message::CacheFill { .. });
        if !self.world.messages.iter().flatten().any(is_fill) {
            self.add(Step::BeginCacheFill { node: name, value }, |world| {
                world.send(Message::CacheFill { claim, value });
            });
        }
    }
}

/// Steps of the HA model in which a request to the lock or the store takes effect.
/// [`Steps::has_effect`] has removed the requests that cannot take effect.
impl Steps<'_> {
    fn deliver(&mut self, message: Message) {
        match message {
            Message::Claim { new, .. } => {
                let is_loaded = self.has(Mistake::LoadBeforeClaim);
                self.take(message, Step::ClaimTakesEffect { new }, |world| {
                    world.claim = Some(new);
                    let node = world.node_mut(new.node);
                    if node.phase == Phase::Claiming && node.claims == new.number {
                        node.phase = if is_loaded { Phase::Active } else { Phase::Claimed };
                    }
                });
            }
            Message::Commit { claim, number, based_on } if self.has(Mistake::CheckBeforeWrite) => {
                self.take(message, Step::ClaimIsChecked { claim }, |world| {
                    world.send(Message::CheckedCommit { claim, number, based_on });
                });
            }
            Message::Commit { claim, number, based_on }
            | Message::CheckedCommit { claim, number, based_on } => {
                self.commit(message, claim, number, based_on);
            }
            Message::Renewal { owner } => {
                let until = self.world.now + self.model.grant;
                self.take(message, Step::RenewalTakesEffect { owner, until }, |world| {
                    world.lock = Some(Lock { owner, until });
                });
            }
            Message::Release { owner } => {
                // Only with shared owner IDs, a release can find another acquisition.
                if self.world.lock.is_some_and(|lock| lock.owner == owner) {
                    self.take(message, Step::ReleaseTakesEffect { owner }, |world| {
                        world.lock = None;
                    });
                }
            }
            Message::CacheFill { claim: Id { node, number }, value } => {
                let reader = self.world.node(node);
                if reader.phase == Phase::Active && reader.claims != number {
                    self.take(message, Step::CacheFillEnds { node, value }, |world| {
                        world.node_mut(node).memory = value;
                    });
                }
            }
        }
    }

    fn commit(&mut self, message: Message, claim: Id, number: u8, based_on: u8) {
        let value = self.world.value + 1;
        let is_awaited = self.world.node(claim.node).commit == Some(number);
        let answers: &[CommitReply] = if is_awaited {
            &[CommitReply::Arrives, CommitReply::IsLost]
        } else {
            &[CommitReply::IsLate]
        };
        for &answer in answers {
            self.take(message, Step::CommitTakesEffect { claim, value, answer }, |world| {
                world.violation = (based_on != world.value).then_some(Violation::LostUpdate);
                world.value = value;
                if answer == CommitReply::Arrives {
                    world.seen = value;
                    world.node_mut(claim.node).memory = value;
                    world.node_mut(claim.node).commit = None;
                }
            });
        }
    }

    /// Adds a step of the HA model that consumes a message.
    fn take(&mut self, message: Message, step: Step, change: impl FnOnce(&mut World)) {
        self.add(step, |world| {
            world.remove(message);
            change(world);
        });
    }
}

impl Steps<'_> {
    fn add(&mut self, step: Step, change: impl FnOnce(&mut World)) {
        let mut next = *self.world;
        change(&mut next);
        next.retain_messages(|world, message| self.has_effect(world, message));
        self.found.push((step, next));
    }

    /// Reports whether a message in the HA model can still have an effect. Refusals need no step: a
    /// node whose request is refused stops or times out, which it can do at any time.
    fn has_effect(&self, world: &World, message: Message) -> bool {
        match message {
            // Neither a claim nor an owner ID comes back after it was replaced.
            Message::Claim { expected, .. } => world.claim == expected,
            Message::Commit { claim, .. } => {
                world.claim == Some(claim) || self.has(Mistake::ClaimUnchecked)
            }
            Message::Renewal { owner } | Message::Release { owner } => {
                let is_held = world.lock.is_some_and(|lock| lock.owner == owner);
                is_held || self.has(Mistake::SharedOwnerId)
            }
            Message::CheckedCommit { .. } | Message::CacheFill { .. } => true,
        }
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.model.mistake == Some(mistake)
    }

    /// Returns the owner ID of an acquisition of the HA lock.
    fn owner(&self, node: Name, number: u8) -> Id {
        Id { node, number: if self.has(Mistake::SharedOwnerId) { 0 } else { number } }
    }

    fn claim_of(&self, name: Name) -> Id {
        Id { node: name, number: self.world.node(name).claims }
    }

    fn is_free_for(&self, owner: Id) -> bool {
        let blocks = |lock: Lock| self.world.now < lock.until && lock.owner != owner;
        !self.world.lock.is_some_and(blocks)
    }

    fn is_owner(&self, name: Name) -> bool {
        let owner = self.owner(name, self.world.node(name).acquisitions);
        self.world.lock.is_some_and(|lock| lock.owner == owner)
    }

    /// Reports whether a read of the claim or a renewal would confirm a node's requests now.
    fn can_confirm(&self, name: Name) -> bool {
        match self.model.grant {
            0 => self.world.claim == Some(self.claim_of(name)),
            _ => self.is_owner(name),
        }
    }

    fn is_before_deadline(&self, name: Name) -> bool {
        self.world.now < self.world.node(name).deadline
    }
}
