//! Finds out why a plugin cannot be loaded.

mod programs;

use std::path::Path;

use config::Config;
use plugin_host::{Catalog, LoadError, PluginSpec, SandboxGrant};
use serde_json::{Deserializer, Value, json};

use crate::{
    error::Result,
    file::{ENTRY, Format, PluginFile, linker},
    runtime, subject,
};

/// Result of one diagnostic check of a plugin's file or stanza.
#[derive(Debug)]
pub struct Finding {
    /// Whether the finding prevents loading the plugin.
    pub severity: Severity,
    /// Description of the finding about the plugin, with the remedy for a problem.
    pub text: String,
}

/// Severity of a diagnostic finding about a plugin.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Severity {
    /// The plugin passed the diagnostic check.
    Ok,
    /// A finding that does not prevent the plugin from loading, but that its author should know
    /// about.
    Note,
    /// The plugin cannot be loaded.
    Problem,
}

fn ok(text: impl Into<String>) -> Finding {
    Finding { severity: Severity::Ok, text: text.into() }
}

fn note(text: impl Into<String>) -> Finding {
    Finding { severity: Severity::Note, text: text.into() }
}

fn problem(text: impl Into<String>) -> Finding {
    Finding { severity: Severity::Problem, text: text.into() }
}

/// Makes the checks that a server makes before it loads a plugin.
///
/// With a configuration, the checks include the stanza of the plugin. A component is also loaded,
/// which runs none of its code. A native library is loaded only if `load` is true: its code runs
/// then. An external plugin is started confined; one with full trust needs `load`.
pub fn diagnose(
    bundled: &Catalog,
    path: &str,
    config: Option<&Path>,
    load: bool,
) -> Result<Vec<Finding>> {
    let config = config.map(|it| subject::load_config_for(it, bundled)).transpose()?;
    let declared = programs::declared(Path::new(path), config.as_ref(), load)?;
    if !declared.is_empty() {
        return Ok(declared);
    }

    let file = PluginFile::read(path)?;
    if programs::is_program(&file) {
        return programs::undeclared(&file, config.as_ref());
    }

    let mut findings = describe(&file);
    findings.extend(check_with_config(&file, config.as_ref(), load));
    Ok(findings)
}

/// Checks a library or a component with its stanza, if the configuration has one.
fn check_with_config(file: &PluginFile, config: Option<&Config>, load: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    let stanza = config.and_then(|config| file.find_stanza(config));
    if config.is_some() && stanza.is_none() {
        findings.push(problem(format!(
            "the configuration has no plugin stanza for this file; add this:\n{}",
            file.stanza().unwrap_or_default()
        )));
    }

    let folder = config.and_then(|config| config.plugin_directory.as_deref());
    let spec = match stanza {
        Some(stanza) => PluginSpec::from_stanza(stanza, folder).map_err(|error| error.to_string()),
        None => file.spec().map_err(|error| error.to_string()),
    };
    let spec = match spec {
        Ok(spec) => spec,
        Err(error) => {
            findings.push(problem(error));
            return findings;
        }
    };

    // A configured cache belongs to the server's user, so this command must not create it.
    let uses_default_cache = config.is_none_or(|it| it.plugin_cache_directory.is_none());
    let code_cache = plugin_host::cache_folder(config).filter(|_| uses_default_cache);
    // The stanza may name a file in another folder, but the given file is checked.
    let spec = PluginSpec { path: file.path.clone(), code_cache, ..spec };

    findings.extend(check_loading(file, &spec, stanza.is_some(), load));
    if matches!(file.format, Format::Component(_)) {
        findings.extend(spec.grants.iter().filter_map(describe_encryption));
    }
    findings
}

/// Returns findings about the plugin's manifest and the exports.
fn describe(file: &PluginFile) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Ok(manifest) = &file.manifest {
        let kinds = manifest.kinds.join(", ");
        findings.push(ok(format!("the manifest says {kinds} \"{}\"", manifest.name)));

        // NUL bytes may follow the JSON value.
        if let Some(Ok(written)) =
            Deserializer::from_slice(&file.section).into_iter::<Value>().next()
            && let Some(declared) = written.get("strongroom:declaration")
        {
            findings.extend(unknown_fields(declared, &json!(manifest.declaration)));
        }
    }

    let Format::Library(library) = &file.format else { return findings };
    if library.has_entry() {
        findings.push(ok(format!("it exports {ENTRY}")));
    }
    let others = library.exports.iter().filter(|name| *name != ENTRY).count();
    if others > 0 {
        findings.push(note(format!(
            "it exports {others} more symbols, which the server does not use: build it with \
             -fvisibility=hidden"
        )));
    }
    findings
}

