//! The auth method `approle`: logins of programs with a role ID and a secret ID.
//!
//! | storage key | content |
//! |---|---|
//! | `role/<name>` | a role |
//! | `role_id/<SHA-256 of the role ID>` | the name of the role |
//! | `local_role/<folder>` | marks an existing role whose secret IDs are local data |
//! | `secret_id/<folder>/<HMAC of the secret ID>` | a secret ID |
//! | `accessor/<folder>/<accessor>` | the HMAC of the secret ID |
//! | `expiry/<second>.<folder>.<HMAC of the secret ID>` | empty; sorts secret IDs by expiry time |
//!
//! `<folder>` is the HMAC of the role's name. Both HMACs use the role's own key, as in Vault. The
//! last three keys are local data if the role has `local_secret_ids`.

mod failures;
mod fields;
pub mod import;
mod login;
mod metadata;
mod network;
mod role;
mod roles;
mod secret;
mod secrets;
mod tidy;

use std::sync::Arc;

use sdk::{Backend, BackgroundCall, Engine, Lockout, LoginAttempt, Result, Routes, Writes};

use crate::secret::Scope;

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(AppRole::default())
}

#[derive(Default)]
struct AppRole {
    failures: failures::CountedFailures,
}

impl Engine for AppRole {
    const HELP: &'static str = "Authenticates applications with a role ID and a secret ID. Create \
                                a role at role/<name>, read role/<name>/role-id, and write to \
                                role/<name>/secret-id. Applications send both IDs to the login \
                                endpoint.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];

    const HAS_LOGIN_ROLES: bool = true;
    const LOGIN_OWNER: Option<&'static str> = Some("role_name");

    fn routes(routes: &mut Routes<Self>) {
        routes
            .at("login", "Logs in with a role ID and a secret ID.")
            .login(login::login)
            .writes(Writes::SharedOrLocal);
        roles::routes(routes);
        fields::routes(routes);
        secrets::routes(routes);
        tidy::routes(routes);
    }

    async fn login_role(&self, attempt: LoginAttempt<'_>) -> Result<Option<String>> {
        login::role_name(attempt).await
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        // Only the primary cluster may change shared data.
        let scopes: &[Scope] =
            if call.is_primary { &[Scope::Shared, Scope::Local] } else { &[Scope::Local] };
        let written = tidy::start(call.view, call.now, scopes).await?;

        // One commit cannot change both shared and local data, and the lockout counters are local.
        if written != Writes::Shared {
            Lockout::tidy(call).await?;
        }
        Ok(())
    }
}
