//! The namespaces and the mounts of the source, and their records in the result.

use std::{collections::HashSet, rc::Rc};

use logical::{MountInfo, Namespace};
use mount::{MountClass, MountRecord, NamespaceView, enable::MOUNTS_MAX, translate};

use self::{
    entry::{ConvertedMount, TableEntry},
    namespaces::MovedNamespace,
};
use crate::{
    Error, Result, converter::MountType, kinds, part::Part, plugins, report::ItemKind, run::Run,
    shown,
};

pub(crate) mod entry;
mod namespaces;

/// The types of the mounts that each namespace has.
const BUILT_IN: [&str; 4] = ["cubbyhole", "identity", "system", "token"];
/// The folders of a secrets engine whose items need a running server: the type of the mount if only
/// one has such items, the folder in the source, and the kind of the items. Leases are stored elsewhere.
const DUTIES: [(Option<&str>, &str, ItemKind); 6] = [
    (None, "static-role/", ItemKind::StaticRole),
    (None, "static-roles/", ItemKind::StaticRole),
    (None, "library/", ItemKind::StaticRole),
    (Some("ad"), "roles/", ItemKind::StaticRole),
    (Some("aws"), "wal/", ItemKind::UnfinishedIamUser),
    (Some("pki"), "revoked/", ItemKind::PublishedRevocation),
];
/// A mount that Vault 2 creates by itself, and that Strongroom lacks.
const AGENT_REGISTRY: &str = "agent_registry";

/// The storage keys of the mount tables within a namespace.
const TABLES: [(MountClass, &str); 4] = [
    (MountClass::Secret, "core/mounts"),
    (MountClass::Secret, "core/local-mounts"),
    (MountClass::Auth, "core/auth"),
    (MountClass::Auth, "core/local-auth"),
];

/// A namespace that moves, with all mounts that it has in the source.
pub(crate) struct Tenant<'a> {
    /// The part that spans the whole namespace. It has no backend.
    pub(crate) system: Part<'a>,
    pub(crate) mounts: Vec<Mounted<'a>>,
    pub(crate) parent: Option<Rc<Self>>,
}

/// A mount of the source.
pub(crate) struct Mounted<'a> {
    pub(crate) class: MountClass,
    pub(crate) record: MountRecord,
    /// The data of the mount. It has a backend if the mount has a converter and moves.
    pub(crate) part: Part<'a>,
    /// `None` for a built-in mount, and for a type that Strongroom lacks.
    pub(crate) kind: Option<MountType>,
    pub(crate) state: MountState,
}

/// Whether the result has a mount.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum MountState {
    Moved,
    /// `-skip` names the mount, or it is an empty mount that only Vault has.
    Skipped,
    /// The report has a problem for the mount.
    Refused,
}

/// An entry of a mount table, with the class of that table.
struct ListedMount {
    class: MountClass,
    entry: TableEntry,
}

impl<'a> Tenant<'a> {
    /// Returns an area of the namespace without a backend. All arguments are relative to the
    /// namespace: the API path, and the prefixes of the keys in the source and in the result.
    pub(crate) fn area(&self, path: &str, from: &str, to: &str) -> Part<'a> {
        area(&self.system, path, from, to)
    }

    /// Returns the mount that handles a path within the namespace.
    pub(crate) fn mount_of(&self, path: &str) -> Option<&Mounted<'a>> {
        // The mounts are sorted by path, and none lies below another.
        let after = self.mounts.partition_point(|mount| mount.part.mount.path.as_str() <= path);
        let mount = self.mounts.get(after.checked_sub(1)?)?;
        path.starts_with(&mount.part.mount.path).then_some(mount)
    }

    /// Returns the mounts that the result has.
    pub(crate) fn moved_mounts(&self) -> impl Iterator<Item = &Mounted<'a>> {
        self.mounts.iter().filter(|mount| mount.state == MountState::Moved)
    }

    /// Returns the built-in mount of this type.
    pub(crate) fn builtin(&self, kind: &str) -> Result<&Mounted<'a>> {
        self.mounts.iter().find(|mount| mount.record.kind == kind).ok_or_else(|| {
            let path = shown(&self.system.path);
            Error::fatal(format!("the mount table of the source lacks the mount {path}{kind}"))
        })
    }
}

