//! `plugin …`: commands for authors of plugins, and for the plugins of a running server.

mod bench;
mod build;
mod catalog;
mod doctor;
mod info;
mod list;
mod new;
mod registry;
mod running;
mod test;
mod update;

use std::path::PathBuf;

use plugin_tools::Target;
use terminal::{Args, Command, Flag};

pub(super) const COMMANDS: &[Command] = &[
    new::COMMAND,
    update::COMMAND,
    build::COMMAND,
    test::COMMAND,
    bench::COMMAND,
    registry::PUSH,
    registry::INSTALL,
    info::COMMAND,
    doctor::COMMAND,
    list::COMMAND,
    catalog::REGISTER,
    catalog::DEREGISTER,
    catalog::RELOAD,
];

const CONFIG: Flag = Flag::text(
    "config",
    "A server configuration file with the plugin's settings, grants and limits.",
);

/// Returns the path of the flag `-config`.
fn config(args: &Args) -> Option<PathBuf> {
    args.flags.text("config").map(PathBuf::from)
}

/// Returns the target of a `plugin` command: the provider that its first argument names.
fn target(args: &Args) -> Target {
    Target {
        name: args.argument(0).to_owned(),
        config: config(args),
        bundled: args.providers.clone(),
    }
}
