//! Advice on common mistakes, above all paths of KV version 2 without `data/`.

use jiff::Timestamp;
use logical::Data;
use mount::Mount;
use policy::{Acl, Capability, Spellings};

use crate::{
    explain::Target,
    help::type_name,
    permissions::{Permissions, Probe},
    policy_gaps::kv,
};

/// The first segments of the paths of KV version 2.
pub(crate) const KV_ENDPOINTS: [&str; 8] =
    ["config", "data", "delete", "destroy", "detailed-metadata", "metadata", "subkeys", "undelete"];

/// Returns the mount of a request if it has KV version 2 and the caller may know this.
fn versioned<'p>(
    permissions: &Permissions,
    target: &Target,
    probe: &'p Probe,
) -> Option<&'p Mount> {
    let mount = probe.mount.as_deref().filter(|mount| type_name(mount) == "kv-v2")?;
    permissions.acl.below(&target.prefix).grants_below(mount.path()).then_some(mount)
}

/// Returns advice if the path is probably not the one that clients request.
pub(super) fn for_path(permissions: &Permissions, target: &Target, probe: &Probe) -> Vec<String> {
    if probe.mount.is_none() && target.prefix.is_empty() && permissions.may_read("sys/mounts") {
        let text =
            "No mount has this path, so no request to it succeeds. Paths begin without /v1/.";
        return vec![text.to_owned()];
    }
    let Some(mount) = versioned(permissions, target, probe) else { return Vec::new() };
    let (rest, lists) = (probe.rest(), probe.operation.lists());
    let (first, below) = rest.split_once('/').unwrap_or((rest, ""));
    let secret = match first {
        "data" if lists => below,
        _ if KV_ENDPOINTS.contains(&first) => return Vec::new(),
        _ => rest,
    };
    let mount = format!("{}{}", target.prefix, mount.path());
    let meant = format!("{mount}{}/{secret}", if lists { "metadata" } else { "data" });
    vec![format!(
        "The mount {mount:?} has KV version 2, where this path leads to no secret. The kv commands \
         request {meant:?}: explain that path, and use it in policies."
    )]
}

/// Returns advice if a rule denies the data of a secret, but another path still changes the secret.
pub(super) fn partial_denial(
    permissions: &Permissions,
    target: &Target,
    probe: &Probe,
    acl: &Acl,
) -> Option<String> {
    let mount = versioned(permissions, target, probe)?.path();
    let secret = probe.rest().strip_prefix("data/")?;
    let open = format!("{}{}", target.prefix, kv::writable(acl, mount, secret)?);
    acl.denies(&format!("{mount}data/{secret}"), Capability::Read).then(|| {
        format!(
            "The policies still allow changes to this secret through {open:?}. Deny it under each \
             of {}.",
            kv::PREFIXES
        )
    })
}

/// Finds the rules that would match a path of KV version 2 if it had no segment such as `data`.
/// Returns the name of the policy and the advice for each. An allowed request needs no more grants.
pub(super) fn stray_rules(
    permissions: &Permissions,
    target: &Target,
    probe: &Probe,
    acl: &Acl,
    now: Timestamp,
) -> Vec<(String, String)> {
    let Some(mount) = versioned(permissions, target, probe) else { return Vec::new() };
    let found = probe.rest().split_once('/').filter(|(first, _)| KV_ENDPOINTS.contains(first));
    let Some((endpoint, secret)) = found else { return Vec::new() };
    let (parameters, spellings) = (Data::new(), Spellings::default());
    let (request, bare) = (probe.request(&parameters), format!("{}{secret}", mount.path()));
    let actual = acl.explain(&request, &spellings, now);
    let (is_refused, matching) = (actual.refusal.is_some(), &actual.rules);
    let mut stray =
        acl.explain(&policy::AccessRequest { path: &bare, ..request }, &spellings, now).rules;
    let is_denied = acl.denies(request.path, request.capability);
    stray.retain(|found| if found.rule.capabilities.denies() { !is_denied } else { is_refused });
    stray.retain(|found| !matching.iter().any(|other| std::ptr::eq(other.rule, found.rule)));
    let mount = format!("{}{}", target.prefix, mount.path());
    let advise = |found: &policy::MatchedRule<'_>| {
        let (policy, line, pattern) = (found.policy, found.rule.line, &found.rule.path);
        let meant = format!("{mount}{endpoint}/{}", pattern.strip_prefix(&mount)?);
        let remedy = match found.rule.capabilities.denies() {
            true => format!("Deny it under each of {}, as in {meant:?}", kv::PREFIXES),
            false => format!("For this request, write {meant:?}"),
        };
        let hint = format!(
            "Policy {policy:?}, line {line}, has the path {pattern:?}, but the mount has KV version \
             2. {remedy}."
        );
        Some((policy.to_owned(), hint))
    };
    stray.iter().filter_map(advise).collect()
}
