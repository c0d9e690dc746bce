//! Tests that need no source. The package `it` tests whole imports.

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    pub(crate) mod error;
    pub(crate) mod names;
    mod report;
    mod scratch;
    mod system {
        mod policies {
            mod changes;
        }
    }
}

// The modules in `unit` import these names from the root of the crate.
use unit::{
    error::{Error, Result},
    names::shown,
};
