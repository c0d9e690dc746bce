//! The storage provider `s3`, for Amazon S3, or a service with its API. The crate `objects` implements it.

use objects::{Cloud, ObjectProvider};
use plugin_api::EnvironmentLookup;

/// Returns the provider. It reads proxies and missing credentials from `environment`.
pub fn provider(environment: EnvironmentLookup) -> ObjectProvider {
    ObjectProvider::new(Cloud::S3, environment)
}

plugin_api::export! {
    provider = provider(objects::process_environment()),
    manifest = {
        name: "s3",
        kinds: [storage],
        license: "Apache-2.0",
        description: "Storage for one server in Amazon S3, or a service with its API.",
    },
    declaration = Cloud::S3.declaration(),
}
