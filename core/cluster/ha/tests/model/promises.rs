//! Model of the lease of a Raft leader, whose followers change the length of their promises.
//!
//! The model has the leader and one follower: each majority that elects another leader includes a
//! follower on which the lease rests. Messages take any time, and the follower may restart. The
//! wrong result is a leader that answers a request which began after the follower's vote.
//! `plugins/storage-raft/src/promise.rs` has the rules.

use std::collections::HashSet;

const TIME_MAX: u8 = 6;
const SHORT: u8 = 1;
const LONG: u8 = 3;

/// A deliberate violation of one rule.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Mistake {
    PromiseNotStored,
    StoredPromiseLoweredEarly,
    ShortPromiseReplacesLong,
    LeaseOfOwnTimeout,
    LeaseFromReply,
    ConfirmedByEarlierHeartbeat,
}

/// The node that runs release 0.3.0.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Older {
    /// It knows only the short promise, and never answers after its lease.
    Leader,
    /// It always makes the short promise.
    Follower,
}

#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
struct Heartbeat {
    sent_at: u8,
    is_after_request: bool,
    /// The promise in the follower's reply, once there is one.
    promise: Option<u8>,
}

#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct World {
    now: u8,
    lease_until: u8,
    /// The longest lease that the leader has ever passed on to its server.
    granted_until: u8,
    heartbeat: Option<Heartbeat>,
    promised_until: u8,
    /// The promise on the follower's disk.
    stored: u8,
    has_voted: bool,
    /// Whether a request has begun after the vote.
    has_request: bool,
    is_confirmed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Model {
    older: Option<Older>,
    mistake: Option<Mistake>,
}

impl Model {
    fn has(self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn leader_steps(self, world: World) -> Vec<World> {
        // A new heartbeat also stands for the loss of the one before.
        let heartbeat =
            Heartbeat { sent_at: world.now, is_after_request: world.has_request, promise: None };
        let mut next = vec![
            World { heartbeat: Some(heartbeat), ..world },
            World { has_request: world.has_voted, ..world },
            World { granted_until: world.granted_until.max(world.lease_until), ..world },
        ];

        if let Some(reply @ Heartbeat { promise: Some(promise), .. }) = world.heartbeat {
            let start = if self.has(Mistake::LeaseFromReply) { world.now } else { reply.sent_at };
            let lease = match self.older {
                Some(Older::Leader) => SHORT,
                _ if self.has(Mistake::LeaseOfOwnTimeout) => LONG,
                _ => promise,
            };
            let counts = reply.is_after_request || self.has(Mistake::ConfirmedByEarlierHeartbeat);
            let is_confirmed = world.has_request && counts && self.older != Some(Older::Leader);
            next.push(World { heartbeat: None, lease_until: start + lease, is_confirmed, ..world });
        }
        next
    }

    fn follower_steps(self, world: World) -> Vec<World> {
        let restarted = World { promised_until: world.now + world.stored, ..world };
        let mut next = vec![restarted];
        if world.now >= world.promised_until {
            next.push(World { has_voted: true, ..world });
        }

        let longest = if self.older == Some(Older::Follower) { SHORT } else { LONG };
        for time in [SHORT, longest] {
            let until = world.now + time;
            if world.promised_until <= until || self.has(Mistake::StoredPromiseLoweredEarly) {
                next.push(World { stored: time, ..world });
            }

            let may_promise = time <= world.stored || self.has(Mistake::PromiseNotStored);
            let unanswered = world.heartbeat.filter(|it| it.promise.is_none() && !world.has_voted);
            if let Some(heartbeat) = unanswered.filter(|_| may_promise) {
                let promised_until = match self.has(Mistake::ShortPromiseReplacesLong) {
                    true => until,
                    false => until.max(world.promised_until),
                };
                let reply = Heartbeat { promise: Some(time), ..heartbeat };
                next.push(World { heartbeat: Some(reply), promised_until, ..world });
            }
        }
        next
    }

    /// Returns a state in which the leader gives a stale answer, if there is one.
    fn search(self) -> Option<World> {
        let mut open = vec![World { stored: SHORT, ..World::default() }];
        let mut seen = HashSet::new();
        while let Some(world) = open.pop() {
            if world.has_request && (world.now < world.granted_until || world.is_confirmed) {
                return Some(world);
            }
            if world.now <= TIME_MAX && seen.insert(world) {
                open.push(World { now: world.now + 1, ..world });
                open.extend(self.leader_steps(world));
                open.extend(self.follower_steps(world));
            }
        }
        None
    }
}

#[test]
fn changing_promises_are_safe_beside_older_nodes() {
    for older in [None, Some(Older::Leader), Some(Older::Follower)] {
        assert_eq!(Model { older, mistake: None }.search(), None, "{older:?}");
    }
}

#[test]
fn each_rule_of_promises_is_necessary() {
    for (older, mistake) in [
        (None, Mistake::PromiseNotStored),
        (None, Mistake::StoredPromiseLoweredEarly),
        (None, Mistake::ShortPromiseReplacesLong),
        (None, Mistake::LeaseFromReply),
        (None, Mistake::ConfirmedByEarlierHeartbeat),
        (Some(Older::Follower), Mistake::LeaseOfOwnTimeout),
    ] {
        assert!(Model { older, mistake: Some(mistake) }.search().is_some(), "{mistake:?}");
    }
}
