//! The tenant that shares a server with the noisy neighbour.
//!
//! It sends each request at its scheduled time, on a new connection if all others wait for a
//! response. So a slow server gets as many requests as a fast one.

use std::time::Duration;

use bench::{
    Error, HttpConnection, HttpTarget, Result,
    target::{request, secret},
};
use serde_json::json;
use tokio::{
    task::JoinSet,
    time::{Instant, interval, timeout},
};

use crate::{VALUE, cluster::Cluster, database::create_user, logins::text};

const KINDS: [&str; 5] = ["reads", "writes", "certificates", "health checks", "revocations"];
/// Time between two requests. The kinds take turns.
const INTERVAL: Duration = Duration::from_millis(10);
/// Time after which a request has failed.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(5);
/// Number of connections that are open before the measurement.
const CONNECTIONS: usize = 8;

/// The requests and the idle connections for one measurement.
pub(super) struct Tenant {
    target: HttpTarget,
    requests: Vec<(&'static str, Vec<u8>)>,
    connections: Vec<HttpConnection>,
}

/// The sorted latencies of one kind of request, in milliseconds. A failure is infinitely slow.
pub(super) struct Samples(Vec<f64>);

/// Creates the tenant's secret and its certificate authority.
pub(super) async fn create_mounts(cluster: &Cluster) -> Result<()> {
    let root = r#"{"common_name": "Root", "key_type": "rsa", "key_bits": 2048, "ttl": "240h"}"#;
    for (path, body) in [
        ("kv/data/read", secret(VALUE).as_str()),
        ("sys/mounts/pki", r#"{"type": "pki"}"#),
        ("pki/root/generate/internal", root),
        ("pki/roles/web", r#"{"allow_any_name": true, "key_type": "ec", "ttl": "1h"}"#),
    ] {
        cluster.write(&format!("/v1/{path}"), body).await?;
    }
    Ok(())
}

impl Tenant {
    /// Creates the database users that a measurement of this duration revokes, and warms up.
    pub(super) async fn prepare(cluster: &Cluster, duration: Duration) -> Result<Self> {
        let (target, token) = (cluster.active()?.target.clone(), &cluster.token);
        let count = duration.as_millis().div_ceil(INTERVAL.as_millis() * KINDS.len() as u128);
        let mut requests = Vec::new();
        for number in 0..=count {
            let lease = text(&create_user(cluster, "database").await?, "/lease_id")?;
            let lease = json!({"lease_id": lease, "sync": true}).to_string();
            requests.extend(KINDS.into_iter().zip([
                request("GET", "/v1/kv/data/read", token, ""),
                request("PUT", &format!("/v1/kv/data/s{number}"), token, &secret(VALUE)),
                request("POST", "/v1/pki/issue/web", token, r#"{"common_name": "web.test"}"#),
                request("GET", "/v1/sys/health", "", ""),
                request("PUT", "/v1/sys/leases/revoke", token, &lease),
            ]));
        }
        let measured = requests.split_off(KINDS.len());
        let mut connections = Vec::new();
        for (_, request) in requests.iter().cycle().take(CONNECTIONS) {
            connections.push(send(&target, None, request).await?);
        }
        Ok(Self { target, requests: measured, connections })
    }

    /// Sends all requests, and returns the samples in the order of [`KINDS`].
    pub(super) async fn measure(self) -> Result<Vec<Samples>> {
        let Self { target, requests, mut connections } = self;
        let mut tasks: JoinSet<(&'static str, f64, Option<HttpConnection>)> = JoinSet::new();
        let (mut ticks, mut all) = (interval(INTERVAL), Vec::new());
        for (kind, request) in requests {
            ticks.tick().await;
            while let Some(joined) = tasks.try_join_next() {
                let (kind, millis, connection) = joined.map_err(Error::unexpected)?;
                all.push((kind, millis));
                connections.extend(connection);
            }
            let (target, idle, start) = (target.clone(), connections.pop(), Instant::now());
            tasks.spawn(async move {
                match timeout(RESPONSE_TIME_MAX, send(&target, idle, &request)).await {
                    Ok(Ok(used)) => (kind, start.elapsed().as_secs_f64() * 1000.0, Some(used)),
                    _ => (kind, f64::INFINITY, None),
                }
            });
        }
        all.extend(tasks.join_all().await.into_iter().map(|(kind, millis, _)| (kind, millis)));
        all.sort_by(|(_, first), (_, second)| first.total_cmp(second));
        let samples = KINDS.into_iter().map(|wanted| {
            let of_kind = all.iter().filter(|(kind, _)| *kind == wanted);
            Samples(of_kind.map(|(_, millis)| *millis).collect())
        });
        Ok(samples.collect())
    }
}

/// Returns the connection after a successful response.
async fn send(
    target: &HttpTarget,
    idle: Option<HttpConnection>,
    request: &[u8],
) -> Result<HttpConnection> {
    let mut connection = match idle {
        Some(connection) => connection,
        None => HttpConnection::open(target).await?,
    };
    let reply = connection.call(request).await?;
    match reply.status {
        200 | 204 => Ok(connection),
        _ => Err(Error::unexpected(String::from_utf8_lossy(&reply.body))),
    }
}

impl Samples {
    /// Formats the 99th percentile.
    pub(super) fn p99(&self) -> String {
        match self.0.iter().nth_back(self.0.len() / 100) {
            Some(millis) if *millis < 10.0 => format!("{millis:.1}"),
            Some(millis) if millis.is_finite() => format!("{millis:.0}"),
            _ => "failed".to_owned(),
        }
    }
}

/// Describes the failed requests of a measurement, if it has any.
pub(super) fn failures(samples: &[Samples]) -> Option<String> {
    let counts = samples.iter().zip(KINDS).filter_map(|(Samples(all), kind)| {
        let failed = all.iter().filter(|millis| millis.is_infinite()).count();
        (failed > 0).then(|| format!("{failed} {kind}"))
    });
    let text = counts.collect::<Vec<_>>().join(", ");
    (!text.is_empty()).then_some(text)
}
