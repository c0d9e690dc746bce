//! An index of grants, so that a `deny` is compared only with those that may match its names.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use super::examples::{Matcher, RuleMatcher};

/// Matchers of grants, by their [`Matcher::literal_start`].
#[derive(Default)]
pub(super) struct Grants<'m>(BTreeMap<String, Vec<RuleMatcher<'m>>>);

impl<'m> Grants<'m> {
    /// Adds the grants of the policy with this index.
    pub(super) fn add(&mut self, policy: usize, grants: &'m [Matcher]) {
        for grant in grants {
            self.0.entry(grant.literal_start()).or_default().push((Some(policy), grant));
        }
    }

    /// Returns the grants that may match a name which one of the `denials` matches at the old path.
    pub(super) fn near(&self, denials: &[Matcher]) -> Vec<RuleMatcher<'m>> {
        let starts: BTreeSet<_> =
            denials.iter().filter(|it| it.is_old()).map(Matcher::literal_start).collect();

        let mut found = BTreeMap::new();
        for start in &starts {
            let shorter = start.char_indices().filter_map(|(end, _)| start.get(..end));
            found.extend(shorter.filter_map(|it| self.0.get_key_value(it)));

            let later = self.0.range::<str, _>((Bound::Included(start.as_str()), Bound::Unbounded));
            found.extend(later.take_while(|(it, _)| it.starts_with(start.as_str())));
        }
        found.into_values().flatten().copied().collect()
    }
}
