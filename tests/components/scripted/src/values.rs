//! Seeded values of the contracts' types. Most of them are zero, very small or very large.

use std::time::Duration;

use plugin_api::{
    Account, Blob, Capabilities, Error, ErrorKind, NodeIdentity, Version, key::KEY_BYTES_MAX,
};

use crate::Random;

/// Number of errors: each kind with each combination of `retryable` and `maybe_applied`.
pub(crate) const ERRORS: usize = 4 * ErrorKind::Panicked as usize;

/// A generator of values that the contracts allow.
pub(crate) struct Values(Random);

impl Values {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Random::new(seed))
    }

    pub(crate) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        self.0.choose(choices).unwrap().clone()
    }

    pub(crate) fn flag(&mut self) -> bool {
        self.0.percent(50)
    }

    pub(crate) fn maybe<T>(&mut self, value: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.0.percent(75).then(|| value(self))
    }

    pub(crate) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.0.below(4)).map(|_| item(self)).collect()
    }

    pub(crate) fn number(&mut self) -> u64 {
        let any = self.0.next_u64();
        let words = [u64::from(u32::MAX), 1 << 32, (1 << 53) + 1, u64::MAX];
        let large = self.pick(&words);
        self.pick(&[0, 1, any % 100_000, any, large, large])
    }

    /// Returns a size. A component has the largest 32-bit number in place of a larger one.
    pub(crate) fn size(&mut self) -> usize {
        usize::try_from(self.number()).unwrap_or(usize::MAX)
    }

    pub(crate) fn duration(&mut self) -> Duration {
        let near_a_millisecond = self.pick(&[999_999, 1_000_000, 1_000_001, 1_500_000]);
        let choices = [
            Duration::from_nanos(near_a_millisecond),
            Duration::from_nanos(self.number()),
            Duration::from_millis(self.number()),
            Duration::from_secs(15),
            Duration::MAX,
        ];
        self.pick(&choices)
    }

    /// Returns up to `length_max` bytes. The maximum is rare, because it is slow.
    pub(crate) fn bytes(&mut self, length_max: usize) -> Vec<u8> {
        let short = self.pick(&[0, 1, 32, 300]);
        let length = if self.0.percent(2) { length_max } else { short.min(length_max) };
        self.exact_bytes(length)
    }

    fn exact_bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = self.0.bytes(length.min(251)).repeat(length.div_ceil(251));
        bytes.truncate(length);
        bytes
    }

    /// Returns a text for an operator. It is short, and has no control characters.
    pub(crate) fn line(&mut self) -> String {
        self.pick(&["", "a", "null", " \"größe\" \\ 🔑 "]).to_owned()
    }

    pub(crate) fn text(&mut self) -> String {
        match self.0.below(10) {
            0 => "€".repeat(1_000),
            1 => "a\0b\n".to_owned(),
            _ => self.line(),
        }
    }

    pub(crate) fn key(&mut self) -> String {
        let long = "k".repeat(if self.0.percent(10) { KEY_BYTES_MAX } else { 300 });
        self.pick(&["a", "a/b", "core/lock", ".\n\"/🔑", &long]).to_owned()
    }

    pub(crate) fn version(&mut self) -> Version {
        let length = self.pick(&[1, 8, Version::BYTES_MAX]);
        let bytes = if self.flag() { vec![0; length] } else { self.exact_bytes(length) };
        Version::new(&bytes).unwrap()
    }

    /// Returns the error with this number, which is less than [`ERRORS`].
    pub(crate) fn error(&mut self, number: usize) -> Error {
        Error {
            kind: ErrorKind::from_number(number as i32 / 4 + 1),
            message: self.text(),
            retryable: number & 1 != 0,
            maybe_applied: number & 2 != 0,
            failed_check: None,
        }
    }

    /// Returns the capabilities of a storage that can write. Its limits of a batch are not zero.
    pub(crate) fn capabilities(&mut self) -> Capabilities {
        let mut capabilities = Capabilities::basic()
            .with_batches(self.size().max(1), self.size().max(1))
            .with_entry_limits(self.size(), self.size());
        capabilities.checks = self.flag();
        capabilities
    }

    pub(crate) fn account(&mut self) -> Account {
        if self.flag() {
            return Account::AwsAccessKey(self.text());
        }

        let hosts = self.list(|it| (it.text(), it.pick(&[0, 5432, u16::MAX])));
        Account::Database { user: self.text(), hosts }
    }

    /// Returns a wrapped secret. Its ciphertext is not empty.
    pub(crate) fn blob(&mut self) -> Blob {
        let mut ciphertext = self.bytes((1 << 20) - 1);
        ciphertext.push(0);
        Blob { ciphertext, iv: self.bytes(300), key_id: self.text(), mechanism: self.number() }
    }

    pub(crate) fn node(&mut self) -> NodeIdentity {
        NodeIdentity { id: self.text(), address: self.text(), fingerprint: self.text() }
    }
}
