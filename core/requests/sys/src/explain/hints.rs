//! Advice on common mistakes, above all paths of KV version 2 without `data/`.

use jiff::Timestamp;
use logical::Data;
use policy::{
    AccessRequest, Acl, MatchedRule, Refusal, Spellings,
    kv_path::{self, ApiPath},
};

use crate::{
    explain::Target,
    permissions::{Permissions, Probe},
    policy_gaps::kv::VersionedPath,
};

/// A rule for a KV version 2 secret that lacks a segment such as `data`. For example, it names
/// `secret/app`, but clients request `secret/data/app`.
pub(super) struct StrayRule {
    /// Name of the rule's policy.
    pub(super) policy: String,
    pub(super) hint: String,
}

/// Returns the path that the `kv` commands request, if the probe's path leads to no secret.
pub(super) fn suggested_path(
    permissions: &Permissions,
    target: &Target,
    probe: &Probe,
) -> Option<String> {
    let path = VersionedPath::of_probe(permissions, &target.prefix, probe)?;
    let is_list = probe.operation.lists();

    if kv_path::lacks_endpoint(&path.rest) {
        let is_folder = is_list || path.rest.ends_with('/');
        return Some(path.at(if is_folder { "metadata" } else { "data" }));
    }

    let folder = path.rest.strip_prefix("data/").filter(|_| is_list)?;
    Some(format!("{}metadata/{folder}", path.mount))
}

/// Returns advice if the path is probably not the one that clients request.
pub(super) fn for_path(permissions: &Permissions, target: &Target, probe: &Probe) -> Vec<String> {
    if probe.mount.is_none() && target.prefix.is_empty() && permissions.may_read("sys/mounts") {
        let text =
            "No mount has this path, so no request to it succeeds. Paths begin without /v1/.";
        return vec![text.to_owned()];
    }

    let Some(meant) = suggested_path(permissions, target, probe) else { return Vec::new() };
    let Some(mount) = &probe.mount else { return Vec::new() };

    let mount = format!("{}{}", target.prefix, mount.path());
    vec![format!(
        "The mount {mount:?} has KV version 2, where this path leads to no secret. The kv commands \
         request {meant:?}: explain that path, and use it in policies."
    )]
}

/// Finds the rules that would change the decision if the path had no segment such as `data`.
pub(super) fn stray_rules(
    permissions: &Permissions,
    target: &Target,
    probe: &Probe,
    acl: &Acl,
    now: Timestamp,
) -> Vec<StrayRule> {
    let Some(path) = VersionedPath::of_probe(permissions, &target.prefix, probe) else {
        return Vec::new();
    };
    let Some(ApiPath { endpoint, secret }) = ApiPath::parse(&path.rest) else { return Vec::new() };

    let parameters = Data::new();
    let request = probe.request(&parameters);
    let actual = acl.explain(&request, &probe.spellings(&parameters), now);

    let mount = path.mount.strip_prefix(&target.prefix).unwrap_or_default();
    let bare_path = format!("{mount}{secret}");
    let bare_request = AccessRequest { path: &bare_path, ..request };
    let mut stray = acl.explain(&bare_request, &Spellings::default(), now).rules;

    // A stray rule matters only if it would change the result: a denial for a request that is not
    // denied, or a grant for a request that is refused.
    let is_denied = actual.refusal == Some(Refusal::Denied);
    let is_refused = actual.refusal.is_some();
    stray.retain(|found| if found.rule.capabilities.denies() { !is_denied } else { is_refused });
    stray.retain(|found| !actual.rules.iter().any(|other| std::ptr::eq(other.rule, found.rule)));

    stray.iter().filter_map(|found| StrayRule::new(found, &path.mount, endpoint)).collect()
}

impl StrayRule {
    /// Advises to add `endpoint` to a rule. Returns `None` unless its pattern begins with `mount`.
    fn new(found: &MatchedRule<'_>, mount: &str, endpoint: &str) -> Option<Self> {
        let pattern = &found.rule.path;
        let secrets = pattern.strip_prefix(mount)?;
        // Such a `deny` needs no endpoint.
        if found.rule.capabilities.denies() && kv_path::names_secret(secrets) {
            return None;
        }

        let meant = format!("{mount}{endpoint}/{secrets}");
        let policy = found.policy;
        let line = found.rule.line;
        let hint = format!(
            "Policy {policy:?}, line {line}, has the path {pattern:?}, but the mount has KV version \
             2. For this request, write {meant:?}."
        );
        Some(Self { policy: policy.to_owned(), hint })
    }
}
