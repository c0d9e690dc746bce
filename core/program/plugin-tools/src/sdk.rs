//! The Rust SDK that the program contains: the crates `plugin-api` and `conformance`, and the WIT
//! files. `plugin new` and `plugin update` copy it into a project, which then needs only crates.io.
//!
//! The files have the same paths as in the repository. `build.rs` lists them.

/// Folder of the SDK in a plugin project.
pub(crate) const FOLDER: &str = "sdk";
/// The lock file of the repository, with the versions that the SDK was tested with.
pub(crate) const LOCK: &str = include_str!("../../../../Cargo.lock");
/// Path and content of each file that the SDK takes from the repository.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/sdk_files.rs"));
/// The manifest of the repository, from which the SDK's crates inherit their settings.
const WORKSPACE: &str = include_str!("../../../../Cargo.toml");

/// Returns path and content of each file of the SDK.
pub(crate) fn files() -> impl Iterator<Item = (&'static str, String)> {
    let copies = FILES.iter().map(|(path, content)| (*path, (*content).to_owned()));
    copies.chain([("Cargo.toml", workspace())])
}

/// Returns the manifest of the repository without the parts that the SDK does not use. That
/// manifest has one line for each dependency.
fn workspace() -> String {
    let mut manifest = format!(
        "# The plugin SDK of Strongroom {}.\n[workspace]\nresolver = \"3\"\n\
         members = [\"core/plugin-api\", \"tests/conformance\"]\n",
        env!("CARGO_PKG_VERSION")
    );

    let mut table = "";
    for line in WORKSPACE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let is_header = line.starts_with('[');
        if is_header {
            table = line;
        }

        let is_needed = match table {
            "[workspace.dependencies]" => is_header || is_inherited(line),
            _ => table.starts_with("[workspace."),
        };
        if is_needed {
            manifest.extend([if is_header { "\n" } else { "" }, line, "\n"]);
        }
    }
    manifest
}

/// Reports whether a crate of the SDK uses the dependency on this line of the workspace's manifest.
fn is_inherited(line: &str) -> bool {
    fn name(line: &str) -> Option<&str> {
        line.split([' ', '.']).next()
    }
    let manifests = FILES.iter().filter(|(path, _)| path.ends_with("Cargo.toml"));
    let mut lines = manifests.flat_map(|(_, manifest)| manifest.lines());
    lines.any(|own| own.contains("workspace = true") && name(own) == name(line))
}
