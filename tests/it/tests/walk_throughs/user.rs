//! A reader of the page, who runs its commands in terminals, pastes keys and checks the results.

use std::{
    collections::BTreeMap,
    io::{Read, Write},
    process::Stdio,
};

use serde_json::Value;
use testkit::poll::eventually as wait_for;

use super::machines::{CLIENT, Machines, NODES};
use crate::page::Step;

const CREDENTIAL_PREFIX: &str = "srpeer1_";

/// What the reader has noted so far.
pub(super) struct User<'m> {
    machines: &'m Machines,
    /// The commands that have set variables in the shell of each machine.
    variables: BTreeMap<&'static str, String>,
    /// Unseal keys or emergency keys. The next one to enter is the first.
    keys: Vec<String>,
    pub(super) root_token: String,
    /// The password of the first administrator.
    pub(super) password: String,
    /// The join token that a command has printed last.
    credential: String,
    /// The node that the last command "on the active node" has stopped.
    killed: Option<&'static str>,
}

impl<'m> User<'m> {
    pub(super) fn new(machines: &'m Machines) -> Self {
        Self {
            machines,
            variables: BTreeMap::new(),
            keys: Vec::new(),
            root_token: String::new(),
            password: String::new(),
            credential: String::new(),
            killed: None,
        }
    }

    /// Runs a command that no page has, in the shell of a machine.
    pub(super) fn run(&self, machine: &str, command: &str) -> Result<String, String> {
        let variables = self.variables.get(machine).map_or("", String::as_str);
        self.machines.run(machine, &format!("{variables}{command}"))
    }

    /// Runs a command on the machines that the page names, and checks its result.
    pub(super) fn follow(&mut self, step: &Step) {
        for machine in self.machines_at(&step.place) {
            let command = self.complete(machine, &step.command);
            if ["export ", "unset ", "SEAL="].iter().any(|start| command.starts_with(start)) {
                self.variables.entry(machine).or_default().push_str(&format!("{command}\n"));
            } else if let Some(name) = assigned(&command) {
                let declaration = self.run(machine, &format!("{command}\ndeclare -p {name}"));
                self.variables.entry(machine).or_default().push_str(&declaration.unwrap());
            } else if command == "systemctl reboot" {
                self.reboot(machine, &command);
            } else if !command.starts_with("apt-get ") || self.machines.is_container(machine) {
                let (code, screen) = self.run_in_terminal(machine, &command);
                println!("{machine}# {command}\n{screen}");
                self.check(step, code, &screen);
                self.take_notes(&screen);
            }
        }
    }

