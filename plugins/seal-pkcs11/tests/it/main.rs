//! Tests of the seal with SoftHSM, an HSM in software.

#[cfg(test)]
mod conformance;
#[cfg(test)]
mod errors;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod iv;
#[cfg(test)]
mod length;
#[cfg(test)]
mod recovery;
#[cfg(test)]
mod softhsm;

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    mod config;
    pub(crate) mod error;
    pub(crate) mod key;
    pub(crate) mod mechanism;
    pub(crate) mod token;
}

// The modules in `unit` import these names from the root of the crate.
use unit::{error, key, mechanism, token};
