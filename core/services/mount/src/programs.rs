//! The catalog of external plugins: the programs of the configuration, and those that clients have
//! registered. `root` is always the view of the root namespace.

use logical::{Error, Program, ProgramKind, Programs, Result, View, read_each};

use crate::{
    MountClass,
    keys::{CATALOG, REMOVED_MOUNTS},
    record::record_key,
};

impl From<MountClass> for ProgramKind {
    fn from(class: MountClass) -> Self {
        match class {
            MountClass::Auth => Self::Auth,
            MountClass::Secret => Self::Secret,
        }
    }
}

/// Returns the stored versions of a plugin, whether or not this node may run them.
pub async fn registered(root: &dyn View, kind: ProgramKind, name: &str) -> Result<Vec<Program>> {
    let key = key(kind, name);
    let Some(value) = root.get(&key).await? else { return Ok(Vec::new()) };
    let mut all: Vec<Program> =
        serde_json::from_slice(&value).map_err(|cause| Error::damaged(&key, cause))?;

    // A stored version that names another plugin must not get that plugin's rights.
    all.retain(|program| program.kind == kind && program.name == name);
    Ok(all)
}

/// Replaces the stored versions of a plugin.
pub fn store(root: &dyn View, kind: ProgramKind, name: &str, all: &[Program]) -> Result<()> {
    match all {
        [] => root.delete(&key(kind, name)),
        all => root.put_record(&key(kind, name), &all.to_vec()),
    }
}

/// Returns the versions of a plugin that this node may run, the latest last. A declared version
/// hides a registered one.
pub async fn versions(
    root: &dyn View,
    programs: &dyn Programs,
    kind: ProgramKind,
    name: &str,
) -> Result<Vec<Program>> {
    let mut all = programs.declared();
    all.retain(|program| program.kind == kind && program.name == name);
    if programs.registrable().contains(&(kind, name.to_owned())) {
        all.extend(registered(root, kind, name).await?);
    }

    // The sort is stable, so a declared version stays before a registered one, and is the one kept.
    all.sort_by_key(Program::rank);
    all.dedup_by(|later, earlier| later.version == earlier.version);
    Ok(all)
}

/// Returns one version of a plugin.
pub async fn find(
    root: &dyn View,
    programs: &dyn Programs,
    kind: ProgramKind,
    name: &str,
    version: &str,
) -> Result<Program> {
    let version = Program::parse_version(version)?;
    let all = versions(root, programs, kind, name).await?;

    let found = all.into_iter().find(|program| program.version == version);
    found.ok_or_else(|| Program::not_found(kind, name, &version))
}

/// Returns all programs that this node may run.
pub async fn all(root: &dyn View, programs: &dyn Programs) -> Result<Vec<Program>> {
    let mut names = programs.registrable();
    names.extend(programs.declared().into_iter().map(|program| (program.kind, program.name)));
    names.sort();
    names.dedup();

    let all = read_each(names, |(kind, name)| async move {
        versions(root, programs, kind, &name).await.map(Some)
    });
    Ok(all.await?.into_iter().flatten().collect())
}

/// Checks that a mount is enabled, or is removed and keeps its data for the revocation of leases.
/// The commit checks this again, so no write follows the deletion of the data.
pub async fn check_has_data(namespace: &dyn View, class: MountClass, uuid: &str) -> Result<()> {
    if namespace.get(&record_key(class, uuid)).await?.is_some()
        || namespace.get(&format!("{REMOVED_MOUNTS}{uuid}")).await?.is_some()
    {
        return Ok(());
    }
    Err(Error::invalid("the mount was disabled"))
}

fn key(kind: ProgramKind, name: &str) -> String {
    format!("{CATALOG}{}/{name}", kind.name())
}
