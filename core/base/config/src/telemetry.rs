//! The `telemetry` stanza.

use std::time::Duration;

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
    "maximum_gauge_cardinality",
    "metrics_prefix",
    "num_lease_metrics_buckets",
    "rollback_metrics_include_mount_point",
    "stackdriver_debug_logs",
    "stackdriver_location",
    "stackdriver_namespace",
    "stackdriver_project_id",
    "statsd_address",
    "statsite_address",
    "usage_gauge_period",
];

/// Filters of Vault that reduce the number of metrics. They do not decide who may read metrics.
const FILTERS: &[(&str, &str)] = &[("filter_default", ALL_METRICS), ("prefix_filter", ALL_METRICS)];
const ALL_METRICS: &str = "each client that may read sys/metrics gets all metrics";

/// Reads the `telemetry` stanza and returns whether metrics are offered in the format of
/// Prometheus. If there are several stanzas, the last one counts.
pub(crate) fn read(root: &mut Section<'_>, warnings: &mut Vec<String>) -> Result<bool> {
    let mut sections = root.sections("telemetry", 0)?;
    let Some(mut section) = sections.pop() else { return Ok(true) };
    warnings.extend(sections.iter().map(|earlier| {
        format!(
            "{}: telemetry has no effect, because a later stanza replaces it",
            earlier.location()
        )
    }));
    warnings.extend(section.discard_negative(&["prometheus_retention_time"]));
    let retention = section.duration("prometheus_retention_time")?;
    section.warn_without_effect(WITHOUT_EFFECT, warnings);
    section.warn_with_consequence(FILTERS, warnings);
    section.warn_unknown(warnings);
    Ok(retention != Some(Duration::ZERO))
}
