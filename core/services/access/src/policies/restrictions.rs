//! Finds the restrictions that a change of an alias, or a merge of entities, can lift.

use std::collections::BTreeSet;

use bytes::Bytes;
use identity::Restrictions;
use logical::{Error, Parse, PeekView, Result, View, keys_below, read_each};
use policy::Policy;
use sdk::Scanner;

use super::{FOLDER, key};
use crate::{Policies, PolicyRecord, json};

/// The restrictions of one stored policy. A view parses the policy again only after a change.
struct Summary {
    /// Whether the policy has a `deny` or a constraint.
    restricts: bool,
    /// The templates in its `deny` rules.
    templates: BTreeSet<String>,
}

impl Parse for Summary {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        let json::Cached(record) = json::Cached::<PolicyRecord>::parse(key, value)?;
        let Ok(policy) = Policy::parse(&record.name, &record.text) else {
            return Ok(Self { restricts: true, templates: BTreeSet::new() });
        };

        let mut templates = BTreeSet::new();
        for rule in policy.rules.iter().filter(|rule| rule.capabilities.denies()) {
            let mut scanner = Scanner::new(&rule.path);
            while let Ok(Some(found)) = scanner.placeholder() {
                templates.insert(found.name.to_owned());
            }
        }

        Ok(Self { restricts: policy.restricts(), templates })
    }
}

impl Policies {
    /// Returns the restrictions of all policies of a namespace. A damaged policy counts as restricting.
    pub async fn restrictions(view: &dyn View) -> Result<Restrictions> {
        let names = keys_below(view, FOLDER, usize::MAX).await?;
        let summaries = read_each(names, |name| async move {
            let view: &dyn View = &PeekView(view);
            let stored = Error::unless_damaged(view.get_parsed::<Summary>(&key(&name)).await)?;
            Ok(Some((name, stored.flatten())))
        });

        let mut all = Restrictions::default();
        for (name, summary) in summaries.await? {
            all.templates.extend(summary.iter().flat_map(|it| it.templates.iter().cloned()));
            if summary.is_none_or(|it| it.restricts) {
                all.policies.insert(name);
            }
        }
        Ok(all)
    }
}
