//! The storage provider `azure`, for Azure Blob Storage. The crate `objects` implements it.

use objects::{Cloud, ObjectProvider};
use plugin_api::EnvironmentLookup;

/// Returns the provider. It reads proxies and missing credentials from `environment`.
pub fn provider(environment: EnvironmentLookup) -> ObjectProvider {
    ObjectProvider::new(Cloud::Azure, environment)
}

plugin_api::export! {
    provider = provider(objects::process_environment()),
    manifest = {
        name: "azure",
        kinds: [storage],
        license: "Apache-2.0",
        description: "Storage for one server in Azure Blob Storage.",
    },
    declaration = Cloud::Azure.declaration(),
}
