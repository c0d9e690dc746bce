//! The calls of GitHub's REST API.

use std::collections::BTreeSet;

use sdk::{
    Code, Error, Result, Sensitive,
    http::{self, Client, Limits, Request, header},
};
use serde::{Deserialize, de::DeserializeOwned};

const DEFAULT_URL: &str = "https://api.github.com/";
/// Maximum number of pages of a list. A page has 100 items.
const PAGES_MAX: usize = 100;
/// Maximum size of a page. Each team in it repeats the description of its organization.
const RESPONSE_BYTES_MAX: usize = 8 << 20;

/// A client for one server of GitHub.
pub(crate) struct Api {
    client: Client,
    /// URL of the API, with a slash at its end.
    url: String,
}

/// A member of the configured organization.
pub(crate) struct Member {
    pub(crate) username: String,
    /// Present name of the organization.
    pub(crate) organization: String,
    /// Names and slugs of the user's teams in the organization. A mapping may use either.
    pub(crate) teams: BTreeSet<String>,
}

/// A user or an organization.
#[derive(Deserialize)]
struct Account {
    id: u64,
    #[serde(default)]
    login: String,
}

#[derive(Deserialize)]
struct Team {
    name: String,
    slug: String,
    organization: Account,
}

/// A response of the API.
struct Page<T> {
    content: T,
    has_next: bool,
}

impl Api {
    pub(crate) fn new(base_url: &str) -> Result<Self> {
        let limits = Limits { response_bytes_max: RESPONSE_BYTES_MAX, ..Limits::default() };
        let client = Client::new(&http::Settings { limits, ..http::Settings::default() })?;
        let url = if base_url.is_empty() { DEFAULT_URL } else { base_url };
        Ok(Self { client, url: url.to_owned() })
    }

    /// Looks up the ID of an organization, without credentials.
    pub(crate) async fn organization_id(&self, name: &str) -> Result<u64> {
        let found = self.get::<Account>(&format!("orgs/{name}"), None).await;
        let id = found.map(|page| page.content.id);
        id.map_err(|error| {
            let text = format!(
                "cannot look up the ID of the organization, so check its name or set \
                 organization_id: {error}"
            );
            Error::new(error.code, text)
        })
    }

    /// Returns the owner of a token. Fails unless this user is a member of the organization.
    pub(crate) async fn member(&self, token: &Sensitive, organization_id: u64) -> Result<Member> {
        let user = self.get::<Account>("user", Some(token)).await?.content;
        if user.login.is_empty() {
            return Err(Error::new(Code::Upstream, "GitHub has named no user; check base_url"));
        }

        let is_ours = |it: &Account| it.id == organization_id;
        let Some(organization) = self.list("user/orgs", token, is_ours).await?.pop() else {
            return Err(Error::invalid(
                "user is not part of required org; use a classic token with the scope read:org, \
                 and authorize it for single sign-on if the organization uses that",
            ));
        };

        let teams = self.list("user/teams", token, |it: &Team| is_ours(&it.organization)).await?;
        let teams = teams.into_iter().flat_map(|team| [team.name, team.slug]).collect();
        Ok(Member { username: user.login, organization: organization.login, teams })
    }

    /// Returns the wanted items of all pages. Builds the URL of each page itself, because the URL
    /// in the header `Link` could send the token to another server.
    async fn list<T: DeserializeOwned>(
        &self,
        path: &str,
        token: &Sensitive,
        is_wanted: impl Fn(&T) -> bool,
    ) -> Result<Vec<T>> {
        let mut items = Vec::new();
        for page in 1..=PAGES_MAX {
            let path = format!("{path}?per_page=100&page={page}");
            let found = self.get::<Vec<T>>(&path, Some(token)).await?;
            items.extend(found.content.into_iter().filter(&is_wanted));
            if !found.has_next {
                return Ok(items);
            }
        }

        // An incomplete list is an error, because a missing team could drop a policy that denies
        // something.
        let text = format!("GitHub lists more than {PAGES_MAX} pages at {path}; check base_url");
        Err(Error::new(Code::Upstream, text))
    }

    /// Requests a document, or one page of a list.
    async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        token: Option<&Sensitive>,
    ) -> Result<Page<T>> {
        let mut request = Request::get(format!("{}{path}", self.url))
            .header(header::ACCEPT, "application/vnd.github+json")
            .header(header::USER_AGENT, "strongroom");
        if let Some(token) = token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.expose()));
        }
        let request = request.body(Vec::<u8>::new());
        let request = request.map_err(|_| Error::invalid("the token or base_url is malformed"))?;

        let response = self.client.query(request).await?;
        let status = response.status().as_u16();
        if matches!(status, 403 | 429) {
            check_rate_limits(status, response.headers(), response.body())?;
        }

        match (status, token) {
            (401 | 403, Some(_)) => Err(Error::invalid(format!(
                "GitHub refuses the token with status {status}; use a valid token with the scope \
                 read:org"
            ))),
            (401 | 403 | 404, None) => {
                Err(Error::invalid(format!("GitHub answered with status {status}")))
            }
            _ => Ok(Page {
                content: http::json("GitHub", &response)?,
                has_next: has_next_page(response.headers()),
            }),
        }
    }
}

/// Fails if a rate limit is the reason for a response with the status 403 or 429.
fn check_rate_limits(status: u16, headers: &header::HeaderMap, body: &[u8]) -> Result<()> {
    // Only the message identifies a secondary rate limit. Older servers call it abuse detection.
    let body = String::from_utf8_lossy(body);
    if body.contains("secondary rate limit") || body.contains("abuse detection") {
        return Err(Error::new(
            Code::Upstream,
            "a secondary rate limit of GitHub is reached; wait at least a minute and try again",
        ));
    }

    let is_limited = status == 429
        || headers.contains_key(header::RETRY_AFTER)
        || headers.get("x-ratelimit-remaining").is_some_and(|left| left == "0");
    if is_limited {
        return Err(Error::new(
            Code::Upstream,
            "the rate limit of GitHub is reached; try again later",
        ));
    }
    Ok(())
}

fn has_next_page(headers: &header::HeaderMap) -> bool {
    let mut links = headers.get_all(header::LINK).iter().filter_map(|it| it.to_str().ok());
    links.any(|link| link.contains("rel=\"next\""))
}
