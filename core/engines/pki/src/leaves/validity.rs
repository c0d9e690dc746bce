//! The validity period of a certificate, from the request, the role, the mount and the issuer.

use std::time::Duration;

use logical::duration;
use sdk::{Context, Error, Result, Seconds};

use crate::{
    issuers::{Overrun, Signer},
    roles::{NotAfterBound, Role},
    x509,
};

/// Time by which a certificate is backdated for clients with a slow clock, unless the role sets one.
const BACKDATING: Duration = Duration::from_secs(30);
/// 9999-12-31T23:59:59Z, the latest time that a certificate can contain.
const TIME_MAX: i64 = 253_402_300_799;

/// Start and end of a certificate's validity, in Unix seconds.
#[derive(Clone, Copy)]
pub(super) struct Validity {
    pub(super) not_before: i64,
    pub(super) not_after: i64,
}

impl Validity {
    /// Returns the period for the parameters `ttl` and `not_after`, which may be zero and empty.
    pub(super) fn requested(
        cx: &Context<'_>,
        role: &Role,
        ttl: Seconds,
        not_after: &str,
        warnings: &mut Vec<String>,
    ) -> Result<Self> {
        let now = cx.now.as_second();
        let not_before = start(role, now)?;

        // A fixed end in the role overrides the parameter.
        let end = if role.not_after.is_empty() { not_after } else { role.not_after.as_str() };
        if ttl.0 > 0 && !end.is_empty() {
            return Err(Error::invalid(
                "Either ttl or not_after should be provided. Both should not be provided in the \
                 same request.",
            ));
        }

        let ttl = or_default(ttl, or_default(role.ttl, cx.mount.default_ttl));
        let max_ttl = or_default(role.max_ttl, cx.mount.max_ttl);
        let end_of_ttl = now.saturating_add(seconds(ttl.min(max_ttl))).min(TIME_MAX);
        if end.is_empty() {
            if ttl > max_ttl {
                warnings.push(format!(
                    "TTL \"{}\" is longer than permitted maxTTL \"{}\", so maxTTL is being used",
                    duration::text(ttl),
                    duration::text(max_ttl)
                ));
            }
            return Ok(Self { not_before, not_after: end_of_ttl });
        }

        let not_after = x509::parse_time("not_after", end)?;
        match role.end_bound()? {
            // The limits are for requests. The author of the role has chosen its fixed end.
            _ if !role.not_after.is_empty() => Ok(Self { not_before, not_after }),
            NotAfterBound::Forbid => Err(Error::invalid("the role forbids not_after; use ttl")),
            NotAfterBound::TtlLimited if not_after > end_of_ttl => Err(too_late(end_of_ttl)),
            _ if not_after > now.saturating_add(seconds(max_ttl)) => {
                let setting = match role.max_ttl {
                    Seconds(0) => "set max_ttl in the role",
                    _ => "raise max_ttl of the role",
                };
                Err(Error::invalid(format!(
                    "not_after exceeds the maximum TTL of {}; request an earlier end, or {setting}",
                    duration::text(max_ttl)
                )))
            }
            _ => Ok(Self { not_before, not_after }),
        }
    }

    /// Applies the limits of the issuer and of the role to the end.
    pub(super) fn checked(self, cx: &Context<'_>, role: &Role, signer: &Signer) -> Result<Self> {
        let not_after = signer.issuer.limit_not_after(self.not_after, Overrun::Reject)?;
        if signer.issuer.certificate.not_after <= cx.now.as_second() {
            return Err(Error::invalid("the issuer has expired; use another one"));
        }
        if not_after < self.not_before {
            return Err(Error::invalid("notAfter before notBefore"));
        }

        match role.end_bound()? {
            NotAfterBound::Time(latest) if not_after > latest => Err(too_late(latest)),
            _ => Ok(Self { not_after, ..self }),
        }
    }
}

/// Returns the fixed start of the role, or else the backdated present.
fn start(role: &Role, now: i64) -> Result<i64> {
    if !role.not_before.is_empty() {
        return x509::parse_time("not_before", &role.not_before);
    }

    let backdating = seconds(or_default(role.not_before_duration, BACKDATING));
    Ok(now.saturating_sub(backdating).max(0))
}

/// Returns a duration, or the default if it is zero.
fn or_default(duration: Seconds, default: Duration) -> Duration {
    if duration.0 == 0 { default } else { duration.into() }
}

fn seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}

fn too_late(latest: i64) -> Error {
    Error::invalid(format!(
        "not_after_bound of the role allows no certificate that ends after {}; request a shorter \
         validity",
        x509::format_time(latest)
    ))
}
