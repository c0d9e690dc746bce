//! Replaces several files of a project, or none of them.
//!
//! All new files are written to a temporary folder first. Then only renames follow, which need no
//! space and can be reversed. If the process is killed among them, the next update does the rest.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use crate::error::{Error, Result};

/// The source and the target of a rename.
type Rename = (PathBuf, PathBuf);

/// Gives each path in `project` its new content, in order. `None` removes the file.
pub(super) fn all(project: &Path, writes: &[(String, Option<String>)]) -> Result<()> {
    if writes.is_empty() {
        return Ok(());
    }
    let unchanged = |path: &Path, error: io::Error| {
        Error::new(format!("nothing was updated: {}: {error}", path.display()))
    };

    let staging = tempfile::Builder::new().prefix(".sdk-update-").tempdir_in(project);
    let staging = staging.map_err(|error| unchanged(project, error))?;
    let mut renames = Vec::new();
    for (path, content) in writes {
        let [old, new] = ["old", "new"].map(|folder| staging.path().join(folder).join(path));
        let target = project.join(path);
        if target.exists() {
            renames.push((target.clone(), old));
        }
        if let Some(content) = content {
            write(&new, content).map_err(|error| unchanged(&target, error))?;
            renames.push((new, target));
        }
    }

    let mut done = Vec::new();
    let mut result = Ok(());
    for step @ (from, to) in &renames {
        if let Err(error) = rename(from, to) {
            result =
                Err(unchanged(if from.starts_with(staging.path()) { to } else { from }, error));
            break;
        }
        done.push(step);
    }

    if result.is_err()
        && let Err(error) = reverse(&done)
    {
        return Err(Error::new(format!(
            "the update failed and cannot be undone: {error}; the replaced files are in {}",
            staging.keep().join("old").display()
        )));
    }
    for (path, _) in writes {
        remove_empty_folders(project, path);
    }
    result
}

/// Writes a new file durably. After a power loss, an empty file would look like the author's change.
fn write(path: &Path, content: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let mut file = File::create_new(path)?;
    file.write_all(content.as_bytes())?;
    file.sync_all()
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::rename(from, to)
}

fn reverse(done: &[&Rename]) -> io::Result<()> {
    done.iter().rev().try_for_each(|(from, to)| fs::rename(to, from))
}

/// Removes the empty folders between the project and one of its paths.
fn remove_empty_folders(project: &Path, path: &str) {
    for folder in Path::new(path).ancestors().skip(1).filter(|it| *it != Path::new("")) {
        if fs::remove_dir(project.join(folder)).is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{all, fs};

    #[test]
    fn a_failure_halfway_restores_all_files() {
        let project = tempfile::tempdir().unwrap();
        for name in ["replaced", "removed", "no-folder"] {
            fs::write(project.path().join(name), name).unwrap();
        }
        let new = |path: &str| (path.to_owned(), Some("new".to_owned()));
        let writes = [new("replaced"), ("removed".into(), None), new("a/b/c"), new("no-folder/d")];

        let error = all(project.path(), &writes).unwrap_err().to_string();

        assert!(error.contains("nothing was updated") && error.contains("no-folder/d"), "{error}");
        assert_eq!(fs::read_dir(project.path()).unwrap().count(), 3);
        for name in ["replaced", "removed", "no-folder"] {
            assert_eq!(fs::read_to_string(project.path().join(name)).unwrap(), name);
        }
    }
}
