//! Compares transit and PKI with those of a peer, and a full PKI mount with an empty one.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bench::{Args, Error, HttpConnection, Result, report::median, target::request};
use serde_json::{Value, json};

use crate::{
    cluster::Cluster,
    comparison::{Pair, print_head, print_row, turn},
    logins::text,
    table::print,
};

const LEAF: &str = r#"{"common_name": "web.example.com"}"#;
/// Number of certificates that one round issues and revokes on each mount.
const SAMPLES: usize = 200;

/// Measures on one node, and prints two tables.
pub(crate) async fn run(args: &Args) -> Result<()> {
    let (binary, rounds) = (Path::new(args.required("binary")?), args.number("rounds", 3)?);
    let peer = Path::new(args.required("peer")?);
    compare([binary, peer], crate::duration(args)?, rounds).await?;
    match args.number("entries", 100_000)? {
        0 => Ok(()),
        stored => compare_mounts(binary, stored, rounds).await,
    }
}

async fn compare([own, peer]: [&Path; 2], duration: Duration, rounds: usize) -> Result<()> {
    let (own, peer) = (start(own).await?, start(peer).await?);
    // 1,024 characters of base64 are 768 bytes.
    let plaintext = json!({ "plaintext": "A".repeat(1024) }).to_string();
    print_head()?;
    for (name, path, body) in [
        ("transit encryptions", "/v1/transit/encrypt/app", plaintext.as_str()),
        ("issued certificates", "/v1/pki/issue/stored", LEAF),
        ("issued certificates with no_store", "/v1/pki/issue/unstored", LEAF),
    ] {
        let rate = async |cluster: &Cluster| {
            let requests = vec![request("POST", path, &cluster.token, body)];
            turn(cluster, requests, duration).await.map(|outcome| outcome.per_second)
        };
        let mut rates = Vec::<Pair>::new();
        for _ in 0..rounds {
            rates.push([rate(&own).await?, rate(&peer).await?]);
        }
        print_row(1, &format!("{name} per second"), 0, &rates)?;
    }
    Ok(())
}

/// Starts a server with a key in `transit/` and a root in `pki/`.
async fn start(binary: &Path) -> Result<Cluster> {
    let cluster = Cluster::start_any_server(binary, 1).await?;
    let root = r#"{"common_name": "Root", "key_type": "ec", "key_bits": 256, "ttl": "240h"}"#;
    for (path, body) in [
        ("sys/mounts/transit", r#"{"type": "transit"}"#),
        ("transit/keys/app", r#"{"type": "aes256-gcm96"}"#),
        ("sys/mounts/pki", r#"{"type": "pki"}"#),
        ("pki/root/generate/internal", root),
    ] {
        cluster.write(&format!("/v1/{path}"), body).await?;
    }
    for (name, no_store) in [("stored", false), ("unstored", true)] {
        let role = json!({
            "allowed_domains": ["example.com"], "allow_subdomains": true, "ttl": "24h",
            "key_type": "ec", "key_bits": 256, "no_store": no_store,
        });
        cluster.write(&format!("/v1/pki/roles/{name}"), &role.to_string()).await?;
    }
    Ok(cluster)
}

/// Compares the times of single requests on two servers, of which one has `stored` certificates.
async fn compare_mounts(binary: &Path, stored: usize, rounds: usize) -> Result<()> {
    let (full, empty) = (start(binary).await?, start(binary).await?);
    let revoked = stored / 10;
    let issue = request("POST", "/v1/pki/issue/stored", &full.token, LEAF);
    full.fill(stored - revoked, move |_| issue.clone()).await?;
    times(&full, revoked).await?;
    let mut measured = Vec::new();
    for _ in 0..rounds {
        measured.push([times(&full, SAMPLES).await?, times(&empty, SAMPLES).await?]);
    }
    print(&format!(
        "\n| nodes | measurement | {stored} stored, {revoked} revoked | empty | ratio |"
    ))?;
    print("|--:|---|--:|--:|--:|")?;
    let row = |name: &str, time: fn(&Times) -> f64| {
        let pairs: Vec<Pair> = measured.iter().map(|it| it.each_ref().map(time)).collect();
        print_row(1, &format!("{name}, ms"), 2, &pairs)
    };
    row("issue", |times| times.issue)?;
    row("revoke", |times| times.revoke)?;
    row("first read of the CRL after a revocation", |times| times.first_read)?;
    row("next read of the CRL", |times| times.next_read)
}

/// Times in milliseconds. The first two are medians.
struct Times {
    issue: f64,
    revoke: f64,
    first_read: f64,
    next_read: f64,
}

/// Issues and revokes certificates one at a time. Then checks that the CRL has the last one.
async fn times(cluster: &Cluster, count: usize) -> Result<Times> {
    let mut connection = HttpConnection::open(&cluster.active()?.target).await?;
    let mut timed = async |method: &str, path: &str, body: &str| {
        let request = request(method, &format!("/v1/pki/{path}"), &cluster.token, body);
        let start = Instant::now();
        let reply = connection.call(&request).await?;
        match reply.status {
            200 => Ok((start.elapsed().as_secs_f64() * 1000.0, reply.body)),
            status => Err(Error::Unexpected(format!("{path} returned status {status}"))),
        }
    };
    let (mut issues, mut revocations, mut serial) = (Vec::new(), Vec::new(), String::new());
    for _ in 0..count {
        let (time, body) = timed("POST", "issue/stored", LEAF).await?;
        let issued: Value = serde_json::from_slice(&body).map_err(Error::unexpected)?;
        serial = text(&issued, "/data/serial_number")?;
        issues.push(time);
        let target = json!({ "serial_number": serial }).to_string();
        revocations.push(timed("POST", "revoke", &target).await?.0);
    }
    let (first_read, crl) = timed("GET", "crl", "").await?;
    let bytes: Vec<u8> = serial.split(':').flat_map(|it| u8::from_str_radix(it, 16)).collect();
    if !bytes.is_empty() && !crl.windows(bytes.len()).any(|window| window == bytes) {
        return Err(Error::Unexpected(format!("the CRL lacks the revoked certificate {serial}")));
    }
    let (issue, revoke) = (median(issues.into_iter()), median(revocations.into_iter()));
    Ok(Times { issue, revoke, first_read, next_read: timed("GET", "crl", "").await?.0 })
}
