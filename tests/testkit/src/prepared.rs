//! Data directories that the first test of a run creates, and later tests copy.

use std::{
    env,
    fs::{self, File},
    hash::{DefaultHasher, Hash, Hasher},
    io,
    path::Path,
    process::Command,
};

use crate::postgresql::run;

/// Variable with the directory of the templates, which `tests/run` empties for each run.
const TEMPLATES: &str = "STRONGROOM_TEST_TEMPLATES";

/// Creates the directory `data` as a copy of the template for `key`. Without such a template,
/// calls `create` and keeps a copy of its result.
pub(crate) fn copy_or_create(
    data: &Path,
    key: impl Hash,
    create: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let Some(templates) = env::var_os(TEMPLATES) else { return create() };
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    let template = Path::new(&templates).join(format!("{:x}", hasher.finish()));

    let lock = File::create(template.with_extension("lock"))?;
    lock.lock()?;
    if template.exists() {
        drop(lock);
        return copy(&template, data);
    }

    create()?;

    // A template gets its name only when it is complete, and never changes afterward.
    let staging = tempfile::tempdir_in(templates)?;
    let staged = staging.path().join("data");
    copy(data, &staged)?;
    fs::rename(staged, template)
}

/// Copies a directory with its owners and permissions.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    run(Command::new("cp").arg("-aT").arg(from).arg(to)).map(drop)
}
