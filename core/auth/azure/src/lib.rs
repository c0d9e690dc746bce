//! The auth method `azure`: logins with an access token of Microsoft Entra.
//!
//! Start reading in `login`. `tenant` verifies the token, `placement` finds the resource to which it
//! belongs, and `roles` compares both with a role.

mod config;
mod config_endpoints;
mod error;
pub mod import;
mod login;
mod manager;
mod placement;
mod resource_id;
mod roles;
mod tenant;

use std::sync::Arc;

use parking_lot::Mutex;
use sdk::{Backend, Engine, Result, Routes};

use crate::{config::Config, tenant::Tenant};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Azure { tenant: Mutex::default() })
}

struct Azure {
    /// The clients of the last login, with the configuration from which they were created.
    tenant: Mutex<Option<Arc<Tenant>>>,
}

impl Azure {
    /// Returns the clients for a configuration. They are reused while it is unchanged.
    pub(crate) fn tenant(&self, config: Config) -> Result<Arc<Tenant>> {
        let mut kept = self.tenant.lock();
        match &*kept {
            Some(tenant) if tenant.config == config => Ok(Arc::clone(tenant)),
            _ => Ok(Arc::clone(kept.insert(Arc::new(Tenant::new(config)?)))),
        }
    }
}

impl Engine for Azure {
    const HELP: &'static str = "Authenticates Azure managed identities and service principals with \
                                an access token. Set the tenant at config, and bind identities at \
                                role/<name>.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const HAS_LOGIN_ROLES: bool = true;
    const LOGIN_OWNER: Option<&'static str> = Some("role");

    fn routes(routes: &mut Routes<Self>) {
        routes.at("login", "Logs in with an Azure access token.").login(login::login);
        routes
            .at("config", "Configures the tenant and access to Azure Resource Manager.")
            .exists(config_endpoints::exists)
            .read(config_endpoints::read)
            .write(config_endpoints::write)
            .lacks_rotation()
            .lacks_federation()
            .tolerates(&["root_password_ttl"])
            .delete(config_endpoints::delete);
        routes.at("rotate-root", "Not supported.").hidden().write(config_endpoints::rotate);
        routes.at("role", "Lists the roles.").list_records(roles::RESOURCE);
        routes.at("role/:name", "Manages a role.").role(roles::RESOURCE, roles::write);
    }
}
