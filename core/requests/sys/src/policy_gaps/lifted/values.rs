//! The values of templates with which policies are checked.

use std::collections::{BTreeMap, BTreeSet};

use policy::{Policy, TemplateOptions};

/// Stands for the entity of a token.
#[derive(Clone, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Values {
    /// Values by *marker*, such as `<identity.entity.name>`. Any other template gets its marker as its
    /// value, which stands for each value that no pattern names.
    Given(BTreeMap<String, String>),
    /// No template has a value, so a `deny` covers all paths with the text before its template.
    Missing,
}

impl Values {
    /// Returns the values of an entity that no pattern names, and for each rule the values with which
    /// it matches the segments of `path`.
    pub(super) fn fitting<'p>(
        policies: impl IntoIterator<Item = &'p Policy>,
        path: &str,
    ) -> BTreeSet<Self> {
        let unnamed = Self::Given(BTreeMap::new());

        let mut all = BTreeSet::new();
        for policy in policies.into_iter().filter(|policy| policy.templated) {
            let rules = unnamed.fill(policy).rules;
            all.extend(rules.iter().filter_map(|rule| fit(&rule.path, path)).map(Self::Given));
        }
        all.insert(unnamed);
        all
    }

    /// Returns a policy as it applies to the entity.
    pub(super) fn fill(&self, policy: &Policy) -> Policy {
        let Self::Given(values) = self else { return policy.clone() };
        if !policy.templated {
            return policy.clone();
        }

        let marker = |name: &str| Some(format!("<{}>", name.replace(['/', '*'], "_")));
        // If the markers are too large, the templates stay, and each `deny` covers even more paths.
        let Ok(mut filled) = policy.fill(&marker, TemplateOptions::default(), &mut 0) else {
            return policy.clone();
        };

        for rule in &mut filled.rules {
            for (marker, value) in values {
                rule.path = rule.path.replace(marker, value);
            }
        }
        filled
    }
}

/// Returns the values of the markers with which a pattern begins like a path. Several markers in one
/// segment get one value together.
fn fit(pattern: &str, path: &str) -> Option<BTreeMap<String, String>> {
    let mut values = BTreeMap::new();

    for (segment, wanted) in pattern.split('/').zip(path.split_terminator('/')) {
        let Some((start, end)) = segment.find('<').zip(segment.rfind('>')) else {
            if segment == "+" || segment == wanted {
                continue;
            }
            return segment.contains('*').then_some(values);
        };

        let rest = wanted.strip_prefix(segment.get(..start)?)?;
        let suffix = segment.get(end + 1..)?;
        let value = match suffix.split_once('*') {
            Some((literal, _)) => rest.rsplit_once(literal)?.0,
            None => rest.strip_suffix(suffix)?,
        };
        values.insert(segment.get(start..=end)?.to_owned(), value.to_owned());
    }
    Some(values)
}
