//! The engine `ssh`: certificates for SSH users and hosts, and one-time passwords.
//!
//! | storage key | content |
//! |---|---|
//! | `config/issuers` | the names and public keys of all issuers, and the default issuer |
//! | `issuer_key/<ID>` | the private key of an issuer |
//! | `roles/<name>` | a role |
//! | `config/zeroaddress` | the roles whose passwords are valid for any address |
//! | `otp/<SHA-256 of the password>` | an unused one-time password; local data |
//!
//! Certificates are not stored.

mod addresses;
mod certificate;
pub mod import;
mod issuer;
mod issuers;
mod key_lengths;
mod limits;
mod otp;
mod permissions;
mod principals;
mod private_key;
mod public_key;
mod role;
mod roles;
mod sign;

use std::sync::Arc;

use sdk::{Backend, Engine, RecoveryRules, Routes};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Ssh)
}

struct Ssh;

impl Engine for Ssh {
    const HELP: &'static str = "Issues SSH certificates and one-time passwords. For certificates, \
                                create a key at config/ca and a role at roles/<role>, and send \
                                public keys to sign/<role>. OTPs come from creds/<role>, and hosts \
                                check them at verify.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];

    // A recovery from a snapshot skips all local data, because a used one-time password would be
    // valid again.
    const RECOVERY: RecoveryRules =
        RecoveryRules { skipped_local_data: &[""], ..RecoveryRules::DEFAULT };

    fn routes(routes: &mut Routes<Self>) {
        issuers::routes(routes);
        roles::routes(routes);
        sign::routes(routes);
        otp::routes(routes);
        addresses::routes(routes);
    }

    /// Reports whether a path names an issuer, which a policy may deny under another reference.
    fn has_other_names(path: &str) -> bool {
        path.starts_with("issuer/")
    }

    async fn check_other_names(call: logical::Call<'_>) -> sdk::Result<()> {
        issuers::check_denials(call).await
    }
}
