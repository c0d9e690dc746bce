//! Load generator: sends requests as fast as possible or at a fixed rate.

use std::{sync::Arc, time::Duration};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep_until},
};

use crate::{Error, HttpConnection, HttpTarget, Latencies, LoadOutcome, Result};

/// Settings of a load test.
#[derive(Clone, Debug)]
pub struct Load {
    /// Server that receives the load test's requests.
    pub target: HttpTarget,
    /// Encoded HTTP requests that the load test sends in turn.
    pub requests: Arc<Vec<Vec<u8>>>,
    /// HTTP status that each response in the load test must have.
    pub status: u16,
    /// Number of connections in the load test. Each sends one request at a time.
    pub connections: usize,
    /// Duration of the load test. A warm-up of a tenth of it comes first.
    pub duration: Duration,
    /// Requests per second on all connections together. `None` means as fast as possible.
    pub rate: Option<f64>,
}

/// A load test connection that sends requests, one at a time.
pub trait Sender: Send + 'static {
    /// Sends the next request and waits for its response.
    fn send(&mut self) -> impl Future<Output = Result<()>> + Send;
}

/// An HTTP connection that sends the requests of a load test.
struct HttpSender {
    connection: HttpConnection,
    requests: Arc<Vec<Vec<u8>>>,
    /// Index of the next request to send in the load test's list.
    next: usize,
    status: u16,
}

impl Load {
    /// Runs the load test and returns its throughput and latencies.
    pub async fn run(&self) -> Result<LoadOutcome> {
        let mut senders = Vec::new();
        for number in 0..self.connections {
            senders.push(HttpSender {
                connection: HttpConnection::open(&self.target).await?,
                requests: Arc::clone(&self.requests),
                // The connections start far from each other, so that they do not write the same
                // secret at the same time.
                next: number * self.requests.len() / self.connections,
                status: self.status,
            });
        }
        measure(senders, self.duration, self.rate).await
    }
}

impl Sender for HttpSender {
    async fn send(&mut self) -> Result<()> {
        let request = self.requests.get(self.next).or_else(|| {
            self.next = 0;
            self.requests.first()
        });
        let request = request.ok_or_else(|| Error::Usage("a load needs requests".to_owned()))?;
        self.next += 1;
        match self.connection.status(request).await? {
            status if status == self.status => Ok(()),
            status => Err(Error::Unexpected(format!("unexpected response status {status}"))),
        }
    }
}

/// Sends requests on all connections for `duration`, after a warm-up of a tenth of it. `rate` is
/// the number of requests per second on all connections together.
pub async fn measure<S: Sender>(
    senders: Vec<S>,
    duration: Duration,
    rate: Option<f64>,
) -> Result<LoadOutcome> {
    let begin = Instant::now() + duration / 10;
    let end = begin + duration;
    let connections = senders.len();
    let mut tasks = JoinSet::new();
    for (number, sender) in senders.into_iter().enumerate() {
        let schedule = rate.map(|rate| Schedule::new(rate, connections, number));
        tasks.spawn(repeat(sender, schedule, begin, end));
    }
    let mut all = Latencies::new()?;
    while let Some(joined) = tasks.join_next().await {
        all.add(&joined.map_err(Error::unexpected)??)?;
    }
    let mut outcome = all.outcome(duration);
    if rate.is_none() {
        let corrected = all.with_omitted_requests(connections, duration);
        outcome.p99_corrected = corrected.outcome(duration).p99;
    }
    Ok(outcome)
}

async fn repeat<S: Sender>(
    mut sender: S,
    mut schedule: Option<Schedule>,
    begin: Instant,
    end: Instant,
) -> Result<Latencies> {
    let mut latencies = Latencies::new()?;
    loop {
        // At a fixed rate, the latency counts from the scheduled time of the request. Otherwise, a
        // server that stalls would get fewer requests and better results.
        let start = match &mut schedule {
            None => Instant::now(),
            Some(schedule) => schedule.due().await,
        };
        if start >= end {
            return Ok(latencies);
        }
        sender.send().await?;
        if start >= begin {
            latencies.record(start.elapsed());
        }
    }
}

/// Times at which one load test connection sends its requests.
struct Schedule {
    next: Instant,
    step: Duration,
}

impl Schedule {
    fn new(rate: f64, connections: usize, number: usize) -> Self {
        let each = Duration::from_secs_f64(1.0 / rate);
        let times = |n: usize| each * u32::try_from(n).unwrap_or(u32::MAX);
        Self { next: Instant::now() + times(number), step: times(connections) }
    }

    async fn due(&mut self) -> Instant {
        let due = self.next;
        self.next += self.step;
        sleep_until(due).await;
        due
    }
}
