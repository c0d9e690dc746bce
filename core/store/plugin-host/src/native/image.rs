//! Checks of a library's file before any of its code runs, and the copy that is loaded.

use std::{env::consts::ARCH, fs::File, io::Write as _};

use object::{Endianness, Object, ObjectKind, ObjectSection, ObjectSymbol, read::elf::ElfFile64};
use plugin_api::{
    Manifest,
    abi::{ABI, ABI_MAJOR, ABI_MINOR, ENTRY},
    manifest::ELF_SECTION,
};

use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};

use crate::{EarlierContract, LoadError, native::abi_0_2};

/// Returns the manifest of a library if this server can load the library.
pub(crate) fn manifest(bytes: &[u8]) -> Result<Manifest, LoadError> {
    let broken = |error: object::Error| LoadError::Malformed(error.to_string());
    let file = match ElfFile64::<Endianness>::parse(bytes) {
        Ok(file) => file,
        Err(error) => return Err(error_if_32_bit(bytes).unwrap_or_else(|| broken(error))),
    };
    check_machine(&file)?;
    if file.kind() != ObjectKind::Dynamic {
        return Err(LoadError::NotALibrary);
    }
    let section = file.section_by_name(ELF_SECTION);
    let section = section.ok_or(LoadError::NoManifest("there is no section .sr.manifest"))?;
    let text = section.data().map_err(broken)?;
    let manifest =
        Manifest::parse(text).map_err(|error| LoadError::BadManifest(error.to_string()))?;
    check_abi(&manifest)?;
    let is_entry = |name: &str| name == ENTRY;
    let mut symbols = file.dynamic_symbols();
    if !symbols.any(|it| it.is_definition() && it.name().is_ok_and(is_entry)) {
        return Err(LoadError::NoEntry(ENTRY));
    }
    Ok(manifest)
}

/// Reports whether a library contains the Go runtime.
pub(super) fn has_go_runtime(bytes: &[u8]) -> bool {
    let file = ElfFile64::<Endianness>::parse(bytes);
    file.is_ok_and(|file| file.section_by_name(".go.buildinfo").is_some())
}

/// Returns the error for a 32-bit library, which the parser for 64 bits rejects.
fn error_if_32_bit(bytes: &[u8]) -> Option<LoadError> {
    let is_32 = bytes.get(4) == Some(&1);
    is_32.then(|| LoadError::WrongArchitecture {
        found: "a 32-bit machine".to_owned(),
        wanted: ARCH.to_owned(),
    })
}

fn check_machine(file: &ElfFile64<'_, Endianness>) -> Result<(), LoadError> {
    let found = match file.architecture() {
        object::Architecture::X86_64 => "x86_64".to_owned(),
        object::Architecture::Aarch64 => "aarch64".to_owned(),
        object::Architecture::Riscv64 => "riscv64".to_owned(),
        object::Architecture::S390x => "s390x".to_owned(),
        object::Architecture::PowerPc64 => "powerpc64".to_owned(),
        other => format!("{other:?}"),
    };
    let little = cfg!(target_endian = "little");
    if found == ARCH && file.is_little_endian() == little {
        return Ok(());
    }
    Err(LoadError::WrongArchitecture { found, wanted: ARCH.to_owned() })
}

/// Returns the major and minor version of the ABI in a plugin's manifest.
fn abi_version(manifest: &Manifest) -> Option<(u16, u16)> {
    let (major, minor) = manifest.abi.as_deref()?.split_once('.')?;
    major.parse().ok().zip(minor.parse().ok())
}

/// Returns the earlier contract that a library was built for, if it needs an adapter.
pub(super) fn earlier_contract(manifest: &Manifest) -> Option<EarlierContract> {
    (abi_version(manifest) == Some(abi_0_2::VERSION)).then_some(EarlierContract::Abi02)
}

/// Checks that the ABI in a plugin's manifest is the current one, or has an adapter.
fn check_abi(manifest: &Manifest) -> Result<(), LoadError> {
    let invalid = || LoadError::BadManifest(format!("\"abi\" must be like \"{ABI}\""));
    let version = abi_version(manifest).ok_or_else(invalid)?;
    let (found, ours) = (manifest.abi.clone().unwrap_or_default(), ABI.to_owned());
    match version.cmp(&(ABI_MAJOR, ABI_MINOR)) {
        std::cmp::Ordering::Less if version == abi_0_2::VERSION => Ok(()),
        std::cmp::Ordering::Less => Err(LoadError::OlderAbi { found, ours }),
        std::cmp::Ordering::Greater => Err(LoadError::NewerAbi { found, ours }),
        std::cmp::Ordering::Equal => Ok(()),
    }
}

/// Copies a plugin's library to a file in memory that can no longer be changed.
pub(super) fn sealed_copy(bytes: &[u8]) -> std::io::Result<File> {
    let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
    let mut file = File::from(memfd_create("strongroom-plugin", flags)?);
    file.write_all(bytes)?;
    let seals = SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK | SealFlags::SEAL;
    fcntl_add_seals(&file, seals)?;
    Ok(file)
}
