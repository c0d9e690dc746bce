//! Schedules in the notation of cron: minute, hour, day of the month, month and weekday, in UTC.

use jiff::{Timestamp, ToSpan, civil::Date, tz::TimeZone};
use sdk::{Error, Result};

const SCHEDULE_BYTES_MAX: usize = 512;
/// Number of days to search for the next time of a schedule. 29 February can be 8 years away.
const DAYS_MAX: usize = 8 * 366;
const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

const MINUTE: Field = Field { label: "minute", first: 0, last: 59, names: &[] };
const HOUR: Field = Field { label: "hour", first: 0, last: 23, names: &[] };
const DAY: Field = Field { label: "day", first: 1, last: 31, names: &[] };
const MONTH: Field = Field { label: "month", first: 1, last: 12, names: &MONTHS };
const WEEKDAY: Field = Field { label: "weekday", first: 0, last: 6, names: &WEEKDAYS };

/// The values that one of the five fields allows.
struct Field {
    label: &'static str,
    first: i8,
    last: i8,
    /// Names of the values, beginning with that of `first`.
    names: &'static [&'static str],
}

pub(crate) struct Schedule {
    minutes: Vec<i8>,
    hours: Vec<i8>,
    days: Vec<i8>,
    months: Vec<i8>,
    weekdays: Vec<i8>,
    /// Whether both the day of the month and the weekday are restricted. As in cron, a date then
    /// has to match only one of them.
    is_either_day: bool,
}

impl Schedule {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        // A sixth field is enough to detect that there are too many.
        let fields: Vec<&str> = sdk::trim(text).split_whitespace().take(6).collect();
        let [minute, hour, day, month, weekday] = match <[&str; 5]>::try_from(fields) {
            Ok(fields) if text.len() <= SCHEDULE_BYTES_MAX => fields,
            _ => {
                let why = "write five fields in at most 512 bytes, such as \"0 3 * * SAT\"";
                return Err(invalid(why));
            }
        };

        let schedule = Self {
            minutes: MINUTE.parse(minute)?,
            hours: HOUR.parse(hour)?,
            days: DAY.parse(day)?,
            months: MONTH.parse(month)?,
            weekdays: WEEKDAY.parse(weekday)?,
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
        dates.filter(|date| self.has_date(*date)).find_map(|date| self.next_on(date, start))
    }

    /// Returns the first time of a date that is after `start`.
    fn next_on(&self, date: Date, start: Timestamp) -> Option<Timestamp> {
        for &hour in &self.hours {
            for &minute in &self.minutes {
                if let Ok(time) = TimeZone::UTC.to_timestamp(date.at(hour, minute, 0, 0))
                    && time > start
                {
                    return Some(time);
                }
            }
        }
        None
    }

    fn has_date(&self, date: Date) -> bool {
        let has_day = self.days.contains(&date.day());
        let has_weekday = self.weekdays.contains(&date.weekday().to_sunday_zero_offset());
        self.months.contains(&date.month())
            && if self.is_either_day { has_day || has_weekday } else { has_day && has_weekday }
    }
}

impl Field {
    /// Returns the sorted values of a field, such as `1,10-20/5`.
    fn parse(&self, text: &str) -> Result<Vec<i8>> {
        let mut values = Vec::new();
        for item in text.split(',') {
            let Some(of_item) = self.values(item) else {
                let Self { label, first, last, .. } = self;
                let why = format!("the {label} must be *, or values and ranges in {first}-{last}");
                return Err(invalid(&why));
            };
            values.extend(of_item);
        }

        values.sort_unstable();
        values.dedup();
        Ok(values)
    }

    /// Returns the values of one item, such as `10-20/5`.
    fn values(&self, item: &str) -> Option<impl Iterator<Item = i8>> {
        let (span, step) = match item.split_once('/') {
            Some((span, step)) => (span, Some(step.parse::<usize>().ok()?)),
            None => (item, None),
        };
        let range = match span.split_once('-') {
            Some((first, last)) => self.number(first)?..=self.number(last)?,
            None if matches!(span, "*" | "?") => self.first..=self.last,
            None if step.is_some() => self.number(span)?..=self.last,
            None => self.number(span)?..=self.number(span)?,
        };

        if range.is_empty() || step == Some(0) {
            return None;
        }
        Some(range.step_by(step.unwrap_or(1)))
    }

    /// Parses a number or a name.
    fn number(&self, text: &str) -> Option<i8> {
        let range = self.first..=self.last;
        match range.clone().zip(self.names).find(|(_, name)| name.eq_ignore_ascii_case(text)) {
            Some((number, _)) => Some(number),
            None => text.parse().ok().filter(|number| range.contains(number)),
        }
    }
}

fn is_any(field: &str) -> bool {
    matches!(field, "*" | "?" | "*/1")
}

fn invalid(why: &str) -> Error {
    Error::invalid(format!("could not parse rotation_schedule: {why}"))
}
