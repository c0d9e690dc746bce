//! Tests of the provider against a real Consul server.

#[cfg(test)]
mod conformance;
#[cfg(test)]
mod limits;
#[cfg(test)]
mod lock_keys;
#[cfg(test)]
mod requests;
#[cfg(test)]
mod reverse_proxy;
#[cfg(test)]
mod security;
#[cfg(test)]
mod settings;
#[cfg(test)]
mod support;
