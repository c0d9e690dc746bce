//! The scripted provider as a clustered backend.

#![allow(dead_code, reason = "the tests use the rest of these modules")]

#[path = "../../src/cluster.rs"]
mod cluster;
#[path = "../../src/provider.rs"]
mod provider;
#[path = "../../../../conformance/src/random.rs"]
mod random;
#[path = "../../src/script.rs"]
mod script;
#[path = "../../src/values.rs"]
mod values;

use self::random::Random;

plugin_api::export! {
    provider = provider::ScriptedProvider,
    manifest = {
        name: "scripted-cluster",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "Scripted answers.",
    },
    declaration = provider::CLUSTERED,
}