/// Stores the records of all namespaces and mounts. Returns the namespaces that move, each after its
/// parent.
pub(crate) async fn convert<'a>(run: &'a Run<'a>) -> Result<Vec<Rc<Tenant<'a>>>> {
    let namespaces = namespaces::convert(run).await?;
    // Some releases of OpenBao keep the mounts of all namespaces in the tables of the root.
    let mut listed = read_mount_tables(run, &namespaces)?;

    let mut tenants: Vec<Rc<Tenant<'a>>> = Vec::new();
    for MovedNamespace { namespace, parent_index } in namespaces {
        let system = whole_namespace(run, &namespace);
        let own = listed.extract_if(.., |it| it.entry.namespace_id == *namespace.id).collect();
        let mounts = convert_mounts(&system, own).await?;

        let parent = parent_index.and_then(|index| tenants.get(index)).cloned();
        tenants.push(Rc::new(Tenant { system, mounts, parent }));
    }
    Ok(tenants)
}

/// Reads the mount tables of all namespaces. Of several entries with one UUID, the first counts.
fn read_mount_tables<'a>(
    run: &'a Run<'a>,
    namespaces: &[MovedNamespace],
) -> Result<Vec<ListedMount>> {
    let mut listed = Vec::new();
    let mut uuids = HashSet::new();
    for moved in namespaces {
        let system = whole_namespace(run, &moved.namespace);
        for (class, key) in TABLES {
            for entry in entry::read_table(&system, key)? {
                if uuids.insert(entry.uuid.clone()) {
                    listed.push(ListedMount { class, entry });
                }
            }
        }
    }
    Ok(listed)
}

/// Converts the mounts of one namespace. Returns them sorted by path, for [`Tenant::mount_of`].
async fn convert_mounts<'a>(
    system: &Part<'a>,
    listed: Vec<ListedMount>,
) -> Result<Vec<Mounted<'a>>> {
    if listed.len() > MOUNTS_MAX {
        return Err(Error::fatal(format!("a namespace has more than {MOUNTS_MAX} mounts")));
    }

    let mut mounts = Vec::new();
    for ListedMount { class, entry } in listed {
        mounts.push(convert_mount(system, class, entry).await?);
    }
    mounts.sort_by(|a, b| a.part.mount.path.cmp(&b.part.mount.path));
    Ok(mounts)
}

/// Returns the part that is a whole namespace.
fn whole_namespace<'a>(run: &'a Run<'a>, namespace: &Namespace) -> Part<'a> {
    let default_ttl = run.ttls.default;
    let max_ttl = run.ttls.max;
    Part {
        run,
        namespace: namespace.clone(),
        path: namespace.path.to_string(),
        from: namespace.storage_prefix(),
        to: String::new(),
        mount: MountInfo { default_ttl, max_ttl, ..MountInfo::default() },
        backend: None,
    }
}

/// Implements [`Tenant::area`] for the part `system` of a whole namespace.
fn area<'a>(system: &Part<'a>, path: &str, from: &str, to: &str) -> Part<'a> {
    let path = format!("{}{path}", system.path);
    let from = format!("{}{from}", system.from);
    Part { path, from, to: to.to_owned(), ..system.clone() }
}

