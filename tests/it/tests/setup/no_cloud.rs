//! Tests of the wizard's ways to unseal a cluster without a cloud: from peers, and with Tang.

use std::fs;

use testkit::tang::Tang;

use super::{
    machine::{Cluster, Machine, eventually, text},
    providers::{static_seal, words},
    terminal::{ENTER, Terminal},
};

const FROM_PEERS: &str = "-unseal-from-peers";

fn configuration(machine: &Machine) -> String {
    fs::read_to_string(machine.dir.join("strongroom.hcl")).unwrap()
}

fn unseals_from_peers(configuration: &str) -> bool {
    configuration.lines().any(|line| line.split_whitespace().eq(["unseal_from_peers", "=", "true"]))
}

/// Returns the configuration that a dry run shows.
fn planned(machine: &Machine, flags: &[&str]) -> String {
    let shown = machine.json(&[flags, &["-dry-run"]].concat());
    shown["configuration"].as_str().unwrap().to_owned()
}

/// Opens the wizard for a first node, with answers to the questions that these tests do not cover.
fn ask_first_node<'m>(machine: &'m Machine, flags: &str) -> Terminal<'m> {
    let given = format!(
        "-first -address={} -node-id=one -storage=raft -tls=own -tls-name=vault.example.com \
         -key-shares=1 -audit-log=false -daily-snapshots=false {flags}",
        machine.address
    );

    let mut terminal = Terminal::open(machine, &format!("run() {{ exec \"$@\" {given}; }}; run"));
    terminal.answer("do the other nodes use", ENTER);
    terminal
}

fn tang_seal(url: &str, thumbprint: &str) -> [String; 3] {
    let thumbprint = format!("-seal-setting=thumbprint={thumbprint}");
    ["-seal=tang".to_owned(), format!("-seal-setting=url={url}"), thumbprint]
}

#[test]
fn nodes_that_join_unseal_from_peers_if_the_active_node_does() {
    let cluster = Cluster::found(&[FROM_PEERS]);
    cluster.write_secret();
    let (first, second, join) = (&cluster.first, Machine::new(), cluster.join_flag());
    assert!(unseals_from_peers(&configuration(first)));
    assert!(!unseals_from_peers(&planned(&second, &[&join, "-witness"])));
    second.leaves_nothing(&[&join, FROM_PEERS], "only the first node has this answer");

    // A join token alone unseals no node.
    assert_eq!(second.json(&[&join])["state"], "sealed");
    assert_eq!(second.json(&[])["state"], "sealed");
    assert_eq!(second.json(&[&cluster.unseal_flag()])["state"], "standby");
    eventually("the ticket", || second.log().find("has registered a new unseal ticket"));

    second.kill_server();
    let report = text(&second.wizard(&["-format=table"]).output().unwrap().stdout);
    assert!(report.contains("The nodes unseal each other after a restart."), "{report}");
    assert!(!report.contains("Unseal it:"), "{report}");
    cluster.expect_secret(&second);

    first.refuses(&["-unseal-from-peers=false"], "already set up with -unseal-from-peers=true");
}

#[test]
fn a_setting_that_an_operator_has_removed_reaches_no_new_node() {
    let cluster = Cluster::found(&[FROM_PEERS]);
    let first = &cluster.first;

    let edited = configuration(first).replace("unseal_from_peers", "# unseal_from_peers");
    fs::write(first.dir.join("strongroom.hcl"), edited).unwrap();
    first.kill_server();
    first.json(&[&cluster.unseal_flag(), "-unseal-from-peers=false"]);

    assert!(!unseals_from_peers(&planned(&Machine::new(), &[&cluster.join_flag()])));
}

#[test]
fn unsealing_from_peers_is_off_by_default_and_needs_raft_and_shamir() {
    let machine = Machine::new();
    assert!(!unseals_from_peers(&planned(&machine, &["-first"])));

    fs::write(machine.home().join("node.hcl"), "first = true\nunseal_from_peers = true\n").unwrap();
    assert!(unseals_from_peers(&planned(&machine, &["-answers=node.hcl"])));

    let problem = "node.hcl:2: unseal_from_peers: needs the storage raft and the seal shamir";
    machine.leaves_nothing(&["-answers=node.hcl", "-storage=file"], problem);
    machine.leaves_nothing(
        &[&words(&static_seal("ab"))[..], &["-answers=node.hcl"]].concat(),
        problem,
    );
}

