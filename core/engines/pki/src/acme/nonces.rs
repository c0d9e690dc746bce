//! Nonces, with which each signed request works only once.
//!
//! They exist only in the memory of the active node, so a request for one writes nothing. After a
//! failover a client gets `badNonce` with a new nonce, and repeats its request.

use std::collections::VecDeque;

use crypto::hmac::Hmac;
use logical::Memo;
use parking_lot::Mutex;

use super::jws::decode;

/// Number of later nonces after which a nonce becomes invalid. Each takes one byte of memory.
const NONCES_MAX: usize = 1 << 18;

/// The nonces of one mount. A nonce is a number and its HMAC.
pub(super) struct Nonces {
    key: Hmac,
    window: Mutex<Window>,
}

/// The state of the latest nonces, in the order of their numbers.
#[derive(Default)]
struct Window {
    /// Number of the oldest nonce in `is_unused`.
    first: u64,
    is_unused: VecDeque<bool>,
}

/// The key under which a request remembers that it has redeemed its nonce.
#[derive(PartialEq)]
struct Redeemed;

impl Default for Nonces {
    fn default() -> Self {
        Self { key: Hmac::new(crypto::random::secret(32).expose()), window: Mutex::default() }
    }
}

impl Nonces {
    /// Returns a new nonce.
    pub(super) fn issue(&self) -> String {
        let mut window = self.window.lock();
        if window.is_unused.len() == NONCES_MAX {
            window.is_unused.pop_front();
            window.first += 1;
        }
        let number = (window.first + window.is_unused.len() as u64).to_be_bytes();
        window.is_unused.push_back(true);
        drop(window);

        jose::base64url(&[number.as_slice(), &self.key.sign(&number)].concat())
    }

    /// Uses up a nonce, and reports whether it was valid. The nonce stays valid for the further
    /// attempts of the request that owns `memo`.
    pub(super) fn redeem(&self, memo: &Memo, nonce: &str) -> bool {
        let is_valid = memo.get::<_, ()>(&Redeemed).is_some() || self.take(nonce) == Some(true);
        if is_valid {
            memo.insert(Redeemed, ());
        }
        is_valid
    }

    /// Marks a nonce as used, and returns whether it was unused. Returns `None` if the nonce is
    /// forged or too old.
    fn take(&self, nonce: &str) -> Option<bool> {
        let bytes = decode(nonce)?;
        let (number, tag) = bytes.split_first_chunk::<8>()?;
        if !self.key.verify(number, tag) {
            return None;
        }

        let mut window = self.window.lock();
        let index = u64::from_be_bytes(*number).checked_sub(window.first)?;
        window.is_unused.get_mut(usize::try_from(index).ok()?).map(std::mem::take)
    }
}
