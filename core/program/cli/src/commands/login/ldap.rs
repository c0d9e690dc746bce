//! `login -method=ldap`.

use terminal::{Outcome, show::Secret};

use super::{
    Method,
    attempt::{self, Attempt},
};

pub(super) const METHOD: Method = Method {
    name: "ldap",
    help: "Logs in with an LDAP or Active Directory username and password.

    $ strongroom login -method=ldap username=me

Arguments:

    username=NAME    The username. The default is LOGNAME or USER.
    password=TEXT    The password. The default is STRONGROOM_LDAP_PASSWORD or
                     VAULT_LDAP_PASSWORD. Otherwise the command asks for it.
    mount=PATH       The path of the auth method, like -path.",
    login,
};

fn login(attempt: &mut Attempt<'_>) -> Outcome<Secret> {
    let mut fields = attempt.fields()?;
    // The blanks at the ends of a password count, so the value is not cleaned.
    if let Some(password) = client::settings::variable("LDAP_PASSWORD").filter(|it| !it.is_empty())
    {
        fields.entry("password").or_insert(password.into());
    }
    attempt::send_password(attempt, fields)
}
