//! Updates the copy of the SDK in a plugin project.
//!
//! A file is replaced or removed only if it still has the digest with which it was copied. If both
//! the author and the new SDK have changed a file, the update changes nothing.

mod replace;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::ErrorKind,
    path::Path,
};

use plugin_api::bounded;

use crate::{
    build,
    error::{Error, Result},
    sdk_version,
    templates::Language,
};

/// Maximum number of files that an error names.
const NAMED_FILES_MAX: usize = 10;

/// The result of updating the SDK of a project.
#[derive(Debug)]
pub struct UpdatedSdk {
    /// Version of the SDK before the update, if the project had recorded it.
    pub previous: Option<String>,
    /// Version of the SDK that the project has now.
    pub version: String,
    /// The files that were changed or kept, with their paths from the project's folder.
    pub files: Vec<(FileChange, String)>,
}

/// What an update has done to a file of the SDK.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum FileChange {
    /// The file was missing.
    Added,
    /// The SDK has changed the file.
    Replaced,
    /// The SDK no longer has the file.
    Removed,
    /// The author has changed the file, and the SDK has not.
    Kept,
    /// The author has changed the file, and the SDK no longer has it.
    KeptObsolete,
}

/// What a project has at a path.
enum Found {
    Nothing,
    /// A text file with this digest.
    Text(String),
    /// Something that no update has written, such as a symbolic link or a path through one. If it
    /// leads to a text file, it has that file's digest.
    Other(Option<String>),
}

/// The changes that an update makes.
#[derive(Default)]
struct Plan {
    /// Paths with their new content, or with `None` to remove the file.
    writes: Vec<(String, Option<String>)>,
    files: Vec<(FileChange, String)>,
    /// Paths that the new SDK needs, but that hold the author's work.
    conflicts: Vec<String>,
}

/// Replaces a project's copy of the SDK with the SDK of this program. After an error, the project
/// is unchanged.
pub fn update(project: &Path) -> Result<UpdatedSdk> {
    let language = build::detect_language(project)?;
    if !sdk_version::is_used(project, language) {
        return Err(Error::new(format!(
            "{} has no copy of the plugin SDK in {}; name a project that \"strongroom plugin new\" \
             has created without -sdk",
            project.display(),
            sdk_version::location(language)
        )));
    }

    // A second update waits for the first. Some network file systems have no locks.
    let _lock = File::open(project).and_then(|folder| folder.lock().map(|()| folder));

    let previous = sdk_version::recorded(project, language);
    let version = sdk_version::current(language);
    if let Some(newer) = previous.as_deref().filter(|it| sdk_version::is_newer(it)) {
        return Err(Error::new(format!(
            "the project has the SDK {newer}, which is newer than the SDK {version} of this \
             program; use a later release of Strongroom"
        )));
    }

    let plan = Plan::new(project, language)?;
    if !plan.conflicts.is_empty() {
        return Err(conflict_error(&plan.conflicts, language));
    }
    replace::all(project, &plan.writes)?;
    Ok(UpdatedSdk { previous, version, files: plan.files })
}

impl Plan {
    fn new(project: &Path, language: Language) -> Result<Self> {
        let recorded = sdk_version::recorded_digests(project, language)?;
        let mut files: BTreeMap<_, _> = recorded.keys().map(|path| (path.clone(), None)).collect();
        files.extend(sdk_version::files(language).into_iter().map(|(path, it)| (path, Some(it))));

        let mut plan = Self::default();
        for (path, content) in files {
            let (found, old) = (find(project, &path)?, recorded.get(&path).map(String::as_str));
            plan.add(path, &found, old, content);
        }

        // The records belong to this command, whatever they contain.
        for (path, content) in sdk_version::records(language) {
            let found = find(project, &path)?;
            let old = if let Found::Text(digest) = &found { Some(digest.as_str()) } else { None };
            plan.add(path, &found, old, Some(content));
        }
        Ok(plan)
    }

    /// Decides about one file. `old` is its digest in the old SDK, and `content` its text in the
    /// new SDK.
    fn add(&mut self, path: String, found: &Found, old: Option<&str>, content: Option<String>) {
        let new = content.as_deref().map(sdk_version::digest);
        let change = match (found, new.as_deref()) {
            (Found::Nothing, None) => return,
            (Found::Text(it) | Found::Other(Some(it)), Some(new)) if it == new => return,
            (Found::Nothing, Some(_)) => FileChange::Added,
            (Found::Text(it), Some(_)) if Some(it.as_str()) == old => FileChange::Replaced,
            (Found::Text(it), None) if Some(it.as_str()) == old => FileChange::Removed,
            (_, None) => FileChange::KeptObsolete,
            (_, new) if new == old => FileChange::Kept,
            _ => return self.conflicts.push(path),
        };

        if !matches!(change, FileChange::Kept | FileChange::KeptObsolete) {
            self.writes.push((path.clone(), content));
        }
        self.files.push((change, path));
    }
}

/// Returns what a project has at a path from its folder.
fn find(project: &Path, path: &str) -> Result<Found> {
    let full = project.join(path);
    let is_linked =
        Path::new(path).ancestors().any(|it| it != Path::new("") && project.join(it).is_symlink());

    let read = match fs::metadata(&full) {
        // Reading a pipe would block.
        Ok(metadata) if !metadata.is_file() => return Ok(Found::Other(None)),
        _ => bounded::read_text(&full, bounded::FILE_BYTES_MAX),
    };
    match read.as_deref().map(sdk_version::digest) {
        Ok(digest) if !is_linked => Ok(Found::Text(digest)),
        digest if is_linked => Ok(Found::Other(digest.ok())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Found::Nothing),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            Err(Error::new(format!("{}: {error}", full.display())))
        }
        _ => Ok(Found::Other(None)),
    }
}

fn conflict_error(conflicts: &[String], language: Language) -> Error {
    let named: Vec<_> = conflicts.iter().take(NAMED_FILES_MAX).map(String::as_str).collect();
    let more = match conflicts.len() - named.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let whole = match language {
        Language::C => String::new(),
        _ => format!(", or all of {},", sdk_version::location(language)),
    };

    Error::new(format!(
        "nothing was updated, because the new SDK would replace files that may hold your changes, \
         or that are behind a symbolic link: {}{more}; move them{whole} out of the project, run \
         this command again, and then repeat your changes",
        named.join(", ")
    ))
}
