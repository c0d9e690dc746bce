//! Builds the project of a plugin.

use std::{
    fs,
    path::{Path, PathBuf},
};

use config::Config;
use plugin_api::{Manifest, bounded, manifest::WASM_SECTION};
use serde::Serialize;
use serde_json::Value;

use crate::{
    error::{Error, Result},
    file::PluginFile,
    sdk_version, subject,
    templates::Language,
    test_command,
    tool::{self, CARGO, GO, JAVASCRIPT, MAKE, PYTHON},
};

#[cfg(test)]
mod tests;

/// A plugin that was built, and how to use it.
#[derive(Debug, Serialize)]
pub struct BuiltPlugin {
    /// Absolute path of the built plugin's file.
    pub path: PathBuf,
    /// SHA-256 digest of the built plugin's file, in hexadecimal.
    pub sha256: String,
    /// Kinds of provider that the plugin contains: `storage`, `ha-lock`, `seal`.
    pub kinds: Vec<String>,
    /// Name of the provider that the built plugin implements.
    pub name: String,
    /// Loader that the server uses for the plugin: `native` or `wasm`.
    pub loader: &'static str,
    /// Stanzas that add the built plugin to a server's configuration.
    pub stanza: String,
    /// Shell commands that test the built plugin from the working folder.
    pub test_commands: Vec<String>,
}

/// The file `plugin.json` of a project in Python or JavaScript.
struct PluginJson {
    /// The text of the file, which becomes the manifest.
    description: String,
    /// The WIT world to build for.
    world: String,
}

/// Receives the command lines of the build, and warnings.
type Report<'r> = &'r dyn Fn(&str);

/// Builds the project in a folder with the build tool of its language.
///
/// `target` applies to Rust: `native` for a library, `wasm` for a component. `report` receives the
/// command lines of the programs that are started, and warnings.
pub fn build(folder: &Path, target: &str, report: &dyn Fn(&str)) -> Result<BuiltPlugin> {
    let language = detect_language(folder)?;
    if let Some(warning) = sdk_version::warning(folder, language) {
        report(&warning);
    }

    let built = match language {
        Language::Rust => build_rust(folder, target, report)?,
        Language::Go => build_go(folder, target, report)?,
        Language::C => build_c(folder, report)?,
        Language::Python => build_python(folder, report)?,
        Language::JavaScript => build_javascript(folder, report)?,
    };

    let file = PluginFile::read(&built.display().to_string())?;
    ensure_loadable(&file)?;
    let manifest = file.manifest()?;
    Ok(BuiltPlugin {
        path: file.path.clone(),
        sha256: file.sha256(),
        kinds: manifest.kinds.clone(),
        name: manifest.name.clone(),
        loader: file.loader(),
        stanza: file.stanza_with(test_config(folder, report).as_ref())?,
        test_commands: test_command::commands(folder, &file.path, &manifest.kinds),
    })
}

/// Fails if no server can load the plugin, whatever its stanza grants. For example, the plugin may
/// import an interface that no server provides.
fn ensure_loadable(file: &PluginFile) -> Result<()> {
    let errors = plugin_host::check_file(&file.spec()?);
    match errors.iter().find(|error| error.missing_grant().is_none()) {
        None => Ok(()),
        Some(error) => Err(Error::new(format!("{}: {error}", file.path.display()))),
    }
}

/// Returns the project's `test.hcl`. It shows what the file cannot: which grants a component needs,
/// and whether a storage uses the server's HA lock.
fn test_config(folder: &Path, report: Report<'_>) -> Option<Config> {
    let path = Some(folder.join("test.hcl")).filter(|path| path.is_file())?;

    let loaded = subject::load_config(&path);
    loaded.inspect_err(|error| report(&format!("the stanza ignores test.hcl: {error}"))).ok()
}

/// Recognizes the language of a project by its files. The first match counts.
pub(crate) fn detect_language(folder: &Path) -> Result<Language> {
    let has = |name: &str| folder.join(name).is_file();

    if has("Cargo.toml") {
        Ok(Language::Rust)
    } else if has("go.mod") && sdk_version::is_used(folder, Language::Go) {
        Ok(Language::Go)
    } else if has("app.py") {
        Ok(Language::Python)
    } else if has("app.js") {
        Ok(Language::JavaScript)
    } else if has("Makefile") {
        Ok(Language::C)
    } else if has("go.mod") {
        // The build then says that the SDK is missing.
        Ok(Language::Go)
    } else {
        Err(Error::new(format!(
            "{} is no project: there is no Cargo.toml, go.mod, app.py, app.js or Makefile; begin \
             one with \"strongroom plugin new\"",
            folder.display()
        )))
    }
}

