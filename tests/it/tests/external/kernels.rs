//! Tests of the confinement on kernels with an older Landlock, which `old_landlock.c` simulates.

use std::{
    fs,
    net::TcpListener,
    os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixListener},
    },
    path::{Path, PathBuf},
    process::Command,
};

use client::InitRequest;
use serde_json::json;
use tempfile::TempDir;

use super::{PROBE, assert_error, confinement::may, diagnosis::run, mount, program, put, stanza};
use crate::support::{INMEM, TestServer, binary, free_address};

/// Lines of a stanza whose plugin starts only if it can use `ioctl` on its granted device.
const DEVICE: &str =
    "env = [\"PROBE_START=ioctl\"]\ngrant \"dir\" \"a\" { path = \"/dev/urandom\" }";

/// Builds a program in `folder` that runs `strongroom` with this ABI of Landlock.
fn with_landlock(version: u8, folder: &Path) -> PathBuf {
    let (path, mut cc) = (folder.join("strongroom"), Command::new("cc"));
    cc.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/old_landlock.c"));
    cc.arg(format!("-DVERSION={version}")).arg(format!("-DPROGRAM={:?}", binary()));
    assert!(cc.arg("-o").arg(&path).status().unwrap().success());
    path
}

async fn is_confined_or_reported(version: u8) {
    let (folder, listener) = (TempDir::new().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (file, address) = (folder.path().join("file"), listener.local_addr().unwrap());
    fs::write(&file, "a").unwrap();
    let config = [
        INMEM.to_owned(),
        stanza("secret", "device", PROBE, DEVICE),
        stanza("secret", "probe", PROBE, &format!("grant \"dir\" \"a\" {{ path = {file:?} }}")),
        stanza(
            "secret",
            "port",
            PROBE,
            &format!("grant \"tcp\" \"a\" {{ address = \"{address}\" }}"),
        ),
    ];
    let (old, config) = (with_landlock(version, folder.path()), config.concat());
    let server = TestServer::launch_program(old, free_address(), &config, "", Default::default());
    server.ready().await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    mount(&root, "probe").await;
    assert!(may(&root, "read", file.display()).await);
    for action in ["write", "truncate", "link", "open-for-ioctl", "ioctl", "signal"] {
        assert!(!may(&root, action, file.display()).await, "{action} with ABI {version}");
    }
    assert!(!may(&root, "connect", address).await);
    let with_port = put(&root, "sys/mounts/port", json!({"type": "port"})).await;
    match version {
        ..4 => assert_error(&with_port, 400, "restricts TCP ports only from version 6.7"),
        _ => assert_eq!(with_port.status, 204, "{}", with_port.text),
    }

    let name = crypto::random::uuid();
    let _socket = UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    server.logged("connect to Unix socket files").await;
    let is_reported = server.log().contains("abstract Unix sockets");
    assert_eq!(may(&root, "connect-unix", format!("@{name}")).await, is_reported);

    let with_device = put(&root, "sys/mounts/device", json!({"type": "device"})).await;
    assert_eq!(with_device.status == 204, version < 5, "{}", with_device.text);
    assert_eq!(server.log().contains("a grant for a device"), version < 5);
}

#[tokio::test]
async fn the_first_landlock_confines_a_plugin_or_the_server_says_so() {
    is_confined_or_reported(1).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn each_later_landlock_confines_a_plugin_or_the_server_says_so() {
    let ask = "import ctypes; print(ctypes.CDLL(None).syscall(444, None, None, 1))";
    let answer = Command::new("python3").args(["-c", ask]).output().unwrap().stdout;
    let own: u8 = String::from_utf8(answer).unwrap().trim().parse().unwrap();
    for version in 2..=own.min(6) {
        is_confined_or_reported(version).await;
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_commands_name_a_missing_or_old_landlock() {
    let (config, (file, _)) = (stanza("secret", "probe", PROBE, ""), program(PROBE));
    for (version, wanted) in [(0, "offers no Landlock"), (1, "connect to abstract Unix sockets")] {
        let folder = TempDir::new().unwrap();
        let old = with_landlock(version, folder.path());
        let (code, text) = run(&old, "operator diagnose", &config, None);
        assert!(text.contains(wanted) && (code == 1) == (version == 0), "{code}: {text}");
        assert_eq!(text.contains("[ success ] Check Plugin Confinement"), version == 1, "{text}");
        let (code, text) = run(&old, "plugin doctor", &config, Some(&file));
        assert!(text.contains(wanted) && (code == 2) == (version == 0), "{code}: {text}");
    }
}