    fn machines_at(&mut self, place: &str) -> Vec<&'static str> {
        let nodes = NODES.map(|(name, _)| name);
        match place {
            "each machine" => [&nodes[..], &[CLIENT]].concat(),
            "each node" => nodes.to_vec(),
            "" | "the client" | CLIENT => vec![CLIENT],
            "the active node" => vec![*self.killed.insert(self.active_node())],
            "the killed node" => vec![self.killed.unwrap()],
            "the surviving node" => vec![other_of_pair(self.killed.unwrap())],
            _ => vec![nodes.into_iter().find(|name| *name == place).expect(place)],
        }
    }

    /// Asks the nodes which of them is active. An election can have replaced the first node.
    fn active_node(&self) -> &'static str {
        let is_active = |name: &&str| {
            let status = self.run(name, "strongroom status -format=json").unwrap_or_default();
            serde_json::from_str::<Value>(&status).is_ok_and(|status| status["is_self"] == true)
        };
        wait_for("an active node", || NODES.map(|(name, _)| name).into_iter().find(is_active))
    }

    /// Replaces the placeholders in a command.
    fn complete(&self, machine: &str, command: &str) -> String {
        let mut command = command.replace("ADDRESS", address(machine));
        if command.contains("STANDBY") {
            command = command.replace("STANDBY", address(other_of_pair(self.active_node())));
        }
        if command.ends_with("operator connectivity") {
            // The default is too short for a heavily loaded machine.
            command.push_str(" -wait=2m");
        }
        command.replace("JOIN_TOKEN", &self.credential)
    }

    fn reboot(&self, machine: &str, command: &str) {
        // A shutdown suspends all processes. `nsenter` then suspends itself and does not reap its
        // child, which keeps the container alive. So this watches the container from outside.
        let pid = || self.machines.run("switch", &format!("grep . /run/machines/{machine}.nspawn"));
        let before = pid().unwrap();
        // The restart can end the command before it reports its success.
        drop(self.machines.run(machine, command));
        wait_for("the restart", || pid().ok().filter(|now| *now != before));
        self.machines.run(machine, "true").unwrap();
    }

    /// Runs a command in a terminal with 80 columns, and answers its questions. Returns its exit code
    /// and its output.
    fn run_in_terminal(&mut self, machine: &str, command: &str) -> (Option<i32>, String) {
        let variables = self.variables.get(machine).map_or("", String::as_str);
        let text = format!("stty cols 80 rows 24\n{variables}{command}").replace('\'', r"'\''");
        let script = format!("exec script --quiet --return --command '{text}' /dev/null 2>&1");
        let mut command = self.machines.command(machine, &script);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (mut keyboard, mut output) =
            (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let (mut screen, mut answered, mut buffer) = (Vec::new(), BTreeMap::new(), [0; 4096]);
        while let length @ 1.. = output.read(&mut buffer).unwrap() {
            screen.extend_from_slice(&buffer[..length]);
            if let Some(answer) = self.answer(&String::from_utf8_lossy(&screen), &mut answered) {
                keyboard.write_all(format!("{answer}\r").as_bytes()).unwrap();
            }
        }
        (child.wait().unwrap().code(), visible(&screen))
    }

    /// Returns the answer to a new question on the screen. `answered` counts the earlier answers.
    fn answer(&mut self, screen: &str, answered: &mut BTreeMap<&str, usize>) -> Option<String> {
        let (token, yes) = ("Token (will be hidden)", "Type \"yes\"");
        let keys = ["Key (will be hidden)", "of 3 (will be hidden)"];
        let passwords = ["Password (will be hidden)", "Enter the password"];
        // The wizard draws its question again after each letter.
        let redrawn = ["key 1 of 3\r", "key 2 of 3\r", "key 3 of 3\r", passwords[1]];
        let asked = |question: &str| {
            let count = screen.matches(question).count();
            if redrawn.contains(&question) { count.min(1) } else { count }
        };
        let mut questions = [token, yes].into_iter().chain(keys).chain(redrawn).chain(passwords);
        let question = questions.find(|it| asked(it) > answered.get(it).copied().unwrap_or(0))?;
        *answered.entry(question).or_default() += 1;
        if question == token {
            return Some(self.root_token.clone());
        }
        if passwords.contains(&question) {
            return Some(self.password.clone());
        }
        if question == yes {
            return Some("yes".to_owned());
        }
        assert!(!self.keys.is_empty(), "no command has printed unseal keys:\n{screen}");
        self.keys.rotate_left(1);
        self.keys.last().cloned()
    }

    /// Compares the result of a command with its comment in the page.
    fn check(&self, step: &Step, code: Option<i32>, screen: &str) {
        let context = format!("on {}: {}\n{screen}", step.place, step.command);
        if step.comment == "fails, and names the killed node" {
            assert_eq!(code, Some(2), "{context}");
            // The table lists all nodes, and the problems follow it.
            let problems = screen.split_once("\n\n").map_or("", |(_, rest)| rest);
            let node_id = format!("node-{}", address(self.killed.unwrap()).replace('.', "-"));
            assert!(problems.contains(&node_id), "{context}");
            return;
        }
        assert_eq!(code, Some(0), "{context}");
        if let Some(want) = step.comment.strip_prefix("ends with: ") {
            assert_eq!(screen.trim_end().lines().last(), Some(want), "{context}");
        }
        if let Some(want) = step.comment.strip_prefix("prints: ") {
            assert!(screen.contains(want), "{context}");
        }
    }

    /// Notes the keys, the root token and the join token that a command has printed.
    fn take_notes(&mut self, screen: &str) {
        for (label, value) in screen.lines().filter_map(|line| line.split_once(": ")) {
            let is_key = label.contains("Unseal Key ") || label.contains("Emergency Key ");
            if is_key && !label.contains("hidden") {
                self.keys.push(value.to_owned());
            } else if label == "Initial Root Token" {
                value.clone_into(&mut self.root_token);
            }
        }
        if let Some(start) = screen.rfind(CREDENTIAL_PREFIX) {
            screen[start..].split_whitespace().next().unwrap().clone_into(&mut self.credential);
        }
    }
}

/// Returns the variable to which a command assigns the output of another one.
fn assigned(command: &str) -> Option<&str> {
    let (name, _) = command.split_once("=$(")?;
    Some(name).filter(|name| !name.contains(' '))
}

/// Returns the address of a node, and an empty text for the client.
fn address(machine: &str) -> &'static str {
    NODES.iter().find(|(name, _)| *name == machine).map_or("", |(_, address)| address)
}

/// Returns the text that remains on a terminal, without the earlier states of progress lines.
fn visible(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let lines = text.lines().filter_map(|line| line.trim_end().rsplit('\r').next());
    lines.map(|line| line.trim_start_matches("\x1b[2K")).collect::<Vec<_>>().join("\n")
}

fn other_of_pair(node: &str) -> &'static str {
    if node == "node-1" { "node-2" } else { "node-1" }
}
