//! The `telemetry` stanza.

use std::time::Duration;

use hcl::units;

use crate::{error::Result, section::Section};

/// Settings of the `telemetry` stanza that have no effect. The server offers its metrics for
/// scraping and sends them nowhere.
const WITHOUT_EFFECT: &[&str] = &[
    "add_lease_metrics_namespace_labels",
    "add_mount_point_rollback_metrics",
    "circonus_api_app",
    "circonus_api_token",
    "circonus_api_url",
    "circonus_broker_id",
    "circonus_broker_select_tag",
    "circonus_check_display_name",
    "circonus_check_force_metric_activation",
    "circonus_check_id",
    "circonus_check_instance_id",
    "circonus_check_search_tag",
    "circonus_check_tags",
    "circonus_submission_interval",
    "circonus_submission_url",
    "disable_hostname",
    "dogstatsd_addr",
    "dogstatsd_tags",
    "enable_hostname_label",
    "lease_metrics_epsilon",
    "metrics_prefix",
    "num_lease_metrics_buckets",
    "rollback_metrics_include_mount_point",
    "stackdriver_debug_logs",
    "stackdriver_location",
    "stackdriver_namespace",
    "stackdriver_project_id",
    "statsd_address",
    "statsite_address",
];

/// Filters of Vault that reduce the number of metrics. They do not decide who may read metrics.
const FILTERS: &[(&str, &str)] = &[("filter_default", ALL_METRICS), ("prefix_filter", ALL_METRICS)];
const ALL_METRICS: &str = "each client that may read sys/metrics gets all metrics";

const USAGE_PERIOD_DEFAULT: Duration = Duration::from_mins(10);
const USAGE_PERIOD_MIN: Duration = Duration::from_secs(1);
const CARDINALITY_DEFAULT: usize = 500;
const CARDINALITY_MAX: usize = 100_000;

/// Settings of the `telemetry` stanza.
pub(crate) struct Telemetry {
    pub(crate) prometheus_metrics: bool,
    pub(crate) usage_gauge_period: Option<Duration>,
    pub(crate) maximum_gauge_cardinality: usize,
}

/// Reads the `telemetry` stanza. If several files have one, the last one counts.
pub(crate) fn read(root: &mut Section<'_>, warnings: &mut Vec<String>) -> Result<Telemetry> {
    let last = Section::last_of(root.sections("telemetry", 0)?, "telemetry", warnings)?;
    let mut section = last.unwrap_or_else(|| Section::root(Vec::new()));
    let retention = section.duration("prometheus_retention_time")?;
    let period = section.parsed("usage_gauge_period", parse_period)?;
    let cardinality = section.parsed("maximum_gauge_cardinality", parse_cardinality)?;

    section.warn_without_effect(WITHOUT_EFFECT, warnings);
    section.warn_with_consequence(FILTERS, warnings);
    section.refuse_unknown()?;
    Ok(Telemetry {
        prometheus_metrics: retention != Some(Duration::ZERO),
        usage_gauge_period: period.unwrap_or(Some(USAGE_PERIOD_DEFAULT)),
        maximum_gauge_cardinality: cardinality.unwrap_or(CARDINALITY_DEFAULT),
    })
}

/// Parses `usage_gauge_period`. Returns `None` for `none` and zero, which turn the counts off.
fn parse_period(text: &str) -> Result<Option<Duration>, String> {
    match units::duration(text) {
        Ok(Duration::ZERO) => Ok(None),
        Ok(period) => Ok(Some(period.max(USAGE_PERIOD_MIN))),
        Err(_) if text == "none" => Ok(None),
        Err(_) => Err(format!("must be a duration like 10m, or none, not \"{text}\"")),
    }
}

fn parse_cardinality(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(0) => Ok(CARDINALITY_DEFAULT),
        Ok(count @ 1..=CARDINALITY_MAX) => Ok(count),
        _ => Err(format!("must be a number from 1 to {CARDINALITY_MAX}, not \"{text}\"")),
    }
}
