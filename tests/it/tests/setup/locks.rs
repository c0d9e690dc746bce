//! Tests of the wizard with the server's lock in a storage, and with Raft as the HA lock.

use std::{fs, path::Path, thread};

use serde_json::{Value, json};
use testkit::{
    objects::{BUCKET, Cloud, Service},
    postgresql,
};

use super::{
    edited::edit,
    existing_data::expect_renewal,
    machine::{Cluster, Machine, eventually, text},
};
use crate::{
    import::recorded::{SNAPSHOT_KEYS, SNAPSHOT_ROOT_TOKEN},
    support::{RELEASE_0_5_0, binary, release, repository},
};

const RAFT_LOCK: &str = "-ha-storage=raft";

/// A bucket, and the flags of the wizard for it.
struct Bucket {
    _service: Service,
    flags: Vec<String>,
    /// The flag with the only setting that the cluster does not hand out.
    secret: String,
}

impl Bucket {
    fn start() -> Self {
        let service = Service::start(Cloud::Gcs);
        let settings = service.settings(BUCKET);
        let flag = |name: &String| format!("-storage-setting={name}={}", settings[name]);

        let flags = settings.keys().map(flag).chain(["-storage=gcs".to_owned()]).collect();
        Self { flags, secret: flag(&"credentials".to_owned()), _service: service }
    }

    fn with<'a>(&'a self, others: &[&'a str]) -> Vec<&'a str> {
        self.flags.iter().map(String::as_str).chain(others.iter().copied()).collect()
    }
}

/// Starts PostgreSQL. Returns it with the flag for its URL.
pub(super) fn database() -> (postgresql::Server, String) {
    let server = postgresql::Server::start().unwrap();
    let flag = format!("-storage-setting=connection_url={}", server.url());
    (server, flag)
}

/// Returns the configuration that a first node would get.
fn configuration(node: &Machine, flags: &[&str]) -> String {
    let shown = node.json(&[&["-first", "-dry-run"], flags].concat());
    shown["configuration"].as_str().unwrap().to_owned()
}

/// Runs the wizard, which must succeed. Returns its messages and its result as a person sees them.
pub(super) fn report(node: &Machine, flags: &[&str]) -> String {
    let output = node.wizard(flags).arg("-format=table").output().unwrap();
    let printed = text(&output.stderr) + &text(&output.stdout);

    assert!(output.status.success(), "{printed}\n{}", node.log());
    printed
}

/// Returns the flag `-join` with a new credential that has these parameters.
pub(super) fn join_flag_with(cluster: &Cluster, parameter: &str) -> String {
    let create = ["write", "-field=peer_credential", "sys/peers/credentials", parameter];
    format!("-join={}", cluster.run(&cluster.first, &create))
}

#[test]
fn three_nodes_share_postgresql_and_run_a_raft_lock() {
    let (_database, url) = database();
    let cluster = Cluster::found(&["-storage=postgresql", &url, RAFT_LOCK]);
    let (first, second, third) = (&cluster.first, Machine::new(), Machine::new());
    let keys = cluster.unseal_flag();
    cluster.write_secret();
    assert!(first.dir.join("data/raft").is_dir());

    // A sealed node cannot join the lock, so the run that unseals it waits for its vote.
    let join = cluster.join_flag();
    second.leaves_nothing(&[&join, "-witness"], "can have a witness");
    second.leaves_nothing(&[&join, &url, "-ha-storage-setting=path=/srv"], "use -dir");
    let printed = report(&second, &[&join, &url]);
    assert!(printed.contains("when it is unsealed"), "{printed}");
    assert!(printed.contains("Two nodes with a Raft lock survive no failure"), "{printed}");

    edit(&second, "\napi_addr", "\ndisable_request_forwarding = true\napi_addr");
    assert_eq!(second.json(&[&keys])["state"], "standby");
    assert_eq!(cluster.voters(), 2);

    // The third node knows only a standby that redirects.
    let join = join_flag_with(&cluster, &format!("addresses=https://{}", second.address));
    assert_eq!(third.json(&[&join, &url, &keys])["state"], "standby");
    assert_eq!(cluster.voters(), 3);
    assert_eq!(first.json(&["-first", RAFT_LOCK])["state"], "active");

    first.kill_server();
    cluster.expect_secret(&third);
}

#[test]
fn a_bucket_gets_the_lock_of_the_server_only_for_several_nodes() {
    let (bucket, first, second) = (Bucket::start(), Machine::new(), Machine::new());
    for flags in [&[][..], &["-nodes=1"]] {
        assert!(!configuration(&first, &bucket.with(flags)).contains("ha_enabled"), "{flags:?}");
    }

    let cluster = Cluster::found_on(first, &bucket.with(&["-nodes=2"]));
    cluster.write_secret();
    let printed = report(&second, &[&cluster.join_flag(), &bucket.secret, &cluster.unseal_flag()]);
    assert!(printed.contains("is a member") && !printed.contains("Cannot check"), "{printed}");

    cluster.run(&cluster.first, &["operator", "step-down"]);
    cluster.first.kill_server();
    cluster.expect_secret(&second);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_bucket_takes_an_import_and_a_raft_lock() {
    let (bucket, first, second) = (Bucket::start(), Machine::new(), Machine::new());
    let flags = bucket.with(&[RAFT_LOCK]);
    fs::write(first.home().join("new.hcl"), stanzas(&first, &bucket, &flags)).unwrap();
    fs::write(first.home().join("keys"), SNAPSHOT_KEYS.join("\n")).unwrap();
    fs::write(first.home().join("token"), SNAPSHOT_ROOT_TOKEN).unwrap();

    let snapshot = repository().join("core/store/snapshot/tests/golden/cluster.snap");
    let mut import = first.command(&binary());
    import.args(["operator", "import", "-as-original", "-config=new.hcl", "-keys-file=keys"]);
    let output = import.arg("-from").arg(snapshot).output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));

