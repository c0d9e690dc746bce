//! Logins, and the renewal of their tokens. A renewal asks GitHub again with the token of the login.

use std::sync::Arc;

use sdk::{
    Alias, AuthMethod, Context, Error, JsonSchema, LoginTerms, Renewal, Result, Sensitive, Subject,
    Verdict, View,
};
use serde::{Deserialize, Serialize};

use crate::{
    GitHub,
    api::{Api, Member},
    config::{CONFIG, Config, Settings},
    mappings,
};

const TOKEN_BYTES_MAX: usize = 4096;

#[derive(Deserialize, JsonSchema)]
pub(crate) struct Credentials {
    /// GitHub personal access token with the `read:org` scope.
    token: Sensitive,
}

/// The data that is stored with a token for its renewal.
#[derive(Deserialize, Serialize)]
pub(crate) struct Session {
    pub(crate) username: String,
    /// The user's token of GitHub.
    pub(crate) token: Sensitive,
}

/// The settings of a mount, with the client that keeps the connections to GitHub.
struct Organization {
    settings: Settings,
    api: Api,
}

impl TryFrom<Config> for Organization {
    type Error = Error;

    fn try_from(config: Config) -> Result<Self> {
        Ok(Self { api: Api::new(&config.settings.base_url)?, settings: config.settings })
    }
}

impl Organization {
    async fn of(view: &dyn View) -> Result<Arc<Self>> {
        let found = CONFIG.get_parsed::<Self>(view).await?;
        found.ok_or_else(|| Error::invalid("configuration has not been set; write config first"))
    }

    /// Asks GitHub for the owner of a token, who must be a member. A rerun of the handler reuses
    /// the answer.
    async fn member<C: Send>(&self, cx: Context<'_, C>, token: &Sensitive) -> Result<Arc<Member>> {
        let Settings { base_url, organization_id: id, .. } = &self.settings;
        let asking = cx.once((base_url.clone(), *id), self.api.member(token, *id));
        asking.await
    }
}

fn groups(member: &Member) -> Vec<Alias> {
    let names = member.teams.iter().filter(|name| !name.is_empty());
    names.map(|name| Alias { name: name.clone(), ..Alias::default() }).collect()
}

pub(crate) async fn login(
    _: &GitHub,
    cx: Context<'_>,
    given: Credentials,
) -> Result<Verdict<Session>> {
    let token = checked_token(&given.token)?;
    let organization = Organization::of(cx.view).await?;
    let member = organization.member(cx, &token).await?;

    let metadata = [("username", &member.username), ("org", &member.organization)];
    let subject = Subject {
        metadata: metadata.map(|(key, value)| (key.to_owned(), value.clone())).into(),
        groups: groups(&member),
        policies: mappings::policies(cx.view, &member).await?,
        ..Subject::named(&member.username)
    };
    let session = Session { username: member.username.clone(), token };
    Ok(organization.settings.token.accept(&cx, subject, session))
}

/// Returns the trimmed token, unless GitHub cannot have issued it.
fn checked_token(given: &Sensitive) -> Result<Sensitive> {
    let token = given.expose().trim();
    if !(1..=TOKEN_BYTES_MAX).contains(&token.len())
        || !token.bytes().all(|it| it.is_ascii_graphic())
    {
        return Err(Error::invalid(format!(
            "token must be a token of GitHub: 1 to {TOKEN_BYTES_MAX} ASCII characters without blanks"
        )));
    }
    Ok(token.to_owned().into())
}

impl AuthMethod for GitHub {
    type Session = Session;

    async fn renew(&self, cx: Renewal<'_>, session: Session) -> Result<LoginTerms> {
        let organization = Organization::of(cx.view).await?;
        let member = organization.member(cx, &session.token).await?;
        // The entity of the token belongs to the former name, which another person can register.
        if !member.username.eq_ignore_ascii_case(&session.username) {
            return Err(Error::invalid(
                "the name of the user has changed, not renewing; log in again",
            ));
        }

        let policies = mappings::policies(cx.view, &member).await?;
        // This fails if a new login would get other policies than the token has.
        let terms = organization.settings.token.renew(&cx, &policies)?;
        Ok(LoginTerms { groups: Some(groups(&member)), ..terms })
    }
}
