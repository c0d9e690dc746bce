//! Models of the rules that make reads on standbys and replication safe.
//!
//! - `standby.rs` follows every order of events while a standby answers reads.
//! - `stream.rs` follows random orders of events while a primary sends its commits to a secondary.
//!
//! The tests in both files drop one rule at a time, and expect a wrong result. The models use no code
//! of the server. They leave out changes of roles, links, path filters and the classes of keys. Print
//! the counterexamples with
//!
//! ```text
//! cargo test -p replication model:: -- --nocapture --test-threads=1
//! ```

mod standby;
mod stream;
