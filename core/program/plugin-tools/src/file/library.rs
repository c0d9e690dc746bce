//! Reads a native library: its machine, its symbols, and the libraries that it needs.

use object::{
    Endianness, Object, ObjectSection, ObjectSymbol, elf,
    read::elf::{ElfFile64, SectionTable},
};
use plugin_api::manifest::ELF_SECTION;

use crate::file::ENTRY;

/// Properties of a plugin's native library, read from its file.
pub(crate) struct Library {
    /// Processor architecture that the native library was built for, such as `x86_64`.
    pub(crate) machine: String,
    /// Symbols that the native library exports.
    pub(crate) exports: Vec<String>,
    /// Symbols that the native library imports from other libraries.
    pub(crate) imports: Vec<String>,
    /// Names of the libraries that the plugin is linked to.
    pub(crate) needed: Vec<String>,
    /// Oldest version of the GNU C library that the plugin runs with.
    pub(crate) glibc: Option<(u32, u32)>,
    /// Whether the library contains the Go runtime.
    pub(crate) is_go: bool,
}

type Sections<'data> = SectionTable<'data, elf::FileHeader64<Endianness>>;

impl Library {
    /// Parses a plugin's native library. Also returns the section that holds the manifest.
    pub(super) fn read(bytes: &[u8]) -> Result<(Self, Option<Vec<u8>>), String> {
        let broken =
            |error: object::Error| format!("the library cannot be read ({error}); build it again");
        let file = ElfFile64::<Endianness>::parse(bytes).map_err(broken)?;

        let mut exports = Vec::new();
        let mut imports = Vec::new();
        for symbol in file.dynamic_symbols() {
            let Ok(name) = symbol.name() else { continue };
            if name.is_empty() {
                continue;
            }

            if symbol.is_undefined() {
                // Weak symbols are optional.
                if !symbol.is_weak() {
                    imports.push(name.to_owned());
                }
            } else if !symbol.is_local() {
                exports.push(name.to_owned());
            }
        }
        exports.sort();
        imports.sort();

        let section = file.section_by_name(ELF_SECTION).and_then(|section| section.data().ok());
        let library = Self {
            machine: format!("{:?}", file.architecture()).to_lowercase(),
            exports,
            imports,
            needed: needed(file.elf_section_table(), file.endian(), bytes).map_err(broken)?,
            glibc: glibc_version(file.elf_section_table(), file.endian(), bytes).map_err(broken)?,
            is_go: file.section_by_name(".go.buildinfo").is_some(),
        };
        Ok((library, section.map(<[u8]>::to_vec)))
    }

    /// Reports whether the library exports the entry point of a plugin.
    pub(crate) fn has_entry(&self) -> bool {
        self.exports.iter().any(|name| name == ENTRY)
    }
}

/// Returns the names of the libraries that the file is linked to.
fn needed(
    sections: &Sections<'_>,
    endian: Endianness,
    bytes: &[u8],
) -> Result<Vec<String>, object::Error> {
    let table = sections.dynamic_table(endian, bytes)?;
    let libraries = table.iter().filter(|entry| entry.tag == elf::DT_NEEDED);
    libraries.map(|entry| Ok(String::from_utf8_lossy(table.string(entry)?).into_owned())).collect()
}

/// Returns the highest version `GLIBC_x.y` among the versions of the imported symbols.
fn glibc_version(
    sections: &Sections<'_>,
    endian: Endianness,
    bytes: &[u8],
) -> Result<Option<(u32, u32)>, object::Error> {
    let Some((mut needs, link)) = sections.gnu_verneed(endian, bytes)? else { return Ok(None) };
    let strings = sections.strings(endian, bytes, link)?;
    let mut newest = None;
    while let Some((_, mut versions)) = needs.next()? {
        while let Some(version) = versions.next()? {
            let name = version.name(endian, strings)?;
            let text = std::str::from_utf8(name).unwrap_or_default();
            newest = newest.max(text.strip_prefix("GLIBC_").and_then(version_of));
        }
    }
    Ok(newest)
}

fn version_of(text: &str) -> Option<(u32, u32)> {
    let mut parts = text.split('.');
    let major = parts.next()?.parse().ok()?;
    Some((major, parts.next()?.parse().ok()?))
}
