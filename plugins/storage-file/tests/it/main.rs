//! Tests of the file storage through its public interface.

mod conformance;
mod crash;
