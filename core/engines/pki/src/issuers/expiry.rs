//! The metric and the health check for the expiry of issuers.

use std::sync::{Arc, Mutex, PoisonError};

use logical::MountInfo;
use metrics::{Gauge, gauge};
use sdk::{BackgroundCall, Result};

use super::{Issuers, Usage};
use crate::x509::format_time;

/// Time before its expiry from which an issuer is reported.
const NOTICE_SECONDS: i64 = 30 * 86_400;
/// An issuer with a short lifetime is reported only in the last fifth of that lifetime.
const LIFETIME_DIVISOR: i64 = 5;

/// Returns a message for each issuer that may issue certificates, and expires soon or has expired.
pub async fn expiring_issuers(call: BackgroundCall<'_>) -> Result<Vec<String>> {
    let issuers = Issuers::load(call.view).await?;
    let mut messages = Vec::new();
    for issuer in &issuers.all {
        let record = &issuer.record;
        let end = issuer.certificate.not_after;
        let left = end - call.now.as_second();
        let life = end - issuer.certificate.not_before;

        let issues =
            !record.key_id.is_empty() && record.usage.contains(&Usage::IssuingCertificates);
        // Mounts keep the issuers of earlier rotations for years. An issuer that expired long ago
        // is therefore reported only if it is the default.
        let is_replaced = left < -NOTICE_SECONDS && record.id != issuers.default_id;
        let expires_soon = left < NOTICE_SECONDS.min(life / LIFETIME_DIVISOR);

        if issues && !is_replaced && expires_soon {
            let name = if record.name.is_empty() { &record.id } else { &record.name };
            messages.push(format!(
                "the issuer {name} {} at {}; move its roles to a new issuer, then run \"strongroom \
                 patch {}issuer/{name} usage=crl-signing,ocsp-signing\"",
                if left > 0 { "expires" } else { "expired" },
                format_time(end),
                call.mount.path
            ));
        }
    }
    Ok(messages)
}

/// The gauges that a mount has set, so that it can withdraw them.
#[derive(Clone, Default)]
pub(crate) struct ExpiryGauges(Arc<Mutex<Vec<Gauge>>>);

impl ExpiryGauges {
    /// Replaces the gauges with those of the issuers that are not revoked.
    pub(crate) fn set(&self, mount: &MountInfo, issuers: &Issuers) {
        let mut gauges = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        withdraw(&mut gauges);
        for issuer in issuers.all.iter().filter(|it| it.record.revocation_time.is_none()) {
            let gauge = gauge!(
                "vault.secrets.pki.issuer_expiry_time_seconds",
                "mount_point" => mount.path.clone(),
                "mount_accessor" => mount.accessor.clone(),
                "issuer_id" => issuer.record.id.clone(),
                "issuer_name" => issuer.record.name.clone(),
            );
            gauge.set(issuer.certificate.not_after as f64);
            gauges.push(gauge);
        }
    }

    pub(crate) fn clear(&self) {
        withdraw(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Hides the gauges. The metrics library cannot remove a gauge, but the server leaves out one that
/// is not a number.
fn withdraw(gauges: &mut Vec<Gauge>) {
    gauges.drain(..).for_each(|it| it.set(f64::NAN));
}
