//! `auth help`: how to log in with an auth method.

use terminal::{Args, Arguments, Command, Failure, Globals, Outcome, out};

pub(super) const COMMANDS: &[Command] = &[Command {
    name: "auth help",
    summary: "Explain how to log in with an auth method",
    usage: "TYPE",
    about: "Explains how to log in with an auth method of this type. This command sends no \
            request. For an auth method's settings, run \"strongroom path-help auth/<path>\".",
    examples: &[("Show help for password login:", "strongroom auth help userpass")],
    flags: &[],
    globals: Globals::None,
    arguments: Arguments::Exactly(1),
    run: help,
}];

fn help(args: &Args) -> Outcome {
    let kind = args.path(0);
    match super::login::method(&kind) {
        Some(method) => {
            out::line(&format!("Logging in with {}\n\n{}", method.name, method.help));
            Ok(())
        }
        None => Err(Failure::Local(format!(
            "There is no help for the auth method {kind:?}; see \"strongroom path-help \
             auth/{kind}\""
        ))),
    }
}
