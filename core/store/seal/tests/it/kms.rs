//! A KMS that can be switched off, get a new version of its key, or lose its key for good.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
};

use async_trait::async_trait;
use crypto::{Secret, aead::Aead, random};
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus};

pub(crate) struct Kms {
    key: Aead,
    version: AtomicUsize,
    is_down: AtomicBool,
    is_disabled: AtomicBool,
    is_throttled: AtomicBool,
    throttles_foreign: AtomicBool,
    unwraps: AtomicUsize,
    wraps_left: AtomicUsize,
}

impl Kms {
    pub(crate) fn new() -> Arc<Self> {
        let key = Aead::new(random::secret(32).expose()).unwrap();
        Arc::new(Self {
            key,
            version: AtomicUsize::new(1),
            is_down: AtomicBool::default(),
            is_disabled: AtomicBool::default(),
            is_throttled: AtomicBool::default(),
            throttles_foreign: AtomicBool::default(),
            unwraps: AtomicUsize::default(),
            wraps_left: AtomicUsize::new(usize::MAX),
        })
    }

    pub(crate) fn set_down(&self, is_down: bool) {
        self.is_down.store(is_down, SeqCst);
    }

    /// Disables the key of the test KMS. The KMS still reports its status, but unwraps nothing.
    pub(crate) fn set_disabled(&self, is_disabled: bool) {
        self.is_disabled.store(is_disabled, SeqCst);
    }

    /// Makes each unwrap request to the test KMS fail with a temporary error.
    pub(crate) fn set_throttled(&self, is_throttled: bool) {
        self.is_throttled.store(is_throttled, SeqCst);
    }

    /// Makes the test KMS fail with a temporary error only for the values of other keys.
    pub(crate) fn throttle_foreign_values(&self, throttles: bool) {
        self.throttles_foreign.store(throttles, SeqCst);
    }

    /// Returns and resets the number of unwrap requests to the test KMS.
    pub(crate) fn take_unwraps(&self) -> usize {
        self.unwraps.swap(0, SeqCst)
    }

    /// Makes the test KMS refuse to wrap after this number of further requests.
    pub(crate) fn limit_wraps(&self, count: usize) {
        self.wraps_left.store(count, SeqCst);
    }

    pub(crate) fn rotate(&self) {
        self.version.fetch_add(1, SeqCst);
    }

    fn check(&self) -> Result<String> {
        match self.is_down.load(SeqCst) {
            true => Err(Error::new(ErrorKind::Unavailable, "the KMS is down")),
            false => Ok(self.version.load(SeqCst).to_string()),
        }
    }
}

#[async_trait]
impl Seal for Kms {
    async fn status(&self, _: Op) -> Result<SealStatus> {
        let healthy = !self.is_disabled.load(SeqCst);
        Ok(SealStatus { healthy, key_id: self.check()?, detail: String::new() })
    }

    async fn wrap(&self, _: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        if self.wraps_left.fetch_update(SeqCst, SeqCst, |left| left.checked_sub(1)).is_err() {
            return Err(Error::new(ErrorKind::Unavailable, "the KMS has too many requests"));
        }
        let (key_id, nonce) = (self.check()?, random::nonce());
        let sealed = self.key.seal(nonce, aad, plaintext.expose()).unwrap();
        let ciphertext = [nonce.as_slice(), &sealed].concat();
        Ok(Blob { ciphertext, key_id, ..Blob::default() })
    }

    async fn unwrap(&self, _: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        self.unwraps.fetch_add(1, SeqCst);
        self.check()?;
        if self.is_throttled.load(SeqCst) {
            return Err(Error::new(ErrorKind::Unavailable, "the KMS has too many requests"));
        }
        if self.is_disabled.load(SeqCst) {
            return Err(Error::new(ErrorKind::PermissionDenied, "the key is disabled"));
        }
        let (&nonce, ciphertext) = blob.ciphertext.split_first_chunk().unwrap();
        let opened = self.key.open_secret(nonce, aad, ciphertext);
        opened.map_err(|_| match self.throttles_foreign.load(SeqCst) {
            true => Error::new(ErrorKind::Unavailable, "the KMS has too many requests"),
            false => Error::new(ErrorKind::PermissionDenied, "another key has wrapped this"),
        })
    }
}
