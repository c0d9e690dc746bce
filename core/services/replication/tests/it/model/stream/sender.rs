//! The sender in the model of the stream. It passes its changes directly to the receiver.
//!
//! A function returns `None` when the connection has ended.

use std::{cell::RefMut, collections::BTreeSet};

use super::{
    Mistake,
    primary::Activation,
    run::{Run, pause},
    secondary::Receiver,
    world::{KEYS, Position},
};

struct Sender {
    run: Run,
    node: usize,
    receiver: Receiver,
}

/// Runs one connection between the secondary and an activation of the primary.
pub(super) async fn connect(run: Run, node: usize) {
    if let Some(receiver) = Receiver::open(run.clone()).await {
        Sender { run, node, receiver }.send().await;
    }
}

impl Sender {
    fn activation(&self) -> RefMut<'_, Activation> {
        RefMut::map(self.run.world(), |world| &mut world.activations[self.node])
    }

    fn position(&self, number: u64) -> Position {
        self.activation().history.position(number)
    }

    fn confirm(&self) -> Option<()> {
        let activation = self.activation();
        (activation.has_lease && !activation.has_ended).then_some(())
    }

    async fn send(mut self) -> Option<()> {
        let mut at = match self.start()? {
            Some(start) => self.end(start).await?,
            None => self.catch_up(None).await?,
        };
        while !self.activation().has_ended {
            // Two sets can share a commit of the secondary.
            let head = self.activation().head;
            let until = head.min(at + 1 + u64::from(self.run.chance(300)));
            at = match self.add_buffered(at, until).await? {
                _ if at == head => {
                    pause().await;
                    at
                }
                reached if reached > at => self.end(reached).await?,
                _ => self.catch_up(Some(at)).await?,
            };
        }
        None
    }

    /// Returns the number after which the secondary continues, or `Some(None)` for a full copy.
    fn start(&self) -> Option<Option<u64>> {
        let position = self.run.world().replica.state.position;
        let numbers_only = self.run.has(Mistake::NumbersOnly);
        let start = position.filter(|position| match numbers_only {
            true => position.number <= self.activation().head,
            false => self.activation().contains(*position),
        });
        self.confirm()?;
        let mut world = self.run.world();
        let may_copy = world.replica.has_consent || world.has(Mistake::CopyWithoutConsent);
        if start.is_none() && position.is_some() && !may_copy {
            world.count("divergence");
            world.replica.has_consent = !world.chance(700);
            return None;
        }
        Some(start.map(|position| position.number))
    }

    /// Sends one set that is read from the storage. Returns the number of its last commit.
    async fn catch_up(&mut self, mut start: Option<u64>) -> Option<u64> {
        loop {
            let read = self.read(start).await?;
            let settled = self.settle().await?;
            if self.run.has(Mistake::CloseWithoutBuffer) {
                return self.end(read).await;
            }
            let at = self.add_buffered(read, settled).await?;
            if at == settled {
                return self.end(at).await;
            }
            self.run.world().count("second round");
            start = Some(at);
        }
    }

    /// Sends the present values of the keys that have changed after `start`. Returns the number after
    /// which the set still lacks all commits.
    async fn read(&mut self, start: Option<u64>) -> Option<u64> {
        let head = self.activation().head;
        if let Some(keys) = start.and_then(|start| self.logged_keys(start, head)) {
            self.run.world().count("catch-up");
            for key in keys {
                pause().await;
                let value = self.run.world().storage.data[key];
                self.receiver.add((key, value)).await?;
            }
            return Some(head);
        }
        self.receiver.begin_copy().await?;
        for key in 0..KEYS {
            pause().await;
            let value = self.run.world().storage.data[key];
            self.receiver.compare((key, value)).await?;
        }
        Some(head)
    }

    /// Returns the keys of the commits after `start` and up to `head`, unless a record is missing.
    fn logged_keys(&self, start: u64, head: u64) -> Option<BTreeSet<usize>> {
        let (world, mut keys, mut at) = (self.run.world(), BTreeSet::new(), start);
        while at < head {
            let (last, record) = world.storage.log.range(at + 1..=head).next()?;
            if record.first > at + 1 {
                return None;
            }
            keys.extend(&record.keys);
            at = *last;
        }
        Some(keys)
    }

    /// Returns a number whose commits include all that the sender has read from the storage.
    async fn settle(&self) -> Option<u64> {
        let (run, sent) = (&self.run, self.activation().assigned);
        let is_running =
            |it: RefMut<'_, Activation>| it.head < sent.min(it.assigned) && !it.has_ended;
        while !run.has(Mistake::CloseWithoutWaiting) && is_running(self.activation()) {
            pause().await;
        }
        let head = self.activation().head;
        if !run.has(Mistake::CloseWithoutAnchor) && run.world().has_lost(head) {
            self.activation().has_ended = true;
        }
        if run.has(Mistake::CloseWithoutLease) && !self.activation().has_ended {
            return Some(head);
        }
        self.confirm().map(|()| head)
    }

    /// Sends the commits after `at` and up to `until`, as far as the buffer has them. Returns the
    /// number of the last one.
    async fn add_buffered(&mut self, mut at: u64, until: u64) -> Option<u64> {
        while at < until {
            let Some(writes) = self.activation().buffer.get(&(at + 1)).cloned() else { break };
            for write in writes {
                self.receiver.add(write).await?;
            }
            at += 1;
        }
        Some(at)
    }

    async fn end(&mut self, number: u64) -> Option<u64> {
        self.receiver.end(self.position(number)).await.map(|()| number)
    }
}
