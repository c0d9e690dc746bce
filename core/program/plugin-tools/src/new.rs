//! Creates the project of a new plugin.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use crate::{
    build,
    error::{Error, Result},
    sdk, sdk_version,
    templates::{self, Language, ProjectKind},
    test_command::shell_word,
};

/// Maximum length of the name of a plugin.
const NAME_MAX: usize = 64;
const INSTALL_PYTHON_TOOLS: &str =
    "python3 -m venv .venv && . .venv/bin/activate && pip install -r requirements.txt";

/// Options for the project of a new plugin.
#[derive(Debug)]
pub struct NewPlugin {
    /// Kind of the provider: `storage`, `ha-lock`, `storage,ha-lock` or `seal`.
    pub kind: String,
    /// Language of the plugin project: `rust`, `go`, `c`, `python` or `js`.
    pub language: String,
    /// Name of the new plugin's provider. The default is the name of the project folder.
    pub name: Option<String>,
    /// Folder for the new plugin project. If not set, it is made from the plugin's name or kind.
    pub folder: Option<PathBuf>,
    /// Source tree of Strongroom, which contains the Rust SDK. If not set, the project gets a copy
    /// of the SDK that this program contains.
    pub sdk: Option<PathBuf>,
}

/// A plugin project that was created.
#[derive(Debug)]
pub struct NewProject {
    /// Folder of the plugin project.
    pub folder: PathBuf,
    /// Source file of the new plugin project that implements the provider.
    pub source: &'static str,
    /// Commands that build and test the plugin project.
    pub commands: Vec<String>,
}

/// Creates a project with a small working provider, which the author then adapts.
pub fn create(plugin: &NewPlugin) -> Result<NewProject> {
    let kind = parse_kind(&plugin.kind)?;
    let language = Language::parse(&plugin.language).ok_or_else(|| {
        Error::new(format!(
            "-lang={}: the languages are rust, go, c, python and js",
            plugin.language
        ))
    })?;

    let folder = plugin.folder.clone().unwrap_or_else(|| {
        PathBuf::from(plugin.name.as_deref().unwrap_or(match kind {
            ProjectKind::Storage | ProjectKind::StorageAndLock => "my-storage",
            ProjectKind::HaLock => "my-lock",
            ProjectKind::Seal => "my-seal",
        }))
    });
    let name = match &plugin.name {
        Some(name) => name.clone(),
        None => folder.file_name().unwrap_or_default().to_string_lossy().to_lowercase(),
    };
    check_name(&name)?;

    // With a source tree, a Rust project refers to the SDK there. Any other project gets a copy.
    let tree = plugin.sdk.as_deref().filter(|_| language == Language::Rust);
    let tree = tree.map(source_tree).transpose()?;
    let sdk = tree.as_deref().unwrap_or(Path::new(sdk::FOLDER));

    if fs::read_dir(&folder).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Error::new(format!("{} is not empty", folder.display())));
    }
    let files = templates::files(kind, language)?;

    fs::create_dir_all(&folder)
        .map_err(|error| Error::new(format!("{}: {error}", folder.display())))?;
    let steps = steps(&folder, &name, kind, language)?;
    for (path, content) in files.into_iter().filter(|it| !sdk_version::contains(language, it.0)) {
        let content = fill_placeholders(&content, &name, sdk);
        write(&folder.join(path), &content.replace("{{steps}}", &steps.join("\n")))?;
    }
    if language == Language::Rust {
        add_lock_file(&folder, tree.as_deref())?;
    }
    if tree.is_none() {
        let mut copy =
            sdk_version::files(language).into_iter().chain(sdk_version::records(language));
        copy.try_for_each(|(path, content)| write(&folder.join(path), &content))?;
    }

    // A name that begins with a hyphen would be an option of `cd`.
    let is_option = folder.to_string_lossy().starts_with('-');
    let target = if is_option { Path::new(".").join(&folder) } else { folder.clone() };
    let commands = [vec![format!("cd {}", shell_word(&target))], steps].concat();
    Ok(NewProject { folder, source: templates::source(kind, language), commands })
}

