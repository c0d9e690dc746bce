//! The auth methods `jwt` and `oidc`, which are one method with two names.
//!
//! A program logs in with a JWT that it has (`login`). A person logs in with a browser at an OpenID
//! provider (`oidc`). Both end in `claims`, which checks the claims against a role and names the user.

mod claims;
mod config;
mod config_endpoints;
mod dialect;
pub mod import;
mod keys;
mod login;
mod lookup;
mod oidc;
mod prepared;
mod roles;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use sdk::{Backend, BackgroundCall, Engine, LoginAttempt, PathAuth, Result, Routes, Writes};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(JwtAuth)
}

struct JwtAuth;

impl Engine for JwtAuth {
    const HELP: &'static str = "Authenticates applications with a JWT, and users in a browser with \
                                an OIDC provider. Set the keys or the provider at config, and \
                                create roles at role/<name>.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const HAS_LOGIN_ROLES: bool = true;
    const LOGIN_OWNER: Option<&'static str> = Some("role");

    fn routes(routes: &mut Routes<Self>) {
        routes
            .at("config", "Configures the JWT validation keys and the OIDC client.")
            .splitting(&[("jwks_pairs", config::split_pairs)])
            .read(config_endpoints::read)
            .write(config_endpoints::write)
            .lacks(&["override_allowed_server_names", "skip_jwks_validation"]);

        routes.at("login", "Logs in with a JWT.").login(login::login);
        routes
            .at(
                "oidc/auth_url",
                "Starts an OIDC login and returns the provider's authorization URL.",
            )
            .auth(PathAuth::None)
            .write(oidc::begin)
            .ignoring_unknown_parameters()
            .writes(Writes::Local);
        routes
            .at(
                "oidc/callback",
                "Completes an OIDC login (read), or accepts a form_post response (write).",
            )
            .login_by_read(oidc::complete)
            .write(oidc::take_form)
            .ignoring_unknown_parameters()
            .writes(Writes::Local);

        routes.at("role", "Lists the roles.").list_records(roles::RESOURCE);
        routes
            .at("role/:name", "Manages a role.")
            .role(roles::RESOURCE, roles::write)
            .lacks(&["oauth2_metadata", "token_policies_template_claims"])
            // The handler checks `callback_mode`. The others apply only to the modes that it rejects.
            .tolerates(&["callback_mode", "oidc_disable_confirmation", "poll_interval"]);
    }

    async fn login_role(&self, attempt: LoginAttempt<'_>) -> Result<Option<String>> {
        match attempt.path {
            "login" => login::role_of(attempt).await,
            "oidc/callback" => oidc::role_of(attempt).await,
            _ => Ok(None),
        }
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        oidc::tidy(call).await
    }
}
