//! Completion scripts for bash, zsh and fish, made from the list of commands.
//!
//! The templates in `completion/` find the command or group that the user has typed. This module
//! replaces `@NAMES@` with all their names, and `@CASES@` with the words that may follow each name.
//! For mounts, paths and policies, the scripts call [`names`].

pub(crate) mod names;
mod words;

use terminal::{Command, Flag, FlagType, show::text::shell_word};

use crate::commands;

/// Returns the completion script for bash.
pub(crate) fn bash() -> String {
    let mut cases = Vec::new();
    for group in groups() {
        let words: Vec<&str> = members(group).map(|(word, _)| word).collect();
        cases.push(format!(
            "    {}) members={} ;;",
            shell_word(group),
            shell_word(&words.join(" "))
        ));
    }

    for command in commands::all() {
        let words = flags(command).map(|(name, flag)| match flag.kind {
            FlagType::Bool => format!("-{name}"),
            _ => format!("-{name}="),
        });
        let words = words.collect::<Vec<_>>().join(" ");
        cases.push(format!("    {}) flags={} ;;", shell_word(command.name), shell_word(&words)));
    }

    fill(include_str!("completion/template.bash"), "|", &cases)
}

/// Returns the completion script for zsh.
pub(crate) fn zsh() -> String {
    let mut cases = Vec::new();
    for group in groups() {
        let words = members(group).map(|(word, summary)| format!("{word}:{summary}"));
        cases.push(zsh_case(group, "members", words));
    }

    for command in commands::all() {
        let words = flags(command).map(|(name, flag)| zsh_flag(name, flag));
        cases.push(zsh_case(command.name, "flags", words));
    }

    fill(include_str!("completion/template.zsh"), "|", &cases)
}

/// Returns the branch that assigns the words after a command or group to a variable.
fn zsh_case(name: &str, variable: &str, words: impl Iterator<Item = String>) -> String {
    let lines: String = words.map(|word| format!("      {}\n", shell_word(&word))).collect();
    format!("    {}) {variable}=(\n{lines}    ) ;;", shell_word(name))
}

/// Describes one name of a flag in the syntax of zsh.
fn zsh_flag(name: &str, flag: &Flag) -> String {
    let help = summary(flag).replace('\\', r"\\").replace(']', r"\]");
    match flag.kind {
        FlagType::Bool => format!("-{name}[{help}]"),
        FlagType::Text => format!("-{name}=[{help}]:text:_files"),
        FlagType::Number | FlagType::Ttl => format!("-{name}=[{help}]:value: "),
        FlagType::List | FlagType::Pairs => format!("*-{name}=[{help}]:text:_files"),
    }
}

/// Returns the completion script for fish.
pub(crate) fn fish() -> String {
    let mut cases = Vec::new();
    for group in groups() {
        for (word, help) in members(group) {
            cases.push(fish_case(group, &format!("-f -a {word}"), help));
        }
    }

    for command in commands::all() {
        for (name, flag) in flags(command) {
            let value = if flag.kind == FlagType::Bool { "" } else { " -r" };
            cases.push(fish_case(command.name, &format!("-o {name}{value}"), summary(flag)));
        }
    }

    fill(include_str!("completion/template.fish"), " ", &cases)
}

/// Returns the line that offers one word after a command or group.
fn fish_case(name: &str, options: &str, help: &str) -> String {
    let help = shell_word(help);
    format!("complete -c strongroom -n \"__strongroom_is '{name}'\" {options} -d {help}")
}

/// Fills a template. `separator` stands between the names.
fn fill(template: &str, separator: &str, cases: &[String]) -> String {
    let names: Vec<String> = entries().map(|(name, _)| shell_word(name)).collect();
    template.replace("@NAMES@", &names.join(separator)).replace("@CASES@", &cases.join("\n"))
}

/// Returns the names and summaries of all groups and commands.
pub(crate) fn entries() -> impl Iterator<Item = (&'static str, &'static str)> {
    let groups = commands::GROUPS.iter().map(|group| (group.name, group.summary));
    groups.chain(commands::all().map(|command| (command.name, command.summary)))
}

/// Returns the names of all groups. The empty name stands for the top level.
fn groups() -> impl Iterator<Item = &'static str> {
    std::iter::once("").chain(commands::GROUPS.iter().map(|group| group.name))
}

/// Returns the last word and the summary of each direct member of a group.
fn members(group: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    entries().filter_map(move |(name, summary)| {
        let (parent, word) = name.rsplit_once(' ').unwrap_or(("", name));
        (parent == group).then_some((word, summary))
    })
}

/// Returns the flags of a command, once for each of their names.
fn flags(command: &Command) -> impl Iterator<Item = (&'static str, &'static Flag)> {
    command.all_flags().flatten().flat_map(|flag| flag.names().map(move |name| (name, flag)))
}

/// Returns the first sentence of a flag's help text.
fn summary(flag: &Flag) -> &'static str {
    flag.help.split(". ").next().unwrap_or_default().trim_end_matches('.')
}
