//! Tests of the devices that send entries to another program, with real sockets.

use std::{io::ErrorKind, sync::Arc};

use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpSocket, UdpSocket, UnixDatagram, UnixListener},
};

use crate::{Device, DeviceOptions, DeviceRecord, DeviceRestrictions};

fn record(kind: &str, options: &[(&str, &str)]) -> DeviceRecord {
    let options = [("write_timeout", "30s")].iter().chain(options);
    let options = options.map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let device = DeviceOptions { kind: kind.to_owned(), options, ..DeviceOptions::default() };
    DeviceRecord::new("id".to_owned(), "remote", device)
}

fn open(kind: &str, options: &[(&str, &str)]) -> Arc<dyn Device> {
    record(kind, options).open(None).unwrap()
}

async fn line(stream: impl AsyncRead + Unpin) -> String {
    BufReader::new(stream).lines().next_line().await.unwrap().unwrap()
}

async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

#[tokio::test]
async fn no_entry_is_written_to_a_connection_that_the_receiver_has_closed() {
    let (listener, address) = listen().await;
    let device = open("socket", &[("address", &address)]);
    for entry in ["first", "second", "third"] {
        device.write(format!("{entry}\n").as_bytes()).await.unwrap();
        let (mut stream, _) = listener.accept().await.unwrap();
        assert_eq!(line(&mut stream).await, entry);
        // With this option, the close returns when the device's socket has acknowledged it.
        #[expect(deprecated, reason = "the test wants the close to block")]
        stream.set_linger(Some(std::time::Duration::from_secs(30))).unwrap();
    }
}

#[tokio::test]
async fn a_device_fails_without_its_receiver_and_recovers() {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let device = open("socket", &[("address", &socket.local_addr().unwrap().to_string())]);
    assert_eq!(device.write(b"a\n").await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    let listener = socket.listen(8).unwrap();
    device.write(b"b\n").await.unwrap();
    assert_eq!(line(listener.accept().await.unwrap().0).await, "b");
}

#[tokio::test]
async fn a_receiver_that_hangs_delays_one_entry_and_gets_no_mixed_lines() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("socket");
    let listener = UnixListener::bind(&path).unwrap();
    let address = path.to_str().unwrap();
    let device =
        open("socket", &[("address", address), ("socket_type", "unix"), ("write_timeout", "1s")]);
    let large = vec![b'x'; 16 << 20];
    assert_eq!(device.write(&large).await.unwrap_err().kind(), ErrorKind::TimedOut);
    // On a slow machine, the pause may be over before the next entry.
    while device.write(&large).await.unwrap_err().kind() != ErrorKind::WouldBlock {}
    while device.write(b"next\n").await.is_err() {
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    drop(device);
    loop {
        let mut received = String::new();
        listener.accept().await.unwrap().0.read_to_string(&mut received).await.unwrap();
        if received.contains("next") {
            break assert_eq!(received, "next\n");
        }
    }
}

#[tokio::test]
async fn udp_has_one_entry_in_each_datagram_and_refuses_larger_ones() {
    let receiver = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = receiver.local_addr().unwrap().to_string();
    let device = open("socket", &[("address", &address), ("socket_type", "udp")]);
    device.write(&vec![b'x'; 70_000]).await.unwrap_err();
    device.write(b"small\n").await.unwrap();
    let mut buffer = [0; 64];
    let length = receiver.recv(&mut buffer).await.unwrap();
    assert_eq!(&buffer[..length], b"small\n");
}

#[tokio::test]
async fn syslog_follows_a_daemon_that_restarts() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    let options = [("socket_path", path.to_str().unwrap()), ("facility", "local1"), ("tag", "t")];
    let (device, pid) = (open("syslog", &options), std::process::id());
    let daemon = UnixDatagram::bind(&path).unwrap();
    device.write(b"{}\n").await.unwrap();
    let mut buffer = [0; 64];
    let length = daemon.recv(&mut buffer).await.unwrap();
    assert_eq!(&buffer[..length], format!("<142>t[{pid}]: {{}}\n").as_bytes());

    drop(daemon);
    std::fs::remove_file(&path).unwrap();
    let daemon = UnixListener::bind(&path).unwrap();
    device.write(b"[]\n").await.unwrap();
    assert_eq!(line(daemon.accept().await.unwrap().0).await, format!("<142>t[{pid}]: []"));
}

#[tokio::test]
async fn http_accepts_an_entry_only_with_a_successful_status() {
    let (listener, address) = listen().await;
    let uri = format!("http://{address}/in?key=hidden");
    let device = open("http", &[("uri", &uri), ("headers", r#"{"X-Key": ["k"]}"#)]);
    for (status, is_accepted) in [(204, true), (500, false), (307, false)] {
        let serve = async {
            let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
            while !request.ends_with(b"{}\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            let response =
                format!("HTTP/1.1 {status} X\r\nlocation: /b\r\nconnection: close\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
            String::from_utf8(request).unwrap()
        };
        let (written, request) = tokio::join!(device.write(b"{}\n"), serve);
        assert!(request.starts_with("POST /in?key=hidden "), "{request}");
        assert!(request.contains("x-key: k\r\n") && request.contains("application/json"));
        assert_eq!(written.is_ok(), is_accepted);
        assert!(!format!("{written:?}").contains("hidden"));
    }
}

#[tokio::test]
async fn wrong_options_and_destinations_are_refused() {
    let (_listener, address) = listen().await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    let (path, uri) = (path.to_str().unwrap(), format!("http://{address}/"));
    let (tcp, syslog, http) = (("address", &*address), ("socket_path", path), ("uri", &*uri));
    let destinations = vec![format!("tcp://{address}"), format!("{uri}in")];
    let limits = DeviceRestrictions { destinations, ..DeviceRestrictions::default() };
    record("socket", &[tcp]).open(Some(&limits)).unwrap();
    for (kind, options, expected) in [
        ("socket", vec![], "address is required"),
        ("socket", vec![("address", "logs")], "a host and a port"),
        ("socket", vec![tcp, ("socket_type", "raw")], "socket_type"),
        ("socket", vec![tcp, ("write_timeout", "0")], "write_timeout"),
        ("socket", vec![tcp, ("prefix", "x")], "prefixing"),
        ("socket", vec![tcp, ("log_raw", "true")], "log_raw"),
        ("socket", vec![tcp, ("socket_type", "udp")], "audit_destinations"),
        ("syslog", vec![syslog], "audit_destinations"),
        ("syslog", vec![syslog, ("tag", "a\n<0>b")], "tag must"),
        ("syslog", vec![syslog, ("facility", "x")], "facility must"),
        ("http", vec![http], "audit_destinations"),
        ("http", vec![http, ("ca_pem", "any")], "ca_pem asks for TLS"),
        ("http", vec![("uri", path)], "uri must"),
        ("http", vec![http, ("headers", r#"{"Host": ["a"]}"#)], "headers must"),
    ] {
        let error = record(kind, &options).open(Some(&limits)).err().unwrap().to_string();
        assert!(error.contains(expected), "{kind} {options:?}: {error}");
    }
}
