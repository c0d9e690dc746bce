//! The settings at `config/client`: credentials, endpoints, and the checks of signed requests.

use cloud::Retries;
use http::HeaderName;
use sdk::{
    Changes, Context, Error, Item, JsonSchema, MountInfo, NoAwsAutomation, Nothing, Reply, Result,
    Sensitive, WithUnset, WriteTarget,
};
use serde::{Deserialize, Serialize};

use crate::{Aws, arn::is_region};

pub(crate) const CONFIG: Item<Config> = Item::new("config/client");
/// The remedy for a mount that cannot use the credentials of the server.
pub(crate) const OWN_KEY: &str = "set access_key and secret_key at config/client";
/// Maximum number of `allowed_sts_header_values`.
const HEADERS_MAX: usize = 64;

#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Config {
    /// Access key ID for calls to IAM and EC2. Defaults to the instance or pod role.
    pub(crate) access_key: String,
    /// Secret access key for `access_key`.
    pub(crate) secret_key: Sensitive,
    /// Custom EC2 endpoint URL.
    pub(crate) endpoint: String,
    /// Custom IAM endpoint URL.
    pub(crate) iam_endpoint: String,
    /// Custom STS endpoint URL.
    pub(crate) sts_endpoint: String,
    /// Region of `sts_endpoint`.
    pub(crate) sts_region: String,
    /// Sends each login request to the STS region that the client signed it for.
    pub(crate) use_sts_region_from_client: bool,
    /// Value that clients must sign in the `X-Vault-AWS-IAM-Server-ID` header.
    pub(crate) iam_server_id_header_value: String,
    /// Additional `X-Amz-…` headers allowed in a signed request.
    pub(crate) allowed_sts_header_values: Vec<String>,
    /// Maximum retries after a transient error. -1 means 2, or 10 when throttled.
    max_retries: i64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            access_key: String::new(),
            secret_key: Sensitive::default(),
            endpoint: String::new(),
            iam_endpoint: String::new(),
            sts_endpoint: String::new(),
            sts_region: String::new(),
            use_sts_region_from_client: false,
            iam_server_id_header_value: String::new(),
            allowed_sts_header_values: Vec::new(),
            max_retries: -1,
        }
    }
}

impl Config {
    pub(crate) fn retries(&self) -> Retries {
        cloud::aws::retries(self.max_retries)
    }

    /// Fails if the mount has no credentials that it may use for IAM and EC2.
    pub(crate) fn check_credentials(&self, mount: &MountInfo) -> Result<()> {
        match self.access_key.as_str() {
            "" => mount.check_server_identity(OWN_KEY),
            _ => Ok(()),
        }
    }

    fn validate(&mut self) -> Result<()> {
        self.access_key = self.access_key.trim().to_owned();
        self.secret_key = self.secret_key.expose().trim().to_owned().into();

        if self.access_key.is_empty() != self.secret_key.expose().is_empty() {
            return Err(Error::invalid("set both access_key and secret_key, or neither"));
        }
        if !self.access_key.bytes().all(|it| it.is_ascii_graphic()) {
            return Err(Error::invalid("access_key must be the ID of a key, without blanks"));
        }

        endpoint(&self.endpoint, "endpoint")?;
        endpoint(&self.iam_endpoint, "iam_endpoint")?;
        endpoint(&self.sts_endpoint, "sts_endpoint")?;
        if !self.sts_region.is_empty() && !is_region(&self.sts_region) {
            return Err(Error::invalid("sts_region must be a name such as eu-west-1"));
        }

        let count = self.allowed_sts_header_values.len();
        sdk::check_size("allowed_sts_header_values", count, HEADERS_MAX, "names")?;
        self.allowed_sts_header_values.iter_mut().try_for_each(normalize_header)
    }
}

/// Returns a configured URL without a slash at its end, or `None` if the field is empty.
pub(crate) fn endpoint(text: &str, field: &str) -> Result<Option<String>> {
    if text.is_empty() {
        return Ok(None);
    }
    let url = cloud::endpoint(text.trim(), field, &["http", "https"]);
    url.map(Some).map_err(|error| Error::invalid(error.message))
}

/// Writes the name of a header as Vault returns it, such as `X-Amz-Date`.
fn normalize_header(name: &mut String) -> Result<()> {
    // This header names the action in the JSON protocol of AWS.
    let parsed = HeaderName::try_from(name.trim()).ok().filter(|it| it != "x-amz-target");
    let parsed = parsed.ok_or_else(|| {
        Error::invalid("allowed_sts_header_values takes names of headers, except X-Amz-Target")
    })?;

    *name = parsed.as_str().split('-').map(capitalize).collect::<Vec<_>>().join("-");
    Ok(())
}

fn capitalize(word: &str) -> String {
    let (first, rest) = word.split_at_checked(1).unwrap_or_default();
    format!("{}{rest}", first.to_ascii_uppercase())
}

pub(crate) async fn exists(_: &Aws, target: WriteTarget<'_>, _: Nothing) -> Result<bool> {
    Ok(CONFIG.get(target.view).await?.is_some())
}

pub(crate) async fn read(
    _: &Aws,
    cx: Context<'_>,
    _: Nothing,
) -> Result<Reply<WithUnset<Config, NoAwsAutomation>>> {
    Reply::found(CONFIG.get(cx.view).await?.map(WithUnset::new))
}

pub(crate) async fn write(_: &Aws, cx: Context<'_>, changes: Changes<Config>) -> Result<Reply> {
    let mut config = changes.apply(CONFIG.get(cx.view).await?.as_ref())?;

    // An empty `access_key` removes the whole key.
    if config.access_key.is_empty() && !cx.request.data.contains_key("secret_key") {
        config.secret_key = Sensitive::default();
    }

    config.validate()?;
    CONFIG.put(cx.view, &config)?;
    Ok(Reply::none())
}

pub(crate) async fn delete(_: &Aws, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    CONFIG.delete(cx.view)?;
    Ok(Reply::none())
}
