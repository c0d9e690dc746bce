//! The managed identity of a server that Azure Arc manages. The SDK does not support it.
//!
//! The agent on the machine refuses a first request, and names a file that only members of its
//! group can read. The second request contains the content of this file.
//!
//! The file is called the *challenge*.

use std::{fs::File, io::Read, path::Path, sync::Arc};

use async_trait::async_trait;
use azure_core::{
    Error, Result,
    credentials::{AccessToken, TokenCredential, TokenRequestOptions},
    error::ErrorKind,
    http::{
        HttpClient, Method, Request, StatusCode, Url,
        headers::{AUTHORIZATION, WWW_AUTHENTICATE},
    },
    time::OffsetDateTime,
};
use serde_json::Value;

use super::ArcAgent;

/// Version of the agent's API.
const API_VERSION: &str = "2020-06-01";
/// Maximum size of a challenge file, in bytes. Microsoft's libraries have the same limit.
const CHALLENGE_BYTES_MAX: u64 = 4096;

/// Gets access tokens from the agent of Azure Arc. The caller caches them.
#[derive(Debug)]
pub(crate) struct ArcCredential {
    agent: ArcAgent,
    endpoint: Url,
    /// Client that returns a response with an error status as an error.
    client: Arc<dyn HttpClient>,
}

impl ArcCredential {
    pub(crate) fn new(agent: &ArcAgent, client: Arc<dyn HttpClient>) -> Result<Self> {
        let endpoint = Url::parse(&agent.endpoint)
            .map_err(|_| refusal("the variable IDENTITY_ENDPOINT is not a URL"))?;
        Ok(Self { agent: agent.clone(), endpoint, client })
    }

    async fn request_token(&self, scope: &str) -> Result<AccessToken> {
        let mut url = self.endpoint.clone();
        let resource = scope.strip_suffix("/.default").unwrap_or(scope);
        url.query_pairs_mut().extend_pairs([("api-version", API_VERSION), ("resource", resource)]);
        let mut request = Request::new(url, Method::Get);
        request.insert_header("metadata", "true");

        let response = match self.client.execute_request(&request).await {
            Ok(response) => response,
            Err(error) => {
                let Some(file) = challenge_file(&error) else { return Err(error) };
                let secret = self.read_challenge(Path::new(file))?;
                request.insert_header(AUTHORIZATION, format!("Basic {}", secret.trim()));
                self.client.execute_request(&request).await?
            }
        };

        let response = response.try_into_raw_response().await?;
        parse_token(response.body()).ok_or_else(|| refusal("the response has no access token"))
    }

    /// Reads the file that the agent has named. Refuses other files than the agent's own, because
    /// any program on the machine can take the agent's port while the agent is down.
    fn read_challenge(&self, path: &Path) -> Result<String> {
        let folder = self.agent.token_directory.as_path();
        let name = path.display();
        if path.parent() != Some(folder) || path.extension().is_none_or(|ending| ending != "key") {
            return Err(refusal(&format!(
                "the challenge {name} is not a .key file in {}; check \"arc_token_directory\"",
                folder.display()
            )));
        }

        let mut secret = String::new();
        let read = |file: File| file.take(CHALLENGE_BYTES_MAX + 1).read_to_string(&mut secret);
        // The error names only the folder. The file's name changes with each request, so each error
        // would look new in the log.
        let length = File::open(path).and_then(read).map_err(|error| {
            refusal(&format!(
                "cannot read the challenge in {}: {error}; add the server's user to the group \
                 himds",
                folder.display()
            ))
        })?;

        if length as u64 > CHALLENGE_BYTES_MAX {
            return Err(refusal(&format!("the challenge exceeds {CHALLENGE_BYTES_MAX} bytes")));
        }
        Ok(secret)
    }
}

#[async_trait]
impl TokenCredential for ArcCredential {
    async fn get_token(
        &self,
        scopes: &[&str],
        _: Option<TokenRequestOptions<'_>>,
    ) -> Result<AccessToken> {
        let token = self.request_token(scopes.first().copied().unwrap_or_default()).await;
        token.map_err(|error| Error::with_error(ErrorKind::Credential, error, "Azure Arc"))
    }
}

/// Returns the path in the agent's response `WWW-Authenticate: Basic realm=PATH`.
fn challenge_file(error: &Error) -> Option<&str> {
    let ErrorKind::HttpResponse { status: StatusCode::Unauthorized, raw_response, .. } =
        error.kind()
    else {
        return None;
    };

    let header = raw_response.as_ref()?.headers().get_optional_str(&WWW_AUTHENTICATE)?;
    Some(header.split_once("realm=")?.1.trim().trim_matches('"'))
}

/// Parses the response of a managed-identity endpoint. Its expiry is a number or a string.
pub(super) fn parse_token(body: &[u8]) -> Option<AccessToken> {
    let json: Value = serde_json::from_slice(body).ok()?;
    let expiry = json.get("expires_on")?;
    let expiry = expiry.as_i64().or_else(|| expiry.as_str()?.parse().ok())?;
    let token = json.get("access_token")?.as_str()?.to_owned();
    Some(AccessToken::new(token, OffsetDateTime::from_unix_timestamp(expiry).ok()?))
}

fn refusal(problem: &str) -> Error {
    Error::with_message(ErrorKind::Credential, format!("Azure Arc: {problem}"))
}
