//! Describes the plugins of this server for a new node, without their secrets.

use std::sync::Arc;

use config::Config;
use external::ExternalPlugins;
use peering::{ClusterPlugins, Grant, Plugin};
use plugin_host::{Catalog, Loader, ProviderKind, Runtime, SandboxGrant, WrittenGrant};

use crate::cloud_keys::key_grant_settings;

/// Returns a function that describes the plugins that are loaded at the time of its call. Its
/// argument is the type of the main seal.
pub(crate) fn describe(
    config: &Config,
    runtime: &Arc<Runtime>,
    programs: &ExternalPlugins,
) -> impl Fn(&str) -> ClusterPlugins + use<> {
    let storage = config.storage.label.clone();
    let lock = config.ha_storage.as_ref().map(|stanza| stanza.label.clone());
    let runtime = Arc::clone(runtime);
    let programs = programs.clone();

    move |seal: &str| {
        let catalog = runtime.catalog();
        ClusterPlugins {
            storage: describe_file(&catalog, ProviderKind::Storage, &storage),
            ha_storage: lock
                .as_ref()
                .and_then(|lock| describe_file(&catalog, ProviderKind::HaLock, lock)),
            seal: describe_file(&catalog, ProviderKind::Seal, seal)
                .or_else(|| describe_program(&programs, seal)),
            ..ClusterPlugins::default()
        }
    }
}

/// Describes the native library or WASM component of a provider.
fn describe_file(catalog: &Catalog, kind: ProviderKind, label: &str) -> Option<Plugin> {
    let (spec, loaded) = catalog.file_of(kind, label)?;

    Some(Plugin {
        kind: spec.kind.to_string(),
        path: spec.path.display().to_string(),
        sha256: hex::encode(loaded.digest),
        manifest_name: loaded.manifest.name.clone(),
        is_native: loaded.loader == Loader::Native,
        grants: spec.grants.iter().map(grant).collect(),
        limits: spec.limits.written(),
    })
}

/// Describes a KMS plugin by its file only, because its arguments and variables may be secrets.
fn describe_program(programs: &ExternalPlugins, label: &str) -> Option<Plugin> {
    let (path, sha256) = programs.file_of_seal(label)?;
    let path = path.display().to_string();
    Some(Plugin { kind: Plugin::PROGRAM.to_owned(), path, sha256, ..Plugin::default() })
}

/// Describes a grant of a sandboxed plugin. Of its secret settings, only the names remain.
fn grant(grant: &SandboxGrant) -> Grant {
    let WrittenGrant { kind, name, mut settings } = grant.written();

    // Only a key grant can have secrets. It rejects the settings that it does not know.
    let secrets = key_grant_settings(kind).unwrap_or_default().iter().filter(|it| it.is_secret);
    let removed = secrets.filter_map(|setting| settings.remove_entry(&*setting.name));
    let secret_names = removed.filter(|(_, value)| !value.is_empty()).map(|it| it.0).collect();

    Grant { kind: kind.to_owned(), name, settings, secret_names }
}
