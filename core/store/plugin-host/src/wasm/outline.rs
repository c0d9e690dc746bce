//! The imports, exports and manifest of a component, read before anything is compiled.

use plugin_api::manifest::WASM_SECTION;
use wasmparser::{BinaryReaderError, Encoding, Parser, Payload};

use crate::{LoadError, ProviderKind, wasm::component_error::ComponentError};

/// The WIT package of the plugin interfaces.
const PACKAGE: &str = "strongroom:plugin/";
/// The version of the plugin interfaces.
const VERSION: &str = "0.2.0";
/// Maximum number of imports, and of exports, of a component.
const NAMES_MAX: usize = 1_000;

/// The names of a component's imports and exports, and its manifest.
#[derive(Debug, Default)]
pub(crate) struct Outline {
    pub(crate) imports: Vec<String>,
    exports: Vec<String>,
    /// The content of the manifest section, if there is one. Linkers leave this section in the core
    /// module, so it is searched for at all depths.
    pub(crate) manifest: Option<Vec<u8>>,
}

/// The name of a plugin interface without its package: `storage` and `0.2.0`.
struct Interface<'a> {
    name: &'a str,
    version: &'a str,
}

impl Outline {
    /// Reads the imports, exports and manifest section of a WASM component. Fails if the component
    /// was built for another version of the plugin interfaces.
    pub(crate) fn read(bytes: &[u8]) -> Result<Self, LoadError> {
        let outline = Self::parse(bytes)?;
        outline.check_versions()?;
        Ok(outline)
    }

    fn parse(bytes: &[u8]) -> Result<Self, ComponentError> {
        if Parser::is_core_wasm(bytes) {
            return Err(ComponentError::CoreModule);
        }

        let mut outline = Self::default();
        // The component itself has depth 1. The modules and components inside it are deeper.
        let mut depth = 0_usize;
        for payload in Parser::new(0).parse_all(bytes) {
            match payload.map_err(malformed)? {
                Payload::Version { encoding: Encoding::Module, .. } if depth == 0 => {
                    return Err(ComponentError::CoreModule);
                }
                Payload::Version { .. } => depth += 1,
                Payload::End(_) => depth = depth.saturating_sub(1),
                Payload::ComponentImportSection(imports) if depth == 1 => {
                    for import in imports {
                        outline.imports.push(import.map_err(malformed)?.name.name.to_owned());
                    }
                }
                Payload::ComponentExportSection(exports) if depth == 1 => {
                    for export in exports {
                        outline.exports.push(export.map_err(malformed)?.name.name.to_owned());
                    }
                }
                Payload::CustomSection(section) if section.name() == WASM_SECTION => {
                    outline.manifest.get_or_insert_with(|| section.data().to_vec());
                }
                _ => (),
            }

            if outline.imports.len().max(outline.exports.len()) > NAMES_MAX {
                let why = format!("it has more than {NAMES_MAX} imports or exports");
                return Err(ComponentError::Malformed(why));
            }
        }
        Ok(outline)
    }

    /// Checks that the component exports the interfaces of a plugin of this kind.
    pub(crate) fn check_exports(&self, kind: ProviderKind) -> Result<(), ComponentError> {
        let kinds = self.kinds();
        if kinds.is_empty() && !self.exports_interface("provider") {
            let found = match self.exports.as_slice() {
                [] => "nothing".to_owned(),
                exports => exports.join(", "),
            };
            return Err(ComponentError::NoContract { found });
        }

        let wanted = interface_of(kind);
        let missing = ["provider", wanted].into_iter().find(|name| !self.exports_interface(name));
        let Some(missing) = missing else { return Ok(()) };

        let found = if kinds.is_empty() { "unknown".to_owned() } else { kinds.join(" and ") };
        Err(ComponentError::World {
            found,
            wanted: wanted.to_owned(),
            missing: format!("{PACKAGE}{missing}@{VERSION}"),
            world: world_of(kind),
        })
    }

    /// Checks that all imported and exported plugin interfaces have the version of this server. Only
    /// the patch number may differ.
    fn check_versions(&self) -> Result<(), LoadError> {
        let supported = contract_name(VERSION);

        let names = self.imports.iter().chain(&self.exports);
        for Interface { version, .. } in names.filter_map(|name| Interface::parse(name)) {
            let found = contract_name(version);
            if found != supported {
                return Err(LoadError::UnsupportedContract { found, supported });
            }
        }
        Ok(())
    }

    /// Returns the kinds of provider that the WASM component exports: `storage`, `ha-lock`, `seal`.
    pub(crate) fn kinds(&self) -> Vec<String> {
        let kinds = [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal];
        let names = kinds.into_iter().map(interface_of);
        names.filter(|name| self.exports_interface(name)).map(str::to_owned).collect()
    }

    /// Returns the component's world, as the exports show it: `strongroom:plugin/storage@0.2.0`.
    pub(crate) fn world(&self) -> String {
        format!("{PACKAGE}{}@{VERSION}", self.kinds().join("+"))
    }

    fn exports_interface(&self, name: &str) -> bool {
        let mut interfaces = self.exports.iter().filter_map(|export| Interface::parse(export));
        interfaces.any(|interface| interface.name == name)
    }
}

impl<'a> Interface<'a> {
    /// Parses the name of an import or export. Returns `None` if it belongs to another package.
    fn parse(full_name: &'a str) -> Option<Self> {
        let in_package = full_name.strip_prefix(PACKAGE)?;
        let (name, version) = in_package.split_once('@').unwrap_or((in_package, ""));
        Some(Self { name, version })
    }
}

/// Returns the interface that a plugin of this kind must export.
fn interface_of(kind: ProviderKind) -> &'static str {
    match kind {
        ProviderKind::Storage => "storage",
        ProviderKind::HaLock => "ha-lock",
        ProviderKind::Seal => "seal",
    }
}

/// Returns the WIT world for a plugin of this kind.
fn world_of(kind: ProviderKind) -> &'static str {
    match kind {
        ProviderKind::Storage => "storage-plugin",
        ProviderKind::HaLock => "ha-plugin",
        ProviderKind::Seal => "seal-plugin",
    }
}

fn malformed(error: BinaryReaderError) -> ComponentError {
    ComponentError::Malformed(error.message().trim_end_matches('.').to_owned())
}

/// Returns the contract that a version of the WIT package belongs to: `WIT 0.2` for `0.2.0` and for
/// `0.2.1`.
fn contract_name(version: &str) -> String {
    match version.rsplit_once('.') {
        Some((without_patch, _)) => format!("WIT {without_patch}"),
        None => "WIT without a version".to_owned(),
    }
}
