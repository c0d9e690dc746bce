//! `plugin list`: lists bundled providers, and the plugins of a configuration or a running server.

use serde_json::json;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, globals,
    show::{self, Document, table},
};

use super::running::{self, RUNNING};

const DETAILED: Flag = Flag::boolean("detailed", "With TYPE, show more columns.");

pub(super) const COMMAND: Command = Command {
    name: "plugin list",
    summary: "List providers and plugins",
    usage: "[options] [TYPE]",
    about: "Lists the providers that are bundled with this binary. With -config, it also lists the \
            plugins in a server's configuration, and whether their files can be loaded. It loads \
            none of them.\n\n\
            With -running, it asks a server for its plugins, and for their call and error \
            counts.\n\n\
            With the TYPE auth, database or secret, it lists these plugins in the server's \
            catalog.",
    examples: &[
        ("List the bundled providers:", "strongroom plugin list"),
        ("Check the plugins in a configuration:", "strongroom plugin list -config=server.hcl"),
        ("List the server's plugins:", "strongroom plugin list -running"),
        ("List the auth methods in the catalog:", "strongroom plugin list auth"),
    ],
    flags: &[&[super::CONFIG, RUNNING, DETAILED], globals::FORMAT],
    globals: Globals::Http,
    arguments: Arguments::Between(0, 1),
    run: list,
};

fn list(args: &Args) -> Outcome {
    if !args.argument(0).is_empty() {
        return super::catalog::list(args);
    }
    if args.flags.is("running") {
        return running::list(args);
    }
    let config = super::config(args);
    let providers = plugin_tools::list(&args.providers, config.as_deref()).map_err(Failure::of)?;
    let document = Document::Leaf(json!(providers));
    let header = ["Kind", "Name", "Loader", "File", "State"];
    let rows = providers.into_iter().map(|it| vec![it.kind, it.name, it.loader, it.path, it.state]);
    show::output(args, &table::with_header(&header, rows), &document);
    Ok(())
}