    // The second run finds the lock that the first one has created.
    let flags = [&flags[..], &["-first", "-imported", "-unseal-keys-file=keys"]].concat();
    fs::write(first.home().join("wrong"), "s.wrong").unwrap();
    first.refuses(&[&flags[..], &["-token-file=wrong"]].concat(), "has no such token");
    assert_eq!(first.json(&[&flags[..], &["-token-file=token"]].concat())["state"], "active");

    let keys = json!({ "keys": SNAPSHOT_KEYS, "root_token": SNAPSHOT_ROOT_TOKEN });
    let cluster = Cluster { first, keys };
    let printed = report(&second, &[&cluster.join_flag(), &bucket.secret, &cluster.unseal_flag()]);
    assert!(printed.contains("answers and is initialized."), "{printed}");
    assert_eq!(cluster.voters(), 2);
    assert_eq!(cluster.run(&second, &["read", "-field=password", "kv1/alpha"]), "kv1-alpha-secret");
}

/// Returns the configuration of a first node on a bucket, with the secret that a dry run hides.
fn stanzas(node: &Machine, bucket: &Bucket, flags: &[&str]) -> String {
    let credentials = bucket.secret.trim_start_matches("-storage-setting=credentials=");
    configuration(node, flags).replace("\"(secret)\"", &Value::from(credentials).to_string())
}

/// Kills a node, and deletes the directory of its Raft lock.
fn wipe(node: &Machine) {
    node.kill_server();
    fs::remove_dir_all(node.dir.join("data")).unwrap();
}

