//! Model of an active node whose storage returns to an earlier state.
//!
//! Commits run concurrently, and their answers can be late. The storage may go back once, to any of
//! its former states. `barrier/src/rollback.rs` has the rules. Three results are wrong:
//!
//! - The storage applies a write to a mount that it does not have.
//! - A whole round of the watch passes after the loss of an acknowledged commit.
//! - The node reports a rollback that has not happened.

use indexmap::IndexMap;

/// Number of rounds of the watch.
const ROUNDS: u8 = 2;
/// The commit that creates the mount. It also stands for a key rotation.
const MOUNT: usize = 0;
/// A write to the mount.
const WRITE: usize = 1;
/// A commit that needs no mount, such as a revocation.
const OTHER: usize = 2;
/// The renewal of the claim by the watch.
const RENEWAL: usize = 3;

/// A deliberate violation of one rule.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Mistake {
    MountKeepsClaim,
    NoRenewal,
    WritesUnverified,
    VerifiedBeforeRenewal,
    RefusalIsFinal,
    OlderClaimAdopted,
}

#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
struct Stored {
    /// Number of renewals of the claim.
    claim: u8,
    /// One bit for each applied commit.
    commits: u8,
}

#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
enum Call {
    #[default]
    Idle,
    /// The call checks the claim with this number.
    Sent(u8),
    /// The call has left the claim with this number. Its answer is under way.
    Applied(u8),
    Refused(u8),
    Done,
}

/// One round of the watch.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
struct Round {
    /// The commits that the round verifies.
    commits: u8,
    /// Whether an acknowledged commit was already lost when the round began.
    must_report: bool,
}

#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
struct World {
    stored: Stored,
    former: Vec<Stored>,
    has_gone_back: bool,
    /// The number of the claim in the memory of the node.
    claim: u8,
    calls: [Call; 4],
    acknowledged: u8,
    unverified: u8,
    round: Option<Round>,
    rounds: u8,
    /// The node reports a rollback, and the main model covers its next activation.
    has_reported: bool,
    violation: Option<&'static str>,
}

#[derive(Clone, Copy)]
struct Model(Option<Mistake>);

impl Model {
    fn has(self, mistake: Mistake) -> bool {
        self.0 == Some(mistake)
    }

    fn renews(self, call: usize) -> bool {
        (call == MOUNT && !self.has(Mistake::MountKeepsClaim))
            || (call == RENEWAL && !self.has(Mistake::NoRenewal))
    }

    /// Takes the next step of a call, if it has one.
    fn advance(self, mut world: World, call: usize) -> Option<World> {
        let bit = if call == RENEWAL { 0 } else { 1 << call };
        let is_running = |call: usize| !matches!(world.calls[call], Call::Idle | Call::Done);
        let is_renewing = is_running(MOUNT) || is_running(RENEWAL);
        world.calls[call] = match world.calls[call] {
            Call::Idle if call == WRITE && world.calls[MOUNT] != Call::Done => return None,
            Call::Idle if call == RENEWAL && world.round.is_none() => return None,
            Call::Idle if self.renews(call) && is_renewing => return None,
            Call::Idle => Call::Sent(world.claim),
            Call::Sent(claim) if claim != world.stored.claim => Call::Refused(claim),
            Call::Sent(_) => {
                if call == WRITE && world.stored.commits & (1 << MOUNT) == 0 {
                    world.violation = Some("a write goes to a lost mount");
                }
                world.former.extend((!world.has_gone_back).then_some(world.stored));
                world.stored.commits |= bit;
                world.stored.claim += u8::from(self.renews(call));
                Call::Applied(world.stored.claim)
            }
            Call::Applied(claim) => {
                world.acknowledged |= bit;
                match self.renews(call) {
                    true => world.claim = claim,
                    false => world.unverified |= bit,
                }
                Call::Done
            }
            Call::Refused(claim) => {
                if world.stored.claim > world.claim || self.has(Mistake::OlderClaimAdopted) {
                    world.claim = world.stored.claim;
                }
                world.has_reported = world.claim == claim || self.has(Mistake::RefusalIsFinal);
                Call::Sent(world.claim)
            }
            Call::Done => return None,
        };
        Some(world)
    }

    /// Begins or ends a round of the watch.
    fn watch(self, mut world: World) -> Option<World> {
        let stored = world.stored.commits;
        let lacks = |commits: u8| commits & !stored != 0;
        let is_early = self.has(Mistake::VerifiedBeforeRenewal);
        match world.round.take() {
            None if world.rounds < ROUNDS => {
                let must_report = lacks(world.acknowledged);
                world.round = Some(Round { commits: world.unverified, must_report });
                world.has_reported = is_early && lacks(world.unverified);
            }
            Some(round) if world.calls[RENEWAL] == Call::Done => {
                let verifies = !is_early && !self.has(Mistake::WritesUnverified);
                world.has_reported = verifies && lacks(round.commits);
                if round.must_report && !world.has_reported {
                    world.violation = Some("a lost commit is not reported");
                }
                world.unverified &= !round.commits;
                world.calls[RENEWAL] = Call::Idle;
                world.rounds += 1;
            }
            _ => return None,
        }
        Some(world)
    }

    fn steps(self, world: &World) -> Vec<World> {
        let calls = [MOUNT, WRITE, OTHER, RENEWAL].map(|call| self.advance(world.clone(), call));
        let rollbacks = world.former.iter().map(|&stored| World {
            stored,
            former: Vec::new(),
            has_gone_back: true,
            ..world.clone()
        });
        calls.into_iter().flatten().chain(self.watch(world.clone())).chain(rollbacks).collect()
    }

    /// Returns the first wrong result, and prints the states that lead to it, the last one first.
    fn search(self) -> Option<&'static str> {
        let mut found = IndexMap::from([(World::default(), 0)]);
        let mut current = 0;
        while let Some((world, _)) = found.get_index(current) {
            let is_false = world.has_reported && !world.has_gone_back;
            if let Some(violation) = world.violation.or(is_false.then_some("a false report")) {
                while let Some((world, &before)) = found.get_index(current).filter(|_| current > 0)
                {
                    println!("{world:?}");
                    current = before;
                }
                return Some(violation);
            }
            for next in if world.has_reported { Vec::new() } else { self.steps(world) } {
                found.entry(next).or_insert(current);
            }
            current += 1;
        }
        None
    }
}

#[test]
fn the_rules_notice_each_rollback_and_protect_later_writes() {
    assert_eq!(Model(None).search(), None);
}

#[test]
fn each_rule_against_a_rollback_is_necessary() {
    for (mistake, violation) in [
        (Mistake::MountKeepsClaim, "a write goes to a lost mount"),
        (Mistake::OlderClaimAdopted, "a write goes to a lost mount"),
        (Mistake::NoRenewal, "a lost commit is not reported"),
        (Mistake::WritesUnverified, "a lost commit is not reported"),
        (Mistake::VerifiedBeforeRenewal, "a lost commit is not reported"),
        (Mistake::RefusalIsFinal, "a false report"),
    ] {
        assert_eq!(Model(Some(mistake)).search(), Some(violation), "{mistake:?}");
    }
}
