//! The comparison of verified claims with a role, and the user whom they describe.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use jose::Claims;
use sdk::{Alias, Error, LoginLimit, NAME_BYTES_MAX, Result, SignedSeconds, Subject, glob};
use serde_json::Value;

use crate::{
    config::Config,
    lookup::{find, items},
    roles::Rules,
};

/// Default of `clock_skew_leeway`, in seconds.
const DEFAULT_CLOCK_SKEW: i64 = 60;
/// Default of `expiration_leeway` and `not_before_leeway`, in seconds.
const DEFAULT_LIFETIME: i64 = 150;
/// Maximum number of groups of a user.
pub(crate) const GROUPS_MAX: usize = 10_000;

/// Checks the standard claims: issuer, subject, audience and times.
pub(crate) fn check_standard(
    claims: &Claims,
    config: &Config,
    rules: &Rules,
    now: Timestamp,
) -> Result<()> {
    let differs = |name: &str, bound: &str| !bound.is_empty() && claims.text(name) != Some(bound);
    let bound = rules.bound_audiences.as_deref().unwrap_or_default();
    let given = claims.audiences();

    let text = if differs("iss", &config.bound_issuer) {
        "invalid issuer (iss) claim"
    } else if differs("sub", &rules.bound_subject) {
        "invalid subject (sub) claim"
    } else if !bound.is_empty() && !bound.iter().any(|name| given.contains(&name.as_str())) {
        "invalid audience (aud) claim: audience claim does not match any expected audience"
    } else {
        return check_times(claims, rules, now);
    };
    Err(Error::invalid(text))
}

/// Checks the times of a token, and `max_age`. As in Vault, a missing start or end is derived from
/// the other times.
fn check_times(claims: &Claims, rules: &Rules, now: Timestamp) -> Result<()> {
    let iat = claims.time("iat")?;
    let nbf = claims.time("nbf")?;
    let exp = claims.time("exp")?;

    let lifetime = leeway(rules.expiration_leeway, DEFAULT_LIFETIME);
    let Some(end) = exp.or(iat.max(nbf).map(|start| start.saturating_add(lifetime))) else {
        let text = "no issued at (iat), not before (nbf), or expiration time (exp) claims in token";
        return Err(Error::invalid(text));
    };
    let lifetime = leeway(rules.not_before_leeway, DEFAULT_LIFETIME);
    let start = nbf.or(iat).unwrap_or(end.saturating_sub(lifetime));

    // `Claims::check_times` does the comparison, so it gets claims with the derived start and end.
    let times = [("iat", iat), ("nbf", Some(start)), ("exp", Some(end))];
    let times =
        Claims(times.map(|(name, time)| (name.to_owned(), time.into())).into_iter().collect());
    let skew = leeway(rules.clock_skew_leeway, DEFAULT_CLOCK_SKEW).unsigned_abs();
    times.check_times(now, Duration::from_secs(skew))?;

    let oldest = now.as_second().saturating_sub_unsigned(rules.max_age.0.saturating_add(skew));
    if rules.max_age.0 > 0 && claims.time("auth_time")?.is_none_or(|time| time < oldest) {
        let text = "the claim auth_time is missing or older than 'max_age'; authenticate again";
        return Err(Error::invalid(text));
    }
    Ok(())
}

/// Returns a leeway of a role in seconds. The role has 0 for the default, and -1 for none.
fn leeway(given: SignedSeconds, default: i64) -> i64 {
    if given.0 == 0 { default } else { given.0.max(0) }
}

/// Reports whether one value in `bound_claims` accepts one value of a claim.
fn accepts(rules: &Rules, bound: &Value, given: &Value) -> bool {
    match (bound, given) {
        (Value::String(pattern), Value::String(text)) if rules.has_globs() => glob(pattern, text),
        _ => bound == given,
    }
}

/// Checks that each of the `bound_claims` has an accepted value.
pub(crate) fn check_bound(claims: &Claims, rules: &Rules) -> Result<()> {
    for (name, bound) in rules.bound_claims.iter().flatten() {
        let is_accepted = |given| items(bound).iter().any(|bound| accepts(rules, bound, given));
        let problem = match find(claims, name) {
            None => "is missing",
            Some(given) if items(given).iter().any(is_accepted) => continue,
            Some(_) => "does not match any associated bound claim values",
        };
        return Err(Error::invalid(format!("error validating claims: claim {name:?} {problem}")));
    }
    Ok(())
}

/// Returns the user whom the claims describe.
pub(crate) fn subject(claims: &Claims, rules: &Rules, role: &str) -> Result<Subject> {
    let user = &rules.user_claim;
    let name = if rules.user_claim_json_pointer { find(claims, user) } else { claims.0.get(user) };
    let name = name.ok_or_else(|| Error::invalid(format!("claim {user:?} not found in token")))?;
    let Some(name) = name.as_str().filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len())) else {
        let text = format!("claim {user:?} must be a string of 1 to {NAME_BYTES_MAX} bytes");
        return Err(Error::invalid(text));
    };

    let mut metadata = BTreeMap::from([("role".to_owned(), role.to_owned())]);
    // The size is limited while the metadata grows, because many mappings can copy the same large
    // claim.
    let mut limit = LoginLimit::metadata();
    for (claim, key) in rules.claim_mappings.iter().flatten() {
        let Some(value) = find(claims, claim) else { continue };
        let no_text = || Error::invalid(format!("error converting claim '{claim}' to string"));
        let text = value.as_str().ok_or_else(no_text)?;
        limit.count(key.len() + text.len())?;
        metadata.insert(key.clone(), text.to_owned());
    }

    let alias = Alias { name: name.to_owned(), metadata: metadata.clone() };
    Ok(Subject { alias, metadata, groups: groups(claims, rules)?, ..Subject::named(name) })
}

/// Returns the group aliases in the role's `groups_claim`. Fails if the token lacks that claim.
fn groups(claims: &Claims, rules: &Rules) -> Result<Vec<Alias>> {
    let claim = &rules.groups_claim;
    if claim.is_empty() {
        return Ok(Vec::new());
    }

    let failed =
        |why: &str| Error::invalid(format!("failed to fetch groups: {claim:?} claim {why}"));
    let values = items(find(claims, claim).ok_or_else(|| failed("not found in token"))?);
    let names: Option<Vec<&str>> = values.iter().map(Value::as_str).collect();
    let names = names.ok_or_else(|| failed("must be a string or a list of strings"))?;
    if names.len() > GROUPS_MAX {
        return Err(failed(&format!("has more than {GROUPS_MAX} groups")));
    }
    let alias = |name: &str| Alias { name: name.to_owned(), ..Alias::default() };
    Ok(names.into_iter().filter(|name| !name.is_empty()).map(alias).collect())
}
