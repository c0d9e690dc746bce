//! Creation of the client for AWS KMS.

use aws_config::{BehaviorVersion, retry::RetryConfig, sts::AssumeRoleProvider};
use aws_sdk_kms::{Client, config::SharedCredentialsProvider};
use plugin_api::{EnvironmentLookup, Error, ErrorKind, Result};

use crate::{config::Config, environment::variables};

/// Creates an AWS KMS client. If no region is configured, gets it from the instance metadata
/// service.
pub(crate) async fn connect(config: &Config, environment: &EnvironmentLookup) -> Result<Client> {
    let mut shared = aws_config::defaults(BehaviorVersion::latest())
        .env(variables(config, environment).into())
        // The server repeats failed calls.
        .retry_config(RetryConfig::disabled())
        .load()
        .await;
    if shared.region().is_none() {
        let message = "the region of the AWS KMS key is unknown, because the metadata service of \
                       the instance did not respond; set \"region\"";
        return Err(Error::new(ErrorKind::Unavailable, message));
    }
    if let Some(role) = &config.role {
        let mut provider = AssumeRoleProvider::builder(&role.arn).configure(&shared);
        if let Some(name) = &role.session_name {
            provider = provider.session_name(name);
        }
        let provider = SharedCredentialsProvider::new(provider.build().await);
        shared = shared.into_builder().credentials_provider(provider).build();
    }
    let mut kms = aws_sdk_kms::config::Builder::from(&shared);
    if let Some(url) = &config.endpoint {
        kms = kms.endpoint_url(url);
    }
    Ok(Client::from_conf(kms.build()))
}
