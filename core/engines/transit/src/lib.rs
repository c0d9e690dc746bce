//! The secrets engine `transit`, which encrypts and signs data that it does not store.
//!
//! Start reading at `record`, the stored form of a key. `key` has the rules for its versions, and
//! `cipher` the format of ciphertexts. Each other module serves a group of endpoints.

mod backup;
mod batch;
mod byok;
mod certificates;
mod cipher;
mod config;
mod encryption;
mod export;
mod hmac;
mod import;
mod key;
mod keys;
mod kind;
pub mod migration;
mod new_version;
mod record;
mod rotation;
mod signing;
mod tools;

use std::sync::Arc;

use sdk::{Backend, BackgroundCall, Engine, RecoveryRules, Result, Routes};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Transit::default())
}

/// The engine `transit`. All its data is shared between clusters.
#[derive(Default)]
pub(crate) struct Transit {
    /// The cursor of [`rotation::rotate_future_dated`], which reads a few entries of the rotation
    /// schedule in each call. It is the name of the last entry read, or empty to begin with the
    /// first.
    schedule_cursor: Arc<parking_lot::Mutex<String>>,
}

impl Engine for Transit {
    const HELP: &'static str = "Encrypts, decrypts, signs and verifies data with named keys. The \
                                engine stores the keys, but not the data.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const SEGMENT_DEFAULTS: &'static [(&'static str, &'static str)] = &[("version", "latest")];

    const RECOVERY: RecoveryRules = RecoveryRules {
        // A new version of a key would take the number of a lost one.
        needs_hold: true,
        warning: Some(
            "Key versions created after the snapshot are missing, so their ciphertexts cannot be \
             decrypted.",
        ),
        ..RecoveryRules::DEFAULT
    };

    fn routes(routes: &mut Routes<Self>) {
        // The first matching pattern wins, so the most frequent requests come first.
        encryption::routes(routes);
        signing::routes(routes);
        hmac::routes(routes);
        keys::routes(routes);
        config::routes(routes);
        rotation::routes(routes);
        export::routes(routes);
        backup::routes(routes);
        import::routes(routes);
        byok::routes(routes);
        certificates::routes(routes);
        tools::routes(routes);
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        if call.is_primary {
            rotation::start_due(call).await?;
            rotation::rotate_future_dated(self, call).await?;
        }
        Ok(())
    }
}
