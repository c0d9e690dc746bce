//! Tests of the command line: exit codes and output.
//!
//! The expected texts come from transcripts of OpenBao's command line. They must appear in the
//! given order; an empty list means no output. `{home}` stands for a temporary folder and `{url}`
//! for the server. `␣` is a space within an argument.

mod administration;
mod configuration;
mod dev_cluster;
mod dev_plugins;
mod generic;
mod hints;
mod key_holders;
mod kv;
mod kv_files;
mod kv_interrupted;
mod kv_spellings;
mod large_input;
mod operator;
mod pasted;
mod pki;
mod policy_explain;
mod policy_settings;
mod progress;
mod proxy;
mod raft;
mod revocation;
mod revoke_entity;
mod revoke_moved_alias;
mod run;
mod run_watch;
mod server;
mod token_helper;
mod transit;
mod unusual;
mod vault_flags;

use std::{
    io::Write,
    process::{Child, Command, Output, Stdio},
};

use tempfile::TempDir;

use crate::support::binary;

/// A command line and its expected result.
struct Case {
    /// Arguments of `strongroom`. A leading `NAME=value` sets an environment variable.
    line: &'static str,
    stdin: &'static str,
    code: i32,
    out: &'static [&'static str],
    err: &'static [&'static str],
}

/// Returns a CLI test case that succeeds and prints these texts.
const fn ok(line: &'static str, out: &'static [&'static str]) -> Case {
    Case { line, stdin: "", code: 0, out, err: &[] }
}

/// Returns a CLI test case that fails and prints these texts to standard error.
const fn fails(code: i32, line: &'static str, err: &'static [&'static str]) -> Case {
    Case { line, stdin: "", code, out: &[], err }
}

impl Case {
    const fn stdin(mut self, text: &'static str) -> Self {
        self.stdin = text;
        self
    }

    const fn out(mut self, fragments: &'static [&'static str]) -> Self {
        self.out = fragments;
        self
    }

    const fn err(mut self, fragments: &'static [&'static str]) -> Self {
        self.err = fragments;
        self
    }
}

/// Environment of the commands: home folder, server and token.
struct Terminal {
    home: TempDir,
    url: String,
    token: String,
}

impl Terminal {
    fn new(url: &str, token: &str) -> Self {
        Self { home: TempDir::new().unwrap(), url: url.to_owned(), token: token.to_owned() }
    }

    /// Writes a file in the home folder, which is also the working folder of the commands.
    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.home.path().join(name), content).unwrap();
    }

    /// Starts a command line, with pipes for its input and output.
    fn start(&self, line: &str) -> Child {
        let line = self.expand(line);
        let words = line.split_whitespace();
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", self.home.path()).current_dir(self.home.path());
        command.env("STRONGROOM_ADDR", &self.url).env("STRONGROOM_MAX_RETRIES", "0");
        command.env("STRONGROOM_TOKEN", &self.token);
        let is_variable = |word: &&str| {
            let name = word.split_once('=').map_or("", |(name, _)| name);
            !name.is_empty() && name.chars().all(|c| c.is_ascii_uppercase() || c == '_')
        };
        for (name, value) in words.clone().take_while(is_variable).filter_map(|w| w.split_once('='))
        {
            command.env(name, value);
        }
        command.args(words.skip_while(is_variable).map(|word| word.replace('␣', " ")));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    }

    /// Runs a command line and waits for its end.
    fn run(&self, line: &str, stdin: &str) -> Output {
        let mut child = self.start(line);
        // Commands that read no input may have ended already.
        let _ = child.stdin.take().unwrap().write_all(stdin.as_bytes());
        child.wait_with_output().unwrap()
    }

    /// Runs a command line that must succeed, and returns its output.
    fn output(&self, line: &str) -> String {
        let output = self.run(line, "");
        assert!(output.status.success(), "{line}\n{}", describe(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs CLI test cases in order and checks their results.
    fn check(&self, cases: &[Case]) {
        for case in cases {
            let output = self.run(case.line, case.stdin);
            let code = output.status.code();
            assert_eq!(code, Some(case.code), "{}\n{}", case.line, describe(&output));
            for (what, text, fragments) in
                [("stdout", &output.stdout, case.out), ("stderr", &output.stderr, case.err)]
            {
                let mismatch = self.mismatch(&String::from_utf8_lossy(text), fragments);
                assert!(
                    mismatch.is_none(),
                    "{}\n{what}: {}\n{}",
                    case.line,
                    mismatch.unwrap_or_default(),
                    describe(&output)
                );
            }
        }
    }

    /// Checks that a text contains these fragments in this order. Returns the problem, if there
    /// is one.
    fn mismatch(&self, text: &str, fragments: &[&str]) -> Option<String> {
        if fragments.is_empty() && !text.is_empty() {
            return Some("unexpected output".to_owned());
        }
        let mut rest = text;
        for fragment in fragments {
            let fragment = self.expand(fragment);
            match rest.split_once(&fragment) {
                Some((_, behind)) => rest = behind,
                None => return Some(format!("{fragment:?} is missing, or not in its place")),
            }
        }
        None
    }

    fn expand(&self, text: &str) -> String {
        text.replace("{home}", &self.home.path().display().to_string()).replace("{url}", &self.url)
    }
}

fn describe(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    format!(
        "{}\n--- stdout\n{}\n--- stderr\n{}",
        output.status,
        text(&output.stdout),
        text(&output.stderr)
    )
}
