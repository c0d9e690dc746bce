//! Denial-of-service attacks: requests that cost the server far more than they cost the client.

use std::time::{Duration, Instant};

use super::{Shared, raw, raw_bytes};

/// Time limit for refusing a request that exceeds a limit, on a busy machine.
const REFUSAL_TIME_MAX: Duration = Duration::from_secs(5);

/// Checks that a request body over the size limit is refused before it arrives.
///
/// CVE-2023-6337 (HCSEC-2023-34): a client without a token could fill the memory with the body of
/// one large request.
#[tokio::test]
async fn a_body_over_the_limit_is_refused_before_it_arrives() {
    let shared = Shared::get().await;
    // Nothing of the announced body is sent, so only its length can be the reason.
    for line in ["PUT /v1/sys/unseal", "PUT /v1/secret/data/a", "PUT /v1/auth/token/create"] {
        let start = Instant::now();
        let head = format!("{line} HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999999\r\n\r\n");
        let reply = raw_bytes(&shared.server, head.as_bytes()).await;
        assert_eq!(reply.status, 413, "{line}: {reply:?}");
        assert!(start.elapsed() < REFUSAL_TIME_MAX, "{line} took {:?}", start.elapsed());
    }
}

/// Checks that the server refuses JSON that needs too much memory.
///
/// CVE-2025-6203 (HCSEC-2025-24), CVE-2025-59043 (GHSA-g46h-2rq9-gw5m), CVE-2025-12044
/// (HCSEC-2025-31): JSON of a few megabytes could take 35 times as much memory once decoded, and
/// minutes to audit. No token was needed.
#[tokio::test]
async fn json_that_needs_much_memory_is_refused() {
    let shared = Shared::get().await;
    let many = |item: &str| format!("{{\"a\": [{item}{}]}}", format!(",{item}").repeat(1_000_000));
    let names: String = (0..500_000).map(|n| format!("\"{n}\":0,")).collect();
    for (name, body) in [
        ("arrays", many("[]")),
        ("objects", many("{}")),
        ("numbers", many("0")),
        ("texts", many("\"\"")),
        ("members", format!("{{{names}\"a\":0}}")),
        ("depth", format!("{{\"a\":{}{}}}", "[".repeat(500_000), "]".repeat(500_000))),
    ] {
        for path in ["sys/unseal", "secret/data/a"] {
            let start = Instant::now();
            let reply = raw(&shared.server, &format!("PUT /v1/{path} HTTP/1.1"), &body).await;
            assert_eq!(reply.status, 400, "{name} to {path}: {reply:?}");
            assert!(start.elapsed() < REFUSAL_TIME_MAX, "{name} took {:?}", start.elapsed());
        }
    }
    assert!(shared.root.read("auth/token/lookup-self").await.unwrap().is_some());
}
