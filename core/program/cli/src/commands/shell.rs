//! `completion` and `man-page`: commands that print files for the shell and for `man`.

use terminal::{Args, Arguments, Command, Failure, Globals, Outcome, out};

use crate::{completion, man_page};

pub(super) const COMMANDS: &[Command] = &[
    Command {
        name: "completion",
        summary: "Print the completion script for a shell",
        usage: "bash|zsh|fish",
        about: "Prints a script with which the shell completes commands and flags. The script also \
                asks the server for the namespaces, mounts, paths and policies that your token can \
                list. The Debian package and the RPM install all three scripts.",
        examples: &[
            (
                "Enable completion in the current bash session:",
                "source <(strongroom completion bash)",
            ),
            ("In zsh, after compinit:", "source <(strongroom completion zsh)"),
            ("In fish:", "strongroom completion fish | source"),
        ],
        flags: &[],
        globals: Globals::None,
        arguments: Arguments::Exactly(1),
        run: print_completion,
    },
    Command {
        name: "man-page",
        summary: "Print the man page",
        usage: "",
        about: "Prints the help for all commands as one man page.",
        examples: &[("Read the page without installing it:", "strongroom man-page | man -l -")],
        flags: &[],
        globals: Globals::None,
        arguments: Arguments::Exactly(0),
        run: print_man_page,
    },
];

fn print_completion(args: &Args) -> Outcome {
    let script = match args.argument(0) {
        "bash" => completion::bash(),
        "zsh" => completion::zsh(),
        "fish" => completion::fish(),
        other => {
            return Err(Failure::Local(format!(
                "There is no completion for the shell {other:?}; choose bash, zsh or fish"
            )));
        }
    };
    out::line(script.trim_end());
    Ok(())
}

fn print_man_page(_args: &Args) -> Outcome {
    out::line(man_page::text().trim_end());
    Ok(())
}
