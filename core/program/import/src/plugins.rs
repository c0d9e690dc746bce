//! Moves the mounts that an external plugin serves afterwards. Their entries stay unchanged.

use std::sync::Arc;

use async_trait::async_trait;
use logical::{Data, Login, Program, ProgramKind};
use mount::{MountClass, MountRecord, UnsupportedBackend};

use crate::{
    Error, Result,
    converter::{Converter, MountType, OldLogin},
    part::Part,
    record::Record,
    report::ItemKind,
    shown,
};

/// The converter of all mounts that an external plugin serves. An import runs no plugin.
struct Plugin;

/// The type of all mounts that an external plugin serves.
pub(crate) const EXTERNAL: MountType =
    MountType { converter: &Plugin, open: |_| Ok(Arc::new(UnsupportedBackend)) };

/// Returns the version that the source has pinned for a plugin. It replaces the version of each mount
/// and connection, in all namespaces.
pub(crate) fn pinned(part: &Part<'_>, kind: ProgramKind, name: &str) -> Result<Option<String>> {
    let key = format!("core/plugin-catalog/pinned/{}/{name}", kind.name());
    let Some(pin) = part.run.old.get(&key)? else { return Ok(None) };
    Record::parse(&pin)?.take("version").map(Some)
}

/// Gives a mount the version that the source has pinned for its type.
pub(crate) fn apply_pin(part: &Part<'_>, class: MountClass, record: &mut MountRecord) -> Result {
    if let Some(version) = pinned(part, class.into(), &record.kind)? {
        record.is_external = !version.contains("+builtin");
        record.config.plugin_version = if record.is_external { version } else { String::new() };
    }
    Ok(())
}

/// Selects the plugin of the new configuration that serves a mount, and stores its version in
/// `record`.
///
/// A mount with a version needs exactly that version. Any other mount gets the plugin without a
/// version, or else the latest. The error shows the stanza that is missing.
pub(crate) fn choose(declared: &[Program], class: MountClass, record: &mut MountRecord) -> Result {
    let kind = ProgramKind::from(class);
    let wanted = Program::parse_version(&record.config.plugin_version).unwrap_or_default();
    let chosen = declared
        .iter()
        .filter(|program| program.kind == kind && program.name == record.kind)
        .filter(|program| wanted.is_empty() || program.version == wanted)
        .max_by_key(|program| (program.version.is_empty(), program.rank()));
    if let Some(program) = chosen {
        record.is_external = true;
        record.config.plugin_version = program.version.clone();
        return Ok(());
    }

    let name = shown(&record.kind);
    let cause = match class {
        _ if record.is_external => format!("the external plugin {name} serves this mount"),
        MountClass::Secret => format!("Strongroom lacks the secrets engine {name}"),
        MountClass::Auth => format!("Strongroom lacks the auth method {name}"),
    };
    Err(missing(&cause, kind, &record.kind, &wanted))
}

/// Returns the error for an item that needs a plugin, with the stanza that would declare it.
pub(crate) fn missing(cause: &str, kind: ProgramKind, name: &str, version: &str) -> Error {
    if let Err(error) = Program::check_name(name) {
        return Error::item(format!("{cause}, and {error}"));
    }

    let version =
        if version.is_empty() { String::new() } else { format!(" version = \"{version}\"") };
    Error::item(format!(
        "{cause}; to run its program, add plugin \"{}\" \"{name}\" {{ path = \"…\" sha256 = \
         \"…\"{version} }} with its grants to the new configuration",
        kind.name()
    ))
}

#[async_trait(?Send)]
impl Converter for Plugin {
    async fn convert(&self, part: &Part<'_>) -> Result {
        part.note("An external plugin serves this mount. The import has not run it.");
        part.each("", "", ItemKind::PluginEntry, async |entry, target| {
            Ok(target.view.put(&entry.name, entry.value)?)
        })
        .await
    }

    fn lease(&self, _: &Part<'_>, internal: Record, data: &Data) -> Result<Data> {
        Ok(external::imported_lease(internal.into_fields(), data.clone()))
    }

    fn login(&self, _: &Part<'_>, old: &OldLogin) -> Result<Data> {
        let metadata = old
            .metadata
            .iter()
            .filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
        let login = Login {
            internal: old.internal.clone(),
            metadata: metadata.collect(),
            ..old.terms.clone()
        };
        Ok(external::imported_login(&login, old.issued))
    }
}