#[test]
fn a_person_reads_the_price_and_lets_the_nodes_unseal_each_other() {
    let machine = Machine::new();
    let mut terminal = ask_first_node(&machine, "-nodes=3 -seal=shamir");
    terminal.answer("Let the nodes unseal each other?", "");
    terminal.answer("all keys.", "y");
    terminal.answer("Restarts", "");
    terminal.answer("Set up this node now?", ENTER);
    terminal.answer("Have you stored", "yes\r");
    terminal.answer("You still need the unseal keys once", "");

    let screen = terminal.end(0).concat();
    assert!(!screen.contains("After each start"), "{screen}");
    assert!(unseals_from_peers(&configuration(&machine)));
}

#[test]
fn a_single_node_is_not_asked_about_its_peers() {
    let machine = Machine::new();
    let mut terminal = ask_first_node(&machine, "-nodes=1 -seal=shamir -dry-run");
    terminal.answer("Nothing was changed.", "");

    // The paths in the configuration may be longer than a line.
    terminal.answer("listener", "");
    assert!(!fs::read_to_string(machine.home().join("screen")).unwrap().contains("each other"));
}

#[test]
fn a_script_must_give_the_right_thumbprint_of_tang() {
    let (tang, other, machine) = (Tang::start(), Tang::start(), Machine::new());
    let wrong = tang_seal(&tang.url(), &other.thumbprint());
    let flags = [&["-first"], &words(&wrong)[..]].concat();

    machine.leaves_nothing(&flags[..3], "add -seal-setting=thumbprint=THUMBPRINT");
    machine.leaves_nothing(&flags, &other.thumbprint());
}

#[test]
fn a_node_joins_a_cluster_with_tang_only_with_a_join_token() {
    let tang = Tang::start();
    let seal = tang_seal(&tang.url(), &tang.thumbprint());
    let cluster = Cluster::found(&words(&seal));
    cluster.write_secret();

    let (second, address) = (Machine::new(), format!("-join-address={}", cluster.first.address));
    second.leaves_nothing(&[&words(&seal)[..], &[&address]].concat(), "with -join=JOIN_TOKEN");

    // The inherited thumbprint protects the node from another server.
    let (other, join) = (Tang::start(), cluster.join_flag());
    let other_url = format!("-seal-setting=url={}", other.url());
    second.leaves_nothing(&[&join, &other_url], &tang.thumbprint());

    assert_eq!(second.json(&[&join])["state"], "standby");
    assert!(configuration(&second).contains(&tang.thumbprint()));
    cluster.expect_secret(&second);
}

#[test]
fn a_person_compares_the_thumbprint_of_tang() {
    let (tang, other, machine) = (Tang::start(), Tang::start(), Machine::new());
    let confirm = "Is this the thumbprint of your Tang server?";

    // With a given URL, the command has nothing else to ask.
    let flags = format!("-nodes=3 -seal=tang -seal-setting=url={}", other.url());
    let mut terminal = ask_first_node(&machine, &flags);
    terminal.answer(confirm, "no\r");
    terminal.answer("the thumbprint is not confirmed", "");
    drop(terminal);
    assert!(!machine.dir.exists());

    let mut terminal = ask_first_node(&machine, "-nodes=3 -seal=tang");
    terminal.answer("url", "ftp://127.0.0.1\r");
    terminal.answer("must be a URL", "");
    terminal.answer("url", &format!("{}\r", other.url()));
    terminal.answer(&other.thumbprint(), "");
    terminal.answer(confirm, ENTER);
    terminal.answer("The answer must be yes or no", "");
    terminal.answer(confirm, "no\r");
    terminal.answer("The thumbprint is not confirmed", "");

    terminal.answer("url", &format!("{}\r", tang.url()));
    terminal.answer(&tang.thumbprint(), "");
    terminal.answer(confirm, "yes\r");
    terminal.answer("Set up this node now?", ENTER);
    terminal.answer("Have you stored", "yes\r");
    terminal.end(0);

    assert!(configuration(&machine).contains(&tang.thumbprint()));
    machine.kill_server();
    assert_ne!(machine.json(&[])["state"], "sealed");
}
