//! Finds the region and the credentials, and signs requests.

use std::{error::Error as StdError, iter::successors, time::SystemTime};

use aws_config::{BehaviorVersion, SdkConfig, retry::RetryConfig};
use aws_credential_types::{Credentials, provider::ProvideCredentials};
use aws_sigv4::{
    http_request::{SignableBody, SignableRequest, SigningSettings, sign},
    sign::v4::SigningParams,
};
use aws_smithy_runtime_api::{box_error::BoxError, client::identity::Identity};
use bytes::Bytes;
use http::{Request, Response};
use plugin_api::Result;

use super::{Aws, transport::Transport};
use crate::{
    cloud::{Http, reason},
    provider::{failed, invalid},
};

/// A client of one service in one region.
pub(super) struct Client {
    http: Http,
    service: &'static str,
    region: String,
    url: String,
    identity: Identity,
}

impl Client {
    pub(super) async fn connect(aws: &Aws) -> Result<Self> {
        let http = Http::new(ca_file(aws).await, &aws.variables, aws.pause.clone()).await?;
        let sdk = aws_config::defaults(BehaviorVersion::latest())
            .env(aws.variables.clone().into())
            .http_client(Transport { http: http.clone(), time_limit: None })
            // The node repeats a failed search.
            .retry_config(RetryConfig::disabled())
            .load()
            .await;
        let region = sdk.region().map(ToString::to_string).ok_or_else(|| {
            invalid(
                "neither a variable, a profile nor the instance names a region; add the key region",
            )
        })?;
        check_region(&region)?;
        let credentials = match &aws.credentials {
            Some(credentials) => credentials.clone(),
            None => credentials(&sdk).await?,
        };
        let service = aws.service.name();
        let (fips, dual_stack) = (sdk.use_fips() == Some(true), sdk.use_dual_stack() == Some(true));
        let url = aws.endpoint.clone().unwrap_or_else(|| url(service, &region, fips, dual_stack));
        Ok(Self { http, service, region, url: format!("{url}/"), identity: credentials.into() })
    }

    /// Signs and sends a request. Returns the response, whatever its status is.
    pub(super) async fn post(
        &self,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Response<Bytes>> {
        let request = self.signed(headers, body);
        self.http
            .send(request.map_err(|error| failed(format!("cannot sign a request: {error}")))?)
            .await
    }

    fn signed(&self, headers: &[(&str, &str)], body: String) -> Result<Request<Bytes>, BoxError> {
        let parameters = SigningParams::builder()
            .identity(&self.identity)
            .region(&self.region)
            .name(self.service)
            .time(SystemTime::now())
            .settings(SigningSettings::default())
            .build()?;
        let content = SignableBody::Bytes(body.as_bytes());
        let signable = SignableRequest::new("POST", &self.url, headers.iter().copied(), content)?;
        let (signature, _) = sign(signable, &parameters.into())?.into_parts();
        let mut request = Request::post(&self.url);
        for (name, value) in headers.iter().copied().chain(signature.headers()) {
            request = request.header(name, value);
        }
        Ok(request.body(body.into())?)
    }
}

/// Refuses a region that would change more than one label of a host name.
pub(super) fn check_region(region: &str) -> Result<()> {
    match region.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
        true => Ok(()),
        false => Err(invalid("region must be a name such as eu-west-1")),
    }
}

/// Returns the URL of a service in a region.
fn url(service: &str, region: &str, fips: bool, dual_stack: bool) -> String {
    let domain = match (region.split('-').next(), dual_stack) {
        (Some("cn"), false) => "amazonaws.com.cn",
        (Some("cn"), true) => "api.amazonwebservices.com.cn",
        (Some("eusc"), _) => "amazonaws.eu",
        (_, false) => "amazonaws.com",
        (_, true) => "api.aws",
    };
    // In GovCloud, the usual endpoint of EC2 is the one for FIPS.
    let has_one_endpoint = service == "ec2" && region.starts_with("us-gov-") && !dual_stack;
    let suffix = if fips && !has_one_endpoint { "-fips" } else { "" };
    format!("https://{service}{suffix}.{region}.{domain}")
}

/// Returns the file with the trusted authorities: that of the key, the variable or the profile.
async fn ca_file(aws: &Aws) -> Option<String> {
    if aws.ca_file.is_some() {
        return aws.ca_file.clone();
    }
    let (fs, files) = Default::default();
    let variables = aws.variables.clone().into();
    // The SDK reports a damaged profile when it needs credentials.
    let profiles = aws_config::profile::load(&fs, &variables, &files, None).await.ok()?;
    profiles.get("ca_bundle").map(str::to_owned)
}

async fn credentials(sdk: &SdkConfig) -> Result<Credentials> {
    let missing = |cause: String| {
        failed(format!(
            "cannot get credentials ({cause}); give the machine or pod a role, or add the keys \
             access_key_id and secret_access_key"
        ))
    };
    let provider = sdk.credentials_provider().ok_or_else(|| missing("no source".to_owned()))?;
    provider.provide_credentials().await.map_err(|error| {
        let causes = successors(Some(&error as &dyn StdError), |&error| error.source());
        missing(reason(&causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")))
    })
}

#[cfg(test)]
mod tests {
    use super::url;

    #[test]
    fn each_partition_has_its_domain() {
        assert_eq!(url("ec2", "eu-west-1", false, false), "https://ec2.eu-west-1.amazonaws.com");
        assert_eq!(
            url("ecs", "cn-north-1", false, false),
            "https://ecs.cn-north-1.amazonaws.com.cn"
        );
        assert_eq!(url("ec2", "us-east-1", true, true), "https://ec2-fips.us-east-1.api.aws");
        assert_eq!(
            url("ec2", "us-gov-east-1", true, false),
            "https://ec2.us-gov-east-1.amazonaws.com"
        );
    }
}
