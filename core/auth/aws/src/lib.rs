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
mod identity;
pub mod import;
mod login;
mod roles;
mod signed;
mod sts;

use std::sync::Arc;

use logical::Call;
use sdk::{Backend, Engine, Error, Nothing, Reply, Resource, Result, Routes};

use crate::connection::Connection;

/// Starts of the paths that only the login type `ec2` has in Vault.
const EC2_PATHS: [&str; 5] =
    ["config/certificate", "config/tidy/", "identity-", "roletag-", "tidy/"];
/// The error for all parts of the login type `ec2`.
const NO_EC2: &str = "the login type ec2 is not supported; use auth_type=iam, and bind instances \
                      with inferred_entity_type=ec2_instance";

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

    fn routes(routes: &mut Routes<Self>) {
        routes.at("login", "Logs in as an IAM user or role.").login(login::login);
        routes
            .at("config/client", "Configures AWS credentials and login validation.")
            .exists(config::exists)
            .read(config::read)
            .write(config::write)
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
        let is_tag = call.path.strip_prefix("role/").is_some_and(|it| it.ends_with("/tag"));
        let text = match call.path {
            "config/rotate-root" => {
                "rotate-root is not supported; write a new key to config/client"
            }
            path if is_tag || EC2_PATHS.iter().any(|start| path.starts_with(start)) => NO_EC2,
            _ => return None,
        };
        Some(Err(Error::invalid(text)))
    }
}
