//! Tests of the seal with a real Tang server, which listens on a free loopback port.

#[cfg(test)]
mod conformance;
#[cfg(test)]
mod faults;
#[cfg(test)]
mod format;
#[cfg(test)]
mod keys;
#[cfg(test)]
mod settings;
#[cfg(test)]
mod support;
