//! Stores certificate revocation lists (CRLs) so that a login reads only a small part of a large
//! list.
//!
//! One entry, the *catalog*, describes all lists. The serial numbers of each list are spread over
//! entries called *shards*. A login reads one shard of each list that applies to a certificate's
//! issuer.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;
use logical::PeekView;
use sdk::{Error, Item, Parse, Result, View, decode};
use serde::{Deserialize, Serialize};
use x509::{Certificate, Crl};

use crate::certificates::{lookup_key, timestamp};

const CATALOG_KEY: &str = "crls";
pub(crate) const CATALOG: Item<Catalog> = Item::new(CATALOG_KEY);

/// Maximum number of lists of a mount.
const LISTS_MAX: usize = 256;
/// Maximum number of serial numbers in a list. Each shard then fits into one storage entry.
const SERIALS_MAX: usize = 200_000;
/// Maximum number of shards of a list. They must fit into one commit on every storage.
const SHARDS_MAX: usize = 16;
/// Number of serial numbers from which a list gets a further shard.
const SERIALS_PER_SHARD: usize = 1000;
/// Number of shard reads that the commit of a login checks for conflicts. A commit can check only a
/// few reads, so further reads are unchecked.
const CHECKED_READS_MAX: usize = 6;

/// The last 20 bytes of a serial number, which are all that RFC 5280 allows.
pub(crate) type Serial = [u8; 20];

/// The lists of a mount, by their names.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Catalog {
    pub(crate) lists: BTreeMap<String, Description>,
}

/// The entry of one list in the catalog.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub(crate) struct Description {
    /// Lookup key of the issuer's name. It is empty for an imported list whose issuer is unknown.
    pub(crate) issuer: String,
    pub(crate) this_update: Timestamp,
    pub(crate) next_update: Option<Timestamp>,
    /// Number of shards.
    shards: usize,
    /// Hash of the serial numbers. If it is unchanged, a write skips the shards.
    hash: String,
    pub(crate) source: Option<Source>,
}

impl Description {
    /// Reports whether the list applies to the issuer with this lookup key. A list whose issuer is
    /// unknown applies to all.
    pub(crate) fn applies_to(&self, issuer: &str) -> bool {
        self.issuer.is_empty() || self.issuer == issuer
    }
}

/// The place from which a list is downloaded.
#[derive(Clone, Deserialize, PartialEq, Serialize)]
pub(crate) struct Source {
    pub(crate) url: String,
    /// Time of the next download.
    pub(crate) due: Timestamp,
}

/// A list in the form in which it is stored.
pub(crate) struct Prepared {
    pub(crate) description: Description,
    shards: Vec<Bytes>,
}

/// The content of a shard: sorted serial numbers, without separators.
struct Shard(Bytes);

impl Parse for Catalog {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        decode(key, &value)
    }
}

impl Parse for Shard {
    fn parse(_: &str, value: Bytes) -> Result<Self> {
        Ok(Self(value))
    }
}

impl Prepared {
    pub(crate) fn new(crl: &Crl<'_>) -> Result<Self> {
        if crl.is_indirect {
            let text = "the CRL has entries of other issuers; use the own CRL of each issuer";
            return Err(Error::invalid(text));
        }
        let serials = crl.serials.iter().map(|bytes| serial(bytes)).collect();
        let this_update = timestamp(crl.this_update);
        let next_update = crl.next_update.map(timestamp);
        Self::of_serials(serials, lookup_key(&crl.issuer), this_update, next_update)
    }

    /// Sorts the serial numbers of a list into shards. `issuer` is a lookup key, or empty if
    /// unknown.
    pub(crate) fn of_serials(
        mut serials: Vec<Serial>,
        issuer: String,
        this_update: Timestamp,
        next_update: Option<Timestamp>,
    ) -> Result<Self> {
        if serials.len() > SERIALS_MAX {
            return Err(Error::invalid(format!(
                "the CRL has over {SERIALS_MAX} entries; use ocsp_enabled in the roles instead"
            )));
        }

        serials.sort_unstable();
        let count = (serials.len() / SERIALS_PER_SHARD + 1).min(SHARDS_MAX);
        let shard = |number: usize| -> Bytes {
            let own = serials.iter().filter(|serial| shard_of(serial, count) == number);
            own.flatten().copied().collect()
        };

        let description = Description {
            issuer,
            this_update,
            next_update,
            shards: count,
            hash: hex::encode(crypto::hash::sha256(serials.as_flattened())),
            source: None,
        };
        Ok(Self { description, shards: (0..count).map(shard).collect() })
    }

