//! Lists the `deny` rules that hold here, although a grant wins against them in the source.

use std::{collections::BTreeMap, rc::Rc, sync::Arc};

use policy::{OverridingDenial, Policy};

use crate::{part::Part, shown, tables::Tenant};

const OVERRIDING: &str = "These deny rules now win against a grant that won in the source. This \
                          affects each token that has both policies.";
const INCOMPLETE: &str = "These policies have too many rules to compare them all, so further deny \
                          rules may now win. Check paths with \"strongroom policy explain -who\".";

/// Adds the denials of a namespace's `policies` to the report. `part` is the `sys/` of that namespace.
pub(super) fn report(part: &Part<'_>, policies: &[Arc<Policy>], tenants: &[Rc<Tenant<'_>>]) {
    let result = policy::overriding_denials(policies, &kv_mounts(part, tenants));

    let mut by_denial = BTreeMap::<_, Vec<_>>::new();
    for found in &result.found {
        by_denial.entry((&found.policy, &found.pattern)).or_default().push(found);
    }

    let folder = format!("{}policies/acl/", part.path);
    let mut report = part.run.report();
    for (first, others) in by_denial.values().filter_map(|grants| grants.split_first()) {
        report.add_denial(OVERRIDING, describe(&folder, first, others.len()));
    }
    if !result.is_complete {
        report.add_denial(INCOMPLETE, shown(&folder));
    }
}

fn describe(folder: &str, found: &OverridingDenial, other_grants: usize) -> String {
    let policy = shown(&format!("{folder}{}", found.policy));
    let [pattern, grant, grant_policy, path] =
        [&found.pattern, &found.grant_pattern, &found.grant_policy, &found.path]
            .map(|it| shown(it));
    let more = match other_grants {
        0 => String::new(),
        count => format!(", and against {count} more"),
    };

    format!("{policy}: \"{pattern}\" wins against \"{grant}\" of {grant_policy} at {path}{more}")
}

/// Returns the mounts of KV version 2 in a namespace and its descendants, as its policies name them.
fn kv_mounts(part: &Part<'_>, tenants: &[Rc<Tenant<'_>>]) -> Vec<String> {
    let mounts = tenants.iter().flat_map(|tenant| tenant.moved_mounts());
    mounts
        .filter(|it| it.record.kind == engine_kv::kv::TYPE && it.record.option("version") == "2")
        .filter_map(|it| it.part.path.strip_prefix(&*part.namespace.path))
        .map(str::to_owned)
        .collect()
}
