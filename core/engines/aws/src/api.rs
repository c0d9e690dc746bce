//! Signed requests to IAM and STS.

use bytes::Bytes;
use cloud::{
    Http,
    aws::{
        self, Credentials, Environment, FORM, Propagation, Signer, explanation, is_temporary, xml,
    },
    cache::Cache,
};
use logical::PeekView;
use sdk::{Code, Error, MountInfo, Result, View};
use tokio::sync::OnceCell;

use crate::{
    AwsEngine,
    config::{CONFIG, Config, endpoint},
};

/// The remedy for a mount that cannot use the credentials of the server.
const SET_KEY_REMEDY: &str = "set access_key and secret_key at config/root";
const DEFAULT_REGION: &str = "us-east-1";
/// Error code for an object that does not exist, or that IAM does not show yet.
pub(crate) const NO_SUCH_ENTITY: &str = "NoSuchEntity";
/// Maximum number of pages of one list of IAM.
const PAGES_MAX: usize = 100;

/// Names and values of the parameters of a call.
pub(crate) type Parameters<'a> = &'a [(&'a str, &'a str)];

/// What a mount keeps in memory between requests.
#[derive(Default)]
pub(crate) struct Connection {
    http: OnceCell<Http>,
    /// The server's own AWS credentials, from its machine or pod.
    server_credentials: OnceCell<Cache<Credentials>>,
}

/// A client of IAM and STS, with the settings of one mount.
pub(crate) struct Api<'a> {
    connection: &'a Connection,
    mount: &'a MountInfo,
    pub(crate) config: Config,
}

/// The response to a call, whatever its status is.
pub(crate) struct Answer {
    action: &'static str,
    status: u16,
    is_temporary: bool,
    body: Bytes,
}

#[derive(Clone, Copy, PartialEq)]
enum Service {
    Iam,
    Sts,
}

/// The endpoint of a service.
struct Target {
    service: Service,
    region: String,
    url: String,
}

impl Service {
    const fn name(self) -> &'static str {
        match self {
            Self::Iam => "iam",
            Self::Sts => "sts",
        }
    }

    const fn api_version(self) -> &'static str {
        match self {
            Self::Iam => "2010-05-08",
            Self::Sts => "2011-06-15",
        }
    }
}

impl<'a> Api<'a> {
    /// Returns the client of a mount. The commit does not check this read of the settings, so a
    /// concurrent change of the settings does not repeat a call to AWS.
    pub(crate) async fn of(
        engine: &'a AwsEngine,
        mount: &'a MountInfo,
        view: &dyn View,
    ) -> Result<Self> {
        let config = CONFIG.get_or_default(&PeekView(view)).await?;
        Ok(Self { connection: &engine.connection, mount, config })
    }

    /// Calls IAM.
    pub(crate) async fn iam(&self, action: &'static str, with: Parameters<'_>) -> Result<Answer> {
        self.send(&self.iam_target()?, action, with).await
    }

    /// Returns the configured IAM endpoint, or else that of the region's partition.
    fn iam_target(&self) -> Result<Target> {
        let region = self.region();
        if let Some(url) = endpoint(&self.config.iam_endpoint, "iam_endpoint")? {
            return Ok(Target { service: Service::Iam, region, url });
        }

        let home = aws::iam_endpoint(aws::partition_of(&region));
        let (region, url) = home.ok_or_else(|| Error::internal("unknown partition"))?;
        Ok(Target { service: Service::Iam, region: region.to_owned(), url })
    }

    /// Calls IAM, and retries for some seconds while the call fails with one of the error `codes`.
    /// IAM is eventually consistent, so it may not show a new object yet.
    pub(crate) async fn iam_retrying(
        &self,
        codes: &[&str],
        action: &'static str,
        with: Parameters<'_>,
    ) -> Result<Answer> {
        let mut propagation = Propagation::default();
        loop {
            let answer = self.iam(action, with).await?;
            let may_lag = codes.iter().any(|code| answer.is_error(code));
            if !may_lag || !propagation.wait().await {
                return Ok(answer);
            }
        }
    }

    /// Reads all pages of an IAM list, and returns the texts of the XML elements at `path`. `owner`
    /// is the parameter that names the user or group. Returns `None` if that owner does not exist.
    pub(crate) async fn list(
        &self,
        action: &'static str,
        owner: (&str, &str),
        path: &str,
    ) -> Result<Option<Vec<String>>> {
        let mut texts = Vec::new();
        let mut marker: Option<String> = None;
        for _ in 0..PAGES_MAX {
            let mut parameters = vec![owner];
            parameters.extend(marker.as_deref().map(|marker| ("Marker", marker)));
            let Some(page) = self.iam(action, &parameters).await?.found()? else { return Ok(None) };

            texts.extend(page.texts(path)?);
            if page.texts("IsTruncated")? != ["true"] {
                return Ok(Some(texts));
            }
            marker = Some(page.text("Marker")?);
        }

        let text = format!("the response to {action} has more than {PAGES_MAX} pages");
        Err(Error::new(Code::Upstream, format!("{text}; check iam_endpoint")))
    }

