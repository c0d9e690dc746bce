//! Schedules in the notation of cron: minute, hour, day of the month, month and weekday, in UTC.

use std::ops::RangeInclusive;

use jiff::{Timestamp, ToSpan, civil::Date, tz::TimeZone};
use sdk::{Error, Result};

const SCHEDULE_BYTES_MAX: usize = 512;
/// Number of days in which each possible schedule has a time. 29 February can be 8 years away.
const DAYS_MAX: usize = 8 * 366;
const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

pub(crate) struct Schedule {
    minutes: Vec<i8>,
    hours: Vec<i8>,
    days: Vec<i8>,
    months: Vec<i8>,
    weekdays: Vec<i8>,
    /// Whether both kinds of days are restricted. A date then has to match only one of them.
    is_either_day: bool,
}

impl Schedule {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let invalid =
            |why: &str| Error::invalid(format!("could not parse rotation_schedule: {why}"));
        let fields: Vec<&str> = crate::trim(text).split_whitespace().take(6).collect();
        let (&[minute, hour, day, month, weekday], true) =
            (fields.as_slice(), text.len() <= SCHEDULE_BYTES_MAX)
        else {
            return Err(invalid("write five fields in at most 512 bytes, such as \"0 3 * * SAT\""));
        };
        let field = |what: &str, text: &str, range: RangeInclusive<i8>, names: &[&str]| {
            values(text, &range, names).ok_or_else(|| {
                let (first, last) = range.into_inner();
                invalid(&format!("the {what} must be *, or values and ranges in {first}-{last}"))
            })
        };
        let is_any = |text: &str| matches!(text, "*" | "?" | "*/1");
        let schedule = Self {
            minutes: field("minute", minute, 0..=59, &[])?,
            hours: field("hour", hour, 0..=23, &[])?,
            days: field("day", day, 1..=31, &[])?,
            months: field("month", month, 1..=12, &MONTHS)?,
            weekdays: field("weekday", weekday, 0..=6, &WEEKDAYS)?,
            is_either_day: !is_any(day) && !is_any(weekday),
        };
        match schedule.next(Timestamp::UNIX_EPOCH) {
            Some(_) => Ok(schedule),
            None => Err(invalid("none of its months has such a day")),
        }
    }

    /// Returns the first time after `start`.
    pub(crate) fn next(&self, start: Timestamp) -> Option<Timestamp> {
        let dates = TimeZone::UTC.to_datetime(start).date().series(1.day()).take(DAYS_MAX);
        let times = |date: Date| {
            let of_hour =
                move |&hour: &i8| self.minutes.iter().map(move |&it| date.at(hour, it, 0, 0));
            self.hours.iter().flat_map(of_hour)
        };
        let all = dates.filter(|date| self.has_date(*date)).flat_map(times);
        all.filter_map(|time| TimeZone::UTC.to_timestamp(time).ok()).find(|time| *time > start)
    }

    fn has_date(&self, date: Date) -> bool {
        let has_day = self.days.contains(&date.day());
        let has_weekday = self.weekdays.contains(&date.weekday().to_sunday_zero_offset());
        self.months.contains(&date.month())
            && if self.is_either_day { has_day || has_weekday } else { has_day && has_weekday }
    }
}

/// Returns the sorted values of a field, such as `1,10-20/5`.
fn values(field: &str, range: &RangeInclusive<i8>, names: &[&str]) -> Option<Vec<i8>> {
    let number = |text: &str| {
        let named = range.clone().zip(names).find(|(_, name)| name.eq_ignore_ascii_case(text));
        named.map(|(number, _)| number).or(text.parse().ok()).filter(|it| range.contains(it))
    };
    let mut values = Vec::new();
    for item in field.split(',') {
        let (span, step) = item.split_once('/').map_or((item, None), |(a, b)| (a, Some(b)));
        let (first, last) = match span.split_once('-') {
            Some((first, last)) => (number(first)?, number(last)?),
            None if matches!(span, "*" | "?") => (*range.start(), *range.end()),
            None if step.is_some() => (number(span)?, *range.end()),
            None => (number(span)?, number(span)?),
        };
        let step = step.map_or(Some(1), |step| step.parse().ok());
        values.extend((first..=last).step_by(step.filter(|step| *step > 0 && first <= last)?));
    }
    values.sort_unstable();
    values.dedup();
    Some(values)
}