/// Compares the JSON of a declaration with its parsed form. Returns a note for each field that the
/// parser has dropped, and for each type that it has replaced.
fn unknown_fields(written: &Value, parsed: &Value) -> Vec<Finding> {
    if let (Value::Array(written), Value::Array(parsed)) = (written, parsed) {
        return written.iter().zip(parsed).flat_map(|(a, b)| unknown_fields(a, b)).collect();
    }

    let mut findings = Vec::new();
    for (name, value) in written.as_object().into_iter().flatten().filter(|it| !it.1.is_null()) {
        match parsed.get(name) {
            Some(parsed) if name == "type" && parsed != value => findings.push(note(format!(
                "the server treats the unknown type {value} as a string; check its spelling"
            ))),
            Some(parsed) => findings.extend(unknown_fields(value, parsed)),
            None => findings.push(note(format!(
                "the server ignores the unknown field {name:?} of the declaration; check its spelling"
            ))),
        }
    }
    findings
}

/// Checks a plugin file with the server's loader and the system's dynamic linker, and returns the
/// findings.
fn check_loading(
    file: &PluginFile,
    spec: &PluginSpec,
    has_stanza: bool,
    load: bool,
) -> Vec<Finding> {
    let mut findings: Vec<Finding> = plugin_host::check_file(spec)
        .iter()
        .map(|error| match error.missing_grant() {
            // Without a stanza, the grants are not known yet.
            Some(_) if !has_stanza => note(error.to_string()),
            _ if matches!(error, LoadError::UnsupportedContract { .. }) => problem(format!(
                "{error}; \"strongroom plugin update\" updates the SDK in the plugin's project"
            )),
            _ => problem(error.to_string()),
        })
        .collect();

    let is_library = matches!(file.format, Format::Library(_));
    if is_library {
        match linker::missing(&file.path) {
            None => findings.push(note(
                "libraries and symbols were not checked: this system has no suitable dynamic \
                 linker",
            )),
            Some(missing) if missing.is_empty() => {
                findings.push(ok("all libraries and symbols are found"));
            }
            Some(missing) => findings.extend(missing.into_iter().map(problem)),
        }
    }

    let is_ok = findings.iter().all(|finding| finding.severity == Severity::Ok);
    // Loading a library runs its code, so the user must ask for that.
    if is_ok && (load || !is_library) {
        findings.push(try_load(spec));
    }
    findings
}

/// Describes how the server encrypts the connections of a grant "tcp". It does not connect.
fn describe_encryption(grant: &SandboxGrant) -> Option<Finding> {
    let SandboxGrant::Tcp { name, address, tls } = grant else { return None };
    let grant = format!("the grant \"tcp\" \"{name}\"");
    let Some(tls) = tls else {
        return Some(note(format!(
            "{grant} has no TLS: the server does not encrypt its connections unless you add \
             tls = true"
        )));
    };

    let authorities = tls.files.ca_file.as_ref().map(|path| path.display().to_string());
    let authorities = authorities.as_deref().unwrap_or("the system");
    let client = tls.files.client.as_ref().map(|(certificate, _)| certificate.display());
    let client = client.map(|path| format!(", and sends the certificate {path}"));
    Some(ok(format!(
        "{grant} uses TLS: it verifies the name {} with the authorities of {authorities}{}",
        tls.verified_name(address),
        client.unwrap_or_default()
    )))
}

fn try_load(spec: &PluginSpec) -> Finding {
    // The loader may need an async runtime.
    let outcome = runtime::block_on(async {
        Ok(match plugin_host::load(spec) {
            Ok(_) => ok("it loads"),
            Err(error) => problem(error.to_string()),
        })
    });
    outcome.unwrap_or_else(|error| problem(error.to_string()))
}
