//! `plugin new`: creates the project of a new plugin.

use std::path::PathBuf;

use plugin_tools::NewPlugin;
use terminal::{Args, Arguments, Command, Failure, Flag, Globals, Outcome, out};

const FLAGS: &[Flag] = &[
    Flag::text(
        "kind",
        "The kind of provider: storage, ha-lock or seal, or storage,ha-lock for a storage backend \
         with the HA lock that the server builds on it. The default is storage.",
    ),
    Flag::text("lang", "The language: rust, go, c, python or js. The default is rust."),
    Flag::text("name", "The name of the provider. The default is the directory name."),
    Flag::text(
        "sdk",
        "A Strongroom source tree whose SDK a Rust project uses. By default, the SDK is copied to \
         the project's \"sdk\" directory.",
    )
    .or_variable("SDK"),
];

pub(super) const COMMAND: Command = Command {
    name: "plugin new",
    summary: "Create a new plugin project",
    usage: "[options] [DIR]",
    about: "Creates a directory with a minimal working provider, a configuration for \"plugin \
            test\" and a README. The provider keeps its data in memory, or uses a key for tests. Replace \
            the functions one at a time with calls to your service, and run the tests after each.",
    examples: &[
        (
            "Create a storage backend in Rust:",
            "strongroom plugin new -kind=storage -lang=rust mystore",
        ),
        (
            "Create a storage backend with an HA lock in Go:",
            "strongroom plugin new -kind=storage,ha-lock -lang=go mystore",
        ),
        ("Create a seal in Python:", "strongroom plugin new -kind=seal -lang=python mykms"),
    ],
    flags: &[FLAGS],
    globals: Globals::None,
    arguments: Arguments::Between(0, 1),
    run: new,
};

fn new(args: &Args) -> Outcome {
    let word = |flag: &str, default: &str| args.flags.text(flag).unwrap_or(default).to_lowercase();
    let sdk = args.flags.text("sdk").map(str::to_owned);
    let sdk = sdk.or_else(|| client::settings::variable("SDK")).filter(|path| !path.is_empty());
    let folder = args.argument(0);

    let project = plugin_tools::create(&NewPlugin {
        kind: word("kind", "storage"),
        language: word("lang", "rust"),
        name: args.flags.text("name").map(str::to_owned),
        folder: (!folder.is_empty()).then(|| PathBuf::from(folder)),
        sdk: sdk.map(PathBuf::from),
    })
    .map_err(Failure::of)?;

    let commands: String =
        project.commands.iter().map(|command| format!("    {command}\n")).collect();
    out::line(&format!(
        "Created {}. Build and test it:\n\n{commands}\nThen read {} and connect the provider to your \
         service.",
        project.folder.display(),
        project.source
    ));
    Ok(())
}
