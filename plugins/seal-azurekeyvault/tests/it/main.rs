//! Tests of the provider with the test double of Azure (`tests/azure`).

#[cfg(test)]
mod conformance;
#[cfg(test)]
mod credentials;
#[cfg(test)]
mod double;
#[cfg(test)]
mod faults;
#[cfg(test)]
mod golden;

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    pub(crate) mod addresses;
    mod config;
}

// The modules in `unit` import these names from the root of the crate.
use unit::addresses;
