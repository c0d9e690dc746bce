//! Metrics of the process.

use std::time::Duration;

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio::task::JoinHandle;

use crate::error::{Error, Result};

/// Interval at which the durations recorded for metrics are aggregated. Otherwise they fill the
/// memory between two scrapes.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// Handle to the metrics recorder; cheap to clone.
#[derive(Clone)]
pub(crate) struct Telemetry {
    handle: PrometheusHandle,
}

impl Telemetry {
    /// Installs the metrics recorder of the process.
    pub(crate) fn start() -> Result<Self> {
        let handle = PrometheusBuilder::new()
            .install_recorder()
            .map_err(|error| Error::new(format!("cannot start the metrics recorder: {error}")))?;
        Ok(Self { handle })
    }

    /// Starts a background task that aggregates durations until it is aborted.
    pub(crate) fn upkeep(&self) -> JoinHandle<()> {
        let handle = self.handle.clone();
        tokio::spawn(async move {
            let mut ticks = tokio::time::interval(UPKEEP_INTERVAL);
            loop {
                ticks.tick().await;
                handle.run_upkeep();
            }
        })
    }

    /// Returns all metrics as a JSON object, with one member per line of the Prometheus text
    /// format.
    pub(crate) fn json(&self) -> String {
        let mut values = serde_json::Map::new();
        for line in self.render().lines().filter(|line| !line.starts_with('#')) {
            let Some((name, value)) = line.rsplit_once(' ') else { continue };
            let value = value.parse::<f64>().map_or(serde_json::Value::Null, Into::into);
            values.insert(name.to_owned(), value);
        }
        serde_json::Value::Object(values).to_string()
    }

    /// Returns all metrics in Prometheus' text format.
    pub(crate) fn render(&self) -> String {
        self.handle.render()
    }
}
