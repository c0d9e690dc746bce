//! Tests of the provider against a real API server.

#[cfg(test)]
mod conformance;
#[cfg(test)]
mod leases;
#[cfg(test)]
mod reverse_proxy;
#[cfg(test)]
mod support;
