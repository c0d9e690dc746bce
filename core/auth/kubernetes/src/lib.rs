//! The auth method `kubernetes`: logins with the token of a service account.
//!
//! Start reading in `login`. The API server of the cluster decides whether a token is valid (`api`).

mod account;
mod api;
mod cluster;
mod config;
mod config_endpoints;
mod error;
pub mod import;
mod login;
mod roles;
mod selector;

use std::sync::Arc;

use sdk::{Backend, Dependency, Engine, MountInfo, Result, Routes, View};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Kubernetes)
}

struct Kubernetes;

impl Engine for Kubernetes {
    const HELP: &'static str = "Authenticates pods with their service account token. Configure the \
                                cluster at config, and bind service accounts at role/<name>.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const HAS_LOGIN_ROLES: bool = true;
    const LOGIN_OWNER: Option<&'static str> = Some("role");

    fn routes(routes: &mut Routes<Self>) {
        routes.at("login", "Logs in with a service account token.").login(login::login);
        // `changing_dependencies` repeats the readiness check after a write.
        routes
            .at("config", "Configures access to the Kubernetes API.")
            .read(config_endpoints::read)
            .write(config_endpoints::write)
            .changing_dependencies();
        routes.at("role", "Lists the roles.").list_records(roles::RESOURCE);
        routes.at("role/:name", "Manages a role.").role(roles::RESOURCE, roles::write);
    }

    async fn dependencies(&self, view: &dyn View, _: &MountInfo) -> Result<Vec<Dependency>> {
        Ok(config::CONFIG
            .get(view)
            .await?
            .and_then(cluster::pod_files_dependency)
            .into_iter()
            .collect())
    }
}
