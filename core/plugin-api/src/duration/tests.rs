//! Tests of the parser for durations.

use std::time::Duration;

use super::parse;

fn parses(text: &str, want: Duration) {
    assert_eq!(parse(text), Ok(want), "{text}");
}

fn refuses(text: &str, want: &str) {
    assert_eq!(parse(text).unwrap_err().to_string(), want);
}

#[test]
fn durations_are_parsed() {
    parses("", Duration::ZERO);
    parses("0", Duration::ZERO);
    parses("0s", Duration::ZERO);
    parses("3600", Duration::from_secs(3600));
    parses("90s", Duration::from_secs(90));
    parses("1h30m", Duration::from_secs(5400));
    parses("1.5s", Duration::from_millis(1500));
    parses(".5s", Duration::from_millis(500));
    parses("100ms", Duration::from_millis(100));
    parses("2us3ns", Duration::from_nanos(2003));
    parses("7d", Duration::from_secs(604_800));
    parses("+1m", Duration::from_secs(60));
    parses("768h", Duration::from_secs(2_764_800));
}

#[test]
fn invalid_durations_are_rejected() {
    refuses("x", "time: invalid duration \"x\"");
    refuses("-", "time: invalid duration \"-\"");
    refuses("1.5", "time: missing unit in duration \"1.5\"");
    refuses("1w", "time: unknown unit \"w\" in duration \"1w\"");
    refuses("-1h", "duration \"-1h\" must not be negative");
    refuses("-5", "duration \"-5\" must not be negative");
    refuses("9999999999", "time: invalid duration \"9999999999\"");
    refuses("9999999h", "time: invalid duration \"9999999h\"");
    refuses(
        "99999999999999999999999999999999999999999h",
        "time: invalid duration \"99999999999999999999999999999999999999999h\"",
    );
}
