//! Tests of a server that starts on a copy of a running Raft member's directory.

use std::process::Command;

use super::{nodes::Cluster, raft::node_id};
use crate::support::{TestServer, Variables, binary, free_address};

#[tokio::test(flavor = "multi_thread")]
async fn a_clone_exits_as_storage_and_as_ha_storage() {
    let cluster = Cluster::start_raft(1).await;
    let original = &cluster[0];

    let image = tempfile::tempdir().unwrap();
    let data = original.server.folder().join("data");
    original.server.suspend().await;
    let copied = Command::new("cp").arg("-a").arg(data).arg(image.path()).status();
    original.server.signal("CONT");
    assert!(copied.unwrap().success());

    for stanza in ["storage", "storage \"inmem\" {}\nha_storage"] {
        let port = free_address();
        let path = image.path().join("data");
        let text = format!(
            "{stanza} \"raft\" {{ path = \"{}\" }}\ncluster_addr = \"https://{port}\"\n",
            path.display()
        );
        let listener = format!(" cluster_address = \"{port}\"\n");
        let mut clone = TestServer::launch_program(
            binary(),
            free_address(),
            &text,
            &listener,
            Variables::new(),
        );

        assert_eq!(clone.ended().code(), Some(1), "{}", clone.log_tail());
        let log = clone.log();
        assert!(
            log.contains(&format!("is a clone of the Raft member \"{}\"", node_id(0))),
            "{log}"
        );
        let (_, rest) = log.split_once("last known address: ").expect(&log);
        assert!(rest.contains(&original.link.address()), "{log}");
    }

    cluster.put(0, "kept").await;
}
