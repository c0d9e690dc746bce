//! Tests of interrupted and repeated runs of `kv copy`, `move`, `import` and `export`.

use std::{
    os::unix::process::ExitStatusExt,
    process::{Command, Output},
    time::Duration,
};

use serde_json::{Map, Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
};

use super::{Terminal, progress::shown};
use crate::support::{TestServer, mount_kv};

/// An event between a request that the server has applied and its response.
#[derive(Clone, Copy)]
enum Fault {
    /// The response never arrives.
    Signal(i32),
    /// The response arrives after the signal.
    SignalThenResponse(i32),
    /// The connection closes, as in a failover.
    Disconnect,
}

/// Imports `all.json` to `secret/a/`. A transfer of its secrets takes three steps.
fn fill(server: &TestServer) -> Terminal {
    let terminal = Terminal::new(&server.url(), "root");
    let all: Map<_, _> = (100..200).map(|it| (it.to_string(), json!({ "n": it }))).collect();
    terminal.write("all.json", Value::Object(all).to_string());
    terminal.output("kv import secret/a/ all.json");
    terminal
}

/// Runs a command through a relay, which withholds the response to the second request that begins
/// with `request`.
async fn interrupt(terminal: &Terminal, line: &str, request: &str, fault: Fault) -> Output {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let child = terminal.start(&format!("STRONGROOM_ADDR=http://{address} {line}"));
    let (mut client, _) = listener.accept().await.unwrap();
    let mut server = TcpStream::connect(terminal.url.trim_start_matches("http://")).await.unwrap();

    let mut count = 0;
    let response = loop {
        let mut sent = Vec::with_capacity(1 << 16);
        let mut received = Vec::with_capacity(1 << 16);
        let length = tokio::select! {
            length = client.read_buf(&mut sent) => length,
            length = server.read_buf(&mut received) => length,
        };
        assert!(length.unwrap() > 0, "{line}: the connection has ended");
        if count == 2 && !received.is_empty() {
            break received;
        }

        count += usize::from(sent.starts_with(request.as_bytes()));
        server.write_all(&sent).await.unwrap();
        client.write_all(&received).await.unwrap();
    };

    let send = |signal: i32| {
        let arguments = [format!("-{signal}"), child.id().to_string()];
        assert!(Command::new("kill").args(arguments).status().unwrap().success());
    };
    match fault {
        Fault::Disconnect => drop(client),
        Fault::Signal(number) => send(number),
        Fault::SignalThenResponse(number) => {
            send(number);

            // The end of the command may reset the connection.
            let _ = client.write_all(&response).await;
            let _ = copy_bidirectional(&mut client, &mut server).await;
        }
    }
    child.wait_with_output().unwrap()
}

#[tokio::test]
async fn an_interrupted_command_reports_its_position_and_continues_when_repeated() {
    let (server, root) = TestServer::dev().await;
    mount_kv(&root).await;
    let terminal = fill(&server);
    let want = terminal.output("kv export secret/a/");

    for (line, request, fault, report) in [
        ("kv copy -in-steps secret/a/ secret/b/", "POST", Fault::Signal(15), "-after=143"),
        ("kv copy -in-steps secret/b/ kv/c/", "POST", Fault::Signal(9), ""),
        ("kv copy -in-steps kv/c/ secret/d/", "POST", Fault::Disconnect, "may have applied"),
        ("kv move -in-steps secret/d/ secret/e/", "POST", Fault::Disconnect, "44 of 100"),
        ("kv export secret/e/ e.json", "GET /v1/secret/data", Fault::Signal(15), "Nothing was"),
        ("kv import secret/f/ e.json", "PUT", Fault::Disconnect, "1 of 100 secrets are done"),
        (
            "kv import -overwrite secret/g/ e.json",
            "PUT",
            Fault::SignalThenResponse(15),
            "-after=10",
        ),
    ] {
        let output = interrupt(&terminal, line, request, fault).await;
        assert!(String::from_utf8_lossy(&output.stderr).contains(report), "{line}: {output:?}");
        match fault {
            Fault::Signal(number) | Fault::SignalThenResponse(number) => {
                assert_eq!(output.status.signal(), Some(number), "{line}");
            }
            Fault::Disconnect => assert_eq!(output.status.code(), Some(2), "{line}"),
        }

        terminal.output(line);
    }

    assert_eq!(terminal.output("kv export secret/f/"), want);
    assert_eq!(root.list("secret/metadata").await.unwrap(), ["a/", "b/", "e/", "f/", "g/"]);
    assert_eq!(terminal.output("read -field=current_version secret/metadata/f/101"), "1");
    assert_eq!(terminal.output("read -field=current_version secret/metadata/g/101"), "1");
}

/// Returns the error of a command whose server sends `response` and never reads past 64 KiB.
async fn error_after(line: &str, response: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let terminal = Terminal::new(&format!("http://{}", listener.local_addr().unwrap()), "root");
    terminal.write("large", "a".repeat(8 << 20));
    let child = terminal.start(&format!("STRONGROOM_MAX_RETRIES=0 {line}"));

    let (mut client, _) = listener.accept().await.unwrap();
    let mut request = Vec::with_capacity(1 << 16);
    while !request.contains(&b'{') {
        assert!(client.read_buf(&mut request).await.unwrap() > 0, "{line}");
    }
    client.write_all(response.as_bytes()).await.unwrap();
    drop((client, listener));

    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[tokio::test]
async fn a_large_request_that_is_cut_off_names_its_size_as_the_cause() {
    for (value, is_large) in [("@large", true), ("small", false)] {
        let error = error_after(&format!("write kv/a key={value}"), "").await;
        assert_eq!(error.contains("may be too large"), is_large, "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_command_shows_its_progress() {
    let (server, _root) = TestServer::dev().await;
    let mut terminal = fill(&server);
    let slow = testkit::delay::start(server.address().to_owned(), Duration::from_millis(500)).await;
    terminal.url = format!("http://{slow}");

    let text = shown(&terminal, "kv copy -in-steps secret/a/ secret/b/");
    assert!(text.contains("44 of 100 secrets are done."), "{text}");
}
