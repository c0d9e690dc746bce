//! Collection of key shares until their number is sufficient.

use std::mem;

use crypto::{Secret, random};

use crate::Result;

#[cfg(test)]
mod tests;

/// Key shares that were entered. They are wiped on drop.
#[derive(Clone)]
pub struct Quorum {
    threshold: usize,
    shares: Vec<Secret<Vec<u8>>>,
    nonce: String,
}

/// Progress in collecting the key shares that an operation needs.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct QuorumProgress {
    /// Number of different key shares entered so far.
    pub entered: usize,
    /// ID of this attempt to collect key shares. Empty before the first share.
    pub nonce: String,
}

/// Result of entering a key share.
pub enum ShareOutcome {
    /// The key share was entered before. Nothing changed.
    Repeated,
    /// More key shares are needed.
    Incomplete,
    /// Enough key shares were entered to reach the threshold. The collection is empty again.
    Complete(Vec<Secret<Vec<u8>>>),
}

impl Quorum {
    /// Creates an empty collection that needs `threshold` key shares.
    pub fn new(threshold: usize) -> Self {
        Self { threshold, shares: Vec::new(), nonce: String::new() }
    }

    /// Enters a key share of 16 to 33 bytes. A wrong share is detected only when the collection is
    /// complete.
    pub fn enter_key(&mut self, share: Secret<Vec<u8>>) -> Result<ShareOutcome> {
        crate::split::check_key(&share)?;
        if self.shares.contains(&share) {
            return Ok(ShareOutcome::Repeated);
        }

        if self.shares.is_empty() {
            self.nonce = random::uuid();
        }
        self.shares.push(share);
        if self.shares.len() < self.threshold {
            return Ok(ShareOutcome::Incomplete);
        }

        self.nonce.clear();
        Ok(ShareOutcome::Complete(mem::take(&mut self.shares)))
    }

    /// Returns the number of key shares that were entered, and the ID of the attempt.
    pub fn progress(&self) -> QuorumProgress {
        QuorumProgress { entered: self.shares.len(), nonce: self.nonce.clone() }
    }

    /// Discards all key shares entered so far.
    pub fn reset(&mut self) {
        self.shares.clear();
        self.nonce.clear();
    }
}