/// Builds a plugin with cargo, and finds the built file in cargo's JSON messages.
fn build_rust(folder: &Path, target: &str, report: Report<'_>) -> Result<PathBuf> {
    const WASM: &str = "wasm32-wasip2";
    let mut arguments = vec!["build", "--release", "--message-format=json-render-diagnostics"];
    match target {
        "native" => arguments.extend(["--features", "native"]),
        "wasm" => {
            if !is_target_installed(WASM) {
                return Err(Error::new(format!(
                    "the Rust target {WASM} is not installed; install it with: rustup target add \
                     {WASM}"
                )));
            }
            arguments.extend(["--features", "wasm", "--target", WASM]);
        }
        other => {
            return Err(Error::new(format!("-target={other}: the targets are native and wasm")));
        }
    }

    let lines = CARGO.run(folder, &arguments, report)?;
    let artifacts = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    // Cargo builds the crate of the project last.
    artifacts.filter_map(|message| library(&message)).next_back().ok_or_else(|| {
        Error::new("cargo built no library: write crate-type = [\"cdylib\"] into Cargo.toml")
    })
}

fn is_target_installed(target: &str) -> bool {
    let folder = tool::output("rustc", &["--print", "target-libdir", "--target", target]);
    folder.is_some_and(|folder| Path::new(folder.trim()).is_dir())
}

/// Returns the path of the library that a message of cargo reports.
fn library(message: &Value) -> Option<PathBuf> {
    if message.get("reason")? != "compiler-artifact" {
        return None;
    }
    let kinds = message.get("target")?.get("kind")?.as_array()?;
    kinds.iter().find(|kind| *kind == "cdylib")?;
    let files = message.get("filenames")?.as_array()?.iter().filter_map(Value::as_str);
    let ends = |file: &&str| [".so", ".dylib", ".wasm"].iter().any(|end| file.ends_with(end));
    files.filter(ends).map(PathBuf::from).next()
}

/// Builds a plugin in Go as a library that exports only its entry point.
fn build_go(folder: &Path, target: &str, report: Report<'_>) -> Result<PathBuf> {
    if target != "native" {
        return Err(Error::new(format!("-target={target}: a plugin in Go is always native")));
    }

    // Go runs the linker in a temporary folder.
    let script = fs::canonicalize(folder.join("sdk/exports.map")).map_err(|error| {
        Error::new(format!(
            "{}/sdk/exports.map: {error}; restore the SDK with: {}",
            folder.display(),
            sdk_version::update_command(folder)
        ))
    })?;
    let script = script.display().to_string();
    // The flags of Go have two kinds of quotes, and no way to escape them.
    if script.contains(['\'', '"']) {
        return Err(Error::new(format!(
            "{script}: Go cannot pass a path with quotes to the linker; move the project"
        )));
    }

    // The digest of the file must not depend on the project's path or its Git state. So the build
    // has no build ID, no paths and no version control data.
    let flags =
        format!("-ldflags=-w -buildid= -extldflags \"-Xlinker '--version-script={script}'\"");
    let file = prepare_output(folder, Language::Go)?;
    GO.run(
        folder,
        &["build", "-buildmode=c-shared", "-trimpath", "-buildvcs=false", &flags, "-o", &file, "."],
        report,
    )?;
    Ok(folder.join(file))
}

/// Builds a C plugin with the project's `Makefile`, which lists the libraries that the plugin uses.
fn build_c(folder: &Path, report: Report<'_>) -> Result<PathBuf> {
    let file = prepare_output(folder, Language::C)?;
    MAKE.run(folder, &[&format!("PLUGIN={file}")], report)?;
    Ok(folder.join(file))
}

/// Builds a component with `componentize-py`, and appends `plugin.json` as its manifest.
fn build_python(folder: &Path, report: Report<'_>) -> Result<PathBuf> {
    let file = prepare_output(folder, Language::Python)?;
    let PluginJson { description, world } = read_plugin_json(folder)?;
    let world =
        if wants_http(&description) { world.replace("-plugin", "-http-plugin") } else { world };

    // Two interfaces are called "types". Their Python modules need names that do not depend on
    // whether both are there.
    let mut arguments = vec!["-d", "wit", "-w", &world];
    arguments.extend(["--import-interface-name", "strongroom:plugin/types@0.2.0=types"]);
    arguments.extend(["--import-interface-name", "wasi:http/types@0.2.0=http_types"]);
    arguments.extend(["componentize", "app", "-o", &file]);
    PYTHON.run(folder, &arguments, report)?;

    let output = folder.join(&file);
    append_manifest(&output, &description)?;
    Ok(output)
}

