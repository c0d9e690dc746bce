//! `auth help`: how to log in with an auth method.

use client::ApiRequest;
use terminal::{Args, Arguments, Command, Failure, Globals, Outcome, out};

use crate::{commands::login::method, session::Session};

pub(super) const COMMANDS: &[Command] = &[Command {
    name: "auth help",
    summary: "Explain how to log in with an auth method",
    usage: "[options] TYPE | PATH",
    about: "Explains how to log in with an auth method of this type, or with the one at this \
            path. For an auth method's settings, run \"strongroom path-help auth/<path>\".",
    examples: &[("Show help for password login:", "strongroom auth help userpass")],
    flags: &[],
    globals: Globals::Http,
    arguments: Arguments::Exactly(1),
    run: help,
}];

fn help(args: &Args) -> Outcome {
    let kind = args.path(0);
    match method(&kind).or_else(|| method(&mounted_type(args, &kind)?)) {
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

/// Returns the type of the auth method at a path, if the server tells it.
fn mounted_type(args: &Args, path: &str) -> Option<String> {
    let reply = Session::open(args).ok()?.send_once(&ApiRequest::get("sys/auth")).ok()?;
    let mount = reply.data()?.get(format!("{path}/"))?;
    mount.get("type")?.as_str().map(str::to_owned)
}
