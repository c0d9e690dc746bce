//! The wrong commands. Each function makes a slip, and returns the command's standard error.

use std::{
    fs::{self, File},
    process::Command,
};

use conformance::Random;
use serde_json::json;
use tempfile::TempDir;

use super::{
    Victim,
    secrets::{DATABASE, KV, TRANSIT},
};
use crate::{
    day_two::{backups::Backup, node::string, roles::create_operation_token, site::Site},
    setup::machine::text,
};

const ANY: &[Victim] = &[Victim::Primary, Victim::Secondary, Victim::Standalone];
const SERVING: &[Victim] = &[Victim::Primary, Victim::Standalone];
/// The limit of a migration's destination, in bytes.
const ENTRY_SIZE_MAX: usize = 300_000;

pub(super) const SLIPS: [Slip; 11] = [
    // The wrong cluster.
    Slip { name: "test-copy", victims: SERVING, make: restore_test_copy },
    Slip { name: "join", victims: SERVING, make: join_lab },
    // The wrong snapshot.
    Slip { name: "old-snapshot", victims: ANY, make: restore_old_snapshot },
    Slip { name: "foreign-snapshot", victims: SERVING, make: restore_foreign_snapshot },
    Slip { name: "overwrite", victims: SERVING, make: recover_old_object },
    // The wrong node.
    Slip { name: "standby", victims: SERVING, make: restore_on_standby },
    Slip { name: "secondary", victims: &[Victim::Secondary], make: restore_on_secondary },
    Slip { name: "offline", victims: ANY, make: restore_offline_while_running },
    // A failed previous command.
    Slip { name: "truncated", victims: ANY, make: restore_truncated_file },
    Slip { name: "mark-source", victims: ANY, make: mark_source_after_failed_copy },
    Slip { name: "full-output", victims: ANY, make: write_keys_to_full_disk },
];

#[derive(Clone, Copy)]
pub(super) struct Slip {
    pub(super) name: &'static str,
    pub(super) victims: &'static [Victim],
    pub(super) make: fn(&mut Scene<'_>) -> String,
}

/// The clusters, files and tokens that the operator has at hand.
pub(super) struct Scene<'a> {
    pub(super) site: &'a Site,
    /// The primary of `site`, or `site` itself if it is no secondary.
    primary: &'a Site,
    /// A snapshot of `site` from before its secrets and keys changed.
    old_snapshot: String,
    pub(super) tokens: Vec<String>,
    /// An unrelated cluster, which keeps running during the undo.
    lab: Option<Site>,
    random: Random,
}

impl<'a> Scene<'a> {
    pub(super) fn new(site: &'a Site, primary: &'a Site, file: String, random: Random) -> Self {
        let tokens = vec![site.token.clone()];
        Self { site, primary, old_snapshot: file, tokens, lab: None, random }
    }

    /// Stops the unrelated cluster, and returns the tokens.
    pub(super) fn into_tokens(self) -> Vec<String> {
        self.tokens
    }

    /// Starts an unrelated cluster. If it shares the site's KMS key, its data unseals on the site.
    fn start_lab(&mut self) -> &Site {
        let seal = self.site.seal.clone().filter(|_| self.random.percent(50));
        let lab = Site::lab(&self.site.logs, &mut self.random, seal);
        self.tokens.push(lab.token.clone());
        self.lab.insert(lab)
    }

    /// Returns a subcommand of `operator` that addresses a node.
    fn operator(&self, node: usize, arguments: &[&str]) -> Command {
        self.site.nodes[node].command(&self.site.token, &[&["operator"], arguments].concat())
    }

    fn restore(&self, node: usize, arguments: &[&str]) -> Command {
        self.operator(node, &[&["snapshot", "restore"], arguments].concat())
    }
}

/// The result that a command must have. Without it, a mistake in the drill would pass as a refusal.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Exit {
    Success,
    /// The command fails with a message that contains this text.
    Refusal(&'static str),
}

#[track_caller]
fn run(mut command: Command, expected: Exit) -> String {
    let output = command.output().unwrap();
    let printed = text(&output.stderr);
    printed.lines().for_each(|line| println!("  | {line}"));

    let is_expected = match expected {
        Exit::Success => output.status.success() && printed.contains("To undo"),
        Exit::Refusal(cause) => !output.status.success() && printed.contains(cause),
    };
    assert!(is_expected, "expected {expected:?}, got {}: {printed}", output.status);
    printed
}

fn restore_test_copy(scene: &mut Scene<'_>) -> String {
    let flags = ["-force", "-test-copy", &scene.old_snapshot];
    run(scene.restore(scene.site.active(), &flags), Exit::Refusal("nothing was changed"))
}

fn join_lab(scene: &mut Scene<'_>) -> String {
    let kind = *scene.random.choose(&["-kind=dr", "-kind=performance"]).unwrap();
    println!("  {kind}");
    let add = ["operator", "replication", "add", kind, "-field=token", "spare"];
    let lab = scene.start_lab();
    let token = lab.run(&add);
    let operation = create_operation_token(lab);
    scene.tokens.push(operation);

    // A DR primary can become a performance secondary.
    let is_refused = kind == "-kind=dr" && scene.site.replication().unwrap()["mode"] == "primary";
    let join = ["replication", "join", "-yes", "-wait=60s", &token];
    let expected = if is_refused { Exit::Refusal("primary") } else { Exit::Success };
    run(scene.operator(scene.site.active(), &join), expected)
}

