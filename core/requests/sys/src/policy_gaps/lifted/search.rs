//! Searches one area for a request that is denied before a change, and not afterwards.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use jiff::Timestamp;
use logical::{Operation, budget};
use policy::Policy;

use super::{
    area::Area,
    examples::{Examples, Matcher, RuleMatcher},
    grants::Grants,
    suspect::{Lift, Suspect},
    values::Values,
};

/// Limit for the work on the policies of one namespace. A unit is one step of one pattern.
const WORK_MAX: usize = 200_000_000;
/// Further work that each policy allows, so that many simple policies do not reach the limit.
const WORK_PER_POLICY: usize = 100_000;
/// Units of work for the two decisions about one request, and for compiling one rule.
const WORK_PER_REQUEST: usize = 200;
/// Units of work in one unit of the task's budget.
const WORK_PER_BUDGET: usize = 1000;

const ON_ANY_PATH: [Operation; 3] = [Operation::Read, Operation::Update, Operation::List];

/// The reason why a search ends early.
pub(super) enum Stop {
    Lift(Lift),
    /// The work has reached its limit at the policy with this name.
    TooComplex(String),
}

pub(super) struct Search {
    now: Timestamp,
    /// Whether to return each policy that loses a `deny` on some path, and not to stop at the first.
    collects: bool,
    work: usize,
    work_max: usize,
}

/// A policy, with the matchers of its rules for one area and one entity.
struct Candidate<'p> {
    source: &'p Policy,
    denials: Vec<Matcher>,
    grants: Vec<Matcher>,
}

impl Search {
    pub(super) fn new(now: Timestamp, collects: bool, policies: usize) -> Self {
        let work_max = WORK_MAX.saturating_add(policies.saturating_mul(WORK_PER_POLICY));
        Self { now, collects, work: 0, work_max }
    }

    /// Checks each policy in an area. The result is empty unless the search collects.
    pub(super) async fn run<'p>(
        &mut self,
        area: &Area,
        policies: &'p [Policy],
    ) -> Result<Vec<Suspect<'p>>, Stop> {
        let mut entities = Values::fitting(policies, &area.old);
        entities.extend(Values::fitting(policies, &area.new));
        if policies.iter().any(|policy| policy.templated) {
            entities.insert(Values::Missing);
        }

        let mut suspects = Vec::new();
        for values in &entities {
            let candidates = Candidate::all(area, policies, values).await;
            let (mut all, mut differing) = (Grants::default(), Grants::default());
            for (index, candidate) in candidates.iter().enumerate() {
                self.spend(candidate.source.rules.len() * WORK_PER_REQUEST, candidate).await?;
                all.add(index, &candidate.grants);
                if candidate.grants.iter().any(|it| it.differs && !it.is_old()) {
                    differing.add(index, &candidate.grants);
                }
            }

            for denying in candidates.iter().filter(|it| it.only_denies_old_paths()) {
                // Rules that treat the old and the new paths alike lift nothing.
                let differs = denying.denials.iter().any(|it| it.differs);
                let index = if differs { &all } else { &differing };
                let grants = index.near(&denying.denials);
                if differs || !grants.is_empty() {
                    suspects.extend(self.check(area, denying, grants, &candidates, values).await?);
                }
            }
        }
        Ok(suspects)
    }

    /// Checks the denials of one policy, alone and with each candidate of `grants` that grants a new path.
    async fn check<'p>(
        &mut self,
        area: &Area,
        denying: &Candidate<'p>,
        grants: Vec<RuleMatcher<'_>>,
        candidates: &[Candidate<'p>],
        values: &Values,
    ) -> Result<Vec<Suspect<'p>>, Stop> {
        let matchers: Vec<_> = denying.denials.iter().map(|it| (None, it)).chain(grants).collect();
        self.spend(matchers.len(), denying).await?;

        let mut pairs = BTreeMap::new();
        let mut lifting = BTreeSet::new();
        let mut examples = Examples::new(matchers, area.is_folder());
        while let Some(step) = examples.step() {
            self.spend(step.work, denying).await?;
            let Some(example) = step.example else { continue };
            let requests = area.requests(&example.name, &ON_ANY_PATH);

            for other in [None].into_iter().chain(example.granting.into_iter().map(Some)) {
                if lifting.contains(&other) {
                    continue;
                }
                self.spend(requests.len() * WORK_PER_REQUEST, denying).await?;

                let pair = match pairs.entry(other) {
                    Entry::Occupied(pair) => pair.into_mut(),
                    Entry::Vacant(entry) => {
                        let mut sources = vec![denying.source];
                        let other = other.and_then(|index| candidates.get(index));
                        sources.extend(other.map(|it| it.source));

                        let rules: usize = sources.iter().map(|it| it.rules.len()).sum();
                        self.spend(rules * WORK_PER_REQUEST, denying).await?;
                        entry.insert(Suspect::new(area, sources, values, self.now))
                    }
                };

                let Some(lift) = pair.find_lift(area, &requests) else { continue };
                if !self.collects {
                    return Err(Stop::Lift(lift));
                }
                lifting.insert(other);
            }
        }
        Ok(lifting.iter().filter_map(|other| pairs.remove(other)).collect())
    }

    async fn spend(&mut self, work: usize, policy: &Candidate<'_>) -> Result<(), Stop> {
        let before = self.work / WORK_PER_BUDGET;
        self.work = self.work.saturating_add(work);
        if self.work > self.work_max {
            return Err(Stop::TooComplex(policy.source.name.clone()));
        }

        budget::spend(self.work / WORK_PER_BUDGET - before).await;
        Ok(())
    }
}

impl<'p> Candidate<'p> {
    /// Returns the policies that match a path in an area. Of several with the same rules, it returns
    /// only the first.
    async fn all(area: &Area, policies: &'p [Policy], values: &Values) -> Vec<Self> {
        let mut known = BTreeSet::new();
        let mut candidates = Vec::new();

        for source in policies {
            budget::spend(source.rules.len()).await;
            if !source.rules.iter().any(|rule| area.may_match(&rule.path)) {
                continue;
            }

            let filled = values.fill(source);
            let rules = filled.rules.iter().filter(|it| area.may_match(&it.path));
            let rules: BTreeSet<_> =
                rules.map(|it| (it.path.clone(), it.capabilities.denies())).collect();
            if !known.insert(rules.clone()) {
                continue;
            }

            let (mut denials, mut grants) = (Vec::new(), Vec::new());
            for rule in &filled.rules {
                let denies = rule.capabilities.denies();
                let has_copy =
                    area.copy(&rule.path).is_some_and(|it| rules.contains(&(it, denies)));
                let list = if denies { &mut denials } else { &mut grants };
                list.extend(Matcher::all(rule, area, has_copy));
            }
            candidates.push(Self { source, denials, grants });
        }
        candidates
    }

    /// Reports whether the policy has no grants, and a `deny` that may match a path before the change.
    fn only_denies_old_paths(&self) -> bool {
        self.denials.iter().any(Matcher::is_old)
            && self.source.rules.iter().all(|rule| rule.capabilities.denies())
    }
}
