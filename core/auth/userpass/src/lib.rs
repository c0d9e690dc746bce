//! The auth method `userpass`: logins with a user name and a password.

pub mod import;
mod login;
mod password;
#[cfg(test)]
mod tests;
mod users;

use std::sync::Arc;

use sdk::{Backend, BackgroundCall, Engine, Lockout, Result, Routes, View};

/// Returns the backend for one mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Userpass)
}

struct Userpass;

impl Engine for Userpass {
    const HELP: &'static str = "Authenticates users with a username and password. Create users at \
                                users/<name>. They log in at login/<name>.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const LOGIN_OWNER: Option<&'static str> = Some("username");

    fn routes(routes: &mut Routes<Self>) {
        routes.at("login/:username", "Authenticates a user.").ignoring_case().login(login::login);
        routes.at("users", "Lists the users.").list_records(users::RESOURCE);
        // With `part_of`, a policy that denies a user's path also denies the paths below.
        routes
            .at("users/:username", "Manages a user.")
            .record_exists(users::RESOURCE)
            .read_record(users::RESOURCE)
            .write(users::write)
            .delete(users::delete);
        routes
            .at("users/:username/password", "Changes a user's password.")
            .part_of(&["users/:username"])
            .ignoring_case()
            .write(users::set_password);
        routes
            .at("users/:username/policies", "Changes a user's policies.")
            .part_of(&["users/:username"])
            .ignoring_case()
            .write(users::set_policies);
    }

    async fn user_names(&self, _: &dyn View, name: &str) -> Result<Vec<String>> {
        Ok(users::RESOURCE.key(name).into_iter().collect())
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        Lockout::tidy(call).await
    }
}
