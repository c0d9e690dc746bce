//! Login MFA: a time-based one-time code as a second factor.
//!
//! | storage key | content |
//! |---|---|
//! | `mfa/rules` | all methods and enforcements of the namespace (`rules`) |
//! | `mfa/key/<entity>` | the keys of an entity, with their used codes and wrong guesses (`keys`) |
//! | `mfa/pending/…` | local: logins that wait for their codes (`pending`) |
//!
//! Keys are shared data, so all clusters together accept a code once. A login cannot write shared
//! data, so it has each code checked in a [`Change`](crate::Change).
//!
//! A *key* is a TOTP secret, a *guess* is one attempt with a code, and an *enforcement* says which
//! logins need a code.

mod blocked_users;
mod codes;
mod demands;
mod enforcements;
mod enrolment;
pub mod import;
pub(crate) mod keys;
mod login;
mod methods;
mod pending;
mod rules;

use sdk::{BackgroundCall, PathAuth, Result, Routes, Writes};

pub use self::{
    codes::Codes,
    login::user_of_request,
    pending::PendingLogin,
    rules::{FEATURES, ReadRules, Rules},
};
use crate::IdentityBackend;

/// Declares the endpoints below `mfa/`.
pub(crate) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes
        .at("mfa/method/totp/generate", "Generates a TOTP secret for the caller.")
        .write(enrolment::generate_for_caller);
    routes
        .at("mfa/method/totp/admin-generate", "Generates a TOTP secret for an entity.")
        .write(enrolment::generate);
    routes
        .at("mfa/method/totp/admin-destroy", "Destroys an entity's TOTP secret.")
        .write(enrolment::destroy)
        .using_reserve();
    routes
        .at(
            "mfa/method/totp/self-enroll",
            "Generates a TOTP secret for self-enrollment during login.",
        )
        .auth(PathAuth::None)
        .write(enrolment::during_login)
        .ignoring_unknown_parameters()
        .writes(Writes::Local);

    methods::routes(routes);
    enforcements::routes(routes);
}

/// Deletes up to `room` records of expired logins.
pub(crate) async fn tidy_logins(call: BackgroundCall<'_>, room: usize) -> Result<()> {
    pending::PENDING.tidy(call.view, call.now, room).await
}
