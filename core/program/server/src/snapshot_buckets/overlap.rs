//! Detects a schedule whose snapshots the storage backend would take for its own entries.

use config::Stanza;
use node::{SnapshotSchedule, StorageType};
use plugin_api::settings::with_default_host;

/// Domains in which a bucket's name means the same bucket at every endpoint, besides those of AWS.
const CLOUD_DOMAINS: [&str; 2] = ["core.windows.net", "googleapis.com"];

/// Reports whether the folder of a schedule is a part of the storage.
///
/// Returns `None` if bucket and folder match but the endpoints differ, because two endpoints can
/// lead to the same service.
pub(super) fn is_in_storage(schedule: &SnapshotSchedule, storage: &Stanza) -> Option<bool> {
    let setting = |name: &str| storage.settings.get(name).map_or("", String::as_str);
    let has = |name: &str, value: &Option<String>| value.as_deref() == Some(setting(name));
    let cloud = &schedule.cloud;
    let (has_name, endpoint) = match (schedule.storage_type, storage.label.as_str()) {
        (StorageType::AwsS3, "s3") => (has("bucket", &cloud.aws_s3_bucket), &cloud.aws_s3_endpoint),
        (StorageType::GoogleGcs, "gcs") => {
            (has("bucket", &cloud.google_gcs_bucket), &cloud.google_endpoint)
        }
        (StorageType::AzureBlob, "azure") => (
            has("container", &cloud.azure_container_name)
                && has("accountName", &cloud.azure_account_name),
            &cloud.azure_endpoint,
        ),
        _ => return Some(false),
    };

    let root = setting("path").trim_matches('/');
    let folder = schedule.path_prefix.trim_matches('/');
    // The S3 backend marks its own directories, and ignores all others.
    let is_below =
        storage.label != "s3" && (root.is_empty() || folder.starts_with(&format!("{root}/")));
    if !has_name || (folder != root && !is_below) {
        return Some(false);
    }

    // One service can have several names, and variables can set the backend's endpoint.
    let is_same = service(endpoint.as_deref().unwrap_or_default()) == service(setting("endpoint"));
    is_same.then_some(true)
}

/// Returns the host and port of an endpoint, or an empty text for the cloud's own service.
fn service(endpoint: &str) -> String {
    let rest = endpoint.split_once("://").map_or(endpoint, |(_, rest)| rest).to_ascii_lowercase();
    let host = with_default_host(rest.trim().split('/').next().unwrap_or_default());
    let host = host.trim_end_matches(":443").trim_end_matches(":80");

    let mut domains = objects::aws_domains().chain(CLOUD_DOMAINS);
    let is_cloud = domains.any(|domain| host.ends_with(&format!(".{domain}")));
    if is_cloud { String::new() } else { host.replace("localhost", "127.0.0.1") }
}

#[cfg(test)]
mod tests {
    use super::service;

    #[test]
    fn an_endpoint_without_a_host_is_local() {
        assert_eq!(service("http://:9000"), service("localhost:9000"));
    }

    #[test]
    fn each_aws_partition_is_the_default_service() {
        assert_eq!(service("https://s3.eusc-de-east-1.amazonaws.eu"), "");
        assert_eq!(service("https://not-amazonaws.eu"), "not-amazonaws.eu");
    }
}