/// Builds a component with `componentize-js`, and appends `plugin.json` as its manifest.
fn build_javascript(folder: &Path, report: Report<'_>) -> Result<PathBuf> {
    let file = prepare_output(folder, Language::JavaScript)?;
    let PluginJson { description, world } = read_plugin_json(folder)?;

    let has_local_tools = folder.join("node_modules").is_dir();
    if !has_local_tools && tool::output("componentize-js", &["--version"]).is_none() {
        return Err(Error::new(format!(
            "componentize-js is not installed; install it with: npm --prefix {} ci",
            test_command::shell_word(folder)
        )));
    }

    // Features that the plugin does not use are disabled, because each import needs a grant.
    let mut arguments = vec!["--no-install", "componentize-js", "app.js", "--wit", "wit"];
    arguments.extend(["--world-name", &world, "--out", &file]);
    arguments.extend(["--disable", "stdio", "fetch-event"]);
    if !wants_http(&description) {
        // This is a further value of `--disable`.
        arguments.push("http");
    }
    JAVASCRIPT.run(folder, &arguments, report)?;

    let output = folder.join(&file);
    append_manifest(&output, &description)?;
    Ok(output)
}

/// Reports whether `plugin.json` says that the plugin sends HTTP requests.
fn wants_http(description: &str) -> bool {
    serde_json::from_str::<Value>(description)
        .is_ok_and(|description| description.get("http") == Some(&Value::Bool(true)))
}

/// Creates the `build` folder, and returns the path for the built plugin.
fn prepare_output(folder: &Path, language: Language) -> Result<String> {
    let failed = |error: std::io::Error| Error::new(format!("{}: {error}", folder.display()));
    fs::create_dir_all(folder.join("build")).map_err(failed)?;
    output_file(folder, language)
}

/// Returns the path of the built plugin, relative to the project:
/// `build/<name of the project folder>.<extension>`.
pub(crate) fn output_file(folder: &Path, language: Language) -> Result<String> {
    let failed = |error: std::io::Error| Error::new(format!("{}: {error}", folder.display()));
    let absolute = fs::canonicalize(folder).map_err(failed)?;
    let name = absolute.file_name().unwrap_or_default().to_string_lossy();

    // Make cannot handle spaces, colons and the like in the name of a target.
    let is_unfit_for_make = |c: char| !c.is_alphanumeric() && !"._-+@,".contains(c);
    Ok(match language {
        Language::C => format!("build/{}.so", name.replace(is_unfit_for_make, "-")),
        Language::Go | Language::Rust => format!("build/{name}.so"),
        Language::Python | Language::JavaScript => format!("build/{name}.wasm"),
    })
}

/// Reads `plugin.json`, and chooses the WIT world for the kinds of provider that it names.
fn read_plugin_json(folder: &Path) -> Result<PluginJson> {
    let path = folder.join("plugin.json");
    let failed = |why: String| Error::new(format!("{}: {why}", path.display()));
    let text = bounded::read_text(&path, bounded::FILE_BYTES_MAX)
        .map_err(|error| failed(error.to_string()))?;
    let manifest = Manifest::parse(text.as_bytes()).map_err(|error| failed(error.to_string()))?;

    let has = |kind: &str| manifest.kinds.iter().any(|it| it == kind);
    let world = match (has("storage"), has("ha-lock"), has("seal")) {
        (true, false, false) => "storage-plugin",
        (true, true, false) => "storage-ha-plugin",
        (false, true, false) => "ha-plugin",
        (false, false, true) => "seal-plugin",
        _ => {
            return Err(failed("\"kinds\" must be storage, ha-lock, both of them, or seal".into()));
        }
    };
    Ok(PluginJson { description: text, world: world.to_owned() })
}

/// Appends the manifest to a component as a custom section.
fn append_manifest(path: &Path, manifest: &str) -> Result<()> {
    let failed = |error: std::io::Error| Error::new(format!("{}: {error}", path.display()));

    let name = WASM_SECTION.as_bytes();
    let mut content = leb128(name.len());
    content.extend_from_slice(name);
    content.extend_from_slice(manifest.trim().as_bytes());

    let mut bytes = bounded::read_file(path, plugin_host::FILE_BYTES_MAX).map_err(failed)?;
    // ID of custom sections.
    bytes.push(0);
    bytes.extend(leb128(content.len()));
    bytes.extend(content);
    fs::write(path, bytes).map_err(failed)
}

/// Encodes a number as LEB128, which WASM uses for lengths.
fn leb128(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let byte = (number & 0x7f) as u8;
        number >>= 7;
        if number == 0 {
            bytes.push(byte);
            return bytes;
        }
        bytes.push(byte | 0x80);
    }
}
