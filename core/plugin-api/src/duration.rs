//! Parser for durations, such as `90s`, `1h30m`, `7d` and `3600`.
//!
//! The server and its providers share this parser. The notation and the error texts are those of
//! Go's `time.ParseDuration`, because clients print them.

use std::time::Duration;

/// Longest duration in seconds whose nanoseconds fit 63 bits, as in Go.
pub const SECONDS_MAX: u64 = 9_223_372_036;

/// Reason why a text is not a valid duration.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum DurationError {
    /// The text is not a duration, or the duration is longer than 292 years.
    #[error("time: invalid duration \"{0}\"")]
    Invalid(String),
    /// A number in the duration has no unit, as in `1.5` or `1h30`.
    #[error("time: missing unit in duration \"{0}\"")]
    MissingUnit(String),
    /// The unit of the duration is unknown.
    #[error("time: unknown unit \"{unit}\" in duration \"{text}\"")]
    UnknownUnit {
        /// The unit of time that the parser does not know.
        unit: String,
        /// The whole text that was given as a duration.
        text: String,
    },
    /// The duration is negative.
    #[error("duration \"{0}\" must not be negative")]
    Negative(String),
}

/// Parses a duration: plain digits are seconds, digits and `d` are days, anything else is a Go
/// duration. An empty text is zero.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    let text = text.trim();
    if text.is_empty() {
        return Ok(Duration::ZERO);
    }
    let (digits, unit) = text.strip_suffix('d').map_or((text, 1), |days| (days, 86_400));
    if let Ok(count) = digits.parse::<i64>() {
        let count = u64::try_from(count).map_err(|_| DurationError::Negative(text.to_owned()))?;
        let seconds = count.checked_mul(unit).filter(|seconds| *seconds <= SECONDS_MAX);
        return seconds
            .map(Duration::from_secs)
            .ok_or_else(|| DurationError::Invalid(text.to_owned()));
    }
    go_duration(text)
}

/// Parses a Go duration: numbers, each with a unit, such as `1h30m`, `1.5s` or `100ms`.
fn go_duration(text: &str) -> Result<Duration, DurationError> {
    let invalid = || DurationError::Invalid(text.to_owned());
    let (negative, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest.is_empty() {
        return Err(invalid());
    }

    let mut total = 0_u128;
    while !rest.is_empty() {
        let (whole, after) = split_digits(rest);
        let (fraction, after) = match after.strip_prefix('.') {
            Some(after) => split_digits(after),
            None => ("", after),
        };
        if whole.is_empty() && fraction.is_empty() {
            return Err(invalid());
        }

        let end = after.find(|c: char| c == '.' || c.is_ascii_digit()).unwrap_or(after.len());
        let (unit, after) = after.split_at(end);
        let unit = nanoseconds(unit, text)?;
        let part = amount(whole, fraction, unit).ok_or_else(invalid)?;
        total = total.checked_add(part).ok_or_else(invalid)?;
        rest = after;
    }

    if total > u128::from(SECONDS_MAX) * 1_000_000_000 {
        return Err(invalid());
    }
    if negative && total > 0 {
        return Err(DurationError::Negative(text.to_owned()));
    }
    let nanos = u64::try_from(total).map_err(|_| invalid())?;
    Ok(Duration::from_nanos(nanos))
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()))
}

/// Returns the length of a unit in nanoseconds. `text` is the whole duration, for the error.
fn nanoseconds(unit: &str, text: &str) -> Result<u128, DurationError> {
    Ok(match unit {
        "ns" => 1,
        "us" | "µs" | "μs" => 1_000,
        "ms" => 1_000_000,
        "s" => 1_000_000_000,
        "m" => 60_000_000_000,
        "h" => 3_600_000_000_000,
        "" => return Err(DurationError::MissingUnit(text.to_owned())),
        _ => {
            return Err(DurationError::UnknownUnit {
                unit: unit.to_owned(),
                text: text.to_owned(),
            });
        }
    })
}

/// Returns `whole.fraction` times the unit, in nanoseconds.
fn amount(whole: &str, fraction: &str, unit: u128) -> Option<u128> {
    let whole: u128 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    // Digits after the eighteenth cannot change a nanosecond.
    let fraction = fraction.get(..18).unwrap_or(fraction);
    let part = if fraction.is_empty() {
        0
    } else {
        let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
        fraction.parse::<u128>().ok()?.checked_mul(unit)?.checked_div(scale)?
    };
    whole.checked_mul(unit)?.checked_add(part)
}

#[cfg(test)]
mod tests;
