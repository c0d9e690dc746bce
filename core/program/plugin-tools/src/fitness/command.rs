//! Builds the shell command that would decide a verdict: the author's command with the missing flags.
//!
//! A value that only the author knows is a shell variable such as `"${KILL_COMMAND:?}"`, so the shell
//! rejects the command until that variable is set.

use std::{env, path::Path};

use conformance::{CaseOutcome, Class};

use super::{Run, Use};
use crate::{
    cluster::one_server, restart::Restart, subject::Target, test_command::shell_word,
    test_options::TestOptions,
};

/// The command with which the author has started a run.
pub(crate) struct Invocation<'a> {
    pub(crate) target: &'a Target,
    pub(crate) options: &'a TestOptions,
}

/// The words of a shell command.
struct Words(Vec<String>);

/// Returns the lines that tell the author how to decide a use. Each begins with a line break.
pub(super) fn advice(run: &Run<'_>, wanted: Use) -> String {
    let TestOptions { address_setting, start_command, .. } = run.invocation.options;
    let mut text = format!("\n  To decide, run: {}", deciding_command(run, wanted));

    let server = run.report.cases.iter().find(|case| case.id == one_server::CASE.id);
    if let Some(CaseOutcome::Skip(reason)) = server.map(|case| &case.outcome)
        && reason != one_server::TOO_QUICK
    {
        text += "\n  First change the storage or -config, as the line of R01 says.";
    }

    // The grants of a component show whether it has a service.
    let is_assumed = run.facts.has_service && run.report.subject.loader != "wasm";
    if is_assumed && address_setting.is_none() && start_command.is_none() {
        text += "\n  If the provider uses no service, replace the flags for it with -no-service.";
    }
    text
}

fn deciding_command(run: &Run<'_>, wanted: Use) -> String {
    let Invocation { target, options } = run.invocation;
    let has_service = run.facts.has_service;
    let is_cluster = options.cluster || wanted == Use::Cluster;
    let mut words = Words::of_program();

    // Some cases read the configuration again, which is impossible with a pipe.
    let is_readable = Restart::of(target).is_possible;
    match &target.config {
        Some(path) if is_readable => words.value("config", Some(path.display())),
        Some(_) => words.variable("config"),
        None if is_cluster && !run.is_clustered() => words.variable("config"),
        None => (),
    }

    let class = if run.report.class == Class::Soak { Class::Soak } else { Class::Full };
    words.value("class", Some(class));
    words.value("seed", options.seed);
    words.value("ttl", options.ttl.map(|ttl| format!("{}s", ttl.as_secs())));
    for (id, reason) in &options.exceptions {
        words.value("except", Some(format!("{id}={reason}")));
    }

    words.switch("no-service", options.no_service);
    match &options.address_setting {
        None if has_service => words.variable("address-setting"),
        name => words.value("address-setting", name.as_ref()),
    }
    words.value("password-setting", options.password_setting.as_ref());
    words.value("max-connections", options.connections_max);

    words.command("stop-command", options.stop_command.as_deref(), false);
    words.command("kill-command", options.kill_command.as_deref(), has_service);
    words.command("start-command", options.start_command.as_deref(), has_service);
    if options.has_fixed_key() {
        words.value("rotate-command", options.rotate_command.as_ref());
    } else {
        let is_needed = has_service && run.has_tested("seal");
        words.command("rotate-command", options.rotate_command.as_deref(), is_needed);
    }
    words.command("disable-command", options.disable_command.as_deref(), false);
    words.command("enable-command", options.enable_command.as_deref(), false);

    words.value("blobs", options.blobs.as_deref().map(Path::display));
    words.switch("cluster", is_cluster);
    for (flag, value) in &options.output_flags {
        words.value(flag, Some(value));
    }

    words.0.push(shell_word(Path::new(&target.name)));
    words.0.join(" ")
}

impl Words {
    /// Returns the words before the flags. A custom binary has its own name.
    fn of_program() -> Self {
        let program = env::args_os().next().unwrap_or_else(|| "strongroom".into());
        let selects = env::var_os("CONFORMANCE_ONLY").is_some_and(|cases| !cases.is_empty());
        let reset = if selects { "CONFORMANCE_ONLY= " } else { "" };
        Self(vec![format!("{reset}{} plugin test", shell_word(Path::new(&program)))])
    }

    fn switch(&mut self, flag: &str, is_set: bool) {
        self.0.extend(is_set.then(|| format!("-{flag}")));
    }

    fn value(&mut self, flag: &str, value: Option<impl ToString>) {
        let word = value.map(|value| shell_word(Path::new(&value.to_string())));
        self.0.extend(word.map(|word| format!("-{flag}={word}")));
    }

    fn variable(&mut self, flag: &str) {
        let name = flag.to_uppercase().replace('-', "_");
        self.0.push(format!("-{flag}=\"${{{name}:?}}\""));
    }

    /// Adds a flag with a shell command. Repeats only the path of a script, because any other
    /// command may contain a password, and authors publish their reports.
    fn command(&mut self, flag: &str, line: Option<&str>, is_needed: bool) {
        match line {
            Some(script) if Path::new(script).is_file() => self.value(flag, line),
            None if !is_needed => (),
            _ => self.variable(flag),
        }
    }
}
