//! Runs the undo that a command has printed, as `docs/operate/undo.md` describes.

use std::fs;

use crate::day_two::{
    node::{Node, outcome},
    site::{SCHEDULE, Site},
    until,
};

/// The placeholder in an offline undo.
const CONFIG: &str = "SERVER_CONFIG";

/// How a slip was undone.
#[derive(Clone, Copy, Debug)]
pub(super) enum Repair {
    /// The command has printed no undo, so it must have changed nothing.
    NotNeeded,
    Recovery,
    Online,
    Offline,
}

/// Runs the undo in a command's standard error: offline if the site is sealed, and otherwise with
/// the first of the `tokens` that it accepts.
pub(super) fn follow(printed: &str, site: &Site, tokens: &[String]) -> Repair {
    // A failed save frees a command from the invariant, but no slip gives it a cause.
    assert!(!printed.contains("could not be saved"), "a healthy site saves nothing: {printed}");

    let indented = printed.lines().filter(|line| line.starts_with(' '));
    let commands = indented.filter_map(|line| line.trim().strip_prefix("strongroom "));
    let (offline, online): (Vec<_>, Vec<_>) = commands.partition(|line| line.contains(CONFIG));
    if offline.is_empty() && online.is_empty() {
        return Repair::NotNeeded;
    }

    // A node's name is its ID on Raft, and otherwise its cluster address.
    let has_saved = |name: &str| printed.contains(&format!(" {name} has saved"));
    let is_named = |node: &Node| {
        has_saved(&node.id) || has_saved(node.cluster_addr().trim_start_matches("https://"))
    };
    let node = site.nodes.iter().position(is_named).expect("the undo names no node");
    if online.is_empty() || is_left_sealed(site) {
        run_offline(site, node, offline.first().expect("a sealed site gets no offline undo"));
        return Repair::Offline;
    }

    for line in &online {
        run_online(&site.nodes[node], line, tokens);
    }

    // Each node seals itself when a snapshot with other keys reaches it.
    until(|| {
        let unsealed = Vec::from_iter(site.nodes.iter().map(|node| node.try_unseal(&site.key)));
        unsealed.into_iter().collect::<Result<(), _>>()?;
        site.all()
            .into_iter()
            .try_for_each(|node| site.attempt_on(node, &["read", SCHEDULE]).map(drop))
    });

    let is_recovery = online.iter().all(|line| line.contains("snapshot recover"));
    if is_recovery { Repair::Recovery } else { Repair::Online }
}

/// Waits until all nodes are sealed or one is active, and reports whether they are sealed.
fn is_left_sealed(site: &Site) -> bool {
    until(|| {
        if site.nodes.iter().all(|node| node.health().1["sealed"] == true) {
            return Ok(true);
        }
        site.find_active().map(|_| false)
    })
}

fn run_online(node: &Node, line: &str, tokens: &[String]) {
    let mut errors = Vec::new();
    for token in tokens {
        match run(node, token, line) {
            Ok(_) => return,
            Err(error) => errors.push(error),
        }
    }
    panic!("the printed undo fails: {}", errors.join("\n"));
}

fn run_offline(site: &Site, index: usize, line: &str) {
    let node = &site.nodes[index];
    site.end("TERM", &site.all());
    let line = line.replace(CONFIG, &node.config().display().to_string());
    run(node, "", &line).expect("the printed undo fails");
    if !site.has_raft() {
        return site.start(&site.all(), &[]);
    }

    site.start(&[index], &[]);
    for other in site.all().into_iter().filter(|other| *other != index) {
        fs::remove_dir_all(site.nodes[other].data().join("raft")).unwrap();
        site.enroll_again(other, &[&format!("-node-id={}", site.nodes[other].id)]);
    }
    site.discard_images();
}

/// Runs the arguments of a printed command. No path of the drill needs quotes.
fn run(node: &Node, token: &str, line: &str) -> Result<String, String> {
    let arguments: Vec<&str> = line.split(' ').map(|word| word.trim_matches('\'')).collect();
    outcome(node.command(token, &arguments))
}
