//! An auth method that accepts every user, and reports the groups that a test has stored.

use std::collections::BTreeMap;

use mount::{BackendType, MountClass};
use sdk::{
    Alias, AuthMethod, Collection, Context, Engine, JsonSchema, LoginTerms, Renewal, Resource,
    Result, Routes, Subject, TokenParams, Verdict, View,
};
use serde::{Deserialize, Serialize};

const USERS: Collection<User> = Collection::new("users/");

struct Directory;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
struct User {
    /// Groups of the user.
    groups: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
struct Credentials {
    /// Name of the user.
    user: String,
    /// Metadata of the alias.
    #[serde(default)]
    metadata: BTreeMap<String, String>,
    /// Whether names that differ in case are different, as in a JWT.
    #[serde(default)]
    is_case_sensitive: bool,
    #[serde(flatten)]
    token: TokenParams,
}

pub(crate) fn kind() -> BackendType {
    BackendType::new("directory", MountClass::Auth, "v0", Box::new(|_| Ok(sdk::backend(Directory))))
}

impl Engine for Directory {
    const HELP: &'static str = "Accepts every user.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];

    fn routes(routes: &mut Routes<Self>) {
        routes.resource("users/:name", "Manages a user.", Resource::new(USERS));
        routes.at("login", "Logs in.").login(log_in);
    }
}

impl AuthMethod for Directory {
    type Session = String;

    async fn renew(&self, cx: Renewal<'_>, user: String) -> Result<LoginTerms> {
        Ok(LoginTerms { groups: Some(groups(cx.view, &user).await), ..LoginTerms::default() })
    }
}

async fn log_in(_: &Directory, cx: Context<'_>, input: Credentials) -> Result<Verdict<String>> {
    let alias = Alias { name: input.user.clone(), metadata: input.metadata };
    let subject =
        Subject { alias, groups: groups(cx.view, &input.user).await, ..Subject::default() };
    let verdict = input.token.accept(&cx, subject, input.user);
    Ok(if input.is_case_sensitive { verdict.case_sensitive() } else { verdict })
}

/// Returns the groups of a user. A name that cannot be stored has none.
async fn groups(view: &dyn View, user: &str) -> Vec<Alias> {
    let user = USERS.get(view, user).await.ok().flatten().unwrap_or_default();
    user.groups.into_iter().map(|name| Alias { name, ..Alias::default() }).collect()
}
