//! The step that removes or changes a part of a node's configuration, or a file that it names.
//!
//! The step does not know which parts a start needs. Health must report the change, or a cold restart
//! must work.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use conformance::Random;

use super::{
    Drill,
    checks::{conditions, probe},
    replace_file, require,
    site::Site,
    until, within,
};

/// Maximum number of changes in a step. The first one that health does not report ends the step.
const CHANGES_MAX: usize = 4;
/// Time in which a node must report a change.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);
/// The conditions that warn an operator against a restart.
const CODES: [&str; 4] = ["reload", "restart", "restart-untested", "seal"];
/// The settings whose change replaces the seal of the whole cluster. Other steps do that.
const SEAL_IDENTITY: [&str; 3] = ["name", "key_id_prefix", "current_key_id"];

/// A change of one file.
struct Change {
    description: String,
    file: PathBuf,
    /// The new content. `None` removes the file.
    content: Option<String>,
}

impl Change {
    fn draw(config: &Path, random: &mut Random) -> Self {
        let text = fs::read_to_string(config).unwrap();
        let (description, changed) = match random.below(3) {
            0 => {
                let stanza = *random.choose(&stanzas(&text)).unwrap();
                let head = stanza.split('{').next().unwrap().trim();
                (format!("removes the stanza {head}"), text.replacen(stanza, "", 1))
            }
            1 => {
                let line = *random.choose(&settings(&text)).unwrap();
                let (start, end) = line.rsplit_once('"').unwrap();
                let typo = format!("{start}x\"{end}");
                (format!("writes {}", typo.trim()), text.replacen(line, &typo, 1))
            }
            _ => return Self::of_file(random.choose(&files(config, &text)).unwrap(), random),
        };
        Self { description, file: config.to_owned(), content: Some(changed) }
    }

    fn of_file(file: &Path, random: &mut Random) -> Self {
        let (verb, content) = match random.below(3) {
            0 => ("removes", None),
            1 => ("empties", Some(String::new())),
            _ => ("overwrites", Some(hex::encode(random.bytes(16)))),
        };
        Self { description: format!("{verb} {}", file.display()), file: file.to_owned(), content }
    }

    /// Returns the path that keeps the original file, with its permissions.
    fn backup(&self) -> PathBuf {
        self.file.with_extension("original")
    }

    fn apply(&self) {
        fs::hard_link(&self.file, self.backup()).unwrap();
        match &self.content {
            Some(content) => replace_file(&self.file, content),
            None => fs::remove_file(&self.file).unwrap(),
        }
    }

    /// Puts the original back, unless the node has written a new file, such as a certificate.
    fn undo(&self) {
        if fs::read_to_string(&self.file).ok() == self.content {
            fs::rename(self.backup(), &self.file).unwrap();
        } else {
            fs::remove_file(self.backup()).unwrap();
        }
    }
}

/// Returns the text of each top-level stanza.
fn stanzas(config: &str) -> Vec<&str> {
    let is_head = |line: &&str| line.ends_with('{') && !line.starts_with([' ', '#']);
    let stanza = |head: &str| {
        let rest = &config[config.find(&format!("\n{head}")).unwrap()..];
        rest.split_inclusive("\n}").next().unwrap()
    };
    config.lines().filter(is_head).map(stanza).collect()
}

/// Returns the lines that set a text. Addresses stay, so that a node contacts only the drill's servers.
fn settings(config: &str) -> Vec<&str> {
    let may_change = |line: &&str| {
        let name = line.split_once("= \"").map(|(name, _)| name.trim());
        name.is_some_and(|name| !SEAL_IDENTITY.contains(&name)) && !line.contains("127.0.0.1")
    };
    config.lines().filter(may_change).collect()
}

/// Returns the configuration file and the files that it names, except those that the server writes.
fn files(config: &Path, text: &str) -> Vec<PathBuf> {
    let words = text.split(['"', '=']).map(|word| Path::new(word.trim_start_matches("file://")));
    let is_output = |path: &Path| path.extension().is_some_and(|it| it == "log" || it == "pid");
    let named = words.filter(|path| path.is_absolute() && path.is_file() && !is_output(path));
    named.chain([config]).map(Path::to_owned).collect()
}

impl Drill {
    /// Changes what a node reads at its next start, with or without SIGHUP, and undoes each change.
    pub(super) fn endanger_next_start(&mut self) {
        let index = self.any_site();
        if self.random.percent(70) {
            self.ensure_transit_seal(index);
        }
        let number = self.any_node(index);
        let site = &self.sites[index];
        let node = &site.nodes[number];

        // An earlier step may have left the warning `reload`, which includes an untested change.
        for node in &site.nodes {
            node.reload();
        }

        for _ in 0..CHANGES_MAX {
            until(|| site.require_restart_warning(false));
            let change = Change::draw(&node.config(), &mut self.random);
            let reloads = self.random.percent(50);
            println!("  {}; SIGHUP: {reloads}", change.description);
            change.apply();
            if reloads {
                node.reload();
            }

            if within(REPORT_TIMEOUT, || site.require_restart_warning(true)).is_err() {
                println!("  health reports nothing");
                site.restart_cold();
                self.expect_service(index, number);
                change.undo();
                site.restart(&[number]);
                break;
            }

            self.expect_service(index, number);
            change.undo();
            if reloads {
                node.reload();
            }
        }
        self.await_schedules();
    }

    /// Checks that a node is in the load balancer, and that it serves if its site is the primary.
    fn expect_service(&self, index: usize, number: usize) {
        let site = &self.sites[index];
        let node = &site.nodes[number];
        until(|| {
            let (status, health) = node.health();
            require((200..500).contains(&status), || format!("{} reports {health}", node.id))
        });
        if index == self.primary {
            until(|| probe(&node.client(&site.token)));
        }
    }
}

impl Site {
    fn require_restart_warning(&self, is_expected: bool) -> Result<(), String> {
        let conditions = conditions(&self.connectivity()?);
        let warns = conditions.iter().any(|it| CODES.iter().any(|code| it["code"] == *code));
        require(warns == is_expected, || format!("{} reports {conditions:?}", self.name))
    }
}