fn parse_kind(word: &str) -> Result<ProjectKind> {
    let normalized = word.replace('_', "-");
    let mut kinds: Vec<_> = normalized.split(',').map(str::trim).collect();
    kinds.sort_unstable();
    match kinds.as_slice() {
        ["storage"] => Ok(ProjectKind::Storage),
        ["ha-lock"] => Ok(ProjectKind::HaLock),
        ["ha-lock", "storage"] => Ok(ProjectKind::StorageAndLock),
        ["seal"] => Ok(ProjectKind::Seal),
        _ => Err(Error::new(format!(
            "-kind={word}: the kinds are storage, ha-lock and seal, or storage,ha-lock for both"
        ))),
    }
}

fn check_name(name: &str) -> Result<()> {
    let letters = name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
    let starts = name.starts_with(|c: char| c.is_ascii_lowercase());
    if letters && starts && !name.ends_with('-') && name.len() <= NAME_MAX {
        return Ok(());
    }
    Err(Error::new(format!(
        "{name:?} cannot be the name of a plugin: use a-z, 0-9 and \"-\", and begin with a letter; \
         -name sets another name"
    )))
}

/// Returns the absolute path of Strongroom's source tree, if the folder contains the plugin SDK.
fn source_tree(folder: &Path) -> Result<PathBuf> {
    const SDK_CRATE: &str = "core/plugin-api/Cargo.toml";
    let tree = fs::canonicalize(folder).ok().filter(|tree| tree.join(SDK_CRATE).is_file());
    tree.ok_or_else(|| {
        Error::new(format!(
            "{} is not the source tree of Strongroom: it has no {SDK_CRATE}; without -sdk and \
             STRONGROOM_SDK, the project gets a copy of the SDK",
            folder.display()
        ))
    })
}

/// Writes the lock file of a project in Rust.
fn add_lock_file(project: &Path, tree: Option<&Path>) -> Result<()> {
    // The SDK was tested with these versions. Cargo removes those that the project does not use.
    let lock = project.join("Cargo.lock");
    if let Some(tree) = tree {
        let source = tree.join("Cargo.lock");
        let copied = fs::copy(&source, lock).map(drop);
        return copied.map_err(|error| Error::new(format!("{}: {error}", source.display())));
    }
    write(&lock, sdk::LOCK)
}

/// Replaces the placeholders of a template, and the name of the example plugin from which it comes.
fn fill_placeholders(content: &str, name: &str, sdk: &Path) -> String {
    let content = templates::EXAMPLES
        .iter()
        .fold(content.to_owned(), |content, example| content.replace(example, "{{name}}"));
    content
        .replace("{{name}}", name)
        .replace("{{name_}}", &name.replace('-', "_"))
        .replace("{{sdk}}", &sdk.display().to_string())
}

fn write(path: &Path, content: &str) -> Result<()> {
    let failed = |error: std::io::Error| Error::new(format!("{}: {error}", path.display()));
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder).map_err(failed)?;
    }
    fs::write(path, content).map_err(failed)
}

/// Returns the shell commands that build and test a project from its folder.
fn steps(folder: &Path, name: &str, kind: ProjectKind, language: Language) -> Result<Vec<String>> {
    let mut steps = Vec::new();
    match language {
        Language::Python => steps.push(INSTALL_PYTHON_TOOLS),
        Language::JavaScript => steps.push("npm ci"),
        Language::Rust | Language::Go | Language::C => {}
    }
    steps.push("strongroom plugin build");

    // These seals call a key service; the project contains a small one for tests.
    if kind == ProjectKind::Seal && matches!(language, Language::Python | Language::Rust) {
        steps.push("python3 kms.py &");
    }

    let volatile = if kind == ProjectKind::Seal { "" } else { " -volatile" };
    let file = shell_word(&built_file(folder, name, language)?);
    let test = format!("strongroom plugin test -config=test.hcl -class=quick{volatile} {file}");
    Ok(steps.into_iter().map(str::to_owned).chain([test]).collect())
}

/// Returns the file that `plugin build` makes, as a path from the project's folder.
fn built_file(folder: &Path, name: &str, language: Language) -> Result<PathBuf> {
    Ok(match language {
        Language::Rust => {
            let target = env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
            let library = format!("libstrongroom_plugin_{}.so", name.replace('-', "_"));
            Path::new(&target).join("release").join(library)
        }
        _ => build::output_file(folder, language)?.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::{Path, fill_placeholders};

    #[test]
    fn a_name_may_contain_the_name_of_an_example() {
        assert_eq!(fill_placeholders("mem-rust", "mem-cache", Path::new("")), "mem-cache");
    }
}
