//! Tests of the questions, on a pseudo-terminal with 80 columns and without colours.

use std::{
    fs::{self, File},
    io::Write,
    net::TcpListener,
    process::Stdio,
};

use serde_json::json;

use super::machine::{Cluster, Machine, eventually, text};
use crate::support::{KillOnDrop, binary};

pub(super) const ENTER: &str = "\r";
const DOWN: &str = "\u{1b}[B\r";
pub(super) const CTRL_C: &str = "\u{3}";

/// The wizard in a terminal, which the program `script` provides.
pub(super) struct Terminal<'m> {
    machine: &'m Machine,
    script: KillOnDrop,
    /// Length of the output that earlier expectations have matched.
    seen: usize,
}

impl<'m> Terminal<'m> {
    /// Runs the wizard with `-dir`. `shell` comes before it in the shell command.
    pub(super) fn open(machine: &'m Machine, shell: &str) -> Self {
        let line =
            format!("stty cols 80 rows 40 -echo; {shell} \"$WIZARD\" operator setup -dir=node");
        let mut script = machine.command("script".as_ref());
        script.args(["--quiet", "--return", "--flush", "--command", &line, "/dev/null"]);
        script.envs([("TERM", "xterm"), ("LANG", "C.UTF-8"), ("NO_COLOR", "1")]);
        script.env("WIZARD", binary()).stdin(Stdio::piped());
        script.stdout(File::create(machine.home().join("screen")).unwrap());
        Self { machine, script: KillOnDrop(script.spawn().unwrap()), seen: 0 }
    }

    fn output(&self) -> String {
        text(&fs::read(self.machine.home().join("screen")).unwrap())
    }

    /// Waits for a text, and then types.
    pub(super) fn answer(&mut self, expected: &str, keys: &str) {
        let found = eventually(expected, || {
            let found = self.output().get(self.seen..)?.find(expected);
            let has_ended = self.script.0.try_wait().unwrap().is_some();
            assert!(
                !has_ended || self.output().contains(expected),
                "{expected}: {}",
                self.output()
            );
            found
        });
        self.seen += found + expected.len();
        if !keys.is_empty() {
            self.script.0.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
        }
    }

    /// Waits for the end of the wizard. Returns its lines without the control sequences.
    pub(super) fn end(mut self, code: i32) -> Vec<String> {
        let status = eventually("the end", || self.script.0.try_wait().unwrap());
        let output = self.output();
        assert_eq!(status.code(), Some(code), "{output}");
        assert!(output.rfind("\u{1b}[?25h") >= output.rfind("\u{1b}[?25l"), "the cursor is hidden");
        let mut parts = output.split("\u{1b}[");
        let mut plain = parts.next().unwrap().to_owned();
        for part in parts {
            let end = part.find(|letter: char| letter.is_ascii_alphabetic()).unwrap();
            assert!(!part[end..].starts_with('m'), "a colour in {part:?}");
            plain.push_str(&part[end + 1..]);
        }
        let lines: Vec<_> = plain.split(['\r', '\n']).map(str::to_owned).collect();
        // A credential or a command stays in one line, so that it can be copied. The terminal wraps
        // the mask of a credential.
        let may_wrap = |line: &str| ["-join=", "▪▪", " unset "].iter().any(|it| line.contains(it));
        for line in lines.iter().filter(|line| !may_wrap(line)) {
            assert!(line.chars().count() <= 80, "{line}");
        }
        lines
    }
}

impl Drop for Terminal<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the terminal:\n{}", self.output());
        }
    }
}

pub(super) fn values<'l>(lines: &'l [String], label: &str) -> Vec<&'l str> {
    let labelled = lines.iter().filter(|line| line.contains(label));
    labelled.map(|line| line.rsplit(' ').next().unwrap()).collect()
}

