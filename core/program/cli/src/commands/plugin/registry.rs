//! `plugin push` and `plugin install`: move plugin files through OCI registries.

use std::path::{Path, PathBuf};

use plugin_tools::RegistryOptions;
use terminal::{
    Args, Arguments, Command, Failure, Flag, Globals, Outcome, globals,
    show::{self, Document},
};

use crate::progress::Progress;

const REGISTRY: &[Flag] = &[
    Flag::text(
        "ca-cert",
        "A PEM file with the registry's CA certificate. The default is the system trust store.",
    ),
    Flag::boolean(
        "plain-http",
        "Connect to the registry without TLS. Others on the network can then read your \
         credentials.",
    ),
];

const REPLACE: Flag =
    Flag::boolean("replace", "Overwrite a different file that has the plugin's name.");

pub(super) const PUSH: Command = Command {
    name: "plugin push",
    summary: "Publish a plugin to an OCI registry",
    usage: "[options] FILE HOST/NAME:TAG",
    about: "Uploads a plugin file to an OCI registry, and prints the command that installs exactly \
            this file.\n\n\
            Credentials come from STRONGROOM_REGISTRY_USERNAME and STRONGROOM_REGISTRY_PASSWORD, \
            or else from Docker's config.json and the credential helper that it names.",
    examples: &[(
        "Publish a version:",
        "strongroom plugin push ./mystore.wasm registry.example.com/mystore:1.0.0",
    )],
    flags: &[REGISTRY, globals::FORMAT],
    globals: Globals::None,
    arguments: Arguments::Exactly(2),
    run: push,
};

pub(super) const INSTALL: Command = Command {
    name: "plugin install",
    summary: "Download a plugin from an OCI registry",
    usage: "[options] HOST/NAME@sha256:DIGEST [DIR]",
    about: "Downloads the plugin with this digest into a directory, and prints its stanza. None of \
            the plugin's code runs. The default is the working directory.\n\n\
            Credentials are the same as for \"plugin push\".",
    examples: &[(
        "Install a plugin:",
        "strongroom plugin install registry.example.com/mystore@sha256:DIGEST /etc/strongroom/plugins",
    )],
    flags: &[&[REPLACE], REGISTRY, globals::FORMAT],
    globals: Globals::None,
    arguments: Arguments::Between(1, 2),
    run: install,
};

fn options(args: &Args) -> RegistryOptions {
    RegistryOptions {
        ca_cert: args.flags.text("ca-cert").map(PathBuf::from),
        plain_http: args.flags.is("plain-http"),
    }
}

fn push(args: &Args) -> Outcome {
    let progress = Progress::spinner("Uploading the plugin");
    let pushed = plugin_tools::push(args.argument(0), args.argument(1), &options(args));
    drop(progress);
    let pushed = pushed.map_err(Failure::of)?;
    let text = format!(
        "Published {}, sha256 {}\n\nInstall it:\n\n    strongroom plugin install {}",
        pushed.name, pushed.sha256, pushed.reference
    );
    let order = ["name", "reference", "sha256"];
    show::output(args, &text, &Document::ordered(&show::members(&pushed), &order));
    Ok(())
}

fn install(args: &Args) -> Outcome {
    let folder = Path::new(Some(args.argument(1)).filter(|it| !it.is_empty()).unwrap_or("."));
    let progress = Progress::spinner("Downloading the plugin");
    let installed =
        plugin_tools::install(args.argument(0), folder, args.flags.is("replace"), &options(args));
    drop(progress);
    let installed = installed.map_err(Failure::of)?;
    let text = format!("Installed {}\n\nUse it:\n\n{}", installed.path.display(), installed.stanza);
    let order = ["name", "path", "sha256", "stanza"];
    show::output(args, &text, &Document::ordered(&show::members(&installed), &order));
    Ok(())
}
