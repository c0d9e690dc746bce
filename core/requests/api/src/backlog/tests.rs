//! Tests of who is rejected when responses or abandoned requests fill their limits.

use http::{StatusCode, request::Parts};
use logical::Peer;

use super::*;

const MIB: usize = 1 << 20;

fn parts(token: &str) -> Parts {
    http::Request::builder().header("x-vault-token", token).body(()).unwrap().into_parts().0
}

fn head<'a>(parts: &'a Parts, host: u8, path: &'a str) -> RequestHead<'a> {
    let peer = Peer { address: ([192, 0, 2, host], 1).into(), ..Peer::default() };
    RequestHead { parts, path, method: Method::Write, peer }
}

fn hold(backlog: &Backlog, head: &RequestHead<'_>, bytes: usize, repeats: bool) -> HttpResponse {
    let mut response = HttpResponse::json(StatusCode::OK, vec![0_u8; bytes]);
    response.is_repeatable = repeats;
    backlog.hold(head, &mut response);
    response
}

#[test]
fn a_token_an_address_and_all_clients_have_limits() {
    let (backlog, [a, b, c]) = (Backlog::new(MIB, 8), ["a", "b", "c"].map(parts));
    let mut held = Vec::new();
    for (token, host, status) in [
        (&a, 1, 200),
        (&a, 1, 503),
        (&b, 1, 200),
        (&c, 1, 503),
        (&a, 2, 200),
        (&a, 3, 200),
        (&c, 4, 503),
    ] {
        let head = head(token, host, "kv/a");
        let response = hold(&backlog, &head, 2 * MIB, true);
        assert_eq!(response.status.as_u16(), status, "response {}", held.len());
        held.push(response);
        assert_eq!(hold(&backlog, &head, SMALL_BYTES_MAX, true).status, StatusCode::OK);
        backlog.admit(&head).unwrap();
    }
    drop(held);
    assert!(!backlog.large.is_busy());
}

#[test]
fn results_are_sent_and_later_requests_are_rejected() {
    let (backlog, [a, b]) = (Backlog::new(MIB, 8), ["a", "b"].map(parts));
    let unwrap = head(&a, 1, "sys/wrapping/unwrap");
    let held = [(); 3].map(|()| hold(&backlog, &unwrap, MIB, false));
    assert!(held.iter().all(|it| it.body.len() == MIB));
    assert_eq!(backlog.admit(&unwrap).unwrap_err().public, UNREAD);
    backlog.admit(&head(&a, 1, "team/auth/token/revoke-self")).unwrap();
    backlog.admit(&head(&b, 1, "sys/wrapping/unwrap")).unwrap();
    drop(held);
    backlog.admit(&unwrap).unwrap();
}

#[test]
fn abandoned_revocations_have_their_own_limit() {
    let (backlog, [a, b]) = (Backlog::new(MIB, 8), ["a", "b"].map(parts));
    let mut held = Vec::new();
    for path in ["kv/a", "sys/leases/revoke"] {
        for _ in 0..2 {
            backlog.admit(&head(&a, 1, path)).unwrap();
            held.push(backlog.abandon(&head(&a, 1, path)));
        }
        assert_eq!(backlog.admit(&head(&a, 1, path)).unwrap_err().public, ABANDONED);
        backlog.admit(&head(&b, 1, path)).unwrap();
    }
    drop(held);
    backlog.admit(&head(&a, 1, "kv/a")).unwrap();
}

#[tokio::test]
async fn large_reads_of_one_path_take_turns() {
    let (backlog, [a, b]) = (Backlog::default(), ["a", "b"].map(parts));
    let [large, other_path, other_token] = [(&a, "kv/a"), (&a, "kv/b"), (&b, "kv/a")]
        .map(|(token, path)| RequestHead { method: Method::Get, ..head(token, 1, path) });
    let mut running = Vec::new();
    for _ in 0..large_reads::LARGE_READS_MAX {
        let turn = backlog.read_turn(&large).await;
        turn.set_large(&large);
        running.push(turn);
    }
    let waits = |head: &RequestHead<'_>| {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        std::pin::pin!(backlog.read_turn(head)).poll(&mut context).is_pending()
    };
    assert!(waits(&large) && !waits(&other_path) && !waits(&other_token));
    assert!(!waits(&head(&a, 1, "kv/a")), "a write waits");
    running.pop();
    assert!(!waits(&large));
}
