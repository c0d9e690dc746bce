//! The stored revocations.
//!
//! | key | content |
//! |---|---|
//! | `revoked/<serial>` | a [`Revocation`], with the certificate, and those of others with this serial number |
//! | `crl/entries/<name>` | nothing; the name is an [`Entry`], so a CRL needs only a listing |
//! | `crl/journal` | the [`Journal`], which counts the changes |
//!
//! These keys exist both in the local and in the shared data. The local keys have the certificates
//! that this cluster has revoked. The shared keys have the revoked issuers, and the shared journal
//! also counts changes of `config/crl`.

use jiff::Timestamp;
use sdk::{Base64, Collection, Error, Item, Nothing, Result, View};
use serde::{Deserialize, Serialize};

use crate::{
    issuers::Issuer,
    x509::{self, Certificate, Serial},
};

pub(super) const REVOKED: Collection<Revocation> = Collection::new("revoked/");
const ENTRIES: Collection<Nothing> = Collection::new("crl/entries/");
const JOURNAL: Item<Journal> = Item::new("crl/journal");

/// Number of names in one listing of the storage.
pub(super) const PAGE_NAMES: usize = 4096;

/// Maximum number of certificates with one serial number in the local or the shared revocations.
pub(super) const SAME_SERIAL_MAX: usize = 8;

/// The revocation of one certificate.
#[derive(Deserialize, Serialize)]
pub(crate) struct Revocation {
    pub(crate) time: Timestamp,
    /// Empty if the mount did not have the issuer at the time of the revocation.
    pub(crate) issuer_id: String,
    /// The certificate in DER.
    pub(super) certificate: Base64,
    pub(super) not_after: i64,
    /// Name of the [`Entry`]. A root has none, because it is not on its own CRL.
    entry: Option<String>,
    /// Earlier revocations of other certificates with this serial number, which is unique only
    /// within one CA. The `earlier` list of each is empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier: Vec<Self>,
}

impl Revocation {
    /// Returns this revocation and the earlier ones with its serial number.
    pub(super) fn all(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.earlier)
    }

    /// Reports whether `authority` has issued the revoked certificate. A root counts as its own
    /// issuer.
    pub(super) fn belongs_to(&self, authority: Authority) -> Result<bool> {
        match &self.entry {
            Some(name) => Ok(authority.covers(Entry::parse(name)?.authority)),
            None => {
                let root = Certificate::from_der(&self.certificate.0)?;
                Ok(authority == Authority::of(&root)?)
            }
        }
    }
}

/// Returns the revocations with a serial number in the local or the shared data.
async fn stored(data: &dyn View, serial: &Serial) -> Result<Vec<Revocation>> {
    let Some(mut last) = REVOKED.get(data, &serial.key()).await? else { return Ok(Vec::new()) };
    let mut all = std::mem::take(&mut last.earlier);
    all.push(last);
    Ok(all)
}

/// Returns the revocations of all certificates and issuers with a serial number. `view` is the view
/// of the mount.
pub(super) async fn revocations(view: &dyn View, serial: &Serial) -> Result<Vec<Revocation>> {
    let mut all = stored(&view.local(), serial).await?;
    all.extend(stored(view, serial).await?);
    Ok(all)
}

/// Returns the revocation of a certificate or an issuer. `view` is the view of the mount.
pub(crate) async fn revocation(view: &dyn View, of: &Certificate) -> Result<Option<Revocation>> {
    let all = revocations(view, &of.serial).await?;
    Ok(all.into_iter().find(|it| of.is_same(&it.certificate.0)))
}

/// Returns the time at which a certificate was revoked as an issuer. That issuer may be deleted.
pub(crate) async fn issuer_revocation_time(
    view: &dyn View,
    of: &Certificate,
) -> Result<Option<Timestamp>> {
    let all = stored(view, &of.serial).await?;
    Ok(all.iter().find(|it| of.is_same(&it.certificate.0)).map(|it| it.time))
}

/// Identifies a CA by short hashes of its name and its key. Issuers with equal hashes have the same
/// CRL, also after one was deleted and imported again.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) struct Authority {
    name: u64,
    /// 0 if the key is unknown.
    key: u64,
}

impl Authority {
    pub(super) fn of(issuer: &Certificate) -> Result<Self> {
        let name = short_hash(&x509::encode(&issuer.subject)?);
        Ok(Self { name, key: short_hash(&issuer.public_key_bits()) })
    }

    /// Returns the authority of a certificate whose issuer is not in the mount.
    fn named_in(certificate: &Certificate) -> Result<Self> {
        Ok(Self { name: short_hash(&x509::encode(&certificate.issuer)?), key: 0 })
    }

    /// Reports whether the CRL of this authority lists the entries of `other`.
    pub(super) fn covers(self, other: Self) -> bool {
        self.name == other.name && (self.key == other.key || other.key == 0)
    }
}

