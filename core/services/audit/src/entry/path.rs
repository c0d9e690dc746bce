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
#[derive(Clone, Copy)]
pub(super) struct Split<'p> {
    pub before: &'p str,
    pub hidden: SensitivePart<'p>,
    pub rest: &'p str,
}

/// The parameters of an endpoint that audit entries treat differently from the others.
pub(super) struct SpecialParameters {
    /// Parameters that name the paths on which the endpoint acts. They are shown in plain text.
    pub plain: &'static [&'static str],
    /// Parameters that may be secrets, so that even their numbers are hashed.
    pub hashed: &'static [&'static str],
}

/// Reports whether any value at a path may be a secret of a client: wrapped data or a one-time code.
pub(super) fn has_client_secrets(path: &str) -> bool {
    path.starts_with("sys/wrapping/") || path.starts_with("sys/mfa/")
}

/// Returns the parameters of the endpoint at a path that are always shown or always hashed.
pub(super) fn special_parameters(path: &str) -> SpecialParameters {
    match path.trim_end_matches('/') {
        "sys/kv/copy" | "sys/kv/move" => {
            SpecialParameters { plain: &["source", "destination"], hashed: &[] }
        }
        "sys/storage/raft/snapshot-recover" => SpecialParameters {
            plain: &[
                "mount",
                "kv",
                "policy",
                "dry_run",
                "overwrite",
                "force",
                "allow_unsaved",
                "reject_losses",
            ],
            hashed: &[],
        },
        "sys/policies/explain" => SpecialParameters { plain: &[], hashed: &["parameters"] },
        _ => SpecialParameters { plain: &[], hashed: SECRETS },
    }
}

/// Finds the first part of a request path that must be hashed in the audit log.
pub(super) fn split(path: &str) -> Option<Split<'_>> {
    split_at_endpoint(path).or_else(|| split_at_token(path))
}

/// Finds the secret or the accessor in the path of an endpoint that takes one there.
fn split_at_endpoint(path: &str) -> Option<Split<'_>> {
    if !path.starts_with("auth/token/") && !path.starts_with("sys/") {
        return None;
    }

    // The path of a list request ends with a slash.
    let (named, slash) = path.split_at(path.trim_end_matches('/').len());

    if let Some((before, token)) = split_after_endpoint(named, TOKENS) {
        return Some(Split { before, hidden: SensitivePart::Secret(token), rest: slash });
    }
    if let Some((before, accessor)) = split_after_endpoint(named, ACCESSORS) {
        return Some(Split { before, hidden: SensitivePart::Accessor(accessor), rest: slash });
    }
    if split_after_endpoint(named, LEASES).is_some() {
        let (before, random) = named.split_at(named.rfind('/')? + 1);
        return Some(Split { before, hidden: SensitivePart::Secret(random), rest: slash });
    }
    None
}

/// Finds the first segment of any path that looks like a token.
fn split_at_token(path: &str) -> Option<Split<'_>> {
    // All tokens contain a dot, and few paths do.
    if !path.contains('.') {
        return None;
    }

    let mut start = 0;
    for segment in path.split('/') {
        let end = start + segment.len();
        if is_token(segment) {
            let hidden = SensitivePart::Secret(segment);
            return Some(Split { before: path.get(..start)?, hidden, rest: path.get(end..)? });
        }
        start = end + 1;
    }
    None
}

/// Splits a path after the first of `endpoints` that matches.
fn split_after_endpoint<'p>(path: &'p str, endpoints: &[&str]) -> Option<(&'p str, &'p str)> {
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
        if self.raw {
            return path.into();
        }

        let mut out = String::new();
        let mut rest = path;
        while let Some(found) = split(rest) {
            out.push_str(found.before);
            match found.hidden {
                SensitivePart::Accessor(accessor) if !self.hmac_accessor => out.push_str(accessor),
                hidden => out.push_str(&self.hash(hidden.text())),
            }
            rest = found.rest;
        }

        if out.is_empty() { path.into() } else { (out + rest).into() }
    }
}

#[cfg(test)]
mod tests;
