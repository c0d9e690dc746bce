//! The `plugin` stanza.

use std::{collections::BTreeMap, fmt};

use crate::{
    error::{Location, Result},
    section::Section,
    stanza::{Keys, Stanza},
};

/// A plugin, such as `plugin "storage" "mystore" { … }`.
#[derive(Clone, Eq, PartialEq)]
pub struct PluginStanza {
    /// Kind of provider that the plugin implements, for example `storage`.
    pub kind: String,
    /// Label under which other stanzas use the plugin, for example `mystore`.
    pub name: String,
    /// Settings of the plugin, such as `path`, `sha256` and `trust`.
    pub settings: BTreeMap<String, String>,
    /// Resources that the plugin may access.
    pub grants: Vec<PluginGrant>,
    /// Limits on the plugin's resources.
    pub limits: BTreeMap<String, String>,
    /// Position of the `plugin` stanza in the configuration files.
    pub location: Location,
}

/// A permission of a plugin, such as `grant "http" "kms" { … }`.
#[derive(Clone, Eq, PartialEq)]
pub struct PluginGrant {
    /// Kind of resource that the plugin may access, for example `http`.
    pub kind: String,
    /// Name of the resource in the plugin's manifest.
    pub name: String,
    /// Settings of the plugin's permission to access a resource.
    pub settings: BTreeMap<String, String>,
    /// Position of the plugin's grant in the configuration files.
    pub location: Location,
}

impl PluginStanza {
    /// Reports whether the plugin is granted a cloud key, whose credentials the server keeps.
    pub(crate) fn grants_key(&self) -> bool {
        self.grants
            .iter()
            .any(|grant| ["aws-kms", "azure-key-vault"].contains(&grant.kind.as_str()))
    }
}

/// Prints the keys of the settings without their values, which may be secrets.
impl fmt::Debug for PluginStanza {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PluginStanza")
            .field("kind", &self.kind)
            .field("name", &self.name)
            .field("settings", &Keys(&self.settings))
            .field("grants", &self.grants)
            .field("limits", &self.limits)
            .field("location", &self.location)
            .finish()
    }
}

impl fmt::Debug for PluginGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PluginGrant")
            .field("kind", &self.kind)
            .field("name", &self.name)
            .field("settings", &Keys(&self.settings))
            .finish_non_exhaustive()
    }
}

/// Reads the `plugin` stanzas that declare providers. The module `program` reads the other ones.
pub(crate) fn read(root: &mut Section<'_>) -> Result<Vec<PluginStanza>> {
    let mut sections = root.sections("plugin", 2)?;
    sections.retain(|section| !crate::program::KINDS.contains(&section.label(0).as_str()));
    sections.iter_mut().map(plugin).collect()
}

fn plugin(section: &mut Section<'_>) -> Result<PluginStanza> {
    let grants = section.sections("grant", 2)?;
    let limits = section.section("limits", 0)?;
    let limits = limits.map(|limits| remaining_settings(&limits)).transpose()?.unwrap_or_default();
    Ok(PluginStanza {
        kind: section.label(0),
        name: section.label(1),
        settings: remaining_settings(section)?,
        grants: grants.iter().map(grant).collect::<Result<_>>()?,
        limits,
        location: section.location(),
    })
}

fn grant(section: &Section<'_>) -> Result<PluginGrant> {
    Ok(PluginGrant {
        kind: section.label(0),
        name: section.label(1),
        settings: remaining_settings(section)?,
        location: section.location(),
    })
}

/// Returns the remaining settings of a stanza, which must have no more blocks.
fn remaining_settings(section: &Section<'_>) -> Result<BTreeMap<String, String>> {
    let is_block = |value: &hcl::Value| matches!(value, hcl::Value::Object(_));
    for entry in section.rest() {
        let value = &entry.item.value;
        if is_block(value) || matches!(value, hcl::Value::List(all) if all.iter().any(is_block)) {
            return Err(entry.error("unknown block"));
        }
    }
    Ok(Stanza::with_known_keys(section)?.settings)
}
