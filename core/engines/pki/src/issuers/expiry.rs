//! The metric with the expiry of each issuer.

use std::sync::{Arc, Mutex, PoisonError};

use logical::MountInfo;
use metrics::{Gauge, gauge};

use super::Issuers;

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

/// A recorder cannot remove a gauge. But the server leaves out a gauge that is not a number.
fn withdraw(gauges: &mut Vec<Gauge>) {
    gauges.drain(..).for_each(|it| it.set(f64::NAN));
}
