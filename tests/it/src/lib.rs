//! Integration tests: the server as a process, clients of other projects, and rules for this
//! repository.
//!
//! `tests/main.rs` combines all tests in one binary. Start with `TestServer` in `tests/support.rs`,
//! which starts a server process. The script `tests/run` of the repository builds and runs
//! everything that the tests need.
