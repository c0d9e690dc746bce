//! Finds and reads the configuration files.

use std::{
    fs::{self, File},
    io::Read as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use hcl::{Body, Cause, Pos, text::with_line_feeds};
use plugin_api::text;

use crate::{
    backends::{self, Backends, OnlyRaft},
    config::{Config, LoadedConfig},
    env::{Environment, ExpandAddress},
    error::{Error, Result},
    limits::FILES_MAX,
    permissions::Expected,
    problems::{self, Rejection, Source},
    repeated,
    section::{Entry, Section},
};

impl Config {
    /// Loads files, and from folders all files that end in `.hcl` or `.json`, sorted by name.
    ///
    /// If several files set a key, the last one counts. Stanzas that may exist several times are
    /// all kept. `env` returns an environment variable. If `paths` is empty, `STRONGROOM_CONFIG_PATH`
    /// counts. Refuses address templates; see [`Config::load_for`].
    pub fn load(paths: &[PathBuf], env: &dyn Fn(&str) -> Option<String>) -> Result<LoadedConfig> {
        Self::load_for(paths, env, |text| Ok(text.to_owned()), &OnlyRaft)
    }

    /// Loads files like [`Config::load`], and replaces address templates with `expand`.
    pub fn load_for(
        paths: &[PathBuf],
        env: &dyn Fn(&str) -> Option<String>,
        expand: ExpandAddress,
        backends: &dyn Backends,
    ) -> Result<LoadedConfig> {
        Self::examine(paths, env, expand, backends).map_err(|rejection| rejection.error)
    }

    /// Loads files like [`Config::load_for`]. If they have problems, also returns their valid part.
    pub fn examine(
        paths: &[PathBuf],
        env: &dyn Fn(&str) -> Option<String>,
        expand: ExpandAddress,
        backends: &dyn Backends,
    ) -> Result<LoadedConfig, Rejection> {
        let env = Environment { lookup: env, expand, clustered: &[] };
        let sources = sources(paths, env)?;
        problems::read_all(sources, |sources| Self::from_sources(sources, env, backends))
    }

    /// Loads files like [`Config::load_for`], for a command that examines a provider and runs no
    /// server with them. Files that describe a seal need no `storage` stanza, and then get `inmem`.
    pub fn load_for_tool(
        paths: &[PathBuf],
        env: &dyn Fn(&str) -> Option<String>,
        expand: ExpandAddress,
        backends: &dyn Backends,
    ) -> Result<Self> {
        let env = Environment { lookup: env, expand, clustered: &[] };
        let read = |sources| {
            problems::read_all(sources, |sources| Self::from_sources(sources, env, backends))
                .map(|loaded| loaded.config)
                .map_err(|rejection| rejection.error)
        };

        // The files are read only once, because a path may be a pipe.
        let mut sources = sources(paths, env)?;
        let missing = match read(sources.clone()) {
            Err(missing @ Error::NoStorage(_)) => missing,
            other => return other,
        };

        sources.push(parse_text("the default storage", "storage \"inmem\" {}")?);
        let config = read(sources)?;
        let has_seal = !config.seals.is_empty()
            || config.plugins.iter().any(|plugin| plugin.kind == "seal")
            || config.programs.iter().any(|program| program.kind == "kms");
        if has_seal { Ok(config) } else { Err(missing) }
    }

    /// Parses a configuration that is not in a file yet. Each text is HCL or JSON, and errors call
    /// it `name`. Refuses address templates.
    pub fn from_texts(
        name: &str,
        texts: &[&str],
        env: &dyn Fn(&str) -> Option<String>,
    ) -> Result<LoadedConfig> {
        let sources =
            texts.iter().map(|text| parse_text(name, text)).collect::<Result<Vec<_>>>()?;
        let env = Environment { lookup: env, expand: |it| Ok(it.to_owned()), clustered: &[] };
        problems::read_all(sources, |sources| Self::from_sources(sources, env, &OnlyRaft))
            .map_err(|rejection| rejection.error)
    }

    /// Reads one configuration from the parsed files, and stops at the first problem.
    fn from_sources(
        sources: &[Source],
        env: Environment<'_>,
        backends: &dyn Backends,
    ) -> Result<LoadedConfig> {
        sources.iter().try_for_each(|(file, body)| repeated::refuse(file, body))?;

        let names: Vec<_> = sources.iter().map(|(name, _)| &**name).collect();
        let entries = sources
            .iter()
            .flat_map(|(file, body)| body.items.iter().map(move |item| Entry { file, item }));
        let mut root = Section::root(entries.collect());

        // The clustered backends must be known first, because their stanzas take further keys.
        let clustered = backends::clustered(&mut root, backends)?;
        Self::read(&mut root, &names.join(", "), Environment { clustered: &clustered, ..env })
    }
}

/// Reads and parses the files at `paths`, or else those at `STRONGROOM_CONFIG_PATH`.
fn sources(paths: &[PathBuf], env: Environment<'_>) -> Result<Vec<Source>> {
    let from_env = env.get("CONFIG_PATH").map(PathBuf::from);
    let paths = if paths.is_empty() { from_env.as_slice() } else { paths };

    let files = unique_files(paths, Expected::of_configuration(env)?)?;
    if files.is_empty() {
        let folder = paths.first().map(|folder| folder.display().to_string());
        return Err(folder.map_or(Error::NoPaths, Error::NoFiles));
    }
    files.iter().map(|file| source(file)).collect()
}

/// Parses a configuration that is not in a file. Errors call it `name`.
fn parse_text(name: &str, text: &str) -> Result<Source> {
    match hcl::parse(text) {
        Ok(body) => Ok((Arc::from(name), body)),
        Err(cause) => Err(Error::Syntax { file: name.to_owned(), cause }),
    }
}

/// Returns the configuration files at `paths`, and checks their permissions. A file that is named
/// twice is read once, at its last position in the order.
fn unique_files(paths: &[PathBuf], expected: Option<Expected>) -> Result<Vec<PathBuf>> {
    let check = |path: &Path| expected.map_or(Ok(()), |expected| expected.check(path));

    let mut unique: Vec<(PathBuf, PathBuf)> = Vec::new();
    for path in paths {
        check(path)?;
        for file in files(path)? {
            check(&file)?;
            // The entry points of container images pass a whole folder. It may contain the file
            // that `-config` names, under another path.
            let real = fs::canonicalize(&file).unwrap_or_else(|_| file.clone());
            unique.retain(|(earlier, _)| *earlier != real);
            unique.push((real, file));
        }
    }
    Ok(unique.into_iter().map(|(_, file)| file).collect())
}

/// Returns the path if it is a file, or the configuration files in it if it is a folder.
pub(crate) fn files(path: &Path) -> Result<Vec<PathBuf>> {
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
    files.sort();
    Ok(files)
}

/// Reads and parses a configuration file. Returns its name and its content.
pub(crate) fn source(path: &Path) -> Result<(Arc<str>, Body)> {
    let name = path.display().to_string();
    let read = |source| Error::Read { file: name.clone(), source };
    // One more byte shows that the file is too long.
    let limit = u64::try_from(hcl::INPUT_BYTES_MAX).unwrap_or(u64::MAX).saturating_add(1);
    let mut bytes = Vec::new();
    File::open(path).map_err(read)?.take(limit).read_to_end(&mut bytes).map_err(read)?;

    let syntax = |cause| Error::Syntax { file: name.clone(), cause };
    if bytes.len() > hcl::INPUT_BYTES_MAX {
        return Err(syntax(hcl::Error { at: Pos { line: 1, column: 1 }, cause: Cause::TooLong }));
    }
    let text =
        text::decode(&bytes).map_err(|cause| Error::Encoding { file: name.clone(), cause })?;
    let body = hcl::parse(&with_line_feeds(&text)).map_err(syntax)?;
    Ok((Arc::from(name), body))
}

#[cfg(test)]
mod tests;
