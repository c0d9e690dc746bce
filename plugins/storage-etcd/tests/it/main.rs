//! Tests of the etcd storage provider on real etcd processes, which listen on free loopback ports.

#[cfg(test)]
mod certificates;
#[cfg(test)]
mod cluster;
#[cfg(test)]
mod conformance;
#[cfg(test)]
mod full;
#[cfg(test)]
mod members;
#[cfg(test)]
mod reverse_proxy;
#[cfg(test)]
mod roles;
#[cfg(test)]
mod security;
#[cfg(test)]
mod slow;
