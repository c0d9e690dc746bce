//! `login -method=github`.

use terminal::{Outcome, pairs, pasted, show::Secret};

use super::{Method, attempt::Attempt};

pub(super) const METHOD: Method = Method {
    name: "github",
    help: "Logs in with a GitHub personal access token that has the read:org scope.

    $ strongroom login -method=github

Arguments:

    token=TEXT    The token. The default is STRONGROOM_AUTH_GITHUB_TOKEN or
                  VAULT_AUTH_GITHUB_TOKEN. Otherwise the command asks for it.
    mount=PATH    The path of the auth method, like -path.",
    login,
};

fn login(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
    let read = |word: &str| pairs::read_text(word).map(|text| pasted::clean(&text).to_owned());
    let mut fields = attempt.fields_with(read)?;
    if !fields.contains_key("token") {
        let token = match client::settings::variable("AUTH_GITHUB_TOKEN") {
            Some(token) if !token.is_empty() => token,
            _ => attempt.ask("GitHub token (will be hidden): ", "token")?,
        };
        fields.insert("token".to_owned(), pasted::clean(&token).into());
    }
    attempt.send("login", fields)
}
