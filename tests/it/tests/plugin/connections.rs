//! Tests of the connections that the storage templates in Rust and C contain. The SDK for Go has its
//! own tests.

#[path = "../../../../core/program/plugin-tools/templates/rust/connection.rs"]
#[expect(unreachable_pub, reason = "the module is public in a plugin project")]
mod template;

use std::{
    fs,
    io::{ErrorKind, Read},
    net::TcpListener,
    time::Duration,
};

use plugin_api::Op;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use self::template::{before_deadline, connect};
use crate::plugin::projects::Projects;

/// Checks that the client has sent only its first request, and has then reset the connection.
fn assert_reset(service: &TcpListener) {
    let (mut stream, _) = service.accept().unwrap();
    let mut received = Vec::new();

    let ended = stream.read_to_end(&mut received).map_err(|error| error.kind());

    assert_eq!(ended, Err(ErrorKind::ConnectionReset));
    assert_eq!(received, b"in time");
}

#[tokio::test]
async fn rust_sends_nothing_after_the_deadline_and_resets_the_connection() {
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let op = Op::within(Duration::from_secs(60));
    let mut stream = connect(op, service.local_addr().unwrap()).await.unwrap();
    before_deadline(op, stream.write_all(b"in time")).await.unwrap();

    #[cfg(target_os = "linux")]
    {
        let resend_time = socket2::SockRef::from(&stream).tcp_user_timeout().unwrap();
        assert!(resend_time.unwrap() < Duration::from_secs(5));
    }

    let op = Op::within(Duration::from_millis(50));
    let reply = before_deadline(op, stream.read_u8()).await;
    assert_eq!(reply.unwrap_err().kind(), ErrorKind::TimedOut);
    let late = before_deadline(op, stream.write_all(b"late")).await;
    assert_eq!(late.unwrap_err().kind(), ErrorKind::TimedOut);

    drop(stream);
    assert_reset(&service);
}

#[test]
fn c_sends_nothing_after_the_deadline_and_a_kill_resets_the_connection() {
    let projects = Projects::new();
    projects.plugin("new -kind=storage -lang=c store").exits(0);
    fs::write(projects.path("client.c"), include_str!("connections/client.c")).unwrap();
    projects
        .shell(".", "cc -std=c11 -Wall -Wextra -Werror -Istore/src -o client client.c")
        .exits(0);

    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = service.local_addr().unwrap().port();
    projects.shell(".", &format!("./client {port}; kill -l $?")).exits(0).prints(&["KILL"]);

    assert_reset(&service);
}
