//! Tests of searches against doubles of AWS and Azure. `tests/it/tests/cluster/discovery.rs` forms
//! clusters with moto and a real Kubernetes API server.

#[cfg(test)]
mod aws;
#[cfg(test)]
mod azure;
#[cfg(test)]
mod double;
#[cfg(test)]
mod syntax;

/// Private modules of the library, with their unit tests.
#[expect(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    mod k8s;
    pub(crate) mod keys;
    pub(crate) mod provider;
}

// The modules in `unit` import these names from the root of the crate.
use unit::{keys, provider};