fn short_hash(bytes: &[u8]) -> u64 {
    crypto::hash::sha256(bytes).first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// What a CRL needs to know about one revocation.
pub(super) struct Entry {
    /// The version of the journal that added the entry.
    version: u64,
    pub(super) authority: Authority,
    /// Time of the revocation, in Unix seconds.
    pub(super) time: i64,
    pub(super) serial: Serial,
}

impl Entry {
    /// Returns the name in the storage. The names are in the order of the versions.
    fn name(&self) -> String {
        let Self { version, authority: Authority { name, key }, time, serial } = self;
        format!("{version:016x}-{name:x}-{key:x}-{time}-{}", hex::encode(serial.as_bytes()))
    }

    fn parse(name: &str) -> Result<Self> {
        Self::parse_parts(name.split('-'))
            .ok_or_else(|| Error::internal(format!("the CRL entry \"{name}\" is corrupt")))
    }

    fn parse_parts<'a>(mut parts: impl Iterator<Item = &'a str>) -> Option<Self> {
        let version = u64::from_str_radix(parts.next()?, 16).ok()?;
        let name = u64::from_str_radix(parts.next()?, 16).ok()?;
        let key = u64::from_str_radix(parts.next()?, 16).ok()?;
        let time = parts.next()?.parse().ok()?;
        let serial = Serial::from_bytes(&hex::decode(parts.next()?).ok()?);
        Some(Self { version, authority: Authority { name, key }, time, serial })
    }
}

/// The complete CRL to which the delta CRLs refer.
#[derive(Clone, Copy, Default, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct DeltaBase {
    pub(super) crl_number: u64,
    /// The version of the local journal in that CRL.
    pub(super) version: u64,
    /// Time at which that CRL became the base, in Unix seconds.
    pub(super) time: i64,
}

/// The state of the local or the shared revocations. Its methods take the view of that data.
#[derive(Clone, Copy, Default, Deserialize, Eq, PartialEq, Serialize)]
pub(super) struct Journal {
    /// Number of commits that have changed a CRL.
    pub(super) version: u64,
    /// Time of the last of these commits.
    pub(super) changed: Timestamp,
    /// Number of stored entries.
    pub(super) entries: u64,
    pub(super) delta_base: DeltaBase,
}

impl Journal {
    pub(super) async fn load(view: &dyn View) -> Result<Self> {
        JOURNAL.get_or_default(view).await
    }

    /// Reports whether `other` is the same state as this one, or a later state.
    pub(super) fn leads_to(&self, other: &Self) -> bool {
        self.version <= other.version && self.changed <= other.changed
    }

    /// Stores the next version, which gives all CRLs a new number.
    pub(super) fn save(mut self, view: &dyn View, now: Timestamp) -> Result<()> {
        self.version += 1;
        self.changed = self.changed.max(now);
        JOURNAL.put(view, &self)
    }

    /// Stores a revocation. The caller then saves the journal.
    pub(super) async fn add(
        &mut self,
        view: &dyn View,
        certificate: &Certificate,
        issuer: Option<&Issuer>,
        now: Timestamp,
    ) -> Result<Revocation> {
        let earlier = stored(view, &certificate.serial).await?;
        if earlier.len() >= SAME_SERIAL_MAX {
            return Err(Error::invalid(format!(
                "the mount has revoked {SAME_SERIAL_MAX} other certificates with this serial \
                 number; use another mount for this CA"
            )));
        }

        // A self-signed certificate gets no entry, because a root is not on its own CRL.
        let authority = match issuer {
            Some(issuer) => Some(Authority::of(&issuer.certificate)?),
            None if certificate.is_signed_by(certificate) => None,
            None => Some(Authority::named_in(certificate)?),
        };
        let entry = authority.map(|authority| {
            let serial = certificate.serial.clone();
            Entry { version: self.version + 1, authority, time: now.as_second(), serial }.name()
        });
        if let Some(name) = &entry {
            ENTRIES.put(view, name, &Nothing {})?;
            self.entries += 1;
        }

        let revocation = Revocation {
            time: now,
            issuer_id: issuer.map(|issuer| issuer.record.id.clone()).unwrap_or_default(),
            certificate: Base64(certificate.der.clone()),
            not_after: certificate.not_after,
            entry,
            earlier,
        };
        REVOKED.put(view, &certificate.serial.key(), &revocation)?;
        Ok(revocation)
    }

    /// Deletes the record `name` and the CRL entries of all its revocations, with one write each.
    /// The caller then saves the journal.
    pub(super) fn remove(&mut self, view: &dyn View, name: &str, it: &Revocation) -> Result<()> {
        for entry in it.all().filter_map(|it| it.entry.as_ref()) {
            ENTRIES.delete(view, entry)?;
            self.entries = self.entries.saturating_sub(1);
        }
        REVOKED.delete(view, name)
    }

    /// Lists the entries that were added after the version `after`, up to this version. Later
    /// entries are left out, so that each CRL number has one content.
    pub(super) async fn list(&self, view: &dyn View, after: u64) -> Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut cursor = format!("{:016x}", after + 1);
        loop {
            let mut page = ENTRIES.page(view, &cursor, PAGE_NAMES).await?;
            for name in &page.keys {
                entries.push(Entry::parse(name)?);
            }
            match page.keys.pop() {
                Some(last) if page.more => cursor = last,
                _ => break,
            }
        }

        entries.retain(|entry| entry.version <= self.version);
        Ok(entries)
    }
}
