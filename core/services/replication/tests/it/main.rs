//! Tests of replication between clusters in one process, on real barriers.

#[cfg(test)]
mod cluster;
#[cfg(test)]
mod disk;
#[cfg(test)]
mod faults;
#[cfg(test)]
mod links;
#[cfg(test)]
mod model;
#[cfg(test)]
mod prefix;
#[cfg(test)]
mod streaming;
#[cfg(test)]
mod transfer;
