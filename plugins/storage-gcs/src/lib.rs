//! The storage provider `gcs`, for Google Cloud Storage. The crate `objects` implements it.

use objects::{Cloud, ObjectProvider};
use plugin_api::EnvironmentLookup;

/// Returns the provider. It reads proxies and missing credentials from `environment`.
pub fn provider(environment: EnvironmentLookup) -> ObjectProvider {
    ObjectProvider::new(Cloud::Gcs, environment)
}

plugin_api::export! {
    provider = provider(objects::process_environment()),
    manifest = {
        name: "gcs",
        kinds: [storage],
        license: "Apache-2.0",
        description: "Storage for one server in Google Cloud Storage.",
    },
    declaration = Cloud::Gcs.declaration(),
}
