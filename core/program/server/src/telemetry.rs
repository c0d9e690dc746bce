//! Metrics of the process.

use std::{
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use jiff::Timestamp;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use node::Node;
use tokio::task::JoinHandle;

use crate::error::{Error, Result};

mod process;

/// Interval at which the durations recorded for metrics are aggregated. Otherwise they fill the
/// memory between two scrapes.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// Handle to the metrics recorder; cheap to clone.
#[derive(Clone)]
pub(crate) struct Telemetry {
    handle: PrometheusHandle,
    started: Timestamp,
    /// The node, once it has started.
    node: Arc<OnceLock<Weak<Node>>>,
}

impl Telemetry {
    /// Installs the metrics recorder of the process.
    pub(crate) fn start() -> Result<Self> {
        let handle = PrometheusBuilder::new()
            .install_recorder()
            .map_err(|error| Error::new(format!("cannot start the metrics recorder: {error}")))?;
        Ok(Self { handle, started: Timestamp::now(), node: Arc::default() })
    }

    /// Adds the gauges of a node to the metrics.
    pub(crate) fn observe(&self, node: &Arc<Node>) {
        self.node.get_or_init(|| Arc::downgrade(node));
    }

    /// Returns the node, if it has started.
    pub(crate) fn node(&self) -> Option<Arc<Node>> {
        self.node.get()?.upgrade()
    }

    /// Returns the time at which the server has started.
    pub(crate) fn started(&self) -> Timestamp {
        self.started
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
        // The gauges of the cluster go into a new recorder for each call. So the gauge of a removed
        // member or of a former leader does not keep its last value.
        let current = PrometheusBuilder::new().build_recorder();
        if let Some(node) = self.node() {
            metrics::with_local_recorder(&current, || node.set_cluster_gauges());
        }
        // A recorder cannot remove a gauge, so an engine withdraws one by setting it to NaN.
        let all = self.handle.render();
        let kept: String = all.split_inclusive('\n').filter(|it| !it.ends_with(" NaN\n")).collect();
        [kept, current.handle().render(), process::render(self.started)].concat()
    }
}
