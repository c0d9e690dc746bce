//! Lists the `deny` rules that hold here, but lose to a grant under Vault's precedence.

use std::{collections::BTreeSet, sync::Arc};

use jiff::Timestamp;

use crate::{
    Capability, Policy, Rule, TemplateOptions,
    acl::{
        deny_pattern::has_inner_star,
        kv::split_mount,
        overlap::common_path,
        pattern::{begin_alike, has_wildcard_segment},
        rules::{Rules, RulesBuilder},
    },
    kv_path::{ApiPath, ENDPOINTS},
};

/// Maximum number of steps in one search, which takes a few seconds.
const WORK_MAX: usize = 20_000_000;

/// The value of each template in an example.
const TEMPLATE_VALUE: &str = "example";

/// A `deny` that refuses a request which a grant allows in Vault.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct OverridingDenial {
    /// Name of the policy that has the `deny`.
    pub policy: String,
    /// Pattern of the `deny`, as it was written.
    pub pattern: String,
    /// Name of the policy that has the grant.
    pub grant_policy: String,
    /// Pattern of the grant, as it was written.
    pub grant_pattern: String,
    /// An API path on which Vault applies the grant, and this server applies the `deny`.
    pub path: String,
}

/// The result of [`overriding_denials`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct OverridingDenials {
    /// One entry for each pair of a `deny` and a grant, in sorted order.
    pub found: Vec<OverridingDenial>,
    /// Whether the search has compared all rules before it reached its limit.
    pub is_complete: bool,
}

/// A rule, with [`TEMPLATE_VALUE`] in place of its templates.
struct ExampleRule<'p> {
    /// Index of the rule's policy.
    owner: usize,
    policy: &'p str,
    written: &'p str,
    rule: Rule,
}

struct Search<'p> {
    /// The rules of all policies, in the order of their policies.
    rules: &'p [ExampleRule<'p>],
    kv_mounts: &'p [String],
    now: Timestamp,
    /// Number of steps that are left.
    work: usize,
}

/// Compares each `deny` with each grant, as if a token had the policies of both and no others.
///
/// `kv_mounts` are the mounts of KV version 2 as the policies name them, each with a final slash.
/// The search does not follow the twins of other endpoints.
pub fn overriding_denials(policies: &[Arc<Policy>], kv_mounts: &[String]) -> OverridingDenials {
    let rules: Vec<_> = policies.iter().enumerate().flat_map(ExampleRule::all_of).collect();
    let (denials, grants): (Vec<_>, Vec<_>) =
        rules.iter().partition(|it| it.rule.capabilities.denies());

    let mut search = Search { rules: &rules, kv_mounts, now: Timestamp::now(), work: WORK_MAX };
    let mut found = BTreeSet::new();
    for deny in denials {
        let covered = search.covered_patterns(&deny.rule.path);
        if covered.is_empty() {
            continue;
        }

        for grant in &grants {
            if search.work == 0 {
                break;
            }
            found.extend(search.example(deny, &covered, grant).map(|path| OverridingDenial {
                policy: deny.policy.to_owned(),
                pattern: deny.written.to_owned(),
                grant_policy: grant.policy.to_owned(),
                grant_pattern: grant.written.to_owned(),
                path,
            }));
        }
    }

    OverridingDenials { found: found.into_iter().collect(), is_complete: search.work > 0 }
}

impl<'p> ExampleRule<'p> {
    fn all_of((owner, policy): (usize, &'p Arc<Policy>)) -> impl Iterator<Item = Self> {
        policy.rules.iter().filter_map(move |written| {
            let value = |_: &str| Some(TEMPLATE_VALUE.to_owned());
            let filled =
                crate::template::fill(&written.path, &value, TemplateOptions::default(), &mut 0);
            let rule = Rule { path: filled.ok()??.path, ..written.clone() };
            Some(Self { owner, policy: &policy.name, written: &written.path, rule })
        })
    }
}

impl Search<'_> {
    /// Returns the patterns of the paths on which a `deny` may hold although Vault ignores it.
    fn covered_patterns(&mut self, deny: &str) -> Vec<String> {
        self.work = self.work.saturating_sub(self.kv_mounts.len());

        let mut covered = Vec::new();
        for mount in self.kv_mounts.iter().filter(|mount| begin_alike(deny, mount)) {
            let rest = split_mount(deny, mount.matches('/').count()).map(|(_, rest)| rest);
            let after_route = rest.and_then(|rest| rest.split_once('/')).map(|(_, rest)| rest);
            // A `*` may stand for the mount, the route or both.
            let from_star = deny.find('*').and_then(|star| deny.get(star..));
            let from_star = from_star.filter(|_| after_route.is_none() || has_inner_star(deny));

            for secrets in [after_route, rest, from_star].into_iter().flatten() {
                covered.extend(ENDPOINTS.map(|route| format!("{mount}{route}/{secrets}")));
            }
        }

        if has_wildcard_segment(deny) || has_inner_star(deny) {
            covered.push(deny.to_owned());
        }
        covered
    }

    /// Returns a path on which a `deny` overrides a grant.
    fn example(
        &mut self,
        deny: &ExampleRule<'_>,
        covered: &[String],
        grant: &ExampleRule<'_>,
    ) -> Option<String> {
        self.work = self.work.saturating_sub(1);

        let mut table = None;
        for pattern in covered.iter().filter(|pattern| begin_alike(pattern, &grant.rule.path)) {
            let Some(path) = common_path(pattern, &grant.rule.path, &mut self.work) else {
                continue;
            };

            let table = table.get_or_insert_with(|| self.compile(deny.owner, grant.owner));
            let mut capabilities = grant.rule.capabilities.iter();
            if capabilities.any(|it| self.overrides(table, &deny.rule, &grant.rule, &path, it)) {
                return Some(path);
            }
        }
        None
    }

    /// Compiles the policies with these two indexes.
    fn compile(&mut self, one: usize, other: usize) -> Rules {
        let mut builder = RulesBuilder::default();

        for owner in BTreeSet::from([one, other]) {
            let first = self.rules.partition_point(|it| it.owner < owner);
            for found in self.rules.iter().skip(first).take_while(|it| it.owner == owner) {
                self.work = self.work.saturating_sub(found.rule.path.len());
                builder.add(found.policy, &found.rule, self.now);
            }
        }
        builder.finish()
    }

    /// Reports whether `grant` allows a request in Vault, and `deny` refuses it here.
    fn overrides(
        &self,
        table: &Rules,
        deny: &Rule,
        grant: &Rule,
        path: &str,
        capability: Capability,
    ) -> bool {
        let ranked = table.find_ranked(path, capability);
        if !ranked.is_some_and(|rule| *rule.pattern == *grant.path && rule.allows(capability)) {
            return false;
        }

        let mut denials = table.wildcard_denials(path, capability, |_| false);
        if let Some(mount) = self.kv_mounts.iter().find(|mount| path.starts_with(mount.as_str())) {
            // These routes serve only updates, so another capability allows nothing in Vault.
            let api = path.strip_prefix(mount.as_str()).and_then(ApiPath::parse);
            if api.is_some_and(|api| api.only_changes()) && capability != Capability::Update {
                return false;
            }

            let of_secret = table.secret_denials(path, capability, mount.matches('/').count());
            denials.extend(of_secret.iter().map(|denial| denial.rule));
        }
        denials.iter().any(|rule| *rule.pattern == *deny.path)
    }
}
