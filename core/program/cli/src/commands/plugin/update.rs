//! `plugin update`: updates the copy of the SDK in the project of a plugin.

use std::path::Path;

use plugin_tools::{FileChange, UpdatedSdk};
use terminal::{Args, Arguments, Command, Failure, Globals, Outcome, out};

pub(super) const COMMAND: Command = Command {
    name: "plugin update",
    summary: "Update the SDK in a plugin project",
    usage: "[DIR]",
    about: "Replaces the project's copy of the SDK with the SDK of this program, and lists the \
            changed files. Your own files and changes stay. If the new SDK would replace a file \
            that you have changed, the command names the file and changes nothing. It does not \
            affect installed plugins; see \"plugin install\" for those.",
    examples: &[
        ("Update the project in the working directory:", "strongroom plugin update"),
        ("Update another project:", "strongroom plugin update mystore"),
    ],
    flags: &[],
    globals: Globals::None,
    arguments: Arguments::Between(0, 1),
    run: update,
};

fn update(args: &Args) -> Outcome {
    let folder = match args.argument(0) {
        "" => ".",
        given => given,
    };
    let UpdatedSdk { previous, version, files } =
        plugin_tools::update(Path::new(folder)).map_err(Failure::of)?;

    for (change, path) in &files {
        out::line(&match change {
            FileChange::Added => format!("added     {path}"),
            FileChange::Replaced => format!("replaced  {path}"),
            FileChange::Removed => format!("removed   {path}"),
            FileChange::Kept => format!("kept      {path}, which you have changed"),
            FileChange::KeptObsolete => {
                format!("kept      {path}, which you have changed and the SDK no longer has")
            }
        });
    }

    out::line(&match previous.as_deref().unwrap_or("an unknown version") {
        same if same == version => format!("The project's SDK {version} is up to date."),
        previous => format!(
            "Updated the SDK from {previous} to {version}. Build and test the plugin again. If \
             your code no longer compiles, follow the upgrade steps in Strongroom's changelog."
        ),
    });
    Ok(())
}
