//! Stamps, which give the claims of a storage an order.
//!
//! A stamp has 32 bytes: the owner (16), the series (8), and two numbers (4 each, big-endian). Older
//! releases write random bytes after the owner, so each of their claims begins a series.

use plugin_api::key::SERIES_PREFIX;

/// The first part of a stored claim.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Stamp {
    /// Random ID, which stays the same when a node replaces its own claim.
    pub(crate) owner: [u8; 16],
    /// Random ID of a *series*: a sequence of claims whose numbers can be compared.
    series: [u8; 8],
    /// The number with which the activation has begun.
    first: u32,
    /// Each claim and each renewal raises this number. It wraps around.
    number: u32,
}

impl Stamp {
    pub(super) fn new_series() -> Self {
        Self { owner: [0; 16], series: crypto::random::bytes(), first: 0, number: 0 }
    }

    /// Returns the stamp of a claim, and the bytes after it.
    pub(crate) fn parse(value: &[u8]) -> Option<(Self, &[u8])> {
        let (&owner, rest) = value.split_first_chunk()?;
        let (&series, rest) = rest.split_first_chunk()?;
        let (&first, rest) = rest.split_first_chunk()?;
        let (&number, rest) = rest.split_first_chunk()?;

        let first = u32::from_be_bytes(first);
        let number = u32::from_be_bytes(number);
        Some((Self { owner, series, first, number }, rest))
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let Self { owner, series, first, number } = self;
        [&owner[..], &series, &first.to_be_bytes(), &number.to_be_bytes()].concat()
    }

    /// Returns the storage key of the entry that proves that the storage has seen this series.
    pub(super) fn series_key(self) -> String {
        format!("{SERIES_PREFIX}{:016x}", u64::from_be_bytes(self.series))
    }

    pub(super) const fn renewed(self) -> Self {
        Self { number: self.number.wrapping_add(1), ..self }
    }

    /// Returns the first stamp of the activation that follows this stamp.
    pub(super) const fn successor(self, owner: [u8; 16]) -> Self {
        let first = self.number.wrapping_add(1);
        Self { owner, first, number: first, ..self }
    }

    /// Returns `other` if it has a higher number in the same series, and else this stamp.
    pub(super) fn or_higher(self, other: Option<Self>) -> Self {
        let is_higher = |it: &Self| it.series == self.series && is_lower(self.number, it.number);
        other.filter(is_higher).unwrap_or(self)
    }

    /// Reports whether this stamp is `earlier`, or one of its renewals.
    pub(crate) fn continues(self, earlier: Self) -> bool {
        self == Self { number: self.number, ..earlier } && !is_lower(self.number, earlier.number)
    }

    /// Reports whether a storage with this stamp has lost the stamp `known`. Without a rollback, the
    /// stored stamp continues `known`, or belongs to an activation that began after it.
    pub(super) fn proves_loss_of(self, known: Self) -> bool {
        // A later activation begins above `known.number`, so `first` would be enough. But a stamp
        // of an older release has random bytes in `first`, so `number` is compared too.
        let is_later = is_lower(known.number, self.first) && is_lower(known.number, self.number);
        self.series == known.series && !self.continues(known) && !is_later
    }
}

/// Reports whether `number` comes before `than`. The numbers wrap around, so `u32::MAX` comes
/// before 0.
const fn is_lower(number: u32, than: u32) -> bool {
    number.wrapping_sub(than).cast_signed() < 0
}
