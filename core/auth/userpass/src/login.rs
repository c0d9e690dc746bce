//! Logins, and the renewal of their tokens.

use sdk::{
    AuthMethod, Code, Context, Error, JsonSchema, Lockout, LoginTerms, Renewal, Result, Sensitive,
    Subject, Verdict,
};
use serde::{Deserialize, Serialize};

use crate::{
    Userpass, password,
    users::{HISTORY, Named, USERS},
};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Credentials {
    #[serde(flatten)]
    name: Named,
    /// The user's password.
    #[serde(default)]
    password: Sensitive,
}

/// The data that is stored with a token for its renewal.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) username: String,
}

pub(crate) async fn login(
    _: &Userpass,
    cx: Context<'_>,
    given: Credentials,
) -> Result<Verdict<Session>> {
    let username = given.name.key()?;
    if given.password.expose().is_empty() {
        return Ok(Verdict::refused(Code::InvalidRequest, "missing password"));
    }

    let user = USERS.get(cx.view, &username).await?;
    let lockout = Lockout::read(&cx, &username, user.is_some()).await?;
    if lockout.is_locked() {
        return Ok(Verdict::denied());
    }

    // An unknown user also gets a check, so that the time does not reveal which users exist.
    // `compute` runs bcrypt on another thread.
    let hash = user.as_ref().map(|user| user.password_hash.clone());
    let is_correct = *cx.compute((given.password, hash), password::verify).await?;
    let user = match user {
        Some(user) if is_correct => user,
        Some(_) | None => {
            lockout.count_failure()?;
            return Ok(Verdict::refused(Code::InvalidRequest, "invalid username or password"));
        }
    };
    lockout.reset()?;

    let metadata = [("username".to_owned(), username.clone())].into();
    let subject = Subject { metadata, ..Subject::named(&username) };
    let history = Some(HISTORY.get(cx.view, &username).await?.unwrap_or_default());
    Ok(user.token.accept(&cx, subject, Session { username }).with_name_history(history))
}

impl AuthMethod for Userpass {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        match USERS.get(cx.view, &session.username).await? {
            // This fails if the user's policies have changed since the login.
            Some(user) => user.token.renew(&cx, &[]),
            None => Err(Error::invalid("the user of this token was deleted, not renewing")),
        }
    }
}