    /// Calls STS, and returns a successful response. Tries the fallback endpoints in order, but not
    /// after STS has rejected the request.
    pub(crate) async fn sts(&self, action: &'static str, with: Parameters<'_>) -> Result<Answer> {
        let Config {
            sts_endpoint, sts_region, sts_fallback_endpoints, sts_fallback_regions, ..
        } = &self.config;

        let mut result = self.sts_at(sts_endpoint, sts_region, action, with).await;
        for (url, region) in sts_fallback_endpoints.iter().zip(sts_fallback_regions) {
            if !matches!(&result, Err(error) if error.code == Code::Upstream) {
                break;
            }
            result = self.sts_at(url, region, action, with).await;
        }
        result
    }

    /// Calls one endpoint of STS. An empty `url` or `region` means the default.
    async fn sts_at(
        &self,
        url: &str,
        region: &str,
        action: &'static str,
        with: Parameters<'_>,
    ) -> Result<Answer> {
        let region = if region.is_empty() { self.region() } else { region.to_owned() };
        let url = endpoint(url, "sts_endpoint")?.unwrap_or_else(|| aws::url("sts", &region));
        self.send(&Target { service: Service::Sts, region, url }, action, with).await?.ok()
    }

    /// Returns the configured region, or else that of the environment, or else the default.
    fn region(&self) -> String {
        let variables = ["AWS_REGION", "AWS_DEFAULT_REGION"].map(plugin_api::variables::get);
        let mut regions = [Some(self.config.region.clone())].into_iter().chain(variables).flatten();
        regions.find(|it| !it.is_empty()).unwrap_or_else(|| DEFAULT_REGION.to_owned())
    }

    async fn http(&self) -> Result<&Http> {
        let create = || async {
            let variables = cloud::process_variables();
            Http::new(aws::ca_file(&variables).await, &variables).await
        };
        self.connection.http.get_or_try_init(create).await.map_err(upstream)
    }

    /// Returns the key of `config/root`, or else the credentials of the server.
    pub(crate) async fn credentials(&self) -> Result<Credentials> {
        let Config { access_key, secret_key, .. } = &self.config;
        if !access_key.is_empty() {
            let secret = secret_key.expose();
            return Ok(Credentials::new(access_key, secret, None, None, "config/root"));
        }

        self.mount.check_server_identity(SET_KEY_REMEDY)?;
        // As in `max_retries`, -1 selects the default number of retries.
        let http = self.http().await?.with_retries(aws::retries(-1));
        let region = self.region();
        // The cache loads the credentials again when the AWS profile files change.
        let cache = async {
            let changes = aws::profile_changes(cloud::process_variables());
            let fetch = move || load_server_credentials(http.clone(), region.clone());
            Cache::following(move || changes.version(), fetch)
        };
        let found = self.connection.server_credentials.get_or_init(|| cache).await.get().await;
        Ok(Credentials::clone(&*found.map_err(upstream)?))
    }

    /// Sends a call. Repeats it for some seconds while AWS does not know the key of `config/root`,
    /// which may be new.
    async fn send(
        &self,
        to: &Target,
        action: &'static str,
        with: Parameters<'_>,
    ) -> Result<Answer> {
        let mut propagation = Propagation::default();
        loop {
            let answer = self.sign_and_send(to, action, with).await?;
            let may_lag =
                answer.is_error("InvalidClientTokenId") && !self.config.access_key.is_empty();
            if !may_lag || !propagation.wait().await {
                return Ok(answer);
            }
        }
    }

