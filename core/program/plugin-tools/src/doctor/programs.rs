//! Finds out why an external plugin, a program for Vault or OpenBao, does not start.

use std::path::Path;

use config::Config;
use external::{DeclaredPlugin, ExternalPlugins};

use super::{Finding, note, ok, problem};
use crate::{
    error::{Error, Result},
    file::{Format, PluginFile},
    runtime,
};

/// Starts a file once for each stanza that declares it as an external plugin. Returns no findings
/// if there is no such stanza. A trusted plugin starts only with `load`.
pub(super) fn declared(path: &Path, config: Option<&Config>, load: bool) -> Result<Vec<Finding>> {
    let Some(config) = config else { return Ok(Vec::new()) };
    let plugins = ExternalPlugins::new(config).map_err(Error::new)?;

    let mut findings = Vec::new();
    let mut has_started_confined = false;
    for plugin in DeclaredPlugin::of_file(&plugins, path) {
        findings.push(if plugin.is_confined() || load {
            let tried = runtime::block_on(async { Ok(plugin.try_out().await) })?;
            has_started_confined |= plugin.is_confined() && tried.is_ok();
            tried.map_or_else(problem, ok)
        } else if let Err(cause) = plugin.check_file() {
            problem(format!("{plugin} cannot start: {cause}"))
        } else {
            note(format!("{plugin} has full trust, so it was not started; add -load to start it"))
        });
    }

    // `confinement_gaps` may only be called after a confined plugin has started.
    if has_started_confined {
        findings.extend(external::confinement_gaps().map(note));
    }
    Ok(findings)
}

/// Reports whether a file looks like an external plugin: it was built with Go, but has neither the
/// manifest nor the entry point of a native plugin.
pub(super) fn is_program(file: &PluginFile) -> bool {
    file.manifest.is_err()
        && matches!(&file.format, Format::Library(it) if it.is_go && !it.has_entry())
}

/// Starts a program that has no stanza, and proposes one.
pub(super) fn undeclared(file: &PluginFile, config: Option<&Config>) -> Result<Vec<Finding>> {
    let path = &file.path;
    let sha256 = file.sha256();
    let tried = runtime::block_on(async { Ok(external::try_undeclared(path, &sha256).await) })?;
    let kind = match tried {
        Ok(kind) => kind,
        Err(cause) => {
            return Ok(vec![problem(format!("it does not start without a stanza: {cause}"))]);
        }
    };

    let stanza =
        format!("plugin {kind:?} \"NAME\" {{\n  path   = {path:?}\n  sha256 = {sha256:?}\n}}");
    let may_register =
        |config: &Config| config.programs.iter().any(|it| it.api_registration && it.kind == kind);
    let mut findings = vec![
        ok(format!("it is an external plugin of the kind {kind:?}, and starts confined")),
        match config.map(may_register) {
            None => note(format!("declare it with this stanza:\n{stanza}")),
            Some(true) => note(format!("register it through the API, or add this:\n{stanza}")),
            Some(false) => problem(format!(
                "the configuration has no plugin stanza for this file; add this:\n{stanza}"
            )),
        },
    ];
    findings.extend(external::confinement_gaps().map(note));
    Ok(findings)
}
