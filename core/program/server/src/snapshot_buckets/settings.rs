//! Converts the parameters of a schedule to the settings of a bucket's client.

use std::sync::Arc;

use logical::{Error, Result};
use node::{CloudSettings, SnapshotSchedule, StorageType};
use objects::{Bucket, Cloud};
use plugin_api::{EnvironmentLookup, Settings};

/// Variables with which a client logs in to Azure as an application instead of a managed identity.
const APPLICATION_VARIABLES: [&str; 3] =
    ["AZURE_CLIENT_SECRET", "AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_FEDERATED_TOKEN_FILE"];

/// A setting of the client: its name, the name of the schedule's parameter, and its value.
type Setting = (&'static str, &'static str, Option<String>);

/// Creates the client for the bucket of a schedule. Sends no request.
pub(super) async fn open(schedule: &SnapshotSchedule) -> Result<Bucket> {
    let given = &schedule.cloud;
    let (cloud, settings) = match schedule.storage_type {
        StorageType::AwsS3 => (Cloud::S3, s3(given)),
        StorageType::AzureBlob => (Cloud::Azure, azure(given)),
        StorageType::GoogleGcs => (Cloud::Gcs, gcs(given)),
        StorageType::Local => return Err(Error::internal("a local schedule has no bucket")),
    };

    let values =
        settings.iter().filter_map(|(name, _, it)| Some(((*name).to_owned(), it.clone()?)));
    let mut values = Settings::new(values.collect());

    // The client's errors name its own settings, but the operator knows the schedule's parameters.
    Bucket::open(cloud, &mut values, environment(given)).await.map_err(|error| {
        let rename = |text: String, (name, parameter, _): &Setting| {
            text.replace(&format!("setting \"{name}\""), &format!("parameter {parameter}"))
        };
        Error::invalid(settings.iter().fold(error.message, rename))
    })
}

fn s3(given: &CloudSettings) -> Vec<Setting> {
    let encryption = match (given.aws_s3_enable_kms, given.aws_s3_server_side_encryption) {
        (Some(true), _) => Some("aws:kms".to_owned()),
        (_, Some(true)) => Some("AES256".to_owned()),
        _ => None,
    };
    let [id, secret, token] =
        [&given.aws_access_key_id, &given.aws_secret_access_key, &given.aws_session_token]
            .map(|value| value.as_ref().map(|value| literal(value.expose())));
    let is_plain = given.aws_s3_disable_tls.map(|flag| flag.to_string());
    let is_in_path = given.aws_s3_force_path_style.map(|flag| flag.to_string());

    vec![
        ("bucket", "aws_s3_bucket", given.aws_s3_bucket.clone()),
        ("region", "aws_s3_region", given.aws_s3_region.clone()),
        ("endpoint", "aws_s3_endpoint", given.aws_s3_endpoint.clone()),
        ("access_key", "aws_access_key_id", id),
        ("secret_key", "aws_secret_access_key", secret),
        ("session_token", "aws_session_token", token),
        ("disable_ssl", "aws_s3_disable_tls", is_plain),
        ("s3_force_path_style", "aws_s3_force_path_style", is_in_path),
        ("server_side_encryption", "aws_s3_server_side_encryption", encryption),
        ("kms_key_id", "aws_s3_kms_key", given.aws_s3_kms_key.clone()),
    ]
}

fn azure(given: &CloudSettings) -> Vec<Setting> {
    let mode = given.azure_auth_mode.as_deref().unwrap_or("shared");
    let key = given.azure_account_key.as_ref().filter(|_| mode == "shared");
    vec![
        ("container", "azure_container_name", given.azure_container_name.clone()),
        ("accountName", "azure_account_name", given.azure_account_name.clone()),
        ("accountKey", "azure_account_key", key.map(|key| literal(key.expose()))),
        (
            "client_id",
            "azure_client_id",
            given.azure_client_id.clone().filter(|_| mode == "managed"),
        ),
        ("environment", "azure_blob_environment", given.azure_blob_environment.clone()),
        ("endpoint", "azure_endpoint", given.azure_endpoint.clone()),
    ]
}

fn gcs(given: &CloudSettings) -> Vec<Setting> {
    let is_plain = given.google_disable_tls == Some(true);
    let endpoint = given.google_endpoint.as_deref().map(|endpoint| {
        // Google's client libraries expect the path of the JSON API in an endpoint.
        let endpoint = endpoint.trim_end_matches('/').trim_end_matches("/storage/v1");
        let scheme = if is_plain && !endpoint.contains("://") { "http://" } else { "" };
        format!("{scheme}{endpoint}")
    });
    let key = given.google_service_account_key.as_ref().map(|key| literal(key.expose()));
    vec![
        ("bucket", "google_gcs_bucket", given.google_gcs_bucket.clone()),
        ("credentials", "google_service_account_key", key),
        ("endpoint", "google_endpoint", endpoint),
    ]
}

/// Marks a secret as plain text. A client of the API must not name files or variables of the server.
fn literal(secret: &str) -> String {
    format!("string://{secret}")
}

/// Returns the variables of the process, without those that would override a managed identity.
fn environment(given: &CloudSettings) -> EnvironmentLookup {
    let all = objects::process_environment();
    if given.azure_auth_mode.as_deref() != Some("managed") {
        return all;
    }
    Arc::new(move |name: &str| all(name).filter(|_| !APPLICATION_VARIABLES.contains(&name)))
}
