//! The copy of the SDK in a plugin project: its files, and the records of its version and digests.

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    path::{Component, Path},
};

use plugin_api::{bounded, digest::sha256};

use crate::{
    error::{Error, Result},
    sdk,
    templates::{self, Language, ProjectKind},
    test_command::shell_word,
};

/// The release of this program.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Name of the record with the SDK's version.
const VERSION: &str = "SDK_VERSION";
/// Name of the record with the digest of each file. It shows which files the author has changed.
const DIGESTS: &str = "SDK_FILES";
/// Maximum size of the record [`VERSION`].
const VERSION_BYTES_MAX: u64 = 100;
/// Both records for each SDK of release 0.6.0, which did not write [`DIGESTS`].
const RECORDS_OF_0_6_0: &str = include_str!("sdk_version/0.6.0.txt");

/// The place of the SDK in a project.
struct Layout {
    /// The file or folder with the SDK.
    path: &'static str,
    /// A file that every version of the SDK has.
    marker: &'static str,
    /// The folder of the records.
    records: &'static str,
    /// A file of the author, and a text in it that shows that the project needs a copy of the SDK.
    reference: (&'static str, &'static str),
}

const fn layout(language: Language) -> Layout {
    const HEADER: &str = "src/strongroom_plugin.h";
    let (path, marker, records) = match language {
        Language::Rust => ("sdk", "sdk/core/plugin-api/Cargo.toml", "sdk"),
        Language::Go => ("sdk", "sdk/strongroom_plugin.h", "sdk"),
        Language::C => (HEADER, HEADER, "src"),
        Language::Python | Language::JavaScript => ("wit", "wit/provider.wit", "wit"),
    };
    let reference = match language {
        Language::Rust => ("Cargo.toml", "\"sdk/core/plugin-api\""),
        Language::Go => ("go.mod", "strongroom => ./sdk"),
        Language::C => ("Makefile", "strongroom plugin build"),
        Language::Python | Language::JavaScript => ("plugin.json", "\"kinds\""),
    };
    Layout { path, marker, records, reference }
}

/// Returns the file or folder of a project that holds the SDK.
pub(crate) const fn location(language: Language) -> &'static str {
    layout(language).path
}

/// Reports whether a path of a project is a part of the SDK's copy.
pub(crate) fn contains(language: Language, path: &str) -> bool {
    let path = Path::new(path);
    path.starts_with(location(language))
        && path.components().all(|part| matches!(part, Component::Normal(_)))
}

/// Reports whether a project has a copy of the SDK, or needs one.
pub(crate) fn is_used(project: &Path, language: Language) -> bool {
    let Layout { marker, reference: (file, text), .. } = layout(language);
    project.join(marker).is_file()
        || recorded(project, language).is_some_and(|version| version.contains('+'))
        || bounded::read_text(project.join(file), bounded::FILE_BYTES_MAX)
            .is_ok_and(|content| content.contains(text))
}

/// Returns the path in a project and the content of each file of this program's SDK.
pub(crate) fn files(language: Language) -> Vec<(String, String)> {
    if language == Language::Rust {
        let in_project = |(path, content)| (format!("{}/{path}", sdk::FOLDER), content);
        return sdk::files().map(in_project).collect();
    }

    // All kinds of project have the same SDK.
    templates::common_files(ProjectKind::Storage, language)
        .filter(|(path, _)| contains(language, path))
        .map(|(path, content)| (path.to_owned(), content.to_owned()))
        .collect()
}

/// Returns the digest of a file's text. Git may change the line endings, so they do not count.
pub(crate) fn digest(text: &str) -> String {
    hex::encode(sha256(text.replace("\r\n", "\n").as_bytes()))
}

/// Returns the release of this program and a digest of its SDK, such as `0.2.0+5f1c9a0e`. The
/// digest is needed, because the SDK can change between builds with the same release number.
pub(crate) fn current(language: Language) -> String {
    let content: String = files(language).into_iter().map(|(_, content)| content).collect();
    format!("{RELEASE}+{:.8}", digest(&content))
}

/// Returns the path in a project and the content of each record of this program's SDK. Write them
/// after the SDK's files and in this order, so that an interrupted update still counts as outdated.
pub(crate) fn records(language: Language) -> [(String, String); 2] {
    let line = |(path, content): (String, String)| format!("{}  {path}\n", digest(&content));
    let folder = layout(language).records;
    [
        (format!("{folder}/{DIGESTS}"), files(language).into_iter().map(line).collect()),
        (format!("{folder}/{VERSION}"), format!("{}\n", current(language))),
    ]
}

/// Returns the version of a project's SDK, if the project has recorded it.
pub(crate) fn recorded(project: &Path, language: Language) -> Option<String> {
    let path = project.join(layout(language).records).join(VERSION);
    let text = bounded::read_text(path, VERSION_BYTES_MAX).ok()?;
    Some(text.replace(|it: char| !it.is_ascii_graphic(), "")).filter(|it| !it.is_empty())
}

/// Returns the digest that each file of a project's SDK had when it was copied, by the file's path.
/// The result is empty if these digests are unknown.
pub(crate) fn recorded_digests(
    project: &Path,
    language: Language,
) -> Result<BTreeMap<String, String>> {
    let path = project.join(layout(language).records).join(DIGESTS);
    let failed = |why: &str| {
        Error::new(format!("{}: {why}; restore this file, or delete it", path.display()))
    };

    let version = recorded(project, language);
    let mut released = RECORDS_OF_0_6_0.split("\n\n").filter_map(|it| it.split_once('\n'));
    let text = match released.find(|(it, _)| Some(*it) == version.as_deref()) {
        Some((_, digests)) => digests.to_owned(),
        None => match bounded::read_text(&path, bounded::FILE_BYTES_MAX) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.map_err(|error| failed(&error.to_string()))?,
        },
    };

    let parse = |(index, line): (usize, &str)| match line.trim().split_once("  ") {
        Some((digest, file)) if contains(language, file) => Ok((file.into(), digest.into())),
        _ => Err(failed(&format!("line {} does not name a file of the SDK", index + 1))),
    };
    text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()).map(parse).collect()
}

/// Reports whether the SDK with this version is from a later release than this program.
pub(crate) fn is_newer(version: &str) -> bool {
    let numbers = |version: &str| -> Vec<u64> {
        version.split(['.', '-', '+']).take(3).map_while(|part| part.parse().ok()).collect()
    };
    numbers(version) > numbers(RELEASE)
}

/// Returns a warning if a project has a copy of another SDK than that of this program.
pub(crate) fn warning(project: &Path, language: Language) -> Option<String> {
    if !project.join(layout(language).marker).is_file() {
        return None;
    }

    let recorded = recorded(project, language);
    let recorded = recorded.as_deref().unwrap_or("of an unknown version");
    let current = current(language);
    // Only the digests after `+` are compared, because a new release with the same SDK needs no
    // update.
    if recorded.rsplit('+').next() == current.rsplit('+').next() {
        return None;
    }

    let remedy = if is_newer(recorded) {
        "Use a later release of Strongroom with this project.".to_owned()
    } else {
        format!("Update the project's copy:\n\n    {}", update_command(project))
    };
    Some(format!(
        "Warning: the project has the SDK {recorded}, but this program has the SDK {current}. \
         {remedy}\n"
    ))
}

/// Returns the shell command that updates the SDK of a project.
pub(crate) fn update_command(project: &Path) -> String {
    format!("strongroom plugin update {}", shell_word(project))
}
