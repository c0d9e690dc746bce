//! Tests of the seal with an emulation of AWS, which listens on a free loopback port.

#[cfg(test)]
mod aws;
#[cfg(test)]
mod conformance;
#[cfg(test)]
mod credentials;
#[cfg(test)]
mod envelope;
#[cfg(test)]
mod errors;
#[cfg(test)]
mod network;
#[cfg(test)]
mod secrets;
#[cfg(test)]
mod slow;
#[cfg(test)]
mod stub;

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    mod config;
}
