//! The auth method `ldap`: logins with the name and password of a user in a directory.
//!
//! Start reading in `login`. `directory` checks the password and finds the user's names and groups.
//! `bindings` decides which names are this user's, and `grants` turns them into policies and an
//! entity. `renewal` repeats these steps with the password of the login.

mod account;
mod bindings;
mod config;
mod config_endpoints;
mod connection;
mod dependencies;
mod directory;
mod filter;
mod grants;
pub mod import;
mod known;
mod lockout;
mod login;
mod mappings;
mod migration;
mod names;
mod remedy;
mod renewal;
mod rotation;
mod servers;
mod shared_account;
mod template;
mod user_names;
mod wire;

use std::sync::Arc;

use sdk::{
    Backend, BackgroundCall, CredentialKind, Dependency, Engine, Lockout, MountInfo, Result,
    RotatedCredential, Routes, View,
};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(LdapMethod::default())
}

#[derive(Default)]
struct LdapMethod {
    rejected_password: rotation::RejectedPassword,
    rejected_at_renewals: directory::RejectedPasswords,
}

impl Engine for LdapMethod {
    const HELP: &'static str = "Authenticates users against an LDAP directory. Configure the \
                                connection at config, and map groups to policies at groups/<name>. \
                                Users log in at login/<name>.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    // The records that hold `bindpass`: the configuration, and the new password during a rotation.
    const ROTATED_CREDENTIALS: &'static [RotatedCredential] = &[
        RotatedCredential {
            kind: CredentialKind::Root,
            prefix: config::CONFIG.key(),
            path: "config",
            field: "/bindpass",
        },
        RotatedCredential {
            kind: CredentialKind::Root,
            prefix: rotation::NEXT.key(),
            path: "config",
            field: "",
        },
    ];

    fn routes(routes: &mut Routes<Self>) {
        routes.at("login/:username*", "Authenticates a user.").ignoring_case().login(login::login);
        routes
            .at("config", "Configures the LDAP connection.")
            .read(config_endpoints::read)
            .write(config_endpoints::write)
            .lacks_rotation()
            .changing_dependencies();
        routes.at("config/rotate-root", "Rotates the binddn password.").write(rotation::start);

        routes.at("groups", "Lists the groups that have policies.").list(mappings::list_groups);
        // `reaches` and `part_of` extend a policy's `deny` for the named path to the endpoint.
        // `revoking_nothing` warns that tokens stay valid after a deletion.
        routes
            .at("groups/:name*", "Manages the policies of a group.")
            .ignoring_case()
            .read(mappings::read_group)
            .write(mappings::write_group)
            .delete(mappings::delete_group)
            .revoking_nothing();
        routes
            .at("users", "Lists the users that have policy or group mappings.")
            .list(mappings::list_users);
        routes
            .at("users/:name*", "Manages the policies and additional groups of a user.")
            .ignoring_case()
            .read(mappings::read_user)
            .write(mappings::write_user)
            .delete(mappings::delete_user)
            .revoking_nothing();

        routes
            .at("bindings", "Lists the names that are bound to directory entries.")
            .reaches(&["users"])
            .list(bindings::endpoints::list);
        routes
            .at(
                "bindings/:name*",
                "Shows the directory entry that owns a name, or releases the name.",
            )
            .ignoring_case()
            .reaches(&["users/:name*"])
            .read(bindings::endpoints::read)
            .delete(bindings::endpoints::release);
        routes
            .at("rebind", "Lets rebuilt directory entries take over their accounts.")
            .part_of(&["config"])
            .write(bindings::endpoints::rebind);

        routes.task(rotation::run);
    }

    async fn check_rotation(check: sdk::RotationCheck<'_>) -> Result<sdk::RotationWarnings> {
        shared_account::check_rotation(check).await?;
        Ok(sdk::RotationWarnings::default())
    }

    async fn user_names(&self, view: &dyn View, name: &str) -> Result<Vec<String>> {
        user_names::of(view, name).await
    }

    async fn dependencies(&self, view: &dyn View, _: &MountInfo) -> Result<Vec<Dependency>> {
        Ok(config::CONFIG.get(view).await?.map(dependencies::directory).into_iter().collect())
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        Lockout::tidy(call).await
    }
}
