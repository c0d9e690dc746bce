//! The parts of replication that the crates of the node share. `node` has the endpoints.

pub(crate) mod status;
pub(crate) mod surface;
