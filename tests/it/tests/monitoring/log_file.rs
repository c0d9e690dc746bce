//! Tests of the log file of a running server.

use std::{fs, process::Stdio};

use super::{reconfigure, strongroom};
use crate::support::{INMEM, KillOnDrop, TestServer, serve};

#[tokio::test]
async fn the_log_file_is_rotated_and_follows_a_reload() {
    let keys = "log_file = \"{folder}/a.txt\"\nlog_rotate_bytes = 1\nlog_rotate_max_files = 2\n";
    let (server, _root, _keys) = TestServer::unsealed(&format!("{INMEM}{keys}")).await;
    reconfigure(&server, "a.txt\"\nlog_rotate_bytes = 1", "b.txt\"").await;
    let rotated = || {
        let names = fs::read_dir(server.folder()).unwrap().map(|it| it.unwrap().file_name());
        names.filter(|name| name.to_string_lossy().starts_with("a-")).count()
    };
    let path = server.folder().join("b.txt");
    let reloads =
        || fs::read_to_string(&path).unwrap_or_default().matches("reload finished").count();
    server.until("change its log file", async |_| rotated() == 2 && reloads() == 1).await;
    fs::remove_file(&path).unwrap();
    server.reload().await;
    server.until("create its log file again", async |_| reloads() == 1).await;
}

#[tokio::test]
async fn a_missing_folder_and_a_full_disk_do_not_stop_the_server() {
    let config = format!("{INMEM}log_file = \"{{folder}}/missing/a.log\"\n");
    let (server, root, _keys) = TestServer::unsealed(&config).await;
    server.logged("cannot write or rotate the log file").await;
    assert_eq!(server.log().matches("cannot write or rotate the log file").count(), 1);
    std::os::unix::fs::symlink("/dev/full", server.folder().join("full.log")).unwrap();
    reconfigure(&server, "missing/a.log", "full.log").await;
    server.logged("No space left on device").await;
    root.read("sys/mounts").await.unwrap();
}

#[tokio::test]
async fn flags_override_the_keys() {
    let mut server =
        TestServer::with_config(&format!("{INMEM}log_file = \"{{folder}}/a.log\"\n")).await;
    let refused = strongroom(&server, "", "server -dev -log-rotate-bytes=many").await;
    assert!(
        refused.code == 1 && refused.text.contains("-log-rotate-bytes: must be"),
        "{refused:?}"
    );
    server.stop();
    let mut command = serve(server.config());
    command.arg("-log-file").arg(server.folder()).stdout(Stdio::null()).stderr(Stdio::null());
    let _second = KillOnDrop(command.spawn().unwrap());
    let log = || fs::read_to_string(server.folder().join("vault.log")).unwrap_or_default();
    server.until("write its log", async |_| log().contains("server started")).await;
}
