//! The drill: a random sequence of the manual's procedures and of faults, on two clusters that
//! `operator setup` has made, while clients use them.
//!
//! `node.rs`, `site.rs`, `kms.rs` and `store.rs` run the servers, `clients.rs` the load, and `checks.rs`
//! compares the health reports with what clients see. `verdict.rs` asks whether a failover is safe, and
//! `answers.rs` checks that it was. `neighbor.rs` runs a cluster that no step may touch. The other
//! files contain the steps.
//! `docs/internals/testing.md` lists the environment variables.

mod answers;
mod backups;
mod checks;
mod clients;
mod drift;
mod faults;
mod keys;
mod kms;
mod members;
mod neighbor;
mod next_start;
mod node;
mod providers;
mod roles;
mod rollback;
mod site;
mod slips;
mod store;
mod verdict;

use std::{
    env, fs,
    panic::Location,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use conformance::Random;
use tempfile::NamedTempFile;
use testkit::postgresql;

use self::{
    answers::Answers,
    backups::Backup,
    clients::Clients,
    kms::Kms,
    site::{EAST, Site, WEST},
    slips::Slips,
};
use crate::{procedures::form::Form, support::binary};

/// Time for each awaited event. It is also the longest time for which a report may be wrong.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two attempts grows with the wait, because many attempts start a process.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Length of a wait from which the drill prints its cause.
const LONG_WAIT: Duration = Duration::from_secs(4);

/// A procedure or a fault, with its name.
type Step = (&'static str, fn(&mut Drill));

const SLIP: Step = ("slip", Drill::slip);
const STEPS: [Step; 23] = [
    ("backup", Drill::back_up),
    ("restore", Drill::restore),
    ("replace", Drill::replace_node),
    ("address", Drill::change_address),
    ("rekey", Drill::rekey),
    ("rotate", Drill::rotate),
    ("seal", Drill::change_seal),
    ("migrate", Drill::migrate),
    ("reload", Drill::reload),
    ("switch", Drill::switch),
    ("promote", Drill::promote),
    ("kill", Drill::kill),
    ("full-disk", Drill::fill_disk),
    ("older-disk", Drill::return_older_disk),
    ("damage", Drill::damage_file),
    ("power", Drill::cut_power),
    ("clock", Drill::jump_clock),
    ("lost-key", Drill::lose_seal_key),
    ("credentials", Drill::rotate_credentials),
    ("rollback", Drill::roll_back),
    ("pair-rollback", Drill::roll_back_pair),
    ("recover", Drill::recover_mounts),
    SLIP,
];
/// The steps that only the long drill has. With these slips, 100 steps include each kind of slip.
const LONG_STEPS: [Step; 6] = [
    ("drift", Drill::drift),
    ("move", Drill::move_and_return),
    ("next-start", Drill::endanger_next_start),
    SLIP,
    SLIP,
    SLIP,
];
/// The steps that need a file system of their own.
const STEPS_WITH_MOUNTS: [&str; 2] = ["full-disk", "power"];
/// The steps that run before the upgrade. The last release is built without plugins and most seals.
const STEPS_BEFORE_UPGRADE: [&str; 4] = ["rekey", "rotate", "switch", "kill"];
/// The form of the transit seals, by the remainder of the seed.
const FORMS: [Form; 3] = [Form::Bundled, Form::Native, Form::Wasm];
/// A seed whose first steps are quick and include a slip with an undo, with or without mounts.
const SHORT_SEED: u64 = 753_395;

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_short_drill() {
    let seed = variable("DRILL_SEED").unwrap_or(SHORT_SEED);
    run(seed, variable("DRILL_STEPS").unwrap_or(4), None, false);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_long_drill() {
    let seed = variable("DRILL_SEED").unwrap_or_else(conformance::seed);
    let earlier = env::var_os("STRONGROOM_OLD_BIN").map(PathBuf::from);
    run(seed, variable("DRILL_STEPS").unwrap_or(40), earlier, true);
}

fn variable(name: &str) -> Option<u64> {
    env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is no number")))
}

/// Reports whether a variable with comma-separated names has this name, or is not set.
fn is_wanted(variable: &str, name: &str) -> bool {
    env::var(variable).ok().is_none_or(|names| names.split(',').any(|it| it == name))
}

/// Runs a drill. With an `earlier` program, the clusters begin with that one and are upgraded.
/// Only a drill that `is_long` runs an external plugin.
fn run(seed: u64, steps: u64, earlier: Option<PathBuf>, is_long: bool) {
    let mut record = Record::new(seed);
    let mut drill = Drill::start(seed, &earlier.unwrap_or_else(binary), &record.folder, is_long);
    let (mut order, mut deck) = (Random::new(seed), Vec::new());
    for number in 1..=steps {
        let (name, step) = drill.draw(&mut order, &mut deck);
        // Each step has its own numbers, so that its retries do not change the later steps.
        drill.random = Random::new(order.next_u64());
        println!("step {number}: {name}");
        record.steps.push(name);
        let start = Instant::now();
        step(&mut drill);
        drill.provision();
        drill.check();
        drill.check_neighbor();
        drill.check_next_failure(number == steps);
        println!("step {number}: {name} passed in {:.1?}", start.elapsed());
    }
    drill.clients.verify_all(&drill.sites[drill.primary].clients(&[]), &drill.database);
}

/// Two clusters with DR replication, their clients, the database of the credentials, and a KMS.
struct Drill {
    clients: Clients,
    sites: [Site; 2],
    slips: Slips,
    /// Index of the primary in `sites`.
    primary: usize,
    /// The last backup that each site has saved as the primary.
    backups: [Option<Backup>; 2],
    database: postgresql::Server,
    kms: Kms,
    random: Random,
    /// How the permanent mounts must answer on each active node.
    answers: Answers,
    is_long: bool,
}

impl Drill {
    fn start(seed: u64, program: &Path, logs: &Path, is_long: bool) -> Self {
        let form = FORMS[seed as usize % FORMS.len()];
        println!("form of the transit seals: {form:?}");
        let kms = Kms::start(form);

        let mut random = Random::new(!seed);
        let database = postgresql::Server::start().unwrap();
        let west = Site::west(program, logs, &mut random);
        let mut east = Site::east(program, logs, &mut random, &database);
        clients::prepare(&west, &database);
        roles::link(&west, &mut east);
        let clients = Clients::start(west.clients(&[]), seed);
        let sites = [west, east];
        let (primary, answers) = (WEST, Answers::of(&sites[WEST]));
        let slips = Slips::default();
        let mut drill = Self {
            clients,
            sites,
            slips,
            primary,
            backups: [None, None],
            database,
            kms,
            random,
            answers,
            is_long,
        };
        drill.provision();
        drill.check();
        drill.check_neighbor();
        drill
    }

    /// Returns the next step. All steps of the deck run before one of them is repeated.
    fn draw(&self, random: &mut Random, deck: &mut Vec<Step>) -> Step {
        if self.is_upgrading() {
            let name = random.choose(&STEPS_BEFORE_UPGRADE).unwrap();
            let step = *STEPS.iter().find(|step| step.0 == *name).unwrap();
            return if random.percent(50) { step } else { ("upgrade", Self::upgrade) };
        }
        if deck.is_empty() {
            let has_mounts = self.sites[WEST].nodes[0].disk.is_some();
            let steps = STEPS.iter().chain(LONG_STEPS.iter().filter(|_| self.is_long));
            deck.extend(steps.filter(|(name, _)| {
                is_wanted("DRILL_ONLY", name) && (has_mounts || !STEPS_WITH_MOUNTS.contains(name))
            }));
            assert!(!deck.is_empty(), "DRILL_ONLY names no step that can run here");
        }
        deck.swap_remove(random.below(deck.len()))
    }

    /// Reports whether a node may still run the earlier release.
    fn is_upgrading(&self) -> bool {
        self.sites.iter().any(|site| site.needs_upgrade() || site.is_mixed)
    }

    const fn secondary(&self) -> usize {
        1 - self.primary
    }

    /// Returns the index of a random site. The site with three nodes is the more likely one.
    fn any_site(&mut self) -> usize {
        let site = if self.random.percent(70) { WEST } else { EAST };
        let role = if site == self.primary { "primary" } else { "secondary" };
        println!("  on {}, the {role}", self.sites[site].name);
        site
    }

    /// Returns the index of the active node or, as often, of a standby.
    fn any_node(&mut self, site: usize) -> usize {
        let site = &self.sites[site];
        let (active, distance) = (site.active(), *self.random.choose(&[0, 0, 1, 2]).unwrap());
        let node = (active + distance) % site.nodes.len();
        println!(
            "  node {}, {}",
            site.nodes[node].id,
            if node == active { "active" } else { "standby" }
        );
        node
    }

    /// Sends the clients to the present nodes of the primary.
    fn direct_clients(&self) {
        self.clients.direct(self.sites[self.primary].clients(&[]));
    }
}

/// The seed and the steps so far. After a failure, it prints them and keeps the logs.
struct Record {
    seed: u64,
    steps: Vec<&'static str>,
    /// The folder into which each node copies its log when it is dropped.
    folder: PathBuf,
}

impl Record {
    fn new(seed: u64) -> Self {
        println!("seed {seed}");
        let name = format!("drill-{seed}-{}", std::process::id());
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&folder).unwrap();
        Self { seed, steps: Vec::new(), folder }
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        if thread::panicking() {
            let (seed, count, steps) = (self.seed, self.steps.len(), self.steps.join(", "));
            eprintln!("the drill has failed after these steps: {steps}");
            let given = |name| Some(format!(" {name}={}", env::var(name).ok()?));
            let others =
                ["DRILL_ONLY", "DRILL_SLIPS", "DRILL_VICTIMS", "STRONGROOM_OLD_BIN"].map(given);
            let others: String = others.into_iter().flatten().collect();
            eprintln!("repeat it with DRILL_SEED={seed} DRILL_STEPS={count}{others}");
            eprintln!("the logs of the nodes are in {}", self.folder.display());
        } else {
            fs::remove_dir_all(&self.folder).unwrap();
        }
    }
}

/// Repeats an attempt until it succeeds. After [`TIMEOUT`], the test fails with the last error.
#[track_caller]
fn until<T>(attempt: impl FnMut() -> Result<T, String>) -> T {
    match within(TIMEOUT, attempt) {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

/// Repeats an attempt until it succeeds. Returns the last error after the time limit.
#[track_caller]
fn within<T>(limit: Duration, mut attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    let (start, mut cause) = (Instant::now(), String::new());
    let value = loop {
        match attempt() {
            Ok(value) => break value,
            Err(error) if start.elapsed() < limit => cause = error.replace('\n', " "),
            Err(error) => return Err(format!("after {limit:?}: {error}")),
        }
        thread::sleep((start.elapsed() / 5).clamp(PAUSE_MIN, PAUSE_MAX));
    };
    if start.elapsed() > LONG_WAIT {
        println!("  waited {:.0?} at {}: {cause:.300}", start.elapsed(), Location::caller());
    }
    Ok(value)
}

/// Runs an action for all items at the same time.
fn in_parallel<T: Sync>(items: &[T], action: impl Fn(&T) + Sync) {
    let action = &action;
    thread::scope(|scope| {
        for item in items {
            scope.spawn(move || action(item));
        }
    });
}

/// Replaces a file atomically, as an agent does. Only the owner can read the new file.
fn replace_file(path: &Path, content: &str) {
    let file = NamedTempFile::new_in(path.parent().unwrap()).unwrap();
    fs::write(&file, content).unwrap();
    file.persist(path).unwrap();
}

/// Returns an error with this text unless the condition holds.
fn require(condition: bool, error: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(error()) }
}
