//! Tests of join tokens, of joining with them, and of the cluster's own certificate authority.
//!
//! `machine.rs` enrolls servers with the library that `operator setup` uses. So the tests can stop
//! between two steps of a join.

mod certificates;
mod credentials;
mod joining;
mod machine;