    /// Creates or replaces the list `name`.
    pub(crate) async fn store(
        &self,
        view: &dyn View,
        name: &str,
        source: Option<Source>,
    ) -> Result<()> {
        let mut catalog = CATALOG.get_or_default(view).await?;
        let description = Description { source, ..self.description.clone() };
        let before = catalog.lists.insert(name.to_owned(), description);
        if catalog.lists.len() > LISTS_MAX {
            return Err(Error::invalid(format!(
                "the mount has {LISTS_MAX} CRLs; delete one first"
            )));
        }

        if before.as_ref().is_none_or(|it| it.hash != self.description.hash) {
            for (number, shard) in self.shards.iter().enumerate() {
                view.put(&shard_key(name, number), shard.clone())?;
            }
            for number in self.shards.len()..before.map_or(0, |it| it.shards) {
                view.delete(&shard_key(name, number))?;
            }
        }
        CATALOG.put(view, &catalog)
    }
}

/// Returns the description of a list.
pub(crate) async fn describe(view: &dyn View, name: &str) -> Result<Option<Description>> {
    Ok(CATALOG.get(view).await?.and_then(|mut catalog| catalog.lists.remove(name)))
}

/// Deletes a list, and reports whether it has existed.
pub(crate) async fn delete(view: &dyn View, name: &str) -> Result<bool> {
    let mut catalog = CATALOG.get_or_default(view).await?;
    let Some(list) = catalog.lists.remove(name) else { return Ok(false) };

    for number in 0..list.shards {
        view.delete(&shard_key(name, number))?;
    }
    if catalog.lists.is_empty() {
        CATALOG.delete(view)?;
    } else {
        CATALOG.put(view, &catalog)?;
    }
    Ok(true)
}

/// Returns all serial numbers of a list.
pub(crate) async fn serials(
    view: &dyn View,
    name: &str,
    list: &Description,
) -> Result<Vec<Serial>> {
    let mut all = Vec::new();
    for number in 0..list.shards {
        all.extend(view.get(&shard_key(name, number)).await?.unwrap_or_default().as_chunks().0);
    }
    Ok(all)
}

/// Reports whether a list revokes one of the certificates.
pub(crate) async fn contains_any(view: &dyn View, path: &[&Certificate]) -> Result<bool> {
    let Some(catalog) = view.get_parsed::<Catalog>(CATALOG_KEY).await? else { return Ok(false) };

    let unchecked = PeekView(view);
    let mut reads = 0;
    for certificate in path {
        // A CRL has the name as the issuer's own certificate spells it. That may differ in spaces
        // from the issuer field of this certificate, so both spellings are tried.
        let spellings = path.iter().map(|it| &it.subject).filter(|it| **it == certificate.issuer);
        let issuers: Vec<_> = spellings.chain([&certificate.issuer]).map(lookup_key).collect();
        let wanted = serial(&certificate.serial);
        for (name, list) in &catalog.lists {
            if !issuers.iter().any(|issuer| list.applies_to(issuer)) {
                continue;
            }

            reads += 1;
            let view: &dyn View = if reads <= CHECKED_READS_MAX { view } else { &unchecked };
            let key = shard_key(name, shard_of(&wanted, list.shards));
            // A missing shard belongs to a list that is being replaced, and must not admit anybody.
            let shard = view.get_parsed::<Shard>(&key).await?.ok_or_else(|| {
                Error::new(sdk::Code::Unavailable, "a CRL is being replaced; retry the request")
            })?;
            if shard.0.as_chunks().0.binary_search(&wanted).is_ok() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Pads a serial number with leading zeros, or keeps its last 20 bytes.
fn serial(bytes: &[u8]) -> Serial {
    let mut serial = Serial::default();
    serial.iter_mut().rev().zip(bytes.iter().rev()).for_each(|(to, from)| *to = *from);
    serial
}

/// Returns the number of the shard for a serial number. This is part of the stored format.
fn shard_of(serial: &Serial, shards: usize) -> usize {
    serial.iter().map(|byte| usize::from(*byte)).sum::<usize>() % shards.max(1)
}

fn shard_key(name: &str, number: usize) -> String {
    format!("revoked/{name}/{number}")
}
