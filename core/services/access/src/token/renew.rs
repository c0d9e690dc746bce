//! Renewal of tokens.

use std::time::Duration;

use logical::{Call, Error, LoginTerms, Refusal, RenewalOutcome, Result, Warning};

use crate::{
    TokenEntry, TokenRenewal, Tokens, TtlLimits, error,
    time::{after, until},
    token::role::{ROLES, TokenTimes},
    ttl::{Lifetime, TtlRequest},
};

const NOT_EXTENDED: &str = "The token was not extended, because its auth method needs the password \
    of the login. A renewal by accessor cannot decrypt that password, and a token has none after an \
    import, an upgrade or its rejection. Renew with the token itself, or log in again.";

/// Result of a token renewal.
#[derive(Clone, Debug)]
pub(crate) struct RenewedToken {
    pub entry: TokenEntry,
    /// TTL of the token, counted from the renewal.
    pub ttl: Duration,
    pub warnings: Vec<Warning>,
}

/// Terms for the renewal of a token.
struct RenewalTerms {
    limits: TtlLimits,
    /// TTL for a request without an increment.
    default_ttl: Duration,
}

impl Tokens {
    /// Renews a token by `increment`. If that is zero, the token gets its last TTL again, or the
    /// one that its auth method sets. `limits` apply to tokens that were created with another token.
    ///
    /// `token` is the token's text, or empty if the client has named its accessor. The caller must
    /// commit the writes of a [`Refusal`] too.
    pub(crate) async fn renew(
        &self,
        call: &Call<'_>,
        id: &str,
        token: &str,
        increment: Duration,
        limits: TtlLimits,
    ) -> Result<Result<RenewedToken, Refusal>> {
        let view = call.view;
        let now = call.now;

        let mut entry = self.entry_for_update(view, id, now).await?;
        let (lease_id, lease) =
            entry.lease(id).ok_or_else(|| Error::invalid("invalid lease ID"))?;
        if !entry.renewable {
            return Err(error::not_renewable());
        }

        let terms = match self.ask_auth_method(call, &entry, token, increment).await? {
            None => RenewalTerms { limits, default_ttl: last_ttl(&entry) },
            Some(LoginTerms { outcome: RenewalOutcome::SecretMissing, .. }) => {
                // Clients take a TTL of zero seconds for a token that never expires.
                let ttl = until(now, lease.expires).max(Duration::from_secs(1));
                return Ok(Ok(RenewedToken { entry, ttl, warnings: vec![NOT_EXTENDED.into()] }));
            }
            Some(LoginTerms { outcome: RenewalOutcome::SecretRejected(refusal), .. }) => {
                self.replace(view, id, &TokenEntry { renewal_secret: None, ..entry })?;
                return Ok(Err(refusal));
            }
            Some(terms) => self.apply_login_terms(call, &mut entry, terms).await?,
        };
        let TokenTimes { period, explicit_max } = times_within_role(view, &entry).await?;
        let request = TtlRequest {
            ttl: if increment.is_zero() { terms.default_ttl } else { increment },
            period,
            max: entry.max_ttl,
            explicit_max,
        };
        let Lifetime { ttl, warnings } = terms.limits.lifetime(request, entry.created, now)?;

        let expires = Some(after(now, ttl));
        // A renewal can shorten a token. Its cached descendants then have too late an expiry time.
        if expires < entry.expires {
            self.forget_descendants(view);
        }
        let entry = TokenEntry { expires, renewed: Some(now), ..entry };
        self.replace(view, id, &entry)?;

        // The result is unused. After this read, the update keeps the fields that a newer release
        // has added to the stored lease. A damaged lease is replaced.
        Error::unless_damaged(view.get(&format!("{}{lease_id}", crate::LEASES)).await)?;
        self.leases.update(view, &lease_id, &lease, &lease.prolonged(ttl, now))?;

        Ok(Ok(RenewedToken { entry, ttl, warnings }))
    }

    /// Returns the present terms of a token's auth method, or `None` if the token does not come
    /// from a login.
    async fn ask_auth_method(
        &self,
        call: &Call<'_>,
        entry: &TokenEntry,
        token: &str,
        increment: Duration,
    ) -> Result<Option<LoginTerms>> {
        let Some(internal) = &entry.login else { return Ok(None) };
        self.mounts.limits(&entry.path).ok_or_else(error::not_renewable)?;

        let secret = entry.renewal_secret.as_ref().and_then(|it| it.unlock(token));
        let renewal = TokenRenewal {
            path: &entry.path,
            internal,
            policies: &entry.policies,
            groups: &entry.groups,
            token: logical::TokenFacts {
                accessor: &entry.accessor,
                display_name: &entry.display_name,
                entity_id: &entry.entity_id,
                num_uses: entry.num_uses,
                secret: secret.as_ref(),
                increment,
            },
            peer: &call.request.peer,
            now: call.now,
            memo: call.memo,
        };
        self.mounts.renew_login(call.view, renewal).await.map(Some)
    }

    /// Updates the entry of a login's token. Returns the limits and the TTL for the renewal.
    async fn apply_login_terms(
        &self,
        call: &Call<'_>,
        entry: &mut TokenEntry,
        terms: LoginTerms,
    ) -> Result<RenewalTerms> {
        let limits = self.mounts.limits(&entry.path).ok_or_else(error::not_renewable)?;

        entry.period = terms.period;
        entry.max_ttl = terms.max_ttl;
        entry.login = terms.internal.or(entry.login.take());
        if let Some(groups) = terms.groups {
            entry.groups = groups;
            self.refresh_groups(call, entry).await?;
        }

        Ok(RenewalTerms { limits, default_ttl: terms.ttl })
    }
}

/// Returns the TTL that the last renewal has granted, or else the initial TTL.
fn last_ttl(entry: &TokenEntry) -> Duration {
    let granted = entry.renewed.zip(entry.expires).map(|(renewed, end)| until(renewed, end));
    // Vault reads its clock once for each of the two times, so an imported token needs rounding.
    let seconds = granted.map(|it| it.saturating_add(Duration::from_millis(500)).as_secs());
    seconds.filter(|it| *it > 0).map_or(entry.ttl, Duration::from_secs)
}

/// Returns the period and the explicit maximum TTL for a renewal, within the present limits of the
/// token's role.
async fn times_within_role(view: &dyn logical::View, entry: &TokenEntry) -> Result<TokenTimes> {
    let own = TokenTimes { period: entry.period, explicit_max: entry.explicit_max_ttl };
    let Some(name) = &entry.role else { return Ok(own) };

    let role = ROLES.get(view, name).await?.ok_or_else(|| {
        Error::invalid(format!("original token role {name:?} could not be found, not renewing"))
    })?;
    Ok(role.rules.limit_times(own))
}
