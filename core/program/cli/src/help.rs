//! Help texts, made from the list of commands.

use terminal::{Command, Flag, FlagType, Group};

use crate::commands;

const WIDTH: usize = 80;
const PROGRAM: &str = "strongroom";

/// Returns the list of all commands.
pub(crate) fn top() -> String {
    let mut text = format!("Usage: {PROGRAM} <command> [args]\n\nCommon commands:\n");
    let common: Vec<&Command> =
        commands::COMMON.iter().filter_map(|name| commands::find(name)).collect();
    text.push_str(&format_index(common.iter().map(|c| (c.name, c.summary))));

    text.push_str("\nOther commands:\n");
    let single = commands::all()
        .filter(|c| !c.name.contains(' ') && !commands::COMMON.contains(&c.name))
        .map(|c| (c.name, c.summary));
    let groups =
        commands::GROUPS.iter().filter(|g| !g.name.contains(' ')).map(|g| (g.name, g.summary));
    let mut others: Vec<(&str, &str)> = single.chain(groups).collect();
    others.sort_unstable();
    text.push_str(&format_index(others.into_iter()));

    text.push_str(&format!("\nRun \"{PROGRAM} <command> -h\" for help on a command."));
    text
}

/// Returns the help text of a command group, with its subcommands.
pub(crate) fn group(group: &Group) -> String {
    let mut text = format!("Usage: {PROGRAM} {} <subcommand> [options] [args]\n\n", group.name);
    text.push_str(&paragraphs(group.about));

    // Returns the last word of a name that is a direct member of the group.
    let inside = |name: &'static str| {
        let rest = name.strip_prefix(group.name)?.strip_prefix(' ')?;
        (!rest.contains(' ')).then_some(rest)
    };
    let commands = commands::all().filter_map(|c| Some((inside(c.name)?, c.summary)));
    let groups = commands::GROUPS.iter().filter_map(|g| Some((inside(g.name)?, g.summary)));
    let mut members: Vec<(&str, &str)> = commands.chain(groups).collect();
    members.sort_unstable();

    text.push_str("\nSubcommands:\n");
    text.push_str(&format_index(members.into_iter()));
    text.push_str(&format!("\nRun \"{PROGRAM} {} <subcommand> -h\" for details.", group.name));
    text
}

/// Returns the help text of a command.
pub(crate) fn command(command: &Command) -> String {
    let usage = format!("Usage: {PROGRAM} {} {}", command.name, command.usage);
    let mut text = format!("{}\n\n", usage.trim_end());
    text.push_str(&paragraphs(command.about));

    text.push_str("\nExamples:\n");
    for (what, line) in command.examples {
        text.push_str(&format!("\n{}\n      $ {line}\n", wrap(what, 2)));
    }

    let own: Vec<&Flag> = command.flags.iter().flat_map(|flags| flags.iter()).collect();
    if !own.is_empty() {
        text.push_str("\nCommand options:\n");
        text.extend(own.into_iter().map(format_flag));
    }

    for (heading, flags) in command.globals.groups() {
        if !heading.is_empty() {
            text.push_str(&format!("\n{heading}:\n"));
        }
        text.extend(flags.iter().map(format_flag));
    }

    text.trim_end().to_owned()
}

/// Formats a flag with all its names, the kind of its value, and its description.
fn format_flag(flag: &Flag) -> String {
    let (names, help) = describe_flag(flag);
    format!("\n  {names}\n{}\n", wrap(&help, 6))
}

/// Returns the names of a flag with the kind of its value, and its description with its variables.
pub(crate) fn describe_flag(flag: &Flag) -> (String, String) {
    let hint = match flag.kind {
        FlagType::Bool => "",
        FlagType::Text => "=<text>",
        FlagType::Number => "=<number>",
        FlagType::Ttl => "=<duration>",
        FlagType::List => "=<text,…>",
        FlagType::Pairs => "=<name=value>",
    };
    let names: Vec<String> = flag.names().map(|name| format!("-{name}{hint}")).collect();
    let mut help = flag.help.to_owned();
    if !flag.variable.is_empty() {
        let name = flag.variable;
        help.push_str(&format!(" Environment: STRONGROOM_{name}, BAO_{name} or VAULT_{name}."));
    }
    (names.join(", "), help)
}

/// Formats names and summaries in two columns.
fn format_index<'a>(members: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    members.map(|(name, summary)| format!("    {name:<19} {summary}\n")).collect()
}

fn paragraphs(text: &str) -> String {
    let all: Vec<String> = text.split("\n\n").map(|one| wrap(one, 2)).collect();
    format!("{}\n", all.join("\n\n"))
}

/// Wraps a text into indented lines of at most [`WIDTH`] columns. Longer words get a line of their
/// own.
pub(crate) fn wrap(text: &str, indent: usize) -> String {
    let margin = " ".repeat(indent);

    let mut lines = Vec::new();
    let mut line = String::new();
    for word in text.split_whitespace() {
        let wider = indent + line.chars().count() + 1 + word.chars().count() > WIDTH;
        if wider && !line.is_empty() {
            lines.push(std::mem::take(&mut line));
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);

    lines.iter().map(|line| format!("{margin}{line}")).collect::<Vec<_>>().join("\n")
}
