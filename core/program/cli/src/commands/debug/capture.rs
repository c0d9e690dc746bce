//! Records the targets of `debug` concurrently, each into its own file.

use std::{cell::RefCell, error::Error, io::Write, time::Duration};

use client::{ApiRequest, Client, Transfer};
use jiff::Timestamp;
use serde_json::{Value, json};
use terminal::{Failure, Outcome};
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::watch,
    time::{Instant, MissedTickBehavior, interval, sleep, timeout},
};

use super::bundle::Bundle;
use crate::progress::Progress;

/// Names of all targets.
pub(super) const TARGETS: [&str; 6] =
    ["config", "host", "log", "metrics", "requests", "server-status"];
/// Maximum time for one sample.
const SAMPLE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of errors in the index.
const ERRORS_MAX: usize = 1000;

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// What to record, and how often.
pub(super) struct Plan {
    pub(super) targets: Vec<&'static str>,
    pub(super) duration: Duration,
    pub(super) interval: Duration,
    pub(super) metrics_interval: Duration,
    /// Request for the stream of the log.
    pub(super) log: ApiRequest,
}

/// The result of a recording.
pub(super) struct Recorded {
    pub(super) duration: Duration,
    pub(super) errors: Vec<Value>,
}

struct Recording<'r> {
    client: Client,
    plan: &'r Plan,
    bundle: &'r Bundle,
    has_ended: watch::Sender<bool>,
    errors: RefCell<Vec<Value>>,
}

/// Records the targets until the duration has passed, or until SIGINT or SIGTERM.
pub(super) async fn run(client: &Client, plan: &Plan, bundle: &Bundle) -> Outcome<Recorded> {
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let recording = Recording {
        client: client.without_retries(),
        plan,
        bundle,
        has_ended: watch::Sender::new(false),
        errors: RefCell::default(),
    };

    let start = Instant::now();
    let clock = async {
        tokio::select! {
            () = count_down(plan.duration) => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        recording.has_ended.send_replace(true);
        start.elapsed()
    };

    let (duration, ..) = tokio::join!(
        clock,
        recording.record("config", "config.json", None),
        recording.record("host", "host_info.json", Some(plan.interval)),
        recording.record("log", "vault.log", None),
        recording.record("metrics", "metrics.json", Some(plan.metrics_interval)),
        recording.record("requests", "requests.json", Some(plan.interval)),
        recording.record("server-status", "server_status.json", Some(plan.interval)),
    );
    Ok(Recorded { duration, errors: recording.errors.into_inner() })
}

fn listen(kind: SignalKind) -> Outcome<Signal> {
    signal(kind).map_err(|error| Failure::Local(format!("cannot handle signals: {error}")))
}

async fn count_down(duration: Duration) {
    let total = duration.as_secs();
    let progress = Progress::steps("Recording; Ctrl-C ends it early. Seconds:", total);
    for _ in 0..total {
        sleep(Duration::from_secs(1)).await;
        progress.advance();
    }
}

impl Recording<'_> {
    /// Records a target if the plan names it. Without a period, the target has one sample.
    async fn record(&self, target: &str, file: &str, period: Option<Duration>) {
        let result = match target {
            _ if !self.plan.targets.contains(&target) => return,
            "log" => self.record_log(file).await,
            _ => self.record_samples(target, file, period).await,
        };
        if let Err(error) = result {
            self.add_error(target, &error.to_string());
        }
    }

    async fn until_ended(&self) {
        // The sender lives as long as `self`, so this cannot fail.
        drop(self.has_ended.subscribe().wait_for(|has_ended| *has_ended).await);
    }

    fn add_error(&self, target: &str, error: &str) {
        let mut errors = self.errors.borrow_mut();
        if errors.len() < ERRORS_MAX {
            errors.push(json!({"target": target, "error": error, "timestamp": Timestamp::now()}));
        }
    }

    /// Streams the server's log into a file until the recording ends.
    async fn record_log(&self, name: &str) -> Result {
        let file = self.bundle.file(name)?;
        tokio::select! {
            () = self.until_ended() => Ok(()),
            reply = self.client.transfer(&self.plan.log, Transfer::Download(&file)) => {
                reply?.check()?;
                Err("the server has ended the log early".into())
            }
        }
    }

    /// Writes the samples of a target as a JSON array. A failed sample does not end the recording.
    async fn record_samples(&self, target: &str, name: &str, period: Option<Duration>) -> Result {
        let mut file = self.bundle.file(name)?;
        let mut separator = "";

        let mut timer = interval(period.unwrap_or(self.plan.duration));
        timer.set_missed_tick_behavior(MissedTickBehavior::Skip);
        // The first tick completes at once. Without this call, the first two samples would have no
        // pause.
        timer.tick().await;
        file.write_all(b"[")?;

        loop {
            match timeout(SAMPLE_MAX, self.sample(target)).await {
                Ok(Ok(sample)) => {
                    file.write_all(format!("{separator}\n{sample:#}").as_bytes())?;
                    separator = ",";
                }
                Ok(Err(error)) => self.add_error(target, &error.to_string()),
                Err(_) => self.add_error(target, "the server did not respond within 10 s"),
            }

            tokio::select! {
                biased;
                () = self.until_ended() => break,
                _ = timer.tick(), if period.is_some() => {}
            }
        }
        Ok(file.write_all(b"\n]\n")?)
    }

    async fn sample(&self, target: &str) -> Result<Value> {
        let now = Timestamp::now();
        Ok(match target {
            "config" => {
                json!({"timestamp": now, "config": self.read("sys/config/state/sanitized").await?})
            }
            "host" => self.read("sys/host-info").await?,
            "metrics" => self.read("sys/metrics").await?,
            "requests" => {
                json!({"timestamp": now, "in_flight_requests": self.read("sys/in-flight-req").await?})
            }
            _ => {
                let health = self.client.health().await?.json;
                json!({"timestamp": now, "health": health, "seal": self.read("sys/seal-status").await?})
            }
        })
    }

    async fn read(&self, path: &str) -> Result<Value> {
        let reply = self.client.send(&ApiRequest::get(path)).await?.check()?;
        Ok(reply.data().cloned().ok_or("the response has no JSON data")?)
    }
}
