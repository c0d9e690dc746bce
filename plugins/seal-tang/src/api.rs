//! Calls to the HTTP API of a Tang server: deadlines, errors, and the responses of proxies.

use bytes::Bytes;
use http::{Method, Request, StatusCode, header::CONTENT_TYPE};
use outbound::{BoundedClient, Limits, Pause, Proxies, Resolver};
use p521::PublicKey;
use plugin_api::{Error, ErrorKind, Op, Result, settings::invalid};
use serde_json::{Value, json};
use tokio::time::timeout;
use url::Url;

use crate::{
    advertisement::{Advertisement, Keys},
    jwk,
};

/// Maximum length of the URL, which is part of each wrapped secret.
const URL_BYTES_MAX: usize = 1024;
/// Maximum size of a response. A usual advertisement has about 1 KiB.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// A client for the configured Tang server.
pub(crate) struct Api {
    /// The setting `url`, without a slash at the end.
    pub(crate) url: String,
    client: BoundedClient,
    /// The time without requests that an error response has asked for.
    pause: Pause,
}

impl Api {
    /// Checks the setting `url`, and creates a client that connects with its first request.
    pub(crate) fn new(url: &str, environment: &dyn Fn(&str) -> Option<String>) -> Result<Self> {
        // The message omits the text, because it may contain a password.
        let Some(url) = Url::parse(url).ok().filter(is_plain_http_url) else {
            let problem = format!(
                "must be a URL such as http://tang.example.com:7500, without a user or a query, \
                 and with at most {URL_BYTES_MAX} bytes"
            );
            return invalid("url", &problem);
        };

        let trust = outbound::trust(None, "")?;
        let proxies = Proxies::from_environment(environment)?;
        let limits = Limits { response_bytes_max: RESPONSE_BYTES_MAX, ..Limits::default() };
        let client =
            BoundedClient::with_resolver(Resolver::ForProviders, trust, None, proxies, limits)?;

        let url = url.as_str().trim_end_matches('/').to_owned();
        Ok(Self { url, client, pause: Pause::default() })
    }

    /// Returns the keys that the server advertises, without checking who the server is.
    pub(crate) async fn current_keys(&self, op: Op) -> Result<Keys> {
        let found = self.send(op, "adv", None, Advertisement::parse).await?;
        let advertisement = found.ok_or_else(|| self.foreign(StatusCode::NOT_FOUND))?;
        advertisement.verify_self_signed().map_err(|problem| self.rejected(problem))
    }

    /// Returns the exchange key for which the signing key with this thumbprint vouches.
    pub(crate) async fn exchange_key(&self, op: Op, thumbprint: &str) -> Result<PublicKey> {
        let current = |keys: &Keys| keys.signing.first().copied();
        let found = self.call(op, "adv", thumbprint, None, Advertisement::parse, current).await?;
        let advertisement = found.ok_or_else(|| {
            let remedy = "check \"url\", and set \"thumbprint\" to the output of \
                          \"tang-show-keys\" on the Tang server";
            self.missing("signing", thumbprint, remedy)
        })?;

        let keys = advertisement.verify_pinned(thumbprint);
        keys.map(|keys| keys.exchange).map_err(|problem| self.rejected(problem))
    }

    /// Returns the product of a point and the private part of an exchange key.
    pub(crate) async fn multiply(
        &self,
        op: Op,
        key: &PublicKey,
        point: &PublicKey,
    ) -> Result<PublicKey> {
        let mut body = jwk::to_json(point);
        if let Some(members) = body.as_object_mut() {
            members.insert("alg".to_owned(), json!("ECMR"));
        }

        let (id, current) = (jwk::thumbprint(key), |keys: &Keys| Some(keys.exchange));
        let found = self.call(op, "rec", &id, Some(&body), jwk::parse, current).await?;
        found.ok_or_else(|| {
            let remedy = "check \"url\", or restore the key's file on the Tang server";
            self.missing("exchange", &id, remedy)
        })
    }

