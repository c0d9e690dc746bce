//! Generates the manual's reference of the commands, and checks that the stored page is current.

use terminal::{
    command::Command,
    flags::Flag,
    globals::{DETAILED, FIELD, FORMAT, HTTP},
};
use testkit::manual::{check_generated, escape};

use crate::{commands, help};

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
        _ => flags.iter().map(|flag| format!("`-{}`", flag.name())).collect(),
    });
    let shared: Vec<String> = shared.collect();
    if !shared.is_empty() {
        text += &format!("\n[Shared flags](#shared-flags): {}.\n", shared.join(", "));
    }
    let examples = command.examples.iter().map(|(what, line)| format!("# {what}\n{line}\n"));
    text + &format!("\n```sh\n{}```\n", examples.collect::<String>())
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
