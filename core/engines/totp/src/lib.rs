//! The engine `totp`: generates and verifies time-based one-time codes (RFC 6238).
//!
//! | storage key | content |
//! |---|---|
//! | `key/<name>` | a key with its settings |
//! | `used/<name>` | the accepted codes of a key that would still be valid |
//! | `retired/<name>` | the accepted codes of a deleted key, until they have expired |
//!
//! All are shared data, so that all clusters together accept a code once. The records of codes do
//! not grow with usage, because only a few codes are valid at a time.

mod codes;
mod keys;
mod used;

use std::sync::Arc;

use sdk::{Backend, BackgroundCall, Collection, Engine, Result, Routes};

const KEYS: Collection<otp::Key> = Collection::new("key/");

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Totp)
}

struct Totp;

impl Engine for Totp {
    const HELP: &'static str = "Generates and verifies time-based one-time codes. Create or import \
                                a key at keys/<name>. Read code/<name> to get a code, and write to \
                                it to verify a code.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];

    fn routes(routes: &mut Routes<Self>) {
        keys::routes(routes);
        codes::routes(routes);
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        if call.is_primary { used::tidy(call).await } else { Ok(()) }
    }
}
