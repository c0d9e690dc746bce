//! The settings and credentials of Amazon S3 and of services with its API.

use std::sync::Arc;

use async_trait::async_trait;
use cloud::{aws, cache::Cache};
use object_store::{
    CredentialProvider,
    aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, AwsCredential, Checksum},
};
use plugin_api::{Error, Result, Settings, settings::invalid};
use reqwest::Url;

use super::{
    Context, base, checked_name, header_value, login_error, no_retries, parse_endpoint,
    s3_versions::S3Versions, take_name,
};
use crate::Bucket;

/// Creates the client of a bucket. Sends no request.
pub(crate) async fn open(settings: &mut Settings, context: &Context) -> Result<Bucket> {
    let name = take_name(settings, "bucket")?;
    let region = take_region(settings, context)?;
    let regional = aws::EndpointVariant::of(&*context.environment).url("s3", &region);
    let disables_tls = settings.require_bool("disable_ssl")?;
    let url = bucket_url(settings, &name, &regional, if disables_tls { "http" } else { "https" })?;
    let network = context.network(Some("AWS_CA_BUNDLE"))?;
    if !disables_tls && aws::has_storage_key(settings, &context.environment) {
        context.check_encryption(&url)?;
    }

    let builder = AmazonS3Builder::new()
        .with_bucket_name(&name)
        .with_region(&region)
        // With this option, `object_store` uses the URL as it is.
        .with_virtual_hosted_style_request(true)
        .with_endpoint(base(&url))
        .with_disable_bulk_delete(true)
        // A bucket with Object Lock rejects a write without a checksum.
        .with_checksum_algorithm(Checksum::SHA256)
        .with_retry(no_retries());
    let builder = with_encryption(builder, settings)?;

    let http = context.login_client(&network)?;
    let credentials =
        aws::storage_credentials(settings, &context.environment, &region, http).await?;
    let provider = Arc::new(Credentials(credentials.clone()));
    let transport = context.transport(network, move || credentials.note_rejection())?;
    let store = builder
        .with_credentials(provider.clone())
        .with_http_connector(transport.clone())
        .build()
        .map_err(|error| Error::config(error.to_string()))?;

    let mut bucket = Bucket::new(store, format!("s3://{name}"), context);
    let host = url.host_str().unwrap_or_default();
    let is_amazon = aws::domains().any(|domain| host.ends_with(&format!(".{domain}")));
    // Other services with this API may list a folder after its last object is deleted.
    bucket.keeps_empty_folders = !is_amazon;

    // Amazon leaves old versions to lifecycle rules, and their deletion needs more permissions.
    if !is_amazon {
        let url = base(&url).to_owned();
        let versions = S3Versions { url, region, credentials: provider, transport };
        bucket.versions = Some(Arc::new(versions));
    }
    Ok(bucket)
}

/// Returns the region from the setting, the variables, or the default of the setting.
fn take_region(settings: &mut Settings, context: &Context) -> Result<String> {
    let given = settings
        .take_filled("region")
        .or_else(|| context.variable("AWS_REGION"))
        .or_else(|| context.variable("AWS_DEFAULT_REGION"));
    let default = settings.require("region")?;
    checked_name("region", &given.unwrap_or(default))
}

/// Returns the URL with the name of the bucket in its host or in its path. `regional` is the
/// default endpoint, and `scheme` the default scheme.
fn bucket_url(settings: &mut Settings, bucket: &str, regional: &str, scheme: &str) -> Result<Url> {
    let is_forced = settings.require_bool("s3_force_path_style")?;
    let default = || regional.replacen("https", scheme, 1);
    let url = parse_endpoint(&settings.take_filled("endpoint").unwrap_or_else(default), scheme)?;

    // A wildcard certificate does not cover a name with a dot.
    let fits_host = bucket.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '-'));
    let text = match url.domain() {
        Some(_) if fits_host && !is_forced => {
            base(&url).replacen("://", &format!("://{bucket}."), 1)
        }
        _ => format!("{}/{bucket}", base(&url)),
    };
    parse_endpoint(&text, scheme)
}

/// Applies the settings for server-side encryption.
fn with_encryption(builder: AmazonS3Builder, settings: &mut Settings) -> Result<AmazonS3Builder> {
    const SETTING: &str = "server_side_encryption";
    match (settings.take_filled(SETTING).as_deref(), settings.take_filled("kms_key_id")) {
        (None, None) => Ok(builder),
        (None | Some("aws:kms"), Some(key)) => {
            Ok(builder.with_sse_kms_encryption(header_value("the setting \"kms_key_id\"", &key)?))
        }
        (Some(kind @ ("AES256" | "aws:kms")), None) => {
            // `object_store` does not export the type of this key.
            let key = SETTING.parse::<Key>().map_err(|error| Error::config(error.to_string()))?;
            Ok(builder.with_config(key, kind))
        }
        _ => invalid(SETTING, "must be \"aws:kms\", or \"AES256\" without kms_key_id"),
    }
}

/// Passes the credentials of AWS to `object_store`.
#[derive(Debug)]
struct Credentials(Cache<aws::Credentials>);

#[async_trait]
impl CredentialProvider for Credentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let found = self.0.get().await.map_err(login_error)?;
        Ok(Arc::new(AwsCredential {
            key_id: found.access_key_id().to_owned(),
            secret_key: found.secret_access_key().to_owned(),
            token: found.session_token().map(str::to_owned),
        }))
    }
}
