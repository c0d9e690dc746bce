//! Times of certificates, in seconds since 1970.

use std::time::Duration;

use jiff::Timestamp;
use sdk::{Error, Result};
use x509_cert::{
    der::{
        DateTime,
        asn1::{GeneralizedTime, UtcTime},
    },
    time::Time,
};

/// Parses a time in the form of RFC 3339, between the years 1970 and 9999.
pub(crate) fn parse_time(field: &str, text: &str) -> Result<i64> {
    let text = text.trim();
    // `jiff` ends shortly before the end of the year 9999, so another parser reads such times.
    let last_day = || text.parse::<DateTime>().ok()?.unix_duration().as_secs().try_into().ok();
    let seconds = text.parse::<Timestamp>().ok().map(Timestamp::as_second).or_else(last_day);
    seconds.filter(|it| *it >= 0).ok_or_else(|| {
        Error::invalid(format!("{field} is not a valid time; write it like 2040-12-31T23:59:59Z"))
    })
}

/// Returns a time in the form of RFC 3339.
pub(crate) fn format_time(seconds: i64) -> String {
    date_time(seconds).map_or_else(|| seconds.to_string(), |it| it.to_string())
}

/// Returns a time in the type that RFC 5280 demands for its year.
pub(crate) fn time(seconds: i64) -> Result<Time> {
    let date_time = date_time(seconds).ok_or_else(|| {
        Error::invalid("the validity must lie between the years 1970 and 9999; shorten it")
    })?;
    Ok(match UtcTime::from_date_time(date_time) {
        Ok(short) => Time::UtcTime(short),
        Err(_) => Time::GeneralTime(GeneralizedTime::from_date_time(date_time)),
    })
}

fn date_time(seconds: i64) -> Option<DateTime> {
    DateTime::from_unix_duration(Duration::from_secs(seconds.try_into().ok()?)).ok()
}
