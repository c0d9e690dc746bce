//! Records which SDK a plugin project has a copy of, and compares it with the SDK of this program.

use std::path::Path;

use plugin_api::{bounded, digest::sha256};

use crate::{
    sdk,
    templates::{self, Language, ProjectKind},
    test_command::shell_word,
};

/// Maximum size of a project's record.
const RECORD_BYTES_MAX: u64 = 100;

/// The place of the SDK in a project.
struct Layout {
    /// The value of `-lang`.
    language: &'static str,
    /// The file or folder with the SDK.
    path: &'static str,
    /// A file that every version of the SDK has.
    marker: &'static str,
    /// The file with the version. It is inside the SDK's folder, so that a copy includes it.
    record: &'static str,
}

const fn layout(language: Language) -> Layout {
    const HEADER: &str = "src/strongroom_plugin.h";
    let (language, path, marker, record) = match language {
        Language::Rust => ("rust", "sdk", "sdk/core/plugin-api/Cargo.toml", "sdk/SDK_VERSION"),
        Language::Go => ("go", "sdk", "sdk/strongroom_plugin.h", "sdk/SDK_VERSION"),
        Language::C => ("c", HEADER, HEADER, "src/SDK_VERSION"),
        Language::Python => ("python", "wit", "wit/provider.wit", "wit/SDK_VERSION"),
        Language::JavaScript => ("js", "wit", "wit/provider.wit", "wit/SDK_VERSION"),
    };
    Layout { language, path, marker, record }
}

/// Returns the release of this program and a digest of its SDK, such as `0.2.0+5f1c9a0e`. The
/// digest is needed, because the SDK can change between builds with the same release number.
fn current(language: Language) -> String {
    let content: String = if language == Language::Rust {
        sdk::files().map(|(_, content)| content).collect()
    } else {
        // All kinds of project have the same SDK.
        templates::common_files(ProjectKind::Storage, language)
            .filter(|(path, _)| Path::new(path).starts_with(layout(language).path))
            .map(|(_, content)| content)
            .collect()
    };
    format!("{}+{:.8}", env!("CARGO_PKG_VERSION"), hex::encode(sha256(content.as_bytes())))
}

/// Returns the path and the content of the file that records the SDK version in a new project.
pub(crate) fn record(language: Language) -> (&'static str, String) {
    (layout(language).record, format!("{}\n", current(language)))
}

/// Returns a warning if a project has a copy of another SDK than that of this program.
pub(crate) fn warning(project: &Path, language: Language) -> Option<String> {
    let layout = layout(language);
    if !project.join(layout.marker).is_file() {
        return None;
    }

    let recorded = bounded::read_text(project.join(layout.record), RECORD_BYTES_MAX)
        .unwrap_or_default()
        .replace(|character: char| !character.is_ascii_graphic(), "");
    let current = current(language);
    // Only the digests after `+` are compared, because a new release with the same SDK needs no
    // update.
    if recorded.rsplit('+').next() == current.rsplit('+').next() {
        return None;
    }

    let recorded = if recorded.is_empty() { "of an unknown version" } else { recorded.as_str() };
    Some(format!(
        "Warning: the project has the SDK {recorded}, but this program has the SDK {current}. This \
         command replaces the project's copy in {}, including any changes that you made there:\n\n    \
         {}\n",
        layout.path,
        update_command(project, &layout)
    ))
}

/// Returns a shell command that copies the SDK from a temporary project.
fn update_command(project: &Path, layout: &Layout) -> String {
    let Layout { language, path, record, .. } = *layout;
    let [sdk, source] = [path, "src"].map(|name| shell_word(&project.join(name)));
    let copy = match path {
        // The compiler would also read the files that the new SDK no longer has.
        "sdk" => format!("rm -r {sdk} && cp -R \"$new/sdk\" {sdk}"),
        // The author may have added interfaces to this folder.
        "wit" => format!("cp -R \"$new/wit/.\" {sdk}"),
        _ => format!("cp \"$new/{path}\" \"$new/{record}\" {source}"),
    };
    // The empty flag overrides STRONGROOM_SDK, with which the project would get no copy.
    format!(
        "new=$(mktemp -d) && strongroom plugin new -lang={language} -name=new -sdk= \"$new\" \
         >/dev/null && {copy} && rm -r \"$new\""
    )
}
