//! Tests of a server whose standard output and standard error have a reader that stalls.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    os::{fd::OwnedFd, unix::net::UnixStream},
    process::Command,
    time::Duration,
};

use serde_json::{Value, json};
use testkit::poll;

use super::{metrics, value};
use crate::support::{FILE, INMEM, KillOnDrop, TestServer, serve};

/// Starts a stopped server with one worker thread. Its output is a full socket, like that of a
/// stalled journal. Returns the process and the other end of the socket.
fn start(server: &TestServer, further_config: &str) -> (KillOnDrop, BufReader<UnixStream>) {
    let config = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), config + further_config).unwrap();
    let (reader, mut output) = UnixStream::pair().unwrap();
    reader.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    output.set_nonblocking(true).unwrap();
    while output.write(&[b' '; 1024]).is_ok() {}
    output.set_nonblocking(false).unwrap();
    let (output, mut command) = (OwnedFd::from(output), serve(server.config()));
    command.env_clear().env("HOME", server.folder()).env("TOKIO_WORKER_THREADS", "1");
    command.stdout(output.try_clone().unwrap()).stderr(output);
    (KillOnDrop(command.spawn().unwrap()), BufReader::new(reader))
}

fn signal(process: &KillOnDrop, name: &str) {
    let id = process.0.id().to_string();
    assert!(Command::new("kill").args([name, &id]).status().unwrap().success());
}

/// Reads the output up to a line with this text.
fn expect_line(reader: &mut BufReader<UnixStream>, text: &str) {
    assert!(reader.lines().any(|line| line.unwrap().contains(text)), "no line has {text:?}");
}

#[tokio::test]
async fn an_unread_log_drops_lines_and_reports_them() {
    let (mut server, root, keys) = TestServer::unsealed(FILE).await;
    server.stop();
    let (process, mut reader) = start(&server, "");
    server.ready().await;
    // Each reload logs an error with this unknown key.
    fs::write(server.config(), format!("storage \"inmem\" {{}}\n{} = 1", "k".repeat(500_000)))
        .unwrap();
    server.unseal(&keys).await;
    poll::until("a dropped line", async || {
        signal(&process, "-HUP");
        value(&metrics(&root).await, "vault_log_dropped_lines_total").unwrap() > 0.0
    })
    .await;
    expect_line(&mut reader, "server started");
    expect_line(&mut reader, "log lines, because standard error did not take them");
    signal(&process, "-TERM");
    expect_line(&mut reader, "stopping");
}

#[tokio::test]
async fn a_failed_start_ends_although_nobody_reads_its_error() {
    let mut server = TestServer::with_config(INMEM).await;
    server.stop();
    let (mut process, _reader) = start(&server, "{");
    let status = poll::eventually("the end of the server", || process.0.try_wait().unwrap());
    assert_eq!(status.code(), Some(1));
}

#[tokio::test]
async fn a_stalled_audit_device_gets_its_entries_later() {
    let devices = "audit \"file\" \"a\" { options { file_path = \"stdout\" } }\n\
                   audit \"file\" \"b\" { options { file_path = \"{folder}/audit.log\" } }\n";
    let (mut server, root, keys) = TestServer::unsealed(&format!("{FILE}{devices}")).await;
    server.stop();
    let (_process, mut reader) = start(&server, "");
    server.ready().await;
    server.unseal(&keys).await;
    assert!(root.read("cubbyhole/marker").await.unwrap().is_none());
    let entries = fs::read_to_string(server.folder().join("audit.log")).unwrap();
    assert_eq!(entries.lines().filter(|line| line.contains("cubbyhole/marker")).count(), 2);
    expect_line(&mut reader, "cubbyhole/marker");
    expect_line(&mut reader, "cubbyhole/marker");
}

#[tokio::test]
async fn log_lines_do_not_split_audit_entries() {
    let devices = "audit \"file\" \"a\" { options { file_path = \"stdout\" } }\n\
                   audit \"file\" \"b\" { options { file_path = \"discard\" } }\n";
    let (mut server, root, keys) = TestServer::unsealed(&format!("{FILE}{devices}")).await;
    server.stop();
    // The warning about this address and the entries are larger than the buffer of the socket.
    let (_process, reader) =
        start(&server, &format!("cluster_addr = \"127.0.0.1:1/{}\"\n", "k".repeat(500_000)));
    server.ready().await;
    server.unseal(&keys).await;
    root.write("cubbyhole/marker", &json!({"values": vec!["a"; 5000]})).await.unwrap();
    let lines = reader.lines().map(Result::unwrap);
    let entries = lines.filter(|line| line.contains("cubbyhole/marker")).take(2);
    assert_eq!(entries.filter(|line| serde_json::from_str::<Value>(line).is_ok()).count(), 2);
}
