//! `plugin build`: builds the project of a plugin, and prints its stanza.

use std::path::Path;

use plugin_tools::BuiltPlugin;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, globals, out,
    show::{self, Document},
};

const FLAGS: &[Flag] = &[Flag::text(
    "target",
    "For Rust: native (a library, the default) or wasm (a component that runs in a sandbox).",
)];

pub(super) const COMMAND: Command = Command {
    name: "plugin build",
    summary: "Build a plugin and print its stanza",
    usage: "[options] [DIR]",
    about: "Builds the project in a directory with its language's build tool (cargo, go, make, \
            componentize-py, componentize-js). Prints the path of the built file, its digest, and \
            the stanza for the server configuration. A component's stanza includes the grants from \
            the project's test.hcl.",
    examples: &[
        ("Build the project in the working directory:", "strongroom plugin build"),
        ("Build a component from Rust:", "strongroom plugin build -target=wasm mystore"),
    ],
    flags: &[FLAGS, globals::FORMAT],
    globals: Globals::None,
    arguments: Arguments::Between(0, 1),
    run: build,
};

fn build(args: &Args) -> Outcome {
    let folder = match args.argument(0) {
        "" => ".",
        given => given,
    };
    let target = args.flags.text("target").unwrap_or("native");
    let built = plugin_tools::build(Path::new(folder), target, &out::note).map_err(Failure::of)?;

    let members = show::members(&built);
    let order = ["path", "sha256", "kinds", "name", "loader", "stanza", "test_commands"];
    show::output(args, &text(&built), &Document::ordered(&members, &order));
    Ok(())
}

fn text(built: &BuiltPlugin) -> String {
    let commands: String = built.test_commands.iter().map(|line| format!("    {line}\n")).collect();
    let advice = if commands.contains(" -volatile ") {
        "\nOmit -volatile as soon as data survives a restart of the plugin: the flag skips \
         the\ntests of durability.\n"
    } else {
        ""
    };

    format!(
        "Built {} ({}), sha256 {}\n\nTest it:\n\n{commands}{advice}\nUse it:\n\n{}",
        built.name,
        built.kinds.join(" and "),
        built.sha256,
        built.stanza
    )
}
