//! Tests of `operator raft` with servers that store the data themselves.

use std::{fs, path::PathBuf};

use serde_json::json;

use super::{Case, Terminal, fails, ok};
use crate::support::{TestServer, binary, cluster_listener, isolated};

const STORAGE: &str = "storage \"raft\" {\n path = \"{folder}/data\"\n node_id = \"node-1\"\n}\n";

const COMMANDS: &[Case] = &[
    ok("operator raft list-peers", &["Node ", "node-1 ", "leader", "true"]),
    ok("operator raft autopilot state", &["Healthy: ", "true\n", "Voters:\n   node-1\n"]),
    ok("operator raft autopilot set-config -min-quorum=3 -cleanup-dead-servers=true", &[]),
    ok(
        "operator raft autopilot get-config",
        &["Cleanup Dead Servers", "true\n", "Min Quorum", "3"],
    ),
    ok("operator raft promote node-1", &["Server promoted successfully!\n"]),
    fails(2, "operator raft promote node-9", &["Code: 400", "no member \"node-9\""]),
    fails(2, "operator raft demote node-1", &["Code: 400", "operator step-down"]),
    fails(2, "operator raft remove-peer node-1", &["Code: 400", "operator step-down"]),
    ok("operator raft remove-peer node-9", &["Peer removed successfully!"])
        .err(&["nothing was removed", "raft list-peers"]),
    ok("operator raft join {url}", &["Joined", "true"])
        .err(&["WARNING!", "this node already belongs to that cluster"]),
    ok("secrets enable kv", &["Success!"]),
    ok("write kv/a n=saved", &["Success!"]),
    ok("operator raft snapshot save {home}/a.snap", &[]),
    ok("operator raft snapshot inspect {home}/a.snap", &["Index ", "Term ", "Entries ", "Size "]),
    ok("write kv/a n=later", &["Success!"]),
    ok("operator raft snapshot restore {home}/a.snap", &[]).err(&["undoes the revocations"]),
    ok("read -field=n kv/a", &["saved"]),
    fails(2, "operator raft snapshot restore {home}/none.snap", &["Error opening snapshot file"]),
    // An endless input shows that the command neither copies nor sends it first.
    fails(2, "operator snapshot restore /dev/zero", &["invalid snapshot", "not a gzip archive"]),
    fails(1, "operator snapshot inspect /dev/zero", &["invalid snapshot", "not a gzip archive"]),
    fails(1, "operator raft snapshot save {home}", &["Cannot write", "directory"]),
    ok(
        "write sys/storage/raft/snapshot-auto/config/a interval=24h path_prefix={home}/missing",
        &["Success!"],
    )
    .err(&["the schedule saves no snapshots", "create the folder on each node"]),
    ok("delete sys/storage/raft/snapshot-auto/config/a", &["Success!"]),
    fails(
        2,
        "STRONGROOM_TOKEN= operator generate-root -init",
        &["disable_unauthed_generate_root_endpoints"],
    ),
    fails(
        2,
        "STRONGROOM_TOKEN=lost operator generate-root -init",
        &["disable_unauthed_generate_root_endpoints"],
    ),
];

#[tokio::test]
async fn operators_manage_members_and_snapshots() {
    let (server, root, keys) =
        TestServer::unsealed_with_listener(STORAGE, &cluster_listener()).await;
    let terminal = Terminal::new(&server.url(), &keys.root_token);
    terminal.check(COMMANDS);
    let operator = Terminal::new(&server.url(), "wrong");
    operator.write("operation", &keys.root_token);
    operator.check(&[
        ok("operator raft list-peers -dr-token=@operation", &["node-1"]),
        ok("operator raft autopilot state -dr-token=@operation", &["node-1"]),
    ]);

    // Another cluster accepts the snapshot only with force, and then needs the keys of the first
    // cluster.
    let archive = terminal.home.path().join("a.snap").display().to_string();
    let (other, _root, others) =
        TestServer::unsealed_with_listener(STORAGE, &cluster_listener()).await;
    let at_other = Terminal::new(&other.url(), &others.root_token);
    let joined = at_other.run(&format!("operator raft join {}", server.url()), "");
    let remedy = String::from_utf8_lossy(&joined.stderr).contains("delete the folder");
    assert!(!joined.status.success() && remedy, "{joined:?}");

    let refused = at_other.run(&format!("operator raft snapshot restore {archive}"), "");
    let reason = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        !refused.status.success() && reason.contains("different set of unseal keys"),
        "{reason}"
    );
    at_other.output(&format!("operator raft snapshot restore -force -as-original {archive}"));
    other.unseal(&keys).await;
    let restored = Terminal::new(&other.url(), &keys.root_token);
    assert_eq!(restored.output("read -field=n kv/a").trim(), "saved");

    // The server saves the first automatic snapshot soon.
    let folder = terminal.home.path();
    let schedule = json!({
        "interval": "1h",
        "path_prefix": folder,
        "file_prefix": "automatic",
        "storage_type": "local",
    });
    root.write("sys/storage/raft/snapshot-auto/config/hourly", &schedule).await.unwrap();
    let saved = || -> Option<PathBuf> {
        let mut files = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
        files.find(|path| path.display().to_string().contains("/automatic-"))
    };
    server.until("save a snapshot", async |_| saved().is_some()).await;
    let saved = saved().unwrap().display().to_string();
    terminal.output(&format!("operator raft snapshot inspect {saved}"));
}

#[tokio::test]
async fn snapshots_pass_through_pipes_and_links() {
    let (server, _root, keys) =
        TestServer::unsealed_with_listener(STORAGE, &cluster_listener()).await;
    // A private link stands for /dev/stdout, which a faulty command would replace.
    let script = r#"
        s() { "$PROGRAM" operator snapshot "$@"; }
        ln -s /proc/self/fd/1 stdout
        touch real.snap
        ln -s real.snap latest
        s save stdout > redirected.snap
        s save stdout | cat > piped.snap
        s save latest
        test -L stdout
        test -L latest
        for file in redirected piped real; do s inspect $file.snap; done
        s save stdout | s inspect /dev/stdin
        if s save stdout > /dev/full; then exit 1; fi
        s restore <(cat piped.snap)
    "#;
    let folder = tempfile::tempdir().unwrap();
    let mut bash = isolated("bash");
    bash.args(["-exo", "pipefail", "-c", script])
        .current_dir(folder.path())
        .env("PROGRAM", binary());
    bash.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", &keys.root_token);
    let output = bash.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