    async fn sign_and_send(
        &self,
        to: &Target,
        action: &'static str,
        with: Parameters<'_>,
    ) -> Result<Answer> {
        let Target { service, region, url } = to;
        let form = form_body(*service, action, with);
        let signer =
            Signer { credentials: &self.credentials().await?, service: service.name(), region };
        let request = signer.post(&format!("{url}/"), &[FORM], form).map_err(upstream)?;

        let mut retries = aws::retries(self.config.max_retries);
        if action == "CreateAccessKey" {
            // Unless the call was throttled, each repetition could create a key.
            retries.count = 0;
        } else if *service == Service::Sts && !self.config.sts_fallback_endpoints.is_empty() {
            // A throttled call gets no extra retries, which leaves time for the fallback endpoints.
            retries.throttled_count = retries.count;
        }

        let http = self.http().await?.with_retries(retries);
        let response = http.send(request).await.map_err(upstream)?;

        let status = response.status().as_u16();
        let is_temporary = is_temporary(&response);
        // The next call renews the server's credentials if AWS has rejected them.
        if matches!(status, 401 | 403)
            && let Some(server_credentials) = self.connection.server_credentials.get()
        {
            server_credentials.note_rejection();
        }
        Ok(Answer { action, status, is_temporary, body: response.into_body() })
    }
}

impl Answer {
    /// Reports whether the call has failed with this error code of AWS.
    pub(crate) fn is_error(&self, code: &str) -> bool {
        self.status != 200 && explanation(&self.body).split(':').next() == Some(code)
    }

    /// Fails unless the call has succeeded. A refusal has the code `InvalidRequest`.
    pub(crate) fn ok(self) -> Result<Self> {
        let (code, remedy) = match self.status {
            // The empty path only checks that the body can be parsed.
            200 => return self.texts("").map(|_| self),
            _ if self.is_temporary => (Code::Upstream, "try again later"),
            401 | 403 => {
                (Code::InvalidRequest, "check config/root, and the permissions of its user")
            }
            400 | 404 | 409 => {
                (Code::InvalidRequest, "check the role, and the objects that it names")
            }
            _ => (Code::Upstream, "check the endpoint, or try again later"),
        };

        let Self { action, status, .. } = self;
        let why = explanation(&self.body);
        Err(Error::new(code, format!("{action} failed with status {status} ({why}); {remedy}")))
    }

    /// Works like [`ok`](Self::ok), but returns `None` if the object does not exist.
    pub(crate) fn found(self) -> Result<Option<Self>> {
        if self.is_error(NO_SUCH_ENTITY) { Ok(None) } else { self.ok().map(Some) }
    }

    /// Returns the texts of all elements with this path in the result.
    pub(crate) fn texts(&self, path: &str) -> Result<Vec<String>> {
        let path = format!("{0}Response/{0}Result/{path}", self.action);
        xml::texts(&self.body, &path).ok_or_else(|| self.unexpected())
    }

    /// Returns the text of the only element with this path in the result.
    pub(crate) fn text(&self, path: &str) -> Result<String> {
        let only = <[String; 1]>::try_from(self.texts(path)?).ok().map(|[text]| text);
        only.filter(|text| !text.is_empty()).ok_or_else(|| self.unexpected())
    }

    pub(crate) fn unexpected(&self) -> Error {
        let text =
            format!("the response to {} has an unknown form; check the endpoint", self.action);
        Error::new(Code::Upstream, text)
    }
}

/// Encodes the parameters of a call as a form.
fn form_body(service: Service, action: &str, with: Parameters<'_>) -> String {
    let form = form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("Action", action), ("Version", service.api_version())])
        .extend_pairs(with)
        .finish();
    // Some AWS emulators encode the form again as the AWS SDKs do, and check the signature against
    // that text. So these two characters must be encoded in the same way.
    form.replace('*', "%2A").replace("%7E", "~")
}

/// Returns the credentials that the server finds in its environment.
async fn load_server_credentials(
    http: Http,
    region: String,
) -> plugin_api::Result<cloud::cache::Expiring<Credentials>> {
    let mut variables = cloud::process_variables();
    // Without a region, the AWS SDK would ask the instance metadata service for one.
    variables.entry("AWS_REGION".to_owned()).or_insert(region);
    let credentials = Environment::load(&http, variables).await.credentials(SET_KEY_REMEDY).await?;
    let expiry = credentials.expiry();
    Ok((credentials, expiry))
}

fn upstream(error: plugin_api::Error) -> Error {
    Error::new(Code::Upstream, error.message)
}

/// Returns the parameters for a list of tags.
pub(crate) fn tag_parameters<'t>(
    tags: impl IntoIterator<Item = (&'t String, &'t String)>,
) -> Vec<(String, String)> {
    let mut parameters = Vec::new();
    for (number, (key, value)) in (1..).zip(tags) {
        parameters.push((format!("Tags.member.{number}.Key"), key.clone()));
        parameters.push((format!("Tags.member.{number}.Value"), value.clone()));
    }
    parameters
}

/// Returns owned parameters in the form that the calls take.
pub(crate) fn borrowed(parameters: &[(String, String)]) -> Vec<(&str, &str)> {
    parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
}
