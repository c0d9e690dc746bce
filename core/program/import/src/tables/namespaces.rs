//! The namespaces of OpenBao. Each one has the records of its children.

use logical::Namespace;
use zeroize::Zeroizing;

use crate::{
    Error, Result,
    part::Part,
    record::Record,
    report::ItemKind,
    run::Run,
    shown,
    tables::{entry::is_uuid, whole_namespace},
};

const RECORDS: &str = "core/namespaces/";
/// Entry that only a namespace with a seal of its own has.
const SEAL_CONFIG: &str = "core/seal-config";
/// Maximum number of namespaces of a server.
const NAMESPACES_MAX: usize = 10_000;

/// A namespace that the result has.
pub(super) struct MovedNamespace {
    pub(super) namespace: Namespace,
    /// Position of the parent in the result of [`convert`]. The root has none.
    pub(super) parent_index: Option<usize>,
}

/// Stores the records of the namespaces. Returns those that move, each after its parent.
pub(super) async fn convert<'a>(run: &'a Run<'a>) -> Result<Vec<MovedNamespace>> {
    let mut moved = vec![MovedNamespace { namespace: Namespace::root(), parent_index: None }];
    // This is a breadth-first search: `moved` is also the queue of the parents to visit.
    let mut index = 0;
    while let Some(parent) = moved.get(index) {
        let parent = whole_namespace(run, &parent.namespace);
        parent.covered(&[RECORDS]);

        for name in parent.names(RECORDS) {
            let key = format!("{RECORDS}{}", name?);
            let child = convert_child(&parent, &key).await.map_err(|error| {
                let key = shown(&format!("{}{key}", parent.from));
                Error::fatal(format!("cannot read the namespace {key} of the source: {error}"))
            })?;
            if let Some(namespace) = child {
                moved.push(MovedNamespace { namespace, parent_index: Some(index) });
            }

            // The root does not count.
            if moved.len() > NAMESPACES_MAX + 1 {
                return Err(Error::fatal(format!(
                    "the source has more than {NAMESPACES_MAX} namespaces"
                )));
            }
        }
        index += 1;
    }
    Ok(moved)
}

/// Converts the record of a namespace. Returns the namespace if it moves.
async fn convert_child(parent: &Part<'_>, key: &str) -> Result<Option<Namespace>> {
    let Some(mut record) = parent.record(key)? else { return Ok(None) };
    let namespace = Namespace {
        id: record.take::<String>("id")?.into(),
        path: record.take::<String>("path")?.into(),
        uuid: record.take::<String>("uuid")?.into(),
    };
    if !is_uuid(&namespace.uuid) || namespace.is_root() {
        return Err(Error::item("its record has an unknown format"));
    }

    let child = whole_namespace(parent.run, &namespace);
    parent.run.report().add_part(&child.path, "namespace");
    let stored = child.item("", ItemKind::Namespace, async |target| {
        check_state(&child, &mut record)?;
        let unlock_key = Zeroizing::new(record.take::<String>("unlock_key")?);
        let metadata = record.take("custom_metadata")?;
        record.finish()?;

        // The record is written through the view of the root namespace, whose prefix is empty.
        let root = target.namespace.in_namespace("")?;
        Ok(sys::import::namespace(&*root, &parent.namespace, &namespace, metadata, &unlock_key)?)
    });
    Ok(stored.await?.map(|()| namespace))
}

/// Fails for a namespace that is incomplete, or that has its own seal.
fn check_state(child: &Part<'_>, record: &mut Record) -> Result {
    if record.take("tainted")? {
        return Err(Error::item(
            "the server was creating or deleting this namespace when it stopped; finish that in the source",
        ));
    }
    if record.take("manually_sealed")? || child.has(SEAL_CONFIG)? {
        return Err(Error::item(
            "the namespace has a seal of its own, which Strongroom lacks; the namespaces below it \
             cannot move either",
        ));
    }
    Ok(())
}
