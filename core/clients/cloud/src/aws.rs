//! Credentials, signatures and endpoints of AWS.

mod chain;
mod errors;
mod profiles;
mod propagation;
mod reasons;
mod stanza;
mod transport;
pub mod xml;

use std::time::SystemTime;

use aws_config::SdkConfig;
pub use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use aws_sigv4::{
    http_request::{SignableBody, SignableRequest, SigningSettings, sign},
    sign::v4::SigningParams,
};
use aws_smithy_runtime_api::{box_error::BoxError, client::identity::Identity};
use bytes::Bytes;
use http::Request;
use plugin_api::{Error, Result};
use tracing::{instrument::WithSubscriber, subscriber::NoSubscriber};

pub use self::{
    chain::{account, ca_file, endpoint_variant, sdk_config, variables},
    errors::{explanation, is_temporary, retries},
    profiles::profile_changes,
    propagation::Propagation,
    reasons::{credentials_failure, summary},
    stanza::{has_storage_key, storage_account, storage_credentials},
    transport::SdkSender,
};
pub use crate::aws_partitions::{EndpointVariant, domains, iam_endpoint, partition_of, url};
use crate::{Http, Variables, failed};

/// Header of the requests to APIs that take a form, such as STS, IAM and EC2.
pub const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded; charset=utf-8");

/// The settings that the AWS SDK finds in variables, in profiles and on the machine.
pub struct Environment(SdkConfig);

/// The credentials and the scope of signatures.
pub struct Signer<'a> {
    /// Credentials that sign.
    pub credentials: &'a Credentials,
    /// Name of the service, such as `sts`.
    pub service: &'a str,
    /// Region of the endpoint.
    pub region: &'a str,
}

impl From<SdkConfig> for Environment {
    fn from(settings: SdkConfig) -> Self {
        Self(settings)
    }
}

impl Environment {
    /// Reads the settings. Asks the instance for its region if no variable or profile names one.
    pub async fn load(http: &Http, variables: Variables) -> Self {
        Self(sdk_config(variables, http.clone()).await)
    }

    /// Returns the region, if one was found.
    pub fn region(&self) -> Option<String> {
        self.0.region().map(ToString::to_string)
    }

    /// Gets credentials from the variables, a profile, the pod, the task or the instance. `advice`
    /// ends the error, and tells the user how to give credentials directly.
    pub async fn credentials(&self, advice: &str) -> Result<Credentials> {
        let provider = self.0.credentials_provider();
        let provider = provider.ok_or_else(|| no_credentials("no source", advice))?;

        // `NoSubscriber` keeps the SDK from writing requests and profiles to the log.
        let found = provider.provide_credentials().with_subscriber(NoSubscriber::new()).await;
        found.map_err(|error| no_credentials(&credentials_failure(&error), advice))
    }
}

fn no_credentials(cause: &str, advice: &str) -> Error {
    failed(format!("cannot get credentials ({cause}); give the machine or pod a role, or {advice}"))
}

impl Signer<'_> {
    /// Returns a POST request whose signature covers the host, the headers and the body.
    pub fn post(
        &self,
        url: &str,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Request<Bytes>> {
        // `NoSubscriber` keeps the SDK from writing the request to the log.
        let signing = || self.signed_post(url, headers, body);
        tracing::subscriber::with_default(NoSubscriber::new(), signing)
            .map_err(|error| failed(format!("cannot sign a request: {error}")))
    }

    fn signed_post(
        &self,
        url: &str,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Request<Bytes>, BoxError> {
        let identity = Identity::from(self.credentials.clone());
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region(self.region)
            .name(self.service)
            .time(SystemTime::now())
            .settings(SigningSettings::default())
            .build()?;

        let mut request = Request::post(url);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }

        let content = SignableBody::Bytes(body.as_bytes());
        let signable = SignableRequest::new("POST", url, headers.iter().copied(), content)?;
        let (signature, _) = sign(signable, &parameters.into())?.into_parts();
        for (name, value) in signature.headers() {
            request = request.header(name, value);
        }

        Ok(request.body(body.into())?)
    }
}

/// Refuses a region that would change more than one label of a host name.
pub fn check_region(region: &str) -> Result<()> {
    if region.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
        Ok(())
    } else {
        Err(Error::config("region must be a name such as eu-west-1"))
    }
}
