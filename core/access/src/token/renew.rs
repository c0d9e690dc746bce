//! Renewal of tokens.

use std::time::Duration;

use jiff::Timestamp;
use logical::{Result, View};

use crate::{
    Error, TokenEntry, Tokens, TtlLimits,
    time::after,
    ttl::{Lifetime, TtlRequest},
};

/// Result of a token renewal.
#[derive(Clone, Debug)]
pub(crate) struct RenewedToken {
    pub entry: TokenEntry,
    /// TTL of the token, counted from the renewal.
    pub ttl: Duration,
    pub warnings: Vec<String>,
}

impl Tokens {
    /// Renews a token by `increment`, or by its initial lifetime if `increment` is zero. `limits`
    /// apply to tokens that were created with another token.
    pub(crate) async fn renew(
        &self,
        view: &dyn View,
        id: &str,
        increment: Duration,
        limits: TtlLimits,
        now: Timestamp,
    ) -> Result<RenewedToken> {
        let entry = self.entry_for_update(view, id, now).await?;
        let (lease_id, lease) = entry.lease(id).ok_or(Error::NotLeased)?;
        if !entry.renewable {
            return Err(Error::NotRenewable.into());
        }
        let increment = if increment.is_zero() { entry.ttl } else { increment };
        let Lifetime { ttl, warnings } = match &entry.login {
            None => {
                let (period, explicit_max) = (entry.period, entry.explicit_max_ttl);
                let request =
                    TtlRequest { ttl: increment, period, explicit_max, ..TtlRequest::default() };
                limits.lifetime(request, entry.created, now)?
            }
            Some(internal) => {
                let limits = self.mounts.limits(&entry.path).ok_or(Error::NotRenewable)?;
                let terms = self.mounts.renew(view, &lease, internal, increment, now).await?;
                let request = TtlRequest {
                    ttl: if terms.ttl.is_zero() { increment } else { terms.ttl },
                    period: entry.period,
                    max: if terms.max_ttl.is_zero() { entry.max_ttl } else { terms.max_ttl },
                    explicit_max: entry.explicit_max_ttl,
                };
                limits.lifetime(request, entry.created, now)?
            }
        };
        let expires = Some(after(now, ttl));
        if expires < entry.expires {
            self.forget_descendants(view);
        }
        let entry = TokenEntry { expires, renewed: Some(now), ..entry };
        self.replace(view, id, &entry)?;
        self.leases.update(view, &lease_id, &lease, &lease.prolonged(ttl, now))?;
        Ok(RenewedToken { entry, ttl, warnings })
    }
}
