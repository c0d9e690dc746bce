//! Reads files for a loader, and remembers their content.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use plugin_api::{Secret, bounded, text};
use zeroize::Zeroizing;

/// Maximum size of a text file with credentials.
const TEXT_BYTES_MAX: u64 = 64 << 10;

type Content = Zeroizing<Vec<u8>>;

/// The files that one run of a loader has read. All methods block the thread.
#[derive(Default)]
pub struct Files {
    seen: Vec<(PathBuf, Seen)>,
    /// Content of pipes and devices. A second read would find nothing, or would wait forever.
    pipes: BTreeMap<PathBuf, Content>,
    is_reload: bool,
}

/// The result of a read. `None` stands for an error.
enum Seen {
    File { content: Option<Content>, bytes_max: u64 },
    Directory(Option<Vec<PathBuf>>),
}

impl Files {
    /// Reads a file. One with more than `bytes_max` bytes causes [`io::ErrorKind::FileTooLarge`].
    pub fn read(&mut self, path: &Path, bytes_max: u64) -> io::Result<Content> {
        if let Some(content) = self.pipes.get(path) {
            return Ok(content.clone());
        }
        let result = read(path, bytes_max);
        match result.as_ref().ok().cloned() {
            Some(content) if fs::metadata(path).is_ok_and(|it| !it.is_file()) => {
                self.pipes.insert(path.to_owned(), content);
            }
            content => self.seen.push((path.to_owned(), Seen::File { content, bytes_max })),
        }
        result
    }

    /// Reads a file with credentials in UTF-8, or in UTF-16 with a byte order mark. Removes the
    /// white space around the text.
    pub fn text(&mut self, path: &Path) -> io::Result<Secret<String>> {
        self.text_up_to(path, TEXT_BYTES_MAX)
    }

    /// Reads a file as [`text`](Self::text) does, with another size limit.
    pub fn text_up_to(&mut self, path: &Path, bytes_max: u64) -> io::Result<Secret<String>> {
        let content = self.read(path, bytes_max)?;
        let decoded = Secret::new(text::decode(&content)?.into_owned());
        Ok(Secret::new(text::trim(decoded.expose()).to_owned()))
    }

    /// Returns the files that a setting such as `ca_path` names: the file itself, or those in the
    /// directory, sorted by name and without subdirectories.
    pub fn list(&mut self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let result = list(path);
        self.seen.push((path.to_owned(), Seen::Directory(result.as_ref().ok().cloned())));
        result
    }

    /// Reports whether a previous value stays in use if the loader fails.
    pub fn is_reload(&self) -> bool {
        self.is_reload
    }

    /// Reports whether the loader has read nothing that can change. Pipes do not count.
    pub(crate) fn is_empty(&self) -> bool {
        self.seen.is_empty()
    }

    /// Returns an empty record for the next run of the loader. It keeps the content of pipes.
    pub(crate) fn for_reload(&self) -> Self {
        Self { seen: Vec::new(), pipes: self.pipes.clone(), is_reload: true }
    }

    /// Returns the first path that has another content now.
    pub(crate) fn changed(&self) -> Option<&Path> {
        let found = self.seen.iter().find(|(path, seen)| match seen {
            Seen::File { content, bytes_max } => read(path, *bytes_max).ok() != *content,
            Seen::Directory(names) => list(path).ok() != *names,
        });
        found.map(|(path, _)| path.as_path())
    }
}

fn read(path: &Path, bytes_max: u64) -> io::Result<Content> {
    bounded::read_file(path, bytes_max).map(Zeroizing::new)
}

fn list(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !fs::metadata(path)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = fs::read_dir(path)?.map(|entry| Ok(entry?.path()));
    let mut found = entries.collect::<io::Result<Vec<_>>>()?;
    found.retain(|path| path.is_file());
    found.sort();
    Ok(found)
}