#[test]
fn a_person_sets_up_a_pair_by_answering_questions() {
    let first = Machine::new();
    let mut terminal = Terminal::open(&first, "exec");
    terminal.answer("What is this machine?", ENTER);
    terminal.answer("How many machines", DOWN);
    terminal.answer("Two nodes alone cannot tell", "");
    terminal.answer("With a manual takeover", ENTER);
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    terminal.answer("do clients use to reach", &format!("{}\r", taken.local_addr().unwrap()));
    terminal.answer("Another process uses", "");
    terminal.answer("do clients use to reach", &format!("{}\r", first.address));
    terminal.answer("do the other nodes use", ENTER);
    terminal.answer("the name of this node", "anna\r");
    terminal.answer("Which seal protects", ENTER);
    for question in ["unseal each other?", "TLS certificate come from", "Which other names"] {
        terminal.answer(question, ENTER);
    }
    terminal.answer("How many key shares", "3\r");
    terminal.answer("the key threshold", ENTER);
    terminal.answer("Enable the audit log?", ENTER);
    terminal.answer("Save a snapshot every day?", ENTER);
    terminal.answer("3, of which 2 are needed", "");
    terminal.answer("Set up this node now?", ENTER);
    terminal.answer("Have you stored", ENTER);
    terminal.answer("The answer must be yes or no", "");
    terminal.answer("Have you stored", "no\r");
    let unconfirmed = terminal.end(130);

    let mut terminal = Terminal::open(&first, "exec");
    terminal.answer("Have you stored", "Yes\r");
    terminal.answer("third machine with -witness", "");
    let lines = terminal.end(0);
    let keys = values(&lines, "Unseal Key");
    assert_eq!((keys.len(), &keys), (3, &values(&unconfirmed, "Unseal Key")));

    // The terminal of the first node is gone now, and its server still runs.
    let second = Machine::new();
    let credential = values(&lines, "-join=")[0].trim_start_matches("-join=");

    let cluster =
        Cluster { first, keys: json!({ "root_token": values(&lines, "Root Token:")[0] }) };
    cluster.hurry();
    join(&second, credential, &keys);
    cluster.write_secret();
    cluster.expect_secret(&second);
    assert_eq!(cluster.voters(), 2);
    let configuration = fs::read_to_string(second.dir.join("strongroom.hcl")).unwrap();
    assert!(!configuration.contains("unseal_from_peers"), "{configuration}");
    let log = fs::read_to_string(cluster.first.dir.join("audit.log")).unwrap();
    assert!(log.contains("cubbyhole/app"), "{log}");
    // A standby forwards requests until it has loaded its state, which opens its audit devices.
    eventually("the standby's audit log", || fs::metadata(second.dir.join("audit.log")).ok());
    cluster.run(&second, &["read", "sys/storage/raft/snapshot-auto/config/daily"]);
}

fn join(machine: &Machine, credential: &str, keys: &[&str]) {
    let mut terminal = Terminal::open(machine, "exec");
    terminal.answer("What is this machine?", DOWN);
    terminal.answer("Paste the join token", &format!("{}\r", &credential[..30]));
    terminal.answer("incomplete", "");
    terminal.answer("Paste the join token", &format!("{credential}\r"));
    terminal.answer("do clients use to reach", &format!("{}\r", machine.address));
    for question in ["do the other nodes use", "the name of this node", "Set up this node now?"] {
        terminal.answer(question, ENTER);
    }
    terminal.answer("Unseal key 1 of 2", "nonsense\r");
    terminal.answer("annot unseal the node", "");
    terminal.answer("Unseal key 1 of 2", &format!("{}\r", keys[2]));
    terminal.answer("Unseal key 2 of 2", &format!("{}\r", keys[0]));
    terminal.answer("Two nodes alone survive no failure", "");
    let screen = terminal.end(0).concat();
    assert!(!screen.contains(keys[0]) && !screen.contains(credential), "{screen}");
}

#[test]
fn ctrl_c_and_closed_input_change_nothing() {
    let machine = Machine::new();
    let mut terminal = Terminal::open(&machine, "exec");
    terminal.answer("What is this machine?", ENTER);
    terminal.answer("How many machines", CTRL_C);
    terminal.answer("Nothing was changed.", "");
    terminal.end(130);

    let mut terminal = Terminal::open(&machine, "exec </dev/null");
    terminal.answer("There is no terminal for the questions", "");
    drop(terminal);

    // The terminal disappears during a question. The wizard ignores the hangup, as under nohup.
    let shell = "trap '' HUP; run() { \"$@\"; echo $? > code; }; run";
    let mut terminal = Terminal::open(&machine, shell);
    terminal.answer("What is this machine?", "");
    drop(terminal);
    let read = || fs::read_to_string(machine.home().join("code")).ok().filter(|it| !it.is_empty());
    assert_eq!(eventually("the end of the wizard", read), "1\n");
    assert!(!machine.dir.exists());
}