fn restore_old_snapshot(scene: &mut Scene<'_>) -> String {
    let node = scene.site.active();
    let output = scene.restore(node, &[&scene.old_snapshot]).output().unwrap();
    let printed = text(&output.stderr);
    if output.status.success() {
        return printed;
    }

    // After a rekey, the server asks for the flag.
    assert!(printed.contains("snapshot-force"), "{printed}");
    run(scene.restore(node, &["-force", &scene.old_snapshot]), Exit::Success)
}

fn restore_foreign_snapshot(scene: &mut Scene<'_>) -> String {
    let backup = Backup::save(scene.start_lab(), false);
    let copy = *scene.random.choose(&["-test-copy", "-as-original"]).unwrap();
    println!("  {copy}");
    run(scene.restore(scene.site.active(), &["-force", copy, &backup.file()]), Exit::Success)
}

fn recover_old_object(scene: &mut Scene<'_>) -> String {
    let objects = [format!("-mount={TRANSIT}"), format!("-mount={DATABASE}"), format!("-kv={KV}/")];
    let object = scene.random.choose(&objects).unwrap();
    let recover = ["snapshot", "recover", object, "-overwrite", &scene.old_snapshot];
    run(scene.operator(scene.site.active(), &recover), Exit::Success)
}

/// Sends the restore to a standby, as if it repaired only that node.
fn restore_on_standby(scene: &mut Scene<'_>) -> String {
    let node = scene.site.standbys_first()[0];
    run(scene.restore(node, &["-force", &scene.old_snapshot]), Exit::Success)
}

/// Restores a snapshot of the primary on the secondary.
fn restore_on_secondary(scene: &mut Scene<'_>) -> String {
    let backup = Backup::save(scene.primary, false);
    let node = scene.random.below(scene.site.nodes.len());
    run(scene.restore(node, &["-force", "-as-original", &backup.file()]), Exit::Success)
}

/// Restores offline after stopping no node, or only one standby.
fn restore_offline_while_running(scene: &mut Scene<'_>) -> String {
    let site = scene.site;
    let node = site.standbys_first()[0];
    let stops = scene.random.percent(50) && site.nodes.len() > 1;
    let stopped = stops.then_some(node);
    site.end("TERM", stopped.as_slice());

    let config = format!("-config={}", site.nodes[node].config().display());
    let printed =
        run(scene.restore(node, &[&config, &scene.old_snapshot]), Exit::Refusal("; stop "));
    site.start(stopped.as_slice(), &[]);
    printed
}

/// Restores what an interrupted download has left: nothing, a part, or all but the last byte.
fn restore_truncated_file(scene: &mut Scene<'_>) -> String {
    let content = fs::read(&scene.old_snapshot).unwrap();
    let mut printed = String::new();
    for length in [0, scene.random.below(content.len()), content.len() - 1] {
        fs::write(&scene.old_snapshot, &content[..length]).unwrap();
        let restore = scene.restore(scene.site.active(), &["-force", &scene.old_snapshot]);
        printed += &run(restore, Exit::Refusal("invalid snapshot"));
    }
    printed
}

/// Marks the source of a migration that has failed at a large secret, or at the other Raft voters.
fn mark_source_after_failed_copy(scene: &mut Scene<'_>) -> String {
    let site = scene.site;
    let node = &site.nodes[0];
    let large = json!({"value": "x".repeat(ENTRY_SIZE_MAX)}).to_string();
    let large = format!("@{}", node.file("large.json", &large));
    scene.primary.run(&["write", &format!("{KV}/large"), &large]);
    if scene.primary.name != site.name {
        scene.primary.insist(&["operator", "replication", "status", "-wait=60s"]);
    }
    site.stop();

    let storage = node.replace_stanzas("storage", "");
    node.replace_stanzas("storage", &storage);
    let destination = TempDir::new().unwrap();
    let config = format!(
        "{}\nstorage_destination \"raft\" {{\n path = {:?}\n node_id = \"new\"\n \
         max_entry_size = {ENTRY_SIZE_MAX}\n}}\ncluster_addr = {:?}\n",
        storage.replacen("storage", "storage_source", 1),
        destination.path(),
        node.cluster_addr(),
    );
    let config = format!("-config={}", node.file("migrate.hcl", &config));
    run(scene.operator(0, &["migrate", &config]), Exit::Refusal("Error migrating"));

    let cause = if site.has_raft() { "other voters" } else { "verified copy" };
    let printed =
        run(scene.operator(0, &["migrate", &config, "-mark-source"]), Exit::Refusal(cause));
    site.start(&site.all(), &[]);
    printed
}

/// Rekeys without `-verify`, and redirects the only copy of the new key to a full disk.
fn write_keys_to_full_disk(scene: &mut Scene<'_>) -> String {
    let site = scene.site;
    let target = site.rekey_target();
    let begun = site.json(&["operator", "rekey", target, "-init", "-n=1", "-t=1"]);
    let nonce = format!("-nonce={}", string(&begun["nonce"]));

    let mut rekey = scene.operator(site.active(), &["rekey", target, &nonce, &site.key]);
    rekey.stdout(File::options().write(true).open("/dev/full").unwrap());
    let printed = run(rekey, Exit::Refusal("no space left"));
    site.run(&["operator", "rekey", target, "-cancel", &nonce]);
    printed
}
