//! Request paths in audit entries. Tokens and accessors in them are hashed.
//!
//! The rules here match the text of a path instead of a property of its endpoint. Outdated and
//! mistyped paths have no endpoint, but their requests contain the same secrets.

use std::borrow::Cow;

use crate::entry::format::EntryFormat;

/// Path prefixes of endpoints that old clients call with a token in the path.
const TOKENS: &[&str] = &[
    "auth/token/lookup/",
    "auth/token/renew/",
    "auth/token/revoke/",
    "auth/token/revoke-orphan/",
    "sys/wrapping/lookup/",
    "sys/wrapping/rewrap/",
    "sys/wrapping/unwrap/",
];

/// Path prefixes of endpoints with a token accessor in the path.
const ACCESSORS: &[&str] =
    &["auth/token/lookup-accessor/", "auth/token/renew-accessor/", "auth/token/revoke-accessor/"];

/// Endpoints with a lease ID in the path. Only the last segment of the ID is random; the others are
/// the path that created the lease.
const LEASES: &[&str] = &["sys/leases/renew/", "sys/leases/revoke/", "sys/renew/", "sys/revoke/"];

/// Prefixes by which the audit log recognizes tokens in request paths.
const TOKEN_PREFIXES: &[&str] = &["s.", "b.", "r.", "hvs.", "hvb.", "hvr."];

/// Parameters of `sys/` and `auth/token/` that take secrets. A client may send digits as a number.
const SECRETS: &[&str] = &[
    "accessor",
    "id",
    "input",
    "key",
    "meta",
    "mfa_payload",
    "otp",
    "token",
    "unlock_key",
    "value",
];

/// Minimum length of a token's random part, in bytes.
const TOKEN_BYTES_MIN: usize = 20;

/// Part of a request path that audit entries must hash.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum SensitivePart<'p> {
    Secret(&'p str),
    Accessor(&'p str),
}

impl<'p> SensitivePart<'p> {
    pub(super) const fn text(self) -> &'p str {
        match self {
            Self::Secret(text) | Self::Accessor(text) => text,
        }
    }
}

/// An audited request path in three parts: the start, the secret or accessor to hide, and the rest.
type Split<'p> = (&'p str, SensitivePart<'p>, &'p str);

/// Reports whether any value at a path may be a secret of a client: wrapped data or a one-time code.
pub(super) fn has_client_secrets(path: &str) -> bool {
    path.starts_with("sys/wrapping/") || path.starts_with("sys/mfa/")
}

/// Returns two lists of an endpoint's parameters. The first ones name the paths on which it acts, and
/// are shown in plain text. The second ones may be secrets, so even their numbers are hashed.
pub(super) fn special_parameters(path: &str) -> (&'static [&'static str], &'static [&'static str]) {
    match path.trim_end_matches('/') {
        "sys/kv/copy" | "sys/kv/move" => (&["source", "destination"], &[]),
        "sys/storage/raft/snapshot-recover" => {
            (&["mount", "kv", "policy", "dry_run", "overwrite", "force", "reject_losses"], &[])
        }
        "sys/policies/explain" => (&[], &["parameters"]),
        _ => (&[], SECRETS),
    }
}

/// Finds the first part of a request path that must be hashed in the audit log.
pub(super) fn split(path: &str) -> Option<Split<'_>> {
    if path.starts_with("auth/token/") || path.starts_with("sys/") {
        // The path of a list request ends with a slash.
        let (named, slash) = path.split_at(path.trim_end_matches('/').len());
        if let Some((before, token)) = after(named, TOKENS) {
            return Some((before, SensitivePart::Secret(token), slash));
        }
        if let Some((before, accessor)) = after(named, ACCESSORS) {
            return Some((before, SensitivePart::Accessor(accessor), slash));
        }
        if after(named, LEASES).is_some() {
            let (before, random) = named.split_at(named.rfind('/')? + 1);
            return Some((before, SensitivePart::Secret(random), slash));
        }
    }
    // All tokens contain a dot, and few paths do.
    if !path.contains('.') {
        return None;
    }
    let mut start = 0;
    for segment in path.split('/') {
        let end = start + segment.len();
        if is_token(segment) {
            return Some((path.get(..start)?, SensitivePart::Secret(segment), path.get(end..)?));
        }
        start = end + 1;
    }
    None
}

/// Splits a path after the first of `endpoints` that matches.
fn after<'p>(path: &'p str, endpoints: &[&str]) -> Option<(&'p str, &'p str)> {
    let endpoint = endpoints.iter().find(|endpoint| path.starts_with(**endpoint))?;
    path.split_at_checked(endpoint.len()).filter(|(_, rest)| !rest.is_empty())
}

fn is_token(segment: &str) -> bool {
    let random = TOKEN_PREFIXES.iter().find_map(|prefix| segment.strip_prefix(prefix));
    random.is_some_and(|random| {
        random.len() >= TOKEN_BYTES_MIN
            && random.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
    })
}

impl EntryFormat {
    /// Returns the request path for an audit entry, with tokens and accessors hashed.
    pub(super) fn path<'p>(&self, path: &'p str) -> Cow<'p, str> {
        let mut out = String::new();
        let mut rest = path;
        while let Some((before, hidden, after)) = split(rest).filter(|_| !self.raw) {
            out.push_str(before);
            match hidden {
                SensitivePart::Accessor(accessor) if !self.hmac_accessor => out.push_str(accessor),
                hidden => out.push_str(&self.hash(hidden.text())),
            }
            rest = after;
        }
        if out.is_empty() { path.into() } else { (out + rest).into() }
    }
}

#[cfg(test)]
mod tests;
