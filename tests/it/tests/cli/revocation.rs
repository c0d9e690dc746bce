//! Tests of what the commands say about a revocation that finds nothing or takes long.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
};

use serde_json::{Value, json};

use super::{Terminal, fails, ok, progress::shown};
use crate::support::{RAFT, TestServer, cluster_listener};

const REVOKE: &str = "lease revoke -sync -prefix db";

/// Starts a mock of a server whose time limit ends a revocation. `later` are its next responses.
fn slow_server(later: Vec<(u16, Value)>) -> Terminal {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let first = json!({"errors": ["The revocation continues in the background."]});
    std::thread::spawn(move || {
        for (status, body) in std::iter::once((409, first)).chain(later) {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            stream.by_ref().lines().map(Result::unwrap).find(String::is_empty).unwrap();
            let length = body.to_string().len();
            let head =
                format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {length}");
            write!(stream.get_mut(), "{head}\r\n\r\n{body}").unwrap();
            // Unread data would reset the connection.
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    Terminal::new(&url, "token")
}

#[test]
fn a_revocation_is_awaited_beyond_the_time_limit_of_the_server() {
    let left = |pending: u32, failed: u32| {
        let leases = json!([{"lease_id": "db/a", "error": "refused"}]);
        (200, json!({"data": {"pending": pending, "failed": failed, "leases": leases}}))
    };
    let text = shown(&slow_server(vec![left(7, 0), left(0, 0)]), REVOKE);
    assert!(text.contains("7 left"), "{text:?}");
    slow_server(vec![left(0, 1)]).check(&[fails(2, REVOKE, &["1 failed", "db/a: refused"])]);
    let denied = (403, json!({"errors": ["permission denied"]}));
    slow_server(vec![denied]).check(&[fails(2, REVOKE, &["continues in the background"])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_from_a_file_is_revoked_in_each_namespace() {
    let (server, _root, keys) = TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    let terminal = Terminal::new(&server.url(), &keys.root_token);
    terminal.output("namespace create team");
    for flag in ["", "-namespace=team"] {
        let token = terminal.output(&format!("token create {flag} -policy=default -field=token"));
        terminal.write("token", format!("{}\r\n", token.trim()));
        let revoke = || ok("write auth/token/revoke token=@token", &["Success!"]);
        terminal.check(&[revoke().err(&["stay valid"]), revoke().err(&["No valid token matched"])]);
        assert!(!terminal.run(&format!("token lookup {token}"), "").status.success());
    }
}