    /// Calls an endpoint for the key `id`. Returns `None` if Tang does not have that key.
    ///
    /// Tang reports a missing key with an empty 404, as a proxy without a backend may do. So a 404
    /// counts only if the endpoint works for the key that `current` chooses, and the 404 then recurs.
    async fn call<T>(
        &self,
        op: Op,
        endpoint: &str,
        id: &str,
        body: Option<&Value>,
        parse: fn(&Value) -> Option<T>,
        current: fn(&Keys) -> Option<PublicKey>,
    ) -> Result<Option<T>> {
        let path = format!("{endpoint}/{id}");
        if let Some(found) = self.send(op, &path, body, parse).await? {
            return Ok(Some(found));
        }

        let foreign = || self.foreign(StatusCode::NOT_FOUND);
        let key = current(&self.current_keys(op).await?).ok_or_else(foreign)?;
        let known_path = format!("{endpoint}/{}", jwk::thumbprint(&key));
        self.send(op, &known_path, body, parse).await?.ok_or_else(foreign)?;

        self.send(op, &path, body, parse).await
    }

    /// Sends one request: a POST with a body, or else a GET. Returns `None` for an empty 404.
    /// Any other response that `parse` does not accept is an outage.
    async fn send<T>(
        &self,
        op: Op,
        path: &str,
        body: Option<&Value>,
        parse: fn(&Value) -> Option<T>,
    ) -> Result<Option<T>> {
        self.pause.wait(op, &self.url).await?;

        let request = Request::builder().uri(format!("{}/{path}", self.url));
        let request = match body {
            Some(body) => request
                .method(Method::POST)
                .header(CONTENT_TYPE, "application/jwk+json")
                .body(Bytes::from(body.to_string())),
            None => request.body(Bytes::new()),
        };
        let request = request.or_else(|error| invalid("url", &format!("is invalid: {error}")))?;

        let response = match timeout(op.remaining(), self.client.send(request)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) if error.retryable => return Err(error),
            // A long error page or a wrong certificate does not show that a key is lost.
            Ok(Err(error)) => return Err(Error { retryable: true, ..error }.maybe_applied()),
            Err(_elapsed) => {
                let message = format!("{} did not answer before the deadline", self.url);
                return Err(Error::new(ErrorKind::Timeout, message));
            }
        };

        let status = response.status();
        self.pause.note(status.as_u16(), |name| response.headers().get(name)?.to_str().ok());
        if status == StatusCode::NOT_FOUND && response.body().is_empty() {
            return Ok(None);
        }

        let json = serde_json::from_slice::<Value>(response.body()).ok();
        let parsed = json.filter(|_| status == StatusCode::OK).and_then(|json| parse(&json));
        parsed.map(Some).ok_or_else(|| self.foreign(status))
    }

    fn foreign(&self, status: StatusCode) -> Error {
        outbound::foreign_response(
            &format!("a working Tang server at {}", self.url),
            status.as_u16(),
        )
    }

    /// Returns the error for an unusable advertisement. Anybody on the network can send one, so
    /// this is an outage, and says nothing about the keys of the real server.
    fn rejected(&self, problem: &str) -> Error {
        let message = format!(
            "the advertisement from {} {problem}; check the keys of the Tang server, and that no \
             other machine answers in its place",
            self.url
        );
        Error::new(ErrorKind::Unavailable, message).maybe_applied()
    }

    /// Returns the error for a key that Tang does not have.
    fn missing(&self, role: &str, id: &str, remedy: &str) -> Error {
        let message = format!("the Tang server at {} has no {role} key {id}; {remedy}", self.url);
        Error::new(ErrorKind::PermissionDenied, message).maybe_applied()
    }
}

fn is_plain_http_url(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
        && url.as_str().len() <= URL_BYTES_MAX
        && url.username().is_empty()
        && url.password().is_none()
        && url.query().is_none()
        && url.fragment().is_none()
}
