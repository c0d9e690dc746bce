//! Certificate policies (RFC 5280, section 6.1). They matter only if a certificate requires one.
//!
//! The RFC builds a tree of valid policies, which can grow exponentially. Our callers accept any
//! policy, so this module keeps only the last level of that tree, as a set.

use std::collections::BTreeSet;

use crate::{
    Certificate,
    der::{PLAIN_0, count, fields, identifier, items, optional},
    oid,
};

/// The identifier `anyPolicy` (2.5.29.32.0).
const ANY_POLICY: &[u8] = &[0x55, 0x1d, 32, 0];

/// Identifiers of policies.
type PolicySet<'a> = BTreeSet<&'a [u8]>;

/// Reports whether a path has a common policy, or needs none. The path starts with the peer's
/// certificate, and lacks the trusted one.
pub(crate) fn are_met(path: &[&Certificate]) -> bool {
    let mut counters = Counters::UNLIMITED;
    // The policies with which the next certificate can continue the path.
    let mut expected = PolicySet::from([ANY_POLICY]);

    // The RFC processes a path from the trusted end down to the peer.
    for (depth, certificate) in path.iter().enumerate().rev() {
        let is_peer = depth == 0;
        let is_counted = is_peer || !certificate.is_self_issued();

        let mut asserted =
            certificate.extension(oid::POLICIES).and_then(identifiers).unwrap_or_default();
        if is_counted && counters.until_no_any == 0 {
            asserted.remove(ANY_POLICY);
        }
        let valid = valid_policies(asserted, expected);
        expected = if is_peer { valid } else { apply_mappings(certificate, &valid, &counters) };

        if is_counted {
            counters.count_down();
        }
        counters.apply_limits(certificate);
    }

    counters.until_required > 0 || !expected.is_empty()
}

/// Returns the policies that are both asserted and expected. `anyPolicy` on one side matches each
/// policy of the other side.
fn valid_policies<'a>(mut asserted: PolicySet<'a>, mut expected: PolicySet<'a>) -> PolicySet<'a> {
    let asserts_any = asserted.remove(ANY_POLICY);
    asserted.retain(|policy| expected.contains(policy) || expected.contains(ANY_POLICY));
    if asserts_any {
        asserted.append(&mut expected);
    }
    asserted
}

/// Returns the valid policies as the certificate below an authority must name them. If mappings are
/// inhibited, a mapped policy is only removed.
fn apply_mappings<'a>(
    authority: &'a Certificate,
    valid: &PolicySet<'a>,
    counters: &Counters,
) -> PolicySet<'a> {
    let pairs = authority.extension(oid::POLICY_MAPPINGS).and_then(mappings).unwrap_or_default();

    // All removals come first, because one mapping may lead to the source of another.
    let mut expected = valid.clone();
    for [from, _] in &pairs {
        expected.remove(from);
    }
    if counters.until_no_mapping == 0 {
        return expected;
    }

    for [from, to] in pairs {
        if valid.contains(from) || valid.contains(ANY_POLICY) {
            expected.insert(to);
        }
    }
    expected
}

/// For each restriction, the number of certificates that may follow before it starts.
struct Counters {
    /// The RFC's `explicit_policy`.
    until_required: usize,
    /// The RFC's `policy_mapping`.
    until_no_mapping: usize,
    /// The RFC's `inhibit_anyPolicy`.
    until_no_any: usize,
}

impl Counters {
    const UNLIMITED: Self =
        Self { until_required: usize::MAX, until_no_mapping: usize::MAX, until_no_any: usize::MAX };

    fn count_down(&mut self) {
        self.until_required = self.until_required.saturating_sub(1);
        self.until_no_mapping = self.until_no_mapping.saturating_sub(1);
        self.until_no_any = self.until_no_any.saturating_sub(1);
    }

    /// Lowers the counters to the limits that a certificate sets.
    fn apply_limits(&mut self, certificate: &Certificate) {
        let limits = certificate.extension(oid::POLICY_CONSTRAINTS).and_then(constraints);
        let [required, no_mapping] = limits.unwrap_or_default();
        let no_any = certificate.extension(oid::INHIBIT_ANY_POLICY).and_then(count);

        self.until_required = self.until_required.min(required.unwrap_or(usize::MAX));
        self.until_no_mapping = self.until_no_mapping.min(no_mapping.unwrap_or(usize::MAX));
        self.until_no_any = self.until_no_any.min(no_any.unwrap_or(usize::MAX));
    }
}

/// Parses the extension `certificatePolicies`.
pub(crate) fn identifiers(value: &[u8]) -> Option<BTreeSet<&[u8]>> {
    items(value)?.into_iter().map(|policy| identifier(items(policy)?.first()?)).collect()
}

/// Parses the extension `policyMappings` into pairs of the issuer's and the subject's policy.
pub(crate) fn mappings(value: &[u8]) -> Option<Vec<[&[u8]; 2]>> {
    let pair = |mapping| {
        let [from, to] = items(mapping)?.try_into().ok()?;
        Some([identifier(from)?, identifier(to)?]).filter(|pair| !pair.contains(&ANY_POLICY))
    };
    items(value)?.into_iter().map(pair).collect()
}

/// Parses the extension `policyConstraints` into `requireExplicitPolicy` and `inhibitPolicyMapping`.
pub(crate) fn constraints(value: &[u8]) -> Option<[Option<usize>; 2]> {
    let [required, no_mapping] = fields([PLAIN_0, PLAIN_0 + 1], value)?;
    Some([optional(required, count)?, optional(no_mapping, count)?])
}
