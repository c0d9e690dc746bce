//! Sizes from the whole range that a storage declares, and values with these sizes.
//!
//! A storage may treat sizes above a threshold differently, for example with chunks or a second
//! table. The suite does not know the threshold, so it tries each order of magnitude.

use bytes::Bytes;

use crate::Random;

/// Maximum size of a drawn value in bytes, whatever the storage declares. `S08` tests larger limits.
const VALUE_BYTES_MAX: usize = 32 << 20;
/// The bytes of the patterns that repeat one byte. A service may trim or compress such values.
const REPEATED_BYTES: [u8; 3] = [0, b' ', 0xff];

/// Returns the sizes up to `max` at which a storage may change its behavior, in ascending order.
pub(super) fn edges(max: usize) -> Vec<usize> {
    let powers = [2_usize, 10].into_iter().flat_map(|base| {
        std::iter::successors(Some(1_usize), move |power| power.checked_mul(base))
    });
    let near_powers = powers.flat_map(|power| [power - 1, power, power + 1]);
    let units = [1_000, 1_024, 10_000, 10_240, 100_000, 102_400];
    let round = units.into_iter().flat_map(|unit| (1..10).map(move |count| count * unit));

    let all = near_powers.chain(round).chain([max.saturating_sub(1), max]);
    let mut edges: Vec<usize> = all.filter(|size| *size <= max).collect();
    edges.sort_unstable();
    edges.dedup();
    edges
}

/// Returns a random size up to `max`: `max` itself, one of the [`edges`], or a log-uniform size.
pub(super) fn draw(random: &mut Random, max: usize) -> usize {
    match random.below(10) {
        0 => max,
        1..4 => random.choose(&edges(max)).copied().unwrap_or(max),
        _ => {
            let low = 1 << random.below(max.max(1).ilog2() as usize + 1);
            (low + random.below(low)).min(max)
        }
    }
}

/// A short description of a value. Two patterns differ at nearly every position, so a mixture of
/// two values equals neither of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Value {
    pub(super) pattern: u16,
    pub(super) length: usize,
}

impl Value {
    /// Returns a value with random bytes. Different numbers give different patterns.
    pub(super) fn numbered(number: usize, length: usize) -> Self {
        let count = usize::from(u16::MAX) - REPEATED_BYTES.len();
        Self { pattern: (REPEATED_BYTES.len() + number % count) as u16, length }
    }

    /// Returns a value that repeats one byte.
    pub(super) fn repeated(random: &mut Random, length: usize) -> Self {
        Self { pattern: random.below(REPEATED_BYTES.len()) as u16, length }
    }
}

/// The source of the bytes of each [`Value`]. All random patterns share one buffer.
#[derive(Clone)]
pub(super) struct Values {
    buffer: Bytes,
    /// Maximum length of a value, in bytes.
    pub(super) max: usize,
}

impl Values {
    pub(super) fn new(seed: u64, max: usize) -> Self {
        let max = max.min(VALUE_BYTES_MAX);
        let mut random = Random::new(seed);
        let mut buffer = Vec::new();
        while buffer.len() < max + usize::from(u16::MAX) {
            buffer.extend_from_slice(&random.next_u64().to_le_bytes());
        }
        Self { buffer: buffer.into(), max }
    }

    /// Returns a length that is large, but needs fewer chunks than the maximum.
    pub(super) fn half(&self) -> usize {
        self.max / 2 + 1
    }

    /// Returns the bytes of a value.
    pub(super) fn bytes(&self, value: Value) -> Bytes {
        let start = usize::from(value.pattern);
        let length = value.length.min(self.max);
        match REPEATED_BYTES.get(start) {
            Some(byte) => vec![*byte; length].into(),
            None => self.buffer.slice(start..start + length),
        }
    }

    /// Returns the bytes of [`Value::numbered`].
    pub(super) fn numbered(&self, number: usize, length: usize) -> Bytes {
        self.bytes(Value::numbered(number, length))
    }
}

/// Describes the result of a read by its length, for a failure message.
pub(super) fn described(value: Option<&Bytes>) -> String {
    value.map_or_else(|| "no value".to_owned(), |value| format!("{} bytes", value.len()))
}

/// Describes how the result of a read differs from the expected one, for a failure message.
pub(super) fn difference(got: Option<&Bytes>, want: Option<&Bytes>) -> String {
    let first =
        got.zip(want).and_then(|(got, want)| got.iter().zip(want).position(|(a, b)| a != b));
    let position = first.map(|at| format!("; they differ at byte {at}")).unwrap_or_default();
    format!("got {}, want {}{position}", described(got), described(want))
}
