//! The provider `raft` as a native library.

use storage_raft as _;
