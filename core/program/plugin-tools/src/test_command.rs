//! The commands that test a built plugin, as `plugin build` prints them.

use std::{env, path::Path};

/// Returns the shell commands that test `file`, which was built from the project in `folder`.
pub(crate) fn commands(folder: &Path, file: &Path, kinds: &[String]) -> Vec<String> {
    let existing = |name: &str| {
        let path = folder.join(name);
        path.is_file().then(|| shell_word(path.strip_prefix(".").unwrap_or(&path)))
    };
    let config = existing("test.hcl").map(|path| format!(" -config={path}")).unwrap_or_default();
    // The storage or lock of a new project keeps its data in memory. A durable one also passes with
    // this flag.
    let volatile = if kinds.iter().all(|kind| kind == "seal") { "" } else { " -volatile" };

    let working_folder = env::current_dir().ok();
    let relative = working_folder.and_then(|folder| file.strip_prefix(folder).ok());
    let file = shell_word(&relative.map_or_else(|| file.to_owned(), |it| Path::new(".").join(it)));

    // The project of a seal may contain a small key service for tests.
    let service = existing("kms.py").map(|path| format!("python3 {path} &"));
    service
        .into_iter()
        .chain([format!("strongroom plugin test{config} -class=quick{volatile} {file}")])
        .collect()
}

/// Returns a path as one word of a POSIX shell, in quotes if it needs them.
pub(crate) fn shell_word(path: &Path) -> String {
    // Only a zero byte causes an error, and no file has one in its path.
    shlex::try_quote(&path.to_string_lossy()).unwrap_or_default().into_owned()
}
