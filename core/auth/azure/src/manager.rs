//! The calls to Azure Resource Manager, with the identity of the server.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cloud::{
    Http, Retries,
    azure::{AccessToken, Login, encode, same_origin},
};
use sdk::{
    Code, Error, Result,
    http::{Request, Response},
};
use serde_json::Value;
use tokio::sync::{Mutex, OnceCell};

use crate::{
    error::denied,
    resource_id::{IDENTITY, MACHINE, ResourceId, SCALE_SET, group_path, same_name},
};

const COMPUTE_VERSION: &str = "2024-07-01";
const IDENTITY_VERSION: &str = "2023-01-31";
/// Maximum number of pages of the identities in a resource group.
const PAGES_MAX: usize = 50;
/// Time before its expiry at which the server's token is replaced.
const EXPIRY_MARGIN: Duration = Duration::from_secs(120);

/// A client of Azure Resource Manager, which caches the server's access token.
pub(crate) struct Manager {
    url: &'static str,
    login: Login,
    retries: Retries,
    http: OnceCell<Http>,
    token: Mutex<Option<AccessToken>>,
}

impl Manager {
    pub(crate) fn new(url: &'static str, login: Login, retries: Retries) -> Self {
        Self { url, login, retries, http: OnceCell::new(), token: Mutex::default() }
    }

    /// Returns the description of a resource.
    pub(crate) async fn resource(&self, id: &ResourceId) -> Result<Value> {
        let kind = format!("{}/{}", id.provider, id.types());
        let version = if same_name(&kind, MACHINE) || same_name(&kind, SCALE_SET) {
            COMPUTE_VERSION.to_owned()
        } else {
            encode(&self.api_version(id).await?)
        };
        self.get(&format!("{}{}?api-version={version}", self.url, id.path()), &kind).await
    }

    /// Reports whether a resource group has a user-assigned identity with this object ID.
    pub(crate) async fn has_identity(
        &self,
        subscription: &str,
        group: &str,
        object_id: &str,
    ) -> Result<bool> {
        let group = group_path(subscription, group);
        let mut url =
            format!("{}{group}/providers/{IDENTITY}?api-version={IDENTITY_VERSION}", self.url);

        for _ in 0..PAGES_MAX {
            let page = self.get(&url, IDENTITY).await?;
            if items(&page, "value")
                .any(|it| same_name(text(it, "/properties/principalId"), object_id))
            {
                return Ok(true);
            }
            url = match text(&page, "/nextLink") {
                "" => return Ok(false),
                // Another host must not get the server's token.
                next if same_origin(next, self.url) => next.to_owned(),
                _ => break,
            };
        }
        Err(Error::new(Code::Upstream, "cannot read all identities of the resource group"))
    }

    /// Returns the newest API version for the type of a resource. Prefers stable versions to
    /// previews.
    async fn api_version(&self, id: &ResourceId) -> Result<String> {
        let subscription = encode(&id.subscription);
        let provider = encode(&id.provider);
        let path = format!("subscriptions/{subscription}/providers/{provider}");
        let url = format!("{}/{path}?api-version=2021-04-01", self.url);
        let found = self.get(&url, "Microsoft.Resources/subscriptions/providers").await?;

        let types = id.types();
        let kind =
            items(&found, "resourceTypes").find(|it| same_name(text(it, "/resourceType"), &types));
        let versions = kind.into_iter().flat_map(|it| items(it, "apiVersions"));
        let best =
            versions.filter_map(Value::as_str).max_by_key(|it| (!it.contains("preview"), *it));
        best.map(str::to_owned).ok_or_else(|| denied("the type of resource_id is unknown"))
    }

    /// Reads the JSON at a URL. `kind` is the resource type, with which an error names the missing
    /// permission.
    async fn get(&self, url: &str, kind: &str) -> Result<Value> {
        let create = || async { Http::new(None, &cloud::process_variables()).await };
        let http = self.http.get_or_try_init(create).await.map_err(upstream)?;

        let bearer = format!("Bearer {}", self.token(http).await?.secret.expose());
        let request = Request::get(url).header("authorization", bearer).body(Bytes::new());
        let request =
            request.map_err(|_| Error::invalid("the name of the resource is too long"))?;
        let response = http.with_retries(self.retries).send(request).await.map_err(upstream)?;

        match response.status().as_u16() {
            404 => Err(denied("Azure Resource Manager does not know the resource")),
            403 => Err(denied(format!(
                "the server may not read the resource; give its identity the permission {kind}/read"
            ))),
            _ => sdk::http::json("Azure Resource Manager", &response),
        }
    }

    /// Returns the server's access token, and gets a new one shortly before it expires.
    async fn token(&self, http: &Http) -> Result<AccessToken> {
        // Concurrent logins wait here for one request.
        let mut kept = self.token.lock().await;
        if let Some(token) =
            kept.as_ref().filter(|it| it.expires > SystemTime::now() + EXPIRY_MARGIN)
        {
            return Ok(token.clone());
        }

        let http =
            http.with_retries(Retries { is_temporary: is_temporary_token_failure, ..self.retries });
        let token =
            self.login.token(&http, "client_id and client_secret").await.map_err(upstream)?;
        Ok(kept.insert(token).clone())
    }
}

/// Reports whether a request for a token should be repeated. The metadata service answers 404 and
/// 410 during its updates.
fn is_temporary_token_failure(response: &Response<Bytes>) -> bool {
    let body = serde_json::from_slice(response.body()).unwrap_or_default();
    matches!(response.status().as_u16(), 404 | 410)
        || text(&body, "/error") == "temporarily_unavailable"
}

/// Returns the text at a JSON pointer, or an empty text.
pub(crate) fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn items<'a>(object: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    object.get(name).and_then(Value::as_array).into_iter().flatten()
}

fn upstream(error: plugin_api::Error) -> Error {
    Error::new(Code::Upstream, error.message)
}