/// Returns a cluster of three voters. The node with the ID `first` has founded it, and comes second.
fn three_voters(url: &str) -> (Cluster, Machine, Machine) {
    let mut cluster = Cluster::found(&["-storage=postgresql", url, RAFT_LOCK, "-node-id=first"]);
    let (mut other, third) = (Machine::new(), Machine::new());
    let keys = cluster.unseal_flag();
    other.json(&[&cluster.join_flag(), url, &keys]);
    third.json(&[&cluster.join_flag(), url, &keys, "-node-id=third"]);
    cluster.write_secret();

    std::mem::swap(&mut cluster.first, &mut other);
    (cluster, other, third)
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_node_that_has_lost_the_folder_of_its_raft_lock_joins_again() {
    let (_database, url) = database();
    let (cluster, founder, third) = three_voters(&url);
    let keys = cluster.unseal_flag();

    // The command only starts the server, and the node joins when it is unsealed.
    wipe(&founder);
    cluster.expect_secret(&cluster.first);
    assert_eq!(founder.json(&[])["state"], "sealed");
    assert!(report(&founder, &[&keys]).contains("The node votes."));

    wipe(&third);
    cluster.expect_secret(&cluster.first);
    assert!(report(&third, &[&keys]).contains("The node votes."));

    // The two new members are a majority.
    cluster.first.kill_server();
    cluster.expect_secret(&third);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn enrolled_nodes_join_a_raft_lock_that_the_keys_have_replaced() {
    let (_database, url) = database();
    let (cluster, founder, removed) = three_voters(&url);
    let keys = cluster.unseal_flag();
    cluster.run(&cluster.first, &["operator", "raft", "remove-peer", "third"]);

    for node in [&cluster.first, &founder, &removed] {
        wipe(node);
    }
    cluster.first.json(&[&keys]);

    for key in cluster.keys["keys"].as_array().unwrap().iter().take(3) {
        let key = format!("key={}", key.as_str().unwrap());
        cluster.run(&cluster.first, &["write", "sys/storage/raft/bootstrap", &key]);
    }
    cluster.expect_secret(&cluster.first);

    assert!(report(&founder, &[&keys]).contains("The node votes."));
    assert!(report(&removed, &[&keys]).contains("rejects the enrollment of this node"));
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_removed_or_revoked_node_needs_a_join_token_for_its_raft_lock() {
    let (_database, url) = database();
    let (cluster, founder, third) = three_voters(&url);
    let keys = cluster.unseal_flag();

    for (node, id, command, refusal) in [
        (&third, "third", &["raft", "remove-peer"][..], "was removed from the cluster"),
        (&founder, "first", &["peer", "revoke", "-node"], "is not enrolled"),
    ] {
        wipe(node);
        cluster.expect_secret(&cluster.first);
        cluster.run(&cluster.first, &[&["operator"], command, &[id]].concat());

        let printed = report(node, &[&keys]);
        assert!(printed.contains("rejects the enrollment of this node"), "{printed}");
        let is_refusal = |line: &str| line.contains("cannot join") && line.contains(refusal);
        eventually("the refusal", || node.log().lines().any(is_refusal).then_some(()));
        assert!(report(node, &[]).contains("does not vote yet"));

        let join = join_flag_with(&cluster, &format!("node_id={id}"));
        assert!(report(node, &[&join, &keys]).contains("The node votes."));
        assert_eq!(cluster.voters(), 3);
    }

    // A join token does no harm to a node that would join by itself.
    wipe(&third);
    cluster.expect_secret(&cluster.first);
    assert!(report(&third, &[&cluster.join_flag(), &keys]).contains("The node votes."));
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_node_that_an_earlier_release_has_removed_stays_out_of_its_raft_lock() {
    let (_database, url) = database();
    let (mut cluster, mut founder, removed) = three_voters(&url);
    let keys = cluster.unseal_flag();
    wipe(&removed);

    // Release 0.5.0 does not record that it has removed a member.
    run_program([&mut cluster.first, &mut founder], &release(RELEASE_0_5_0), &keys);
    cluster.expect_secret(&cluster.first);
    cluster.run(&cluster.first, &["operator", "raft", "remove-peer", "third"]);

    run_program([&mut cluster.first, &mut founder], &binary(), &keys);
    cluster.expect_secret(&cluster.first);
    assert!(report(&removed, &[&keys]).contains("rejects the enrollment of this node"));
    assert_eq!(cluster.voters(), 2);
}

/// Restarts two voters together, with another program.
fn run_program(mut nodes: [&mut Machine; 2], program: &Path, unseal_flag: &str) {
    for node in &mut nodes {
        node.kill_server();
        node.program = program.to_owned();
    }

    // The wizard waits for an active node, which needs both.
    thread::scope(|scope| {
        for node in nodes {
            scope.spawn(|| node.json(&[unseal_flag]));
        }
    });
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_new_raft_lock_keeps_the_renewal_of_certificates_and_a_removal_ends_it() {
    let (_database, url) = database();
    let cluster = Cluster::found(&["-storage=postgresql", &url, RAFT_LOCK]);
    let (first, second) = (&cluster.first, Machine::new());
    let keys = cluster.unseal_flag();
    let logs = |node: &Machine, line| eventually(line, || node.log().contains(line).then_some(()));

    second.json(&[&cluster.join_flag(), &url, &keys, "-node-id=second"]);
    cluster.run(first, &["operator", "raft", "remove-peer", "second"]);
    assert!(
        second.command("kill".as_ref()).args(["-HUP", &second.pid()]).status().unwrap().success()
    );
    logs(&second, "was removed from the cluster, or has not joined");
    second.kill_server();

    // The way back after the loss of all Raft data gives the node another fingerprint.
    let file = first.dir.join("strongroom.hcl");
    let original = fs::read_to_string(&file).unwrap();
    let (before, rest) = original.split_once("\nha_storage").unwrap();
    let (_lock, after) = rest.split_once('}').unwrap();

    first.kill_server();
    fs::remove_dir_all(first.dir.join("data/raft")).unwrap();
    fs::write(&file, [before, after].concat()).unwrap();
    first.json(&[&keys]);
    logs(first, "the data no longer belongs to the Raft cluster");

    first.kill_server();
    fs::write(&file, &original).unwrap();
    first.json(&[&keys]);
    cluster.run(first, &["write", "-force", "sys/storage/raft/bootstrap"]);
    eventually("the active node", || {
        cluster.attempt(first, &["token", "lookup"]).status.success().then_some(())
    });

    expect_renewal(&cluster);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_snapshot_is_restored_beside_a_raft_lock() {
    let (old, new) = (Cluster::found(&[]), Machine::new());
    old.write_secret();
    old.run(&old.first, &["operator", "snapshot", "save", "backup.snap"]);
    old.first.kill_server();

    let (_database, url) = database();
    let restore = format!("-restore={}", old.first.home().join("backup.snap").display());
    let keys = old.unseal_flag();
    let token = keys.replace("-unseal-keys-file", "-token-file");
    let flags = ["-first", "-storage=postgresql", &url, RAFT_LOCK, &restore, &keys, &token];
    assert_eq!(new.json(&[&flags[..], &["-as-original"]].concat())["state"], "active");
    old.expect_secret(&new);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_new_node_learns_the_lock_that_an_operator_has_added() {
    let (bucket, second) = (Bucket::start(), Machine::new());
    let cluster = Cluster::found(&bucket.with(&[]));
    let (first, keys) = (&cluster.first, cluster.unseal_flag());
    assert_eq!(cluster.keys["peer_credential"], Value::Null);

    let lock = format!("\nha_storage \"raft\" {{ path = {:?} }}\nlistener", first.dir.join("data"));
    edit(first, "\nlistener", &lock);
    first.json(&[&keys]);
    cluster.run(first, &["write", "-force", "sys/storage/raft/bootstrap"]);
    eventually("the active node", || {
        cluster.attempt(first, &["token", "lookup"]).status.success().then_some(())
    });

    assert_eq!(second.json(&[&cluster.join_flag(), &bucket.secret, &keys])["state"], "standby");
    assert_eq!(cluster.voters(), 2);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_plugin_without_a_lock_gets_one_only_if_it_can_serve_a_cluster() {
    let node = Machine::new();
    let component = repository().join("tests/components/storage-rust-mem.wasm");
    fs::copy(component, node.home().join("storage.wasm")).unwrap();

    // The example in C cannot serve a cluster without its checks.
    let example = fs::read_to_string(repository().join("plugins/examples/storage-c/storage.c"));
    let source = node.home().join("unchecked.c");
    fs::write(&source, example.unwrap().replace(".caps = SR_CAP_CHECKS", ".caps = 0")).unwrap();
    let library = testkit::native::c(source.to_str().unwrap(), &[]).unwrap();
    fs::copy(library, node.home().join("unchecked.so")).unwrap();

    for (storage, nodes, has_lock) in [
        ("-storage=mem-rust", "-nodes=3", true),
        ("-storage=mem-rust", "-nodes=1", false),
        ("-storage=mem-c", "-nodes=3", false),
    ] {
        let shown = configuration(&node, &["-plugin-directory=.", storage, nodes]);
        assert_eq!(shown.contains("ha_enabled = true"), has_lock, "{shown}");
    }
}
