//! The declaration in the manifest of a plugin file.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::{Declaration, Placement, Properties, Setting, WrapMode};

/// A [`Declaration`] as a manifest contains it. Each field is optional.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ManifestDeclaration {
    /// Settings of the provider's stanza.
    pub settings: Vec<Setting>,
    /// Whether the plugin reports missing required settings itself, for example because it also
    /// reads environment variables. Otherwise the server reports them.
    pub checks_required: bool,
    properties: ManifestProperties,
    wrap_mode: WrapMode,
    reject_unknown_settings: bool,
    /// Maximum number of calls that run at the same time in all instances of the plugin.
    pub max_concurrent_calls: Option<NonZeroU32>,
    retry_rejected_credentials: Option<bool>,
}

/// The [`Properties`] in a manifest. A missing field gets the default for the placement.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
struct ManifestProperties {
    placement: Option<Placement>,
    directory_setting: Option<String>,
    subdirectory: Option<String>,
    spare_directory: Option<String>,
    group_commit: Option<bool>,
    lock_by_default: Option<bool>,
    own_key_checks: Option<bool>,
}

impl ManifestDeclaration {
    /// Reports whether the plugin is a clustered backend.
    pub fn is_clustered(&self) -> bool {
        self.properties.placement == Some(Placement::Clustered)
    }

    /// Checks that the server can safely use the declaration. The error says what is wrong.
    pub(super) fn check(&self) -> Result<(), String> {
        let properties = &self.properties;

        // The setup wizard prints these texts, and writes the names into a configuration file.
        for Setting { name, help, default, .. } in &self.settings {
            check_name(name)?;
            if default.iter().chain([help]).any(|text| text.contains(char::is_control)) {
                return Err(format!("a text of the setting {name:?} has a control character"));
            }
        }

        self.settings.iter().try_for_each(check_default)?;
        if self.max_concurrent_calls.is_some() && properties.placement == Some(Placement::Clustered)
        {
            return Err("a clustered backend cannot have \"max_concurrent_calls\", because its \
                        calls wait for each other"
                .to_owned());
        }

        let directories = properties.subdirectory.iter().chain(&properties.spare_directory);
        let directories = directories.filter(|name| !name.is_empty());
        directories.chain(&properties.directory_setting).try_for_each(|name| check_name(name))
    }

    /// Returns the declaration in the form that a linked provider has, with defaults for missing
    /// fields.
    pub(super) fn to_declaration(&'static self, description: &'static str) -> Declaration {
        let declared = &self.properties;
        let default = declared.placement.map_or_else(Properties::default, Properties::new);
        let properties = Properties {
            placement: default.placement,
            directory_setting: declared.directory_setting.as_deref(),
            subdirectory: declared.subdirectory.as_deref(),
            spare_directory: declared.spare_directory.as_deref(),
            group_commit: declared.group_commit.unwrap_or(default.group_commit),
            lock_by_default: declared.lock_by_default.unwrap_or(default.lock_by_default),
            own_key_checks: declared.own_key_checks.unwrap_or(default.own_key_checks),
        };

        Declaration {
            description,
            settings: &self.settings,
            properties,
            wrap_mode: self.wrap_mode,
            reject_unknown_settings: self.reject_unknown_settings,
            max_concurrent_calls: self.max_concurrent_calls,
            retry_rejected_credentials: self.retry_rejected_credentials,
        }
    }
}

/// Fails if the default of a setting is an `env://` or `file://` reference that the server would
/// resolve.
///
/// The setup wizard proposes defaults, so a sandboxed plugin could otherwise choose a file that the
/// server reads for it.
fn check_default(setting: &Setting) -> Result<(), String> {
    let default = setting.default.as_deref().unwrap_or_default().trim_start();
    if setting.is_resolved && ["env://", "file://"].iter().any(|it| default.starts_with(it)) {
        let name = &setting.name;
        return Err(format!("the default of {name:?} names a variable or a file; remove it"));
    }
    Ok(())
}

/// Checks that the name of a setting or a directory needs no quoting, and cannot lead out of its
/// parent directory.
fn check_name(name: &str) -> Result<(), String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.chars().all(is_plain) && !matches!(name, "" | "..") {
        return Ok(());
    }
    Err(format!("{name:?} is no valid name: use letters, digits, \"-\", \"_\" and single dots"))
}
