//! Finds and reads the configuration files.

use std::{
    fs::{self, File},
    io::Read as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use hcl::Body;

use crate::{
    config::{Config, LoadedConfig},
    env::Environment,
    error::{Error, Result},
    limits::FILES_MAX,
    section::{Entry, Section},
};

impl Config {
    /// Loads files, and from folders all files that end in `.hcl` or `.json`, sorted by name.
    ///
    /// If a key exists twice, the last one counts. Stanzas that may exist several times are all
    /// kept. `env` returns an environment variable. If `paths` is empty, `STRONGROOM_CONFIG_PATH`
    /// counts.
    pub fn load(paths: &[PathBuf], env: &dyn Fn(&str) -> Option<String>) -> Result<LoadedConfig> {
        let env = Environment(env);
        let from_env = env.get("CONFIG_PATH").filter(|_| paths.is_empty()).map(PathBuf::from);
        let mut sources = Vec::new();
        for path in paths.iter().chain(&from_env) {
            for file in files(path)? {
                sources.push(source(&file)?);
            }
        }
        if sources.is_empty() {
            return Err(Error::NoPaths);
        }
        let names: Vec<_> = sources.iter().map(|(name, _)| &**name).collect();
        let entries = sources
            .iter()
            .flat_map(|(file, body)| body.items.iter().map(move |item| Entry { file, item }));
        let mut root = Section::root(entries.collect());
        Self::read(&mut root, &names.join(", "), env)
    }
}

/// Returns the path if it is a file, or the configuration files in it if it is a folder.
fn files(path: &Path) -> Result<Vec<PathBuf>> {
    let name = || path.display().to_string();
    let read = |source| Error::Read { file: name(), source };
    if !fs::metadata(path).map_err(read)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path).map_err(read)? {
        let file = entry.map_err(read)?.path();
        if file.extension().is_some_and(|end| end == "hcl" || end == "json") && file.is_file() {
            files.push(file);
        }
        if files.len() > FILES_MAX {
            return Err(Error::TooManyFiles(name()));
        }
    }
    if files.is_empty() {
        return Err(Error::NoFiles(name()));
    }
    files.sort();
    Ok(files)
}

/// Reads and parses a configuration file. Returns its name and its content.
fn source(path: &Path) -> Result<(Arc<str>, Body)> {
    let name = path.display().to_string();
    let read = |source| Error::Read { file: name.clone(), source };
    // The parser refuses a text that is one byte too long, so the rest of the file is not needed.
    let limit = u64::try_from(hcl::INPUT_BYTES_MAX).unwrap_or(u64::MAX).saturating_add(1);
    let mut text = String::new();
    File::open(path).map_err(read)?.take(limit).read_to_string(&mut text).map_err(read)?;
    let body = hcl::parse(&text).map_err(|cause| Error::Syntax { file: name.clone(), cause })?;
    Ok((Arc::from(name), body))
}

#[cfg(test)]
mod tests;
