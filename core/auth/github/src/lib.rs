//! The auth method `github`: logins with a token of a member of a GitHub organization.
//!
//! `login` asks GitHub (`api`) for the user, the organizations and the teams of a token. `mappings`
//! gives them policies.

mod api;
mod config;
pub mod import;
mod login;
mod mappings;

use std::sync::Arc;

use sdk::{Backend, Engine, Routes};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(GitHub)
}

struct GitHub;

impl Engine for GitHub {
    const HELP: &'static str = "Authenticates members of a GitHub organization with a personal \
                                access token. Set the organization at config, and map its teams to \
                                policies at map/teams/<team>.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];

    fn routes(routes: &mut Routes<Self>) {
        routes.at("login", "Authenticates a user.").login(login::login);
        routes.at("config", "Configures the organization.").read(config::read).write(config::write);
        mappings::routes(routes);
    }
}
