//! The auth method `aws`: logins with the credentials of an IAM user or role.
//!
//! A client signs the call `GetCallerIdentity` and sends it here. `signed` checks the request, `sts`
//! passes it on, and STS answers who has signed it. `bounds` compares this caller with a role, with
//! the help of IAM and EC2 (`api`). Start reading in `login`.

mod accounts;
mod api;
mod arn;
mod bounds;
mod config;
mod connection;
mod ec2;
mod identity;
pub mod import;
mod login;
mod roles;
mod signed;
mod sts;

use std::sync::Arc;

use logical::Call;
use sdk::{Backend, Engine, Error, Nothing, Reply, Resource, Result, Routes};

use crate::{connection::Connection, ec2::NO_EC2};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Aws { connection: Connection::default() })
}

struct Aws {
    connection: Connection,
}

impl Engine for Aws {
    const HELP: &'static str = "Authenticates IAM users and roles with a signed request. Bind them \
                                at role/<name>. The settings at config/ are optional.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const HAS_LOGIN_ROLES: bool = true;
    const LOGIN_OWNER: Option<&'static str> = Some("role");

    fn routes(routes: &mut Routes<Self>) {
        routes.at("login", "Logs in as an IAM user or role.").login(login::login);
        routes
            .at("config/client", "Configures AWS credentials and login validation.")
            .exists(config::exists)
            .read(config::read)
            .write(config::write)
            .lacks_rotation()
            .lacks_federation()
            .lacks(&["role_arn"])
            .delete(config::delete);
        routes
            .at("config/identity", "Configures the alias name and metadata set at login.")
            .read(identity::read)
            .write(identity::write);
        routes.resource(
            "config/sts/:name",
            "Manages the STS role that the server assumes to access an AWS account.",
            Resource::new(accounts::ACCOUNTS).validate(accounts::validate),
        );
        routes.at("role", "Lists the roles.").formerly_at("roles").list_records(roles::RESOURCE);
        routes.at("role/:role", "Manages a role.").role(roles::RESOURCE, roles::write);
    }

    fn intercept(call: &Call<'_>) -> Option<Result<Reply<Nothing>>> {
        let text = match call.path {
            "config/rotate-root" => {
                "rotate-root is not supported; write a new key to config/client"
            }
            path if ec2::is_path(path) => NO_EC2,
            _ => return None,
        };
        Some(Err(Error::invalid(text)))
    }
}
