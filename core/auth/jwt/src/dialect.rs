//! Providers that report the groups of a user in their own way (`provider_config`).

use jose::Claims;
use sdk::{
    Context, Data, Error, Result,
    http::{self, Client, Method, Request, header},
};
use serde::Deserialize;
use serde_json::Value;
use url::Url;

use crate::{claims::GROUPS_MAX, keys, lookup::find};

/// URL of Microsoft Graph.
const GRAPH: &str = "https://graph.microsoft.com/v1.0";
/// Hosts of the retired Azure AD Graph, which tokens still name, and their successors.
const GRAPH_HOSTS: [(&str, &str); 2] = [
    ("graph.windows.net", "graph.microsoft.com"),
    ("graph.microsoftazure.us", "graph.microsoft.us"),
];

/// The form in which a provider reports groups.
pub(crate) enum Dialect {
    /// The claim needs no conversion.
    Standard,
    /// The groups are one string with this separator.
    Separated(char),
    /// Entra ID replaces a long list of groups by the URL from which it can be fetched.
    Azure { client: Client, always_fetches: bool },
}

impl Dialect {
    pub(crate) fn new(settings: &Data, ca_pem: &str) -> Result<Self> {
        let invalid = |why: &str| Error::invalid(format!("invalid provider_config: {why}"));
        match settings.get("provider").and_then(Value::as_str) {
            None if settings.is_empty() => Ok(Self::Standard),
            Some("ibmisam") => Ok(Self::Separated(' ')),
            Some("secureauth") => Ok(Self::Separated(',')),
            Some("azure") => {
                let flag = match settings.get("fetch_groups") {
                    Some(given) => {
                        logical::FieldType::Bool.convert(given).ok().and_then(|it| it.as_bool())
                    }
                    None => Some(false),
                };
                let always_fetches = flag.ok_or_else(|| invalid("'fetch_groups' is no boolean"))?;
                let client = keys::client(ca_pem, "oidc_discovery_ca_pem")?;
                Ok(Self::Azure { client, always_fetches })
            }
            _ => Err(invalid("'provider' must be 'azure', 'ibmisam' or 'secureauth'")),
        }
    }

    /// Replaces the claim `name` with the list of the user's groups, if the dialect needs that. A
    /// rerun of the handler reuses the answer of Microsoft Graph.
    pub(crate) async fn resolve_groups(
        &self,
        cx: Context<'_>,
        claims: &mut Claims,
        name: &str,
        access_token: &str,
    ) -> Result<()> {
        if name.is_empty() {
            return Ok(());
        }

        let groups: Value = match (self, find(claims, name)) {
            (Self::Separated(separator), Some(Value::String(all))) => {
                // One group beyond the limit is kept, so that `claims::subject` refuses the login.
                all.split(*separator).filter(|it| !it.is_empty()).take(GROUPS_MAX + 1).collect()
            }
            (Self::Azure { client, always_fetches: true }, _) => {
                let user = object_id(claims)?;
                let fetching = Box::pin(groups_of_user(client, GRAPH, user, access_token));
                cx.once_at("graph", user.to_owned(), fetching).await?.to_vec().into()
            }
            (Self::Azure { client, .. }, None) => {
                let Some(url) = claim_source(claims, name) else { return Ok(()) };
                let fetching = Box::pin(fetch_groups(client, &url, access_token));
                cx.once_at("graph", url.clone(), fetching).await?.to_vec().into()
            }
            _ => return Ok(()),
        };

        replace_claim(claims, name, groups);
        Ok(())
    }
}

/// Sets a claim by its name. If `name` is a JSON pointer, only an existing value is replaced.
fn replace_claim(claims: &mut Claims, name: &str, value: Value) {
    if !name.starts_with('/') {
        claims.0.insert(name.to_owned(), value);
        return;
    }

    let mut all = Value::Object(std::mem::take(&mut claims.0));
    if let Some(claim) = all.pointer_mut(name) {
        *claim = value;
    }
    if let Value::Object(members) = all {
        claims.0 = members;
    }
}

/// Returns the ID of the JWT's user in Microsoft Graph.
fn object_id(claims: &Claims) -> Result<&str> {
    let is_id =
        |id: &&str| !id.is_empty() && id.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-');
    let missing =
        || Error::invalid("fetch_groups needs the claim 'oid'; request the scope 'profile'");
    claims.text("oid").filter(is_id).ok_or_else(missing)
}

/// Fetches the groups of a user from Microsoft Graph. Uses the path `me` if Graph confirms that the
/// access token is this user's, because only `me` works with the permission `User.Read`. The access
/// token may belong to somebody else, and then the path names the user.
pub(crate) async fn groups_of_user(
    client: &Client,
    graph: &str,
    user: &str,
    access_token: &str,
) -> Result<Vec<String>> {
    let request = graph_request(Method::GET, &format!("{graph}/me?$select=id"), access_token, "")?;
    let response = client.query(request).await?;
    let owner = match response.status().as_u16() {
        // The token of an application has no user.
        400 | 403 | 404 => Value::Null,
        _ => http::json("Microsoft Graph", &response)?,
    };

    let is_own = owner.get("id").is_some_and(|id| id == user);
    let path = if is_own { "me".to_owned() } else { format!("users/{user}") };
    fetch_groups(client, &format!("{graph}/{path}/getMemberObjects"), access_token).await
}

/// Returns the URL from which a distributed claim can be fetched (OpenID Connect Core, section
/// 5.6.2). Replaces a host of the retired Azure AD Graph.
pub(crate) fn claim_source(claims: &Claims, name: &str) -> Option<String> {
    let source = claims.0.get("_claim_names")?.get(name)?.as_str()?;
    let endpoint = claims.0.get("_claim_sources")?.get(source)?.get("endpoint")?.as_str()?;
    let mut url = Url::parse(endpoint).ok()?;
    if let Some((_, host)) = GRAPH_HOSTS.into_iter().find(|(old, _)| url.host_str() == Some(old)) {
        url.set_host(Some(host)).ok()?;
        url.set_path(&format!("/v1.0{}", url.path()));
    }
    Some(url.into())
}

async fn fetch_groups(client: &Client, url: &str, access_token: &str) -> Result<Vec<String>> {
    #[derive(Deserialize)]
    struct Groups {
        value: Vec<String>,
    }

    let request =
        graph_request(Method::POST, url, access_token, r#"{"securityEnabledOnly":false}"#)?;
    Ok(http::json::<Groups>("Microsoft Graph", &client.query(request).await?)?.value)
}

fn graph_request(
    method: Method,
    url: &str,
    access_token: &str,
    body: &str,
) -> Result<Request<String>> {
    let request = Request::builder()
        .method(method)
        .uri(url)
        .header(header::AUTHORIZATION, format!("Bearer {access_token}"))
        .header(header::CONTENT_TYPE, "application/json")
        .body(body.to_owned());
    match request {
        Ok(request) if !access_token.is_empty() => Ok(request),
        _ => Err(Error::invalid(
            "failed to fetch groups: Microsoft Graph needs an access token; give it as \
             'distributed_claim_access_token'",
        )),
    }
}
