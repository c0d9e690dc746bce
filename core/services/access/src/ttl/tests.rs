//! Tests of the TTL calculation for tokens and leases.

use std::time::Duration;

use jiff::Timestamp;
use logical::{Reason, Warning};

use super::{Lifetime, TtlLimits, TtlRequest, short_text};
use crate::time::after;

const HOUR: u64 = 3600;

fn request(ttl: u64, period: u64, explicit_max: u64) -> TtlRequest {
    let hours = |hours: u64| Duration::from_secs(hours * HOUR);
    let (ttl, period, explicit_max) = (hours(ttl), hours(period), hours(explicit_max));
    TtlRequest { ttl, period, explicit_max, max: Duration::ZERO }
}

/// Checks the lifetime and the warnings when a lease is renewed at the given age. All numbers are
/// hours. The mount has a default TTL of 10 and a maximum of 768.
fn check(request: TtlRequest, age: u64, want: Option<(u64, &[&str])>) {
    let limits =
        TtlLimits { default: Duration::from_secs(10 * HOUR), max: Duration::from_secs(768 * HOUR) };
    let issued = Timestamp::UNIX_EPOCH;
    let now = after(issued, Duration::from_secs(age * HOUR));
    let got = limits.lifetime(request, issued, now).ok();
    let reason =
        |text: &str| if text.starts_with("TTL") { Reason::TtlCapped } else { Reason::Other };
    let want = want.map(|(hours, warnings)| Lifetime {
        ttl: Duration::from_secs(hours * HOUR),
        warnings: warnings
            .iter()
            .map(|&text| Warning::from(text).with_reason(reason(text)))
            .collect(),
    });
    assert_eq!(got, want, "{request:?} at the age of {age} hours");
}

#[test]
fn ttl_is_capped_by_the_maximum() {
    check(request(0, 0, 0), 0, Some((10, &[])));
    check(request(3, 0, 0), 0, Some((3, &[])));
    let warning = "TTL of \"3h\" exceeded the effective max_ttl of \"2h\"; TTL value is capped \
                accordingly";
    check(request(3, 0, 2), 0, Some((2, &[warning])));
    let warning = "TTL of \"9999h\" exceeded the effective max_ttl of \"768h\"; TTL value is \
                capped accordingly";
    check(request(9999, 0, 0), 0, Some((768, &[warning])));
    check(request(1, 0, 0), 700, Some((1, &[])));
    let warning = "TTL of \"20h\" exceeded the effective max_ttl of \"18h\"; TTL value is capped \
                accordingly";
    check(request(20, 0, 0), 750, Some((18, &[warning])));
    check(request(1, 0, 0), 768, None);
    check(request(1, 0, 5), 5, None);
}

#[test]
fn periodic_tokens_get_their_period() {
    check(request(0, 1, 0), 0, Some((1, &[])));
    check(request(3, 1, 0), 0, Some((1, &[])));
    check(request(0, 1, 0), 100_000, Some((1, &[])));
    let warning = "period of \"1000h\" exceeded the effective max_ttl of \"768h\"; period value is \
                capped accordingly";
    check(request(0, 1000, 0), 5, Some((768, &[warning])));
    let warning = "TTL of \"2h\" exceeded the effective max_ttl of \"1h\"; TTL value is capped \
                accordingly";
    check(request(0, 2, 5), 4, Some((1, &[warning])));
    check(request(0, 1, 5), 5, None);
}

#[test]
fn durations_are_formatted_without_zeros() {
    for (seconds, want) in [
        (0, "0s"),
        (30, "30s"),
        (60, "1m"),
        (90, "1m30s"),
        (3600, "1h"),
        (5400, "1h30m"),
        (7199, "1h59m59s"),
        (36_000, "10h"),
    ] {
        assert_eq!(short_text(Duration::from_secs(seconds)), want);
    }
}
