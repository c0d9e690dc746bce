//! Checks of a library's file before any of its code runs, and the copy that is loaded.

use std::{env::consts::ARCH, fs::File, io::Write as _};

use object::{Endianness, Object, ObjectKind, ObjectSection, ObjectSymbol, read::elf::ElfFile64};
use plugin_api::{
    Manifest,
    abi::{ABI, ABI_MAJOR, ABI_MINOR, ENTRY},
    manifest::ELF_SECTION,
};
use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};

use crate::{LoadError, file::PluginFile};

/// Returns the manifest of a library if this server can load the library.
pub(crate) fn manifest(bytes: &[u8]) -> Result<Manifest, LoadError> {
    let file = match ElfFile64::<Endianness>::parse(bytes) {
        Ok(file) => file,
        Err(error) => return Err(error_if_32_bit(bytes).unwrap_or_else(|| malformed(error))),
    };
    check_machine(&file)?;
    if file.kind() != ObjectKind::Dynamic {
        return Err(LoadError::NotALibrary);
    }

    let manifest = read_manifest(&file)?;
    check_abi(&manifest)?;
    if !exports_entry_point(&file) {
        return Err(LoadError::NoEntry(ENTRY));
    }
    Ok(manifest)
}

fn read_manifest(file: &ElfFile64<'_, Endianness>) -> Result<Manifest, LoadError> {
    let Some(section) = file.section_by_name(ELF_SECTION) else {
        return Err(LoadError::NoManifest("there is no section .sr.manifest"));
    };
    let text = section.data().map_err(malformed)?;
    Manifest::parse(text).map_err(|error| LoadError::BadManifest(error.to_string()))
}

fn exports_entry_point(file: &ElfFile64<'_, Endianness>) -> bool {
    file.dynamic_symbols()
        .any(|symbol| symbol.is_definition() && symbol.name().is_ok_and(|name| name == ENTRY))
}

fn malformed(error: object::Error) -> LoadError {
    LoadError::Malformed(error.to_string())
}

/// Reports whether a library contains the Go runtime.
pub(super) fn has_go_runtime(bytes: &[u8]) -> bool {
    let file = ElfFile64::<Endianness>::parse(bytes);
    file.is_ok_and(|file| file.section_by_name(".go.buildinfo").is_some())
}

/// Returns the error for a 32-bit library, which the parser for 64 bits rejects.
fn error_if_32_bit(bytes: &[u8]) -> Option<LoadError> {
    // The fifth byte of an ELF file is its class, and class 1 means 32 bits.
    let is_32 = bytes.get(4) == Some(&1);
    is_32.then(|| LoadError::WrongArchitecture {
        found: "a 32-bit machine".to_owned(),
        wanted: ARCH.to_owned(),
    })
}

/// Fails unless a library has the architecture and the byte order of this server.
fn check_machine(file: &ElfFile64<'_, Endianness>) -> Result<(), LoadError> {
    let found = match file.architecture() {
        object::Architecture::X86_64 => "x86_64".to_owned(),
        object::Architecture::Aarch64 => "aarch64".to_owned(),
        object::Architecture::Riscv64 => "riscv64".to_owned(),
        object::Architecture::S390x => "s390x".to_owned(),
        object::Architecture::PowerPc64 => "powerpc64".to_owned(),
        other => format!("{other:?}"),
    };

    let has_same_byte_order = file.is_little_endian() == cfg!(target_endian = "little");
    if found == ARCH && has_same_byte_order {
        return Ok(());
    }
    Err(LoadError::WrongArchitecture { found, wanted: ARCH.to_owned() })
}

/// Checks that the ABI in a plugin's manifest is the one of this server.
fn check_abi(manifest: &Manifest) -> Result<(), LoadError> {
    let invalid = || LoadError::BadManifest(format!("\"abi\" must be like \"{ABI}\""));
    let (major, minor) = abi_version(manifest).ok_or_else(invalid)?;
    if (major, minor) == (ABI_MAJOR, ABI_MINOR) {
        return Ok(());
    }

    Err(LoadError::UnsupportedContract {
        found: format!("C ABI {major}.{minor}"),
        supported: format!("C ABI {ABI}"),
    })
}

/// Returns the major and minor version of a plugin's ABI, or `None` if it is missing or malformed.
fn abi_version(manifest: &Manifest) -> Option<(u16, u16)> {
    let (major, minor) = manifest.abi.as_deref()?.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

/// Copies a plugin's library to a file in memory that can no longer be changed.
pub(super) fn sealed_copy(checked: &PluginFile) -> std::io::Result<File> {
    let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
    // The digest tells the versions of a plugin apart in the memory map of the process.
    let name = format!("strongroom-plugin-{}", hex::encode(checked.digest));
    let mut file = File::from(memfd_create(name, flags)?);
    file.write_all(&checked.bytes)?;

    let seals = SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK | SealFlags::SEAL;
    fcntl_add_seals(&file, seals)?;
    Ok(file)
}
