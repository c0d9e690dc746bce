//! A provider whose answers depend only on its settings and on the arguments of its calls.
//!
//! The tests in `core/store/plugin-host/tests/boundary` include the same modules. They call the
//! provider directly and through a plugin file, and compare the results. Start with `script.rs`.

#![forbid(unsafe_code)]
#![allow(dead_code, reason = "the tests use the rest of these modules")]

mod cluster;
mod provider;
#[path = "../../../conformance/src/random.rs"]
mod random;
mod script;
mod values;

use self::random::Random;

plugin_api::export! {
    provider = provider::ScriptedProvider,
    manifest = {
        name: "scripted",
        kinds: [storage, ha_lock, seal],
        license: "Apache-2.0",
        description: "Scripted answers.",
    },
    declaration = provider::DECLARATION,
}
