//! Serialization of times as nanoseconds since 1970, which fit 64 bits until the year 2262.
//!
//! A record has a time for each version. Serde reads 128-bit numbers through a string, which took
//! the largest part of parsing a record.

use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serializer, de::Error};
use serde_json::value::RawValue;

const SECOND: i64 = 1_000_000_000;

/// Serialization of a timestamp field that is not optional.
pub(crate) mod required {
    use super::{Deserialize, Deserializer, RawValue, Serializer, Timestamp, read};

    pub(crate) fn serialize<S: Serializer>(time: &Timestamp, out: S) -> Result<S::Ok, S::Error> {
        let nanoseconds = time.as_nanosecond();
        match i64::try_from(nanoseconds) {
            Ok(short) => out.serialize_i64(short),
            Err(_) => out.serialize_i128(nanoseconds),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Timestamp, D::Error> {
        read(<&RawValue>::deserialize(from)?)
    }
}

/// Serialization of an optional time.
pub(crate) mod optional {
    use super::{Deserialize, Deserializer, RawValue, Serializer, Timestamp, read};

    #[expect(clippy::ref_option, reason = "serde passes a reference")]
    pub(crate) fn serialize<S: Serializer>(
        time: &Option<Timestamp>,
        out: S,
    ) -> Result<S::Ok, S::Error> {
        match time {
            Some(time) => super::required::serialize(time, out),
            None => out.serialize_none(),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<Timestamp>, D::Error> {
        Option::<&RawValue>::deserialize(from)?.map(read).transpose()
    }
}

/// Converts nanoseconds since 1970 without 128-bit arithmetic.
pub(crate) fn from_nanoseconds(nanoseconds: i64) -> Result<Timestamp, jiff::Error> {
    #[expect(clippy::cast_possible_truncation, reason = "a remainder of a billion")]
    let rest = nanoseconds.rem_euclid(SECOND) as i32;
    Timestamp::new(nanoseconds.div_euclid(SECOND), rest)
}

/// Parses nanoseconds since 1970. Only a number beyond 64 bits takes the slower path.
fn read<E: Error>(number: &RawValue) -> Result<Timestamp, E> {
    let text = number.get();
    if let Ok(short) = text.parse::<i64>() {
        return from_nanoseconds(short).map_err(E::custom);
    }
    let long = text.parse::<i128>().map_err(|_| E::custom("not a time"))?;
    Timestamp::from_nanosecond(long).map_err(E::custom)
}

#[cfg(test)]
mod tests;
