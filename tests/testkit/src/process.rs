//! Child processes that end with their test.

use std::process::Child;

/// A child process that is killed on drop. If the test itself is killed, `tests/tools/reaper.c`
/// ends the process.
pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
