//! The calls to the API server: reviews of tokens, and reads of namespaces and service accounts.

use std::{collections::BTreeMap, path::Path};

use sdk::{
    Code, Error, Result, Sensitive,
    http::{Client, Request, Settings, StatusCode, header, json as parse},
};
use serde::Deserialize;
use serde_json::json;
use watched::Files;

use crate::{account::Account, config::Config, error::denied};

const SERVICE: &str = "the Kubernetes API";

/// A client of the API server.
pub(crate) struct Api {
    client: Client,
    url: String,
    /// The server's own token, with which it calls the API server. Without one, each call uses the
    /// client's token.
    reviewer: Option<Sensitive>,
}

/// The reason why the cluster has not confirmed an account.
pub(crate) enum Failure {
    /// The cluster has answered that the token, the account or its namespace is not acceptable.
    Refused(Error),
    /// The cluster cannot be reached, or does not accept the server's token.
    Unanswered(Error),
    /// The calling token lacks the RBAC permission for the call.
    Forbidden(Error),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(error) | Failure::Unanswered(error) | Failure::Forbidden(error) => {
                error
            }
        }
    }
}

/// The metadata of an object.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    pub(crate) uid: String,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Object {
    metadata: Metadata,
}

#[derive(Deserialize)]
struct Review {
    status: ReviewStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReviewStatus {
    authenticated: bool,
    audiences: Vec<String>,
    user: User,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct User {
    username: String,
    uid: String,
}

impl Api {
    /// Creates a client. Reads the files of the server's pod, so it blocks the thread. `files`
    /// records them, so that a change can reload the client.
    pub(crate) fn new(url: String, config: &Config, files: &mut Files) -> Result<Self> {
        let folder = kubernetes::service_account_directory(&plugin_api::variables::get);
        let uses_pod_files = !config.disable_local_ca_jwt;

        let mut ca_pem = config.kubernetes_ca_cert.trim().to_owned();
        let has_own_ca = !ca_pem.is_empty();
        if !has_own_ca && uses_pod_files {
            ca_pem = pod_certificate(&folder.join("ca.crt"), files)?;
        }

        let written = Some("kubernetes_ca_cert").filter(|_| has_own_ca);
        plugin_api::plaintext::check("kubernetes_host", &url, written).map_err(Error::invalid)?;
        // Each pod has this CA, so it does not contradict an explicit http://.
        if plugin_api::plaintext::is_http(&url) {
            ca_pem.clear();
        }

        let client = Client::new(&Settings { ca_pem: &ca_pem, ..Settings::default() });
        let client = client.map_err(|it| Error::invalid(format!("kubernetes_ca_cert: {it}")))?;

        let reviewer = match config.token_reviewer_jwt.expose() {
            "" if uses_pod_files => {
                files.text(&folder.join("token")).ok().map(|it| it.expose().clone().into())
            }
            _ => Some(config.token_reviewer_jwt.clone()),
        };
        let reviewer = reviewer.filter(|it| !it.expose().is_empty());
        Ok(Self { client, url, reviewer })
    }

    /// Reports whether the server has a token of its own.
    pub(crate) const fn has_reviewer(&self) -> bool {
        self.reviewer.is_some()
    }

    /// Fails unless `jwt` is a valid token of the account, for one of the audiences.
    pub(crate) async fn review(
        &self,
        jwt: &Sensitive,
        account: &Account,
        audiences: &[&str],
    ) -> Result<(), Failure> {
        let review = json!({
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": { "token": jwt.expose(), "audiences": audiences },
        });
        let request =
            Request::post(format!("{}/apis/authentication.k8s.io/v1/tokenreviews", self.url))
                .header(header::CONTENT_TYPE, "application/json");
        let permission = "the cluster role system:auth-delegator";
        let review = self.call::<Review>(request, review.to_string(), jwt, permission).await?;
        let status = review.ok_or_else(|| unknown_path("TokenReviews"))?.status;

        // An API server that ignores the audiences returns none of them.
        let has_audience = audiences.is_empty()
            || status.audiences.iter().any(|it| audiences.contains(&it.as_str()));
        let is_account =
            status.user.username == account.username() && status.user.uid == account.uid;
        if status.authenticated && has_audience && is_account { Ok(()) } else { Err(refused()) }
    }

    /// Returns the metadata of the account's namespace.
    pub(crate) async fn namespace(
        &self,
        jwt: &Sensitive,
        account: &Account,
    ) -> Result<Metadata, Failure> {
        let path = format!("namespaces/{}", account.namespace);
        self.get(&path, jwt, "the verb get on namespaces").await
    }

    /// Returns the metadata of a service account. Fails if the account was deleted or created anew.
    pub(crate) async fn account(
        &self,
        jwt: &Sensitive,
        account: &Account,
    ) -> Result<Metadata, Failure> {
        let path = format!("namespaces/{}/serviceaccounts/{}", account.namespace, account.name);
        let metadata = self.get(&path, jwt, "the verb get on serviceaccounts").await?;
        if metadata.uid == account.uid { Ok(metadata) } else { Err(refused()) }
    }

    async fn get(
        &self,
        path: &str,
        jwt: &Sensitive,
        permission: &str,
    ) -> Result<Metadata, Failure> {
        let request = Request::get(format!("{}/api/v1/{path}", self.url));
        let object = self.call::<Object>(request, String::new(), jwt, permission).await?;
        object.map(|it| it.metadata).ok_or_else(refused)
    }

    /// Sends a request with the reviewer's token, or else with `jwt`. Returns `None` for the status
    /// 404. An error for the status 403 names `permission`.
    async fn call<T: serde::de::DeserializeOwned>(
        &self,
        request: http::request::Builder,
        body: String,
        jwt: &Sensitive,
        permission: &str,
    ) -> Result<Option<T>, Failure> {
        let bearer = format!("Bearer {}", self.reviewer.as_ref().unwrap_or(jwt).expose().trim());
        let request = request.header(header::AUTHORIZATION, bearer).body(body);
        let response = self.client.query(request.map_err(|_| refused())?).await;
        let response = response.map_err(Failure::Unanswered)?;

        let text = match (response.status(), self.has_reviewer()) {
            (StatusCode::NOT_FOUND, _) => return Ok(None),
            (StatusCode::UNAUTHORIZED, false) => return Err(refused()),
            (StatusCode::UNAUTHORIZED, true) => {
                format!("{SERVICE} does not accept the server's token; replace token_reviewer_jwt")
            }
            (StatusCode::FORBIDDEN, false) => {
                format!("the service account needs {permission}, unless token_reviewer_jwt is set")
            }
            (StatusCode::FORBIDDEN, true) => {
                format!("the server's service account needs {permission}")
            }
            _ => return parse(SERVICE, &response).map(Some).map_err(Failure::Unanswered),
        };

        let error = denied(format!("permission denied: {text}"));
        Err(match response.status() {
            StatusCode::FORBIDDEN => Failure::Forbidden(error),
            _ => Failure::Unanswered(error),
        })
    }
}

/// Reads the CA certificate of the server's pod.
fn pod_certificate(file: &Path, files: &mut Files) -> Result<String> {
    let content = files.text(file).map_err(|error| {
        Error::invalid(format!(
            "cannot read {}: {error}; outside a pod, set kubernetes_ca_cert or \
             disable_local_ca_jwt",
            file.display()
        ))
    })?;
    // With an empty file, a reload would replace the cluster's CA by the system's authorities.
    if content.expose().is_empty() && files.is_reload() {
        return Err(Error::invalid(format!("{} is empty", file.display())));
    }
    Ok(content.expose().clone())
}

/// Returns the refusal of a token, which does not tell the client the cause.
fn refused() -> Failure {
    Failure::Refused(Error::no_token())
}

fn unknown_path(what: &str) -> Failure {
    let text = format!("{SERVICE} has no {what}; check kubernetes_host");
    Failure::Unanswered(Error::new(Code::Upstream, text))
}
