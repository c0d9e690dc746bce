//! Tests of the `sys/` endpoints on a server without HTTP.

#[cfg(test)]
mod declarations;
#[cfg(test)]
mod endpoints;
#[cfg(test)]
mod keys;
#[cfg(test)]
mod server;
#[cfg(test)]
mod tuning;

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    pub(crate) mod conditions;
    pub(crate) mod finding;
    mod host_info;
    mod key_text;
    mod mount_params;
    mod namespaces {
        mod progress;
    }
    mod openapi {
        mod encoded;
    }
    mod unwrapped;
    pub(crate) mod values;
}

// The modules in `unit` import these names from the root of the crate.
use sys::Services;
use unit::{
    conditions::Fault,
    finding::{Finding, Severity, one_line},
    values,
};
