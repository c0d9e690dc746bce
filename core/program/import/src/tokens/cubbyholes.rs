//! Converts the cubbyholes of a namespace, which also hold wrapped responses.

use std::cell::Cell;

use access::WrapDetails;

use super::{
    TOKENS,
    lineage::{Fate, Home, Lineage, salted},
    record::{OldToken, duration},
};
use crate::{Error, Result, part::Part, record::Record, report::ItemKind, target::Target};

/// Name of the entry with the metadata of a wrapped response.
const WRAP_DETAILS: &str = "wrapinfo";

/// The mount `cubbyhole/` of a namespace.
pub(super) struct Cubbyholes<'l, 't, 'a> {
    lineage: &'l Lineage<'t, 'a>,
    part: &'t Part<'a>,
    /// Number of entries whose token has not been found yet. At zero, the search can end.
    unclaimed: Cell<u64>,
}

/// The cubbyhole of one token.
pub(super) struct Cubbyhole {
    /// Name of its folder in the result.
    pub(super) id: String,
    /// Name of its folder in the source.
    folder: String,
    accessor: String,
    is_wrapping: bool,
}

impl<'l, 't, 'a> Cubbyholes<'l, 't, 'a> {
    pub(super) fn open(lineage: &'l Lineage<'t, 'a>) -> Result<Self> {
        let part = &lineage.own.tenant.builtin("cubbyhole")?.part;
        part.covered(&[""]);
        let count = part.count("")?;
        Ok(Self { lineage, part, unclaimed: Cell::new(count) })
    }

    /// Returns the cubbyhole that a token of `home` has in this namespace.
    pub(super) fn of(&self, home: &Home<'_, '_>, token: &OldToken) -> Result<Cubbyhole> {
        Ok(Cubbyhole {
            id: folder_in(home, token)?,
            folder: folder_in(&self.lineage.own, token)?,
            accessor: token.entry.accessor.clone(),
            is_wrapping: token.is_wrapping(),
        })
    }

    /// Converts the entries of one cubbyhole. Their paths in the report begin with the accessor.
    pub(super) async fn convert(&self, cubbyhole: &Cubbyhole) -> Result {
        if self.unclaimed.get() == 0 {
            return Ok(());
        }

        let Cubbyhole { id, folder, accessor, is_wrapping } = cubbyhole;
        let folder = format!("{folder}/");
        for name in self.part.names(&folder) {
            let name = name?;
            self.unclaimed.set(self.unclaimed.get().saturating_sub(1));

            let at = format!("{accessor}/{name}");
            let moved = self.part.item(&at, ItemKind::CubbyholeEntry, async |target| {
                let value = self.part.get(&format!("{folder}{name}"))?.unwrap_or_default();
                // Each entry must be a JSON object, even if it moves unchanged.
                let record = Record::parse(&value)?;

                let key = format!("{id}/{name}");
                if *is_wrapping && name == WRAP_DETAILS {
                    put_wrap_details(target, &key, record)
                } else {
                    Ok(target.view.put(&key, value)?)
                }
            });
            moved.await?;
        }
        Ok(())
    }

    /// Converts the cubbyholes that tokens of ancestor namespaces have here. Then notes the
    /// number of entries that stay behind.
    pub(super) async fn finish(&self) -> Result {
        for home in &self.lineage.ancestors {
            for name in home.part.names(TOKENS).take_while(|_| self.unclaimed.get() > 0) {
                match self.moving_token(home, &name?) {
                    Ok(Some(token)) => self.convert_foreign(home, &token).await?,
                    // The report names a damaged token in its own namespace.
                    Ok(None) | Err(Error::Item(_)) => {}
                    Err(fatal) => return Err(fatal),
                }
            }
        }

        let count = self.unclaimed.get();
        if count > 0 {
            self.part.note(&format!("Entries that stay behind with their tokens: {count}."));
        }
        Ok(())
    }

    /// Reads the token with a name. Returns `None` unless the token moves.
    fn moving_token(&self, home: &Home<'_, '_>, name: &str) -> Result<Option<OldToken>> {
        let Some(stored) = home.read(name)? else { return Ok(None) };
        match self.lineage.fate_of(home, &stored)? {
            Fate::Moves => Ok(Some(stored.token)),
            Fate::Ended | Fate::Skipped => Ok(None),
        }
    }

    /// Converts the cubbyhole that a token of an ancestor namespace has here, if it has one.
    async fn convert_foreign(&self, home: &Home<'_, '_>, token: &OldToken) -> Result {
        let cubbyhole = self.of(home, token)?;
        if self.part.names(&format!("{}/", cubbyhole.folder)).next().is_none() {
            return Ok(());
        }

        // The index entry from `attach` lets the token's revocation delete the cubbyhole here.
        let attach =
            async |target: &Target<'_>| self.lineage.attach(target.namespace, token.text.expose());
        match self.part.item(&cubbyhole.accessor, ItemKind::AncestorToken, attach).await? {
            Some(_) => self.convert(&cubbyhole).await,
            None => Ok(()),
        }
    }
}

/// Returns the name of a token's cubbyhole in a namespace of the source. That of a custom token is
/// a hash, which differs between namespaces.
fn folder_in(home: &Home<'_, '_>, token: &OldToken) -> Result<String> {
    if !token.entry.cubbyhole_id.is_empty() {
        return Ok(token.entry.cubbyhole_id.clone());
    }
    let uuid = &home.tenant.builtin("cubbyhole")?.part.mount.uuid;
    Ok(salted(uuid, &home.weak_hash(token.text.expose())))
}

/// Converts the metadata of a wrapped response, which `sys/wrapping/lookup` returns.
fn put_wrap_details(target: &Target<'_>, key: &str, mut record: Record) -> Result {
    let details = WrapDetails {
        creation_ttl: duration(&mut record, "creation_ttl")?,
        creation_time: record.take("creation_time")?,
        creation_path: record.take("creation_path")?,
        wrapped_accessor: String::new(),
    };
    record.finish()?;
    Ok(access::import::put_wrap_details(target.view, key, &details)?)
}