/// Stores the record of a mount and opens its backend, unless the mount stays behind.
async fn convert_mount<'a>(
    system: &Part<'a>,
    class: MountClass,
    entry: TableEntry,
) -> Result<Mounted<'a>> {
    let run = system.run;
    // Of several obstacles, the report names the last one.
    let ConvertedMount { mut record, mut obstacle } = entry.into_mount(class)?;
    if let Err(error) = plugins::apply_pin(system, class, &mut record) {
        obstacle = Some(error);
    }
    let kind = match choose_type(run, class, &mut record) {
        Ok(kind) => kind,
        Err(missing_plugin) => {
            obstacle = Some(missing_plugin);
            None
        }
    };

    let info = mount::import::info(class, &record, run.ttls);
    let folder = format!("{}{}/", class.data(), record.uuid);
    let part = area(system, &info.path, &folder, &folder);
    let part = Part { mount: info, ..part };
    let mut mount = Mounted { class, record, part, kind, state: MountState::Skipped };

    if mount.record.kind == AGENT_REGISTRY && !run.old.has_any(&mount.part.from)? {
        mount.part.note("This empty mount of Vault stays behind; Strongroom lacks it.");
        return Ok(mount);
    }

    run.report().add_part(&mount.part.path, &mount.record.kind);
    mount.state = move_mount(&mut mount, obstacle).await?;
    if mount.state != MountState::Moved {
        // The entries of a mount that stays behind must not appear as unknown.
        mount.part.covered(&[""]);
        report_ended_duties(&mount)?;
    }
    Ok(mount)
}

/// Reports the [`DUTIES`] of a mount that stays behind.
fn report_ended_duties(mount: &Mounted<'_>) -> Result {
    // In a KV mount, users choose the names of the folders.
    if mount.class == MountClass::Auth || matches!(mount.record.kind.as_str(), "kv" | "generic") {
        return Ok(());
    }

    let part = &mount.part;
    for (mount_type, folder, kind) in DUTIES {
        if mount_type.is_none_or(|only| only == mount.record.kind) {
            for _ in 0..part.count(folder)? {
                part.run.report().add_skipped(&part.path, kind, &part.path);
            }
        }
    }
    Ok(())
}

/// Returns the type that converts a mount, and adapts the record to that type. Returns `None` for a
/// mount that each namespace has. Fails if the mount needs a plugin that is not declared.
fn choose_type(
    run: &Run<'_>,
    class: MountClass,
    record: &mut MountRecord,
) -> Result<Option<MountType>> {
    let kind = if record.is_external { None } else { kinds::built_in(class, &record.kind) };
    if kind.is_none() && !BUILT_IN.contains(&record.kind.as_str()) {
        plugins::choose(run.options.programs, class, record)?;
        return Ok(Some(plugins::EXTERNAL));
    }

    // Only an external plugin needs these.
    record.is_external = false;
    record.plugin_uuid = String::new();
    record.config.plugin_version = String::new();
    Ok(kind)
}

/// Stores a mount, or reports why it stays behind. A mount that each namespace has always moves.
async fn move_mount(mount: &mut Mounted<'_>, obstacle: Option<Error>) -> Result<MountState> {
    if BUILT_IN.contains(&mount.record.kind.as_str()) {
        if let Some(reason) = obstacle {
            mount.part.note(&format!("The mount moves without some of its settings: {reason}."));
        }
        store(mount).await?;
        return Ok(MountState::Moved);
    }

    let run = mount.part.run;
    let path = mount.part.path.clone();
    if run.skips(&path) {
        run.report().add_skipped(&path, ItemKind::Mount, &path);
        return Ok(MountState::Skipped);
    }

    let enabled = match obstacle {
        Some(error) => Err(error),
        None => enable(mount).await,
    };
    match enabled {
        Ok(()) => Ok(MountState::Moved),
        Err(Error::Item(reason)) => {
            run.report().add_problem(&path, ItemKind::Mount, path.clone(), reason);
            Ok(MountState::Refused)
        }
        Err(fatal) => Err(fatal),
    }
}

/// Opens the backend of a mount, and stores its record.
async fn enable(mount: &mut Mounted<'_>) -> Result {
    let kind = mount.kind.ok_or_else(|| Error::item("its type cannot move"))?;
    let backend = (kind.open)(&mount.record)?;
    store(mount).await?;

    mount.part.backend = Some(backend);
    mount.part.run.report().add_moved(&mount.part.path, ItemKind::Mount);
    Ok(())
}

async fn store(mount: &Mounted<'_>) -> Result {
    let transaction = mount.part.run.new.begin();
    let view = NamespaceView::new(&transaction, mount.part.namespace.storage_prefix());
    mount::import::store(&view, mount.class, &mount.record)?;
    Ok(transaction.commit().await.map_err(translate)?)
}
