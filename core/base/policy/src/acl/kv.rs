//! Applies a `deny` for a secret of KV version 2 to the other routes of that secret.
//!
//! - A `deny` in the spelling of the `kv` commands, such as `secret/prod/*`, covers all routes. It
//!   yields to a grant for strictly fewer secrets, such as `secret/data/prod/public`.
//! - A `deny` on `secret/data/X` covers the requests that change or destroy X. It yields to an
//!   *explicit* grant, which names the requested route and no secret outside the `deny`.
//!
//! These paths are no [twins](crate::Twin), because they depend on the operation and on the form of
//! the `deny`, and because quotas must not follow them.

use std::cell::LazyCell;

use crate::{
    Acl, Capability, Refusal, Spellings,
    acl::{
        Table, denials::yields_to, deny_pattern::DenyPattern, permissions::Permissions,
        rules::Rules, spellings::Reading,
    },
    kv_path::{self, ApiPath},
};

/// A `deny` that holds for a request, with the path of the secret that it matches.
pub(super) struct SecretDenial<'r> {
    pub(super) path: String,
    pub(super) rule: &'r Permissions,
}

/// A request to a route of a secret.
struct SecretRequest<'a> {
    /// The whole path, as the rules name it.
    path: &'a str,
    /// The path of the mount, with a final slash.
    mount: &'a str,
    /// Number of segments in `mount`.
    depth: usize,
    api: ApiPath<'a>,
    capability: Capability,
    rules: &'a Rules,
}

impl Acl {
    /// Fails if a `deny` for another path of a KV secret holds for a request. Before that, passes the
    /// denied path to `report_refusal`.
    pub(super) fn check_secret(
        &self,
        path: &str,
        capability: Capability,
        spellings: &Spellings,
        mut report_refusal: impl FnMut(Reading<'_>),
    ) -> Result<(), Refusal> {
        let (Table::Rules(rules), Some(depth)) = (&*self.table, spellings.kv_routes_after) else {
            return Ok(());
        };
        if !rules.has_denials {
            return Ok(());
        }

        let depth = depth + self.namespace_depth();
        let requested = self.full_path(path);
        let denials = rules.secret_denials(&requested, capability, depth);
        let Some(SecretDenial { path, rule }) = denials.first() else { return Ok(()) };

        // A `deny` for the requested path itself is the better explanation.
        let own = rules.find_ranked(&requested, capability).filter(|own| own.set.denies());
        let (path, rule) = own.map_or((path.as_str(), *rule), |own| (&*requested, own));

        report_refusal(Reading { rules, path, folded_after: None, denial: Some(rule) });
        Err(Refusal::Denied)
    }
}

impl Rules {
    /// Returns each `deny` for another path of a secret that holds for a request. `depth` is the
    /// number of segments before the route.
    pub(super) fn secret_denials(
        &self,
        path: &str,
        capability: Capability,
        depth: usize,
    ) -> Vec<SecretDenial<'_>> {
        let path = path.trim_start_matches('/');
        let Some((mount, rest)) = split_mount(path, depth) else { return Vec::new() };
        let Some(api) = ApiPath::parse(rest) else { return Vec::new() };

        let request = SecretRequest { path, mount, depth, api, capability, rules: self };
        let mut found = Vec::new();
        if self.layers().any(|layer| layer.secret_depths.contains(&depth)) {
            found = self.denials_without_route(&request);
        }
        if api.changes_secret(capability) {
            found.extend(self.denials_of_data(&request));
        }
        found
    }

    /// Returns the `deny` rules that name the secret as the `kv` commands do.
    fn denials_without_route(&self, request: &SecretRequest<'_>) -> Vec<SecretDenial<'_>> {
        let grant = LazyCell::new(|| request.grant_at(&[request.api.endpoint, "+"], ""));
        let is_exempt = |deny: &DenyPattern| {
            !names_secret_at(deny.text(), request.depth)
                || grant.as_deref().is_some_and(|grant| deny.strictly_contains(grant))
        };

        // A `deny` for `a` also covers the folder `a/`, unless a rule names exactly that folder.
        let path = [request.mount, request.api.secret].concat();
        let names_folder = || request.grant().is_some_and(|grant| grant.ends_with('/'));
        let bare = path.strip_suffix('/').filter(|_| !names_folder());

        let spellings = [path.as_str()].into_iter().chain(bare);
        spellings.flat_map(|path| self.denials_at(path, is_exempt)).collect()
    }

    /// Returns the `deny` rules for the data of the secret.
    fn denials_of_data(&self, request: &SecretRequest<'_>) -> Vec<SecretDenial<'_>> {
        let path = format!("{}data/{}", request.mount, request.api.secret);
        let ranked = self.lookup(&path);
        let explicit = request.grant_at(&[request.api.endpoint], "data/");

        self.denials_at(&path, |deny| {
            // A `deny` that also matches the requested path is judged there.
            deny.matches(request.path)
                || yields_to(deny, ranked)
                || explicit.as_ref().is_some_and(|grant| deny.contains(grant))
        })
    }

    fn denials_at(
        &self,
        path: &str,
        is_exempt: impl Fn(&DenyPattern) -> bool,
    ) -> Vec<SecretDenial<'_>> {
        let rules = self.matching_denials(path, is_exempt).into_iter();
        rules.map(|rule| SecretDenial { path: path.to_owned(), rule }).collect()
    }
}

impl SecretRequest<'_> {
    /// Returns the pattern of the grant that wins on the path. Most requests match no `deny`, and
    /// save this lookup.
    fn grant(&self) -> Option<&str> {
        let ranked = self.rules.find_ranked(self.path, self.capability);
        ranked.filter(|rule| !rule.set.denies()).map(|rule| &*rule.pattern)
    }

    /// Returns the pattern of the grant with `replacement` in place of its route and the slash after
    /// it. Returns `None` unless the pattern has one of the `routes` there.
    fn grant_at(&self, routes: &[&str], replacement: &str) -> Option<String> {
        let (mount, rest) = split_mount(self.grant()?, self.depth)?;
        // `metadata*` names the route as `metadata/*` does.
        let (route, secrets) =
            rest.split_once('/').or_else(|| Some((rest.strip_suffix('*')?, "*")))?;

        routes.contains(&route).then(|| format!("{mount}{replacement}{secrets}"))
    }
}

/// Returns each depth of a mount at which a pattern would name a secret as the `kv` commands do.
pub(super) fn secret_depths(pattern: &str) -> impl Iterator<Item = usize> {
    let start = pattern.split('*').next().unwrap_or_default();
    let rests = start.match_indices('/').filter_map(|(slash, _)| pattern.get(slash + 1..));
    (1..).zip(rests).filter(|(_, rest)| kv_path::names_secret(rest)).map(|(depth, _)| depth)
}

fn names_secret_at(pattern: &str, depth: usize) -> bool {
    secret_depths(pattern).any(|found| found == depth)
}

/// Splits a path or a pattern after `depth` segments and their slashes.
pub(super) fn split_mount(path: &str, depth: usize) -> Option<(&str, &str)> {
    let (slash, _) = path.match_indices('/').nth(depth.checked_sub(1)?)?;
    path.split_at_checked(slash + 1)
}
