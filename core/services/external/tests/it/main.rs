//! Tests that need no plugin. The package `it` tests real plugins.

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    pub(crate) mod messages;
    mod special_paths;
}

// The modules in `unit` import these names from the root of the crate.
use unit::messages;
