//! Finds the paths that a policy rule does not cover, although its author probably expects it to.
//!
//! The checks derive example paths from the patterns of rules. They then ask a real access control
//! list whether it allows these paths. `lifted.rs` rejects a change, so it examines everything. The
//! other checks only warn, and stop at their limits.

pub(crate) mod denials;
pub(crate) mod grants;
pub(crate) mod kv;
mod lifted;
pub(crate) mod mount_change;

use std::{sync::Arc, time::Duration};

use access::PolicyRecord;
use jiff::Timestamp;
use policy::{Acl, Policy, TemplateOptions};

/// The text that stands for a wildcard or a template in an example path.
const EXAMPLE: &str = "example";
/// Time after which a check reports what it has found so far.
const TIME_MAX: Duration = Duration::from_secs(2);
/// Length of the longest pattern that is checked. Each pair of rules copies its patterns.
const PATTERN_BYTES_MAX: usize = 512;
/// Size of the largest policy that is checked.
const POLICY_BYTES_MAX: usize = 128 << 10;

/// A policy and its own access control list.
struct Compiled {
    policy: Arc<Policy>,
    acl: Acl,
}

/// Compiles the unexpired rules of a policy, with examples for its templates. Returns `None` if the
/// policy cannot be checked.
fn compile(record: &PolicyRecord, now: Timestamp) -> Option<Compiled> {
    if record.text.len() > POLICY_BYTES_MAX {
        return None;
    }

    let parsed = Policy::parse(&record.name, &record.text).ok()?;
    let mut filled =
        parsed.fill(&|_| Some(EXAMPLE.to_owned()), TemplateOptions::default(), &mut 0).ok()?;
    filled.rules.retain(|rule| rule.expiration.is_none_or(|end| end > now));

    let policy = Arc::new(filled);
    let acl = Acl::at(std::slice::from_ref(&policy), now);
    Some(Compiled { policy, acl })
}

/// Returns the pattern of the paths that match both patterns, or `None` if no path does.
fn overlap(mut one: &str, mut other: &str) -> Option<String> {
    let mut common = String::new();
    loop {
        if let Some(rest) = within_glob(one, other).or_else(|| within_glob(other, one)) {
            return Some(common + &rest);
        }

        let (one_segment, one_rest) = split_first_segment(one);
        let (other_segment, other_rest) = split_first_segment(other);
        common.push_str(match (one_segment, other_segment) {
            ("+", segment) | (segment, "+") => segment,
            (first, second) if first == second => first,
            _ => return None,
        });

        if one_rest.is_none() && other_rest.is_none() {
            return Some(common);
        }
        // No path matches both patterns if only one of them ends here.
        one = one_rest?;
        other = other_rest?;
        common.push('/');
    }
}

/// Returns the first segment of a pattern, and the text after its slash, if it has one.
fn split_first_segment(pattern: &str) -> (&str, Option<&str>) {
    match pattern.split_once('/') {
        Some((segment, rest)) => (segment, Some(rest)),
        None => (pattern, None),
    }
}

/// Returns the part of `pattern` that `glob` also matches, if `glob` is a last segment such as
/// `app*`. A `+` segment becomes the literal `appexample`, because no pattern means "one segment
/// that begins with `app`".
fn within_glob(glob: &str, pattern: &str) -> Option<String> {
    let start = glob.strip_suffix('*').filter(|start| !start.contains('/'))?;
    if pattern.starts_with(start) {
        return Some(pattern.to_owned());
    }
    let rest = pattern.strip_prefix('+').filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
    Some(format!("{start}{EXAMPLE}{rest}"))
}

/// Returns a path that matches a pattern.
fn example(pattern: &str) -> String {
    let text = pattern.strip_suffix('*').unwrap_or(pattern);
    let end = if pattern.ends_with('*') { EXAMPLE } else { "" };
    let segments: Vec<_> = text.split('/').map(|it| if it == "+" { EXAMPLE } else { it }).collect();
    segments.join("/") + end
}
