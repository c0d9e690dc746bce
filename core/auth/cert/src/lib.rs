//! The auth method `cert`: logins with the certificate of a TLS client.
//!
//! Start reading in `login`. It finds candidate roles in the index of `role`, checks their
//! `constraints`, verifies the chain in `trusted`, and asks the CRLs (`revoked`) and OCSP servers
//! (`responders`).

mod certificates;
mod config;
mod constraints;
mod crls;
pub mod import;
mod login;
mod ocsp_settings;
mod refusals;
mod responders;
mod revoked;
mod role;
mod roles;
mod trusted;

use std::sync::Arc;

use sdk::{Backend, BackgroundCall, Engine, LoginAttempt, Result, Routes};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(CertMethod::default())
}

#[derive(Default)]
struct CertMethod {
    refusals: refusals::RefusalLog,
    responders: responders::Responders,
}

impl Engine for CertMethod {
    const HELP: &'static str = "Authenticates clients with TLS certificates. A role at \
                                certs/<name> trusts a CA or a single certificate. CRLs at \
                                crls/<name> revoke certificates.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const HAS_LOGIN_ROLES: bool = true;
    const LOGIN_OWNER: Option<&'static str> = Some("role");

    fn routes(routes: &mut Routes<Self>) {
        routes.at("login", "Logs in with a TLS client certificate.").login(login::login);
        routes.at("config", "Configures the mount.").read(config::read).write(config::write);
        routes.at("certs", "Lists the roles.").list_records(role::RESOURCE);
        routes
            .at("certs/:name", "Manages a role with its trusted certificates.")
            .read_record(role::RESOURCE)
            .write(roles::write)
            .delete(roles::delete);
        routes.at("crls", "Lists the revocation lists.").list(crls::list);
        routes
            .at("crls/:name", "Manages a certificate revocation list.")
            .ignoring_case()
            .read(crls::read)
            .write(crls::write)
            .delete(crls::delete);
        routes.internal_task(crls::refresh);
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        // The lists are shared data, which only the primary cluster may change.
        if call.is_primary { crls::plan_refreshes(call).await } else { Ok(()) }
    }

    async fn login_role(&self, login: LoginAttempt<'_>) -> Result<Option<String>> {
        login::role_of(login).await
    }
}
