//! Generates the manual's reference of the commands, and checks the manual against them.
//!
//! This module is compiled only for tests.

use terminal::{
    Command, Flag,
    globals::{DETAILED, FIELD, FORMAT, HTTP},
};
use testkit::manual::{check_generated, escape, user_pages};

use crate::{
    commands, help,
    run::{Lookup, find},
};

const START: &str = "# CLI reference

This page lists every command and flag. `strongroom COMMAND -h` prints the same text.
The [CLI guide](../start/command-line.md) explains addresses, tokens and how to pass values.
";

fn flags<'a>(all: impl IntoIterator<Item = &'a Flag>) -> String {
    let item = |(names, text): (String, String)| format!("- `{names}`: {}\n", escape(&text));
    let list: String = all.into_iter().map(help::describe_flag).map(item).collect();
    if list.is_empty() { list } else { format!("\n{list}") }
}

fn paragraphs(text: &str) -> String {
    text.split("\n\n").map(|paragraph| format!("\n{}\n", escape(paragraph))).collect()
}

fn section(command: &Command) -> String {
    let usage = format!("strongroom {} {}", command.name, command.usage);
    let mut text = format!("\n`{}`\n{}", usage.trim_end(), paragraphs(command.about));
    text += &flags(command.flags.iter().copied().flatten());
    let shared = command.globals.groups().iter().flat_map(|(heading, flags)| match *heading {
        "HTTP options" => vec!["the HTTP flags".to_owned()],
        _ => flags.iter().map(|flag| format!("`-{}`", flag.name)).collect(),
    });
    let shared: Vec<String> = shared.collect();
    if !shared.is_empty() {
        text += &format!("\n[Shared flags](#shared-flags): {}.\n", shared.join(", "));
    }
    let examples = command.examples.iter().map(|(what, line)| format!("# {what}\n{line}\n"));
    text + &format!("\n```sh needs=values\n{}```\n", examples.collect::<String>())
}

#[test]
fn the_reference_of_the_commands_is_current() {
    let groups = commands::GROUPS.iter().map(|group| (group.name, paragraphs(group.about)));
    let mut sections: Vec<_> =
        groups.chain(commands::all().map(|it| (it.name, section(it)))).collect();
    sections.sort_unstable();
    let mut page = format!("{START}\n## Shared flags\n\nHTTP flags:\n{}", flags(HTTP));
    page += &format!("\nOutput flags:\n{}", flags([FORMAT, FIELD, DETAILED].into_iter().flatten()));
    for (name, text) in sections {
        let level = if name.contains(' ') { "###" } else { "##" };
        page += &format!("\n{level} {name}\n{text}");
    }
    check_generated("reference/commands.md", &page);
}

/// Returns the text after `strongroom` if a shell command runs it, possibly through another command.
fn arguments(call: &str) -> Option<&str> {
    let (before, rest) = call.split_once("strongroom ")?;
    let is_prefix = |word: &str| matches!(word, "sudo" | "xargs") || word.contains(['=', '-']);
    // `sudo -u` names the user `strongroom` before the command.
    let rest = if before.ends_with("-u ") { rest.strip_prefix("strongroom ")? } else { rest };
    before.split_whitespace().all(is_prefix).then_some(rest)
}

/// Returns the first unknown command or flag in the text that follows `strongroom` in an example.
fn unknown_word(example: &str) -> Option<String> {
    // Every second part lies within quotes.
    let outside_quotes: String = example.split(['"', '\'']).step_by(2).collect();
    let words = outside_quotes.split(['|', ';', '&', '(', ')', '#']).next()?.split_whitespace();
    let words: Vec<_> = words.take_while(|word| *word != "--").map(str::to_owned).collect();
    let Lookup::Command(command, rest) = find(&words) else { return Some(words.join(" ")) };
    let is_wrapper = commands::WRAPPERS.contains(&command.name);
    let own = rest.iter().take_while(|word| !is_wrapper || word.starts_with('-'));
    let mut names = own.filter_map(|word| word.strip_prefix('-')?.split('=').next());
    let exists = |name: &str| command.all_flags().flatten().any(|flag| flag.is_named(name));
    names.find(|name| !matches!(*name, "" | "h") && !exists(name)).map(str::to_owned)
}

/// Also covers the examples that no test can run, such as those for a cloud.
#[test]
fn the_examples_of_the_manual_use_existing_commands_and_flags() {
    assert_eq!(unknown_word("kv get -feild=a b | cut -f1").as_deref(), Some("feild"));
    assert_eq!(unknown_word("kv fetch").as_deref(), Some("kv fetch"));
    let mut complaints = Vec::new();
    for path in user_pages() {
        let page = std::fs::read_to_string(testkit::repository().join(&path)).unwrap();
        let page = page.replace("\\\n", " ");
        for line in page.split("```").filter(|it| it.starts_with("sh")).flat_map(str::lines) {
            let calls = line.split(['|', '(', '&']).filter_map(arguments);
            let unknown = calls.filter_map(unknown_word);
            complaints.extend(unknown.map(|word| format!("{path}: {word} in {line}")));
        }
    }
    assert!(complaints.is_empty(), "{}", complaints.join("\n"));
}
