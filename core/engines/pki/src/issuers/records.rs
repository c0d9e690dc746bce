//! The stored form of issuers and keys.
//!
//! One entry has all issuers, the names of the keys and the defaults. So each change of names, links
//! and chains is atomic, and a request reads one entry for a whole chain. Private keys have entries
//! of their own.

use jiff::Timestamp;
use sdk::{Base64, Collection, Context, Error, Item, Result, Sensitive, View};
use serde::{Deserialize, Serialize};

use super::{DEFAULT, Issuers};
use crate::{
    Pki,
    urls::UrlSettings,
    x509::{Certificate, Key, KeyStructure, KeyUsage},
};

pub(super) const RECORDS_KEY: &str = "issuers";
pub(super) const RECORDS: Item<Records> = Item::new(RECORDS_KEY);
pub(super) const PRIVATE_KEYS: Collection<PrivateKeyRecord> = Collection::new("keys/");

/// Maximum size of the entry with all issuers. The node caches no larger entry in parsed form.
const RECORDS_BYTES_MAX: usize = 256 << 10;
/// Maximum length of the name of an issuer or a key.
const NAME_BYTES_MAX: usize = 256;

/// All issuers and keys of a mount, without the private keys.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Records {
    /// The issuers, oldest first.
    pub(crate) issuers: Vec<IssuerRecord>,
    pub(crate) keys: Vec<KeyRecord>,
    /// ID of the default issuer, or empty.
    pub(crate) default_issuer: String,
    /// ID of the default key, or empty.
    pub(crate) default_key: String,
    pub(crate) default_follows_latest_issuer: bool,
    /// The URLs of the issuers that have none of their own.
    pub(crate) urls: UrlSettings,
    /// Time of the last change, for the header `If-Modified-Since`.
    pub(crate) modified: Option<Timestamp>,
    /// Size of the entry when it was read.
    #[serde(skip)]
    stored_bytes: usize,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct IssuerRecord {
    pub(crate) id: String,
    pub(crate) name: String,
    /// Empty if the mount lacks the key.
    pub(crate) key_id: String,
    /// The certificate in DER.
    pub(crate) certificate: Base64,
    /// IDs of the issuers whose name and key have signed this one. A root names itself.
    pub(crate) signed_by: Vec<String>,
    /// IDs of the chain that an operator has set, or empty.
    pub(crate) manual_chain: Vec<String>,
    pub(crate) usage: Vec<Usage>,
    pub(crate) leaf_not_after_behavior: NotAfterBehavior,
    /// A name such as `SHA256WithRSA`, or empty for the default of the key.
    pub(crate) revocation_signature_algorithm: String,
    pub(crate) revocation_time: Option<Timestamp>,
    pub(crate) urls: UrlSettings,
    /// Whether this mount has generated the certificate as a root.
    pub(crate) is_generated: bool,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct KeyRecord {
    pub(crate) id: String,
    pub(crate) name: String,
    /// The `SubjectPublicKeyInfo`.
    pub(crate) public_key: Base64,
}

/// The result of [`Records::add_key`].
pub(super) struct AddedKey {
    pub(super) record: KeyRecord,
    /// False if the mount already had the key.
    pub(super) is_new: bool,
}

#[derive(Deserialize, Serialize)]
pub(super) struct PrivateKeyRecord {
    /// The key in PKCS #8, as PEM.
    private_key: Sensitive,
}

impl TryFrom<PrivateKeyRecord> for Key {
    type Error = Error;

    fn try_from(record: PrivateKeyRecord) -> Result<Self> {
        Self::from_pem("a stored key", record.private_key.expose()).map_err(Error::internal)
    }
}

/// What an issuer may be used for. The variants are in the order of their names.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Usage {
    CrlSigning,
    IssuingCertificates,
    OcspSigning,
    ReadOnly,
}

impl Usage {
    pub(super) const ALL: [Self; 4] =
        [Self::CrlSigning, Self::IssuingCertificates, Self::OcspSigning, Self::ReadOnly];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::CrlSigning => "crl-signing",
            Self::IssuingCertificates => "issuing-certificates",
            Self::OcspSigning => "ocsp-signing",
            Self::ReadOnly => "read-only",
        }
    }

    /// Reports whether the key usage of a certificate allows this usage.
    pub(super) fn suits(self, certificate: &Certificate) -> bool {
        let signs_crls = certificate.key_usage().is_some_and(|it| it.contains(KeyUsage::CRL_SIGN));
        self != Self::CrlSigning || signs_crls
    }
}

/// What happens to a certificate that would outlive its issuer.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, sdk::JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NotAfterBehavior {
    #[default]
    Err,
    AlwaysEnforceErr,
    Truncate,
    Permit,
}

impl Records {
    /// Reads the records for a change.
    pub(crate) async fn load(view: &dyn View) -> Result<Self> {
        let Some(value) = view.get(RECORDS_KEY).await? else { return Ok(Self::default()) };
        Ok(Self { stored_bytes: value.len(), ..sdk::decode(RECORDS_KEY, &value)? })
    }

    /// Stores the records without a check of their size, so that a revocation never fails.
    pub(crate) fn save(&mut self, view: &dyn View, now: Timestamp) -> Result<()> {
        self.modified = self.modified.max(Some(now));
        RECORDS.put(view, self)
    }

    /// Stores the records within their size limit, and updates the expiry metrics after the commit.
    pub(crate) fn save_with_metrics(&mut self, engine: &Pki, cx: &Context<'_>) -> Result<()> {
        self.save_within_limit(cx.view, cx.now)?;

        let gauges = engine.expiry.clone();
        let mount = cx.mount.clone();
        let issuers = Issuers::try_from(self.clone())?;
        cx.view.on_commit(Box::new(move || gauges.set(&mount, &issuers)));
        Ok(())
    }

    /// Stores the records, unless they have grown beyond their limit. Records that exceed the limit
    /// already may still shrink.
    pub(super) fn save_within_limit(&mut self, view: &dyn View, now: Timestamp) -> Result<()> {
        self.modified = self.modified.max(Some(now));
        let value = sdk::encode(RECORDS_KEY, self)?;
        if value.len() > RECORDS_BYTES_MAX.max(self.stored_bytes) {
            return Err(Error::invalid(format!(
                "the issuers and keys of this mount would need more than {} KiB; delete unused \
                 ones, or use another mount",
                RECORDS_BYTES_MAX >> 10
            )));
        }
        // `recode` lets the view keep the fields that a newer release has stored.
        view.put_encoded(RECORDS_KEY, value, sdk::recode::<Self>)
    }

    /// Returns the issuer with this ID or name, or the default issuer.
    pub(super) fn issuer(&self, reference: &str) -> Result<&IssuerRecord> {
        let names = self.issuers.iter().map(|it| (it, &*it.id, &*it.name));
        resolve(names, reference, &self.default_issuer).ok_or_else(|| unknown("issuer", reference))
    }

    /// Returns the key with this ID or name, or the default key.
    pub(super) fn key(&self, reference: &str) -> Result<&KeyRecord> {
        let names = self.keys.iter().map(|it| (it, &*it.id, &*it.name));
        resolve(names, reference, &self.default_key).ok_or_else(|| unknown("key", reference))
    }

    /// Checks a new name of the issuer `id`. An empty name is always free.
    pub(super) fn check_issuer_name(&self, id: &str, name: &str) -> Result<()> {
        check_name("issuer", name, self.issuer(name).is_ok_and(|it| it.id != id))
    }

    /// Checks a new name of the key `id`. An empty name is always free.
    pub(super) fn check_key_name(&self, id: &str, name: &str) -> Result<()> {
        check_name("key", name, self.key(name).is_ok_and(|it| it.id != id))
    }

    /// Stores a key, unless the mount has it.
    pub(super) fn add_key(&mut self, view: &dyn View, key: &Key, name: &str) -> Result<AddedKey> {
        if let Some(known) = self.keys.iter().find(|it| it.public_key.0 == key.public_key()) {
            return Ok(AddedKey { record: known.clone(), is_new: false });
        }

        let record = self.put_key(view, &crypto::random::uuid(), key, name)?;
        self.give_key_to_issuers(&record)?;
        if self.default_key.is_empty() {
            self.default_key.clone_from(&record.id);
        }
        Ok(AddedKey { record, is_new: true })
    }

    /// Links a new key to the issuers that lack it. The first becomes the default, if there is none.
    fn give_key_to_issuers(&mut self, key: &KeyRecord) -> Result<()> {
        for issuer in self.issuers.iter_mut().filter(|it| it.key_id.is_empty()) {
            let wanted = Certificate::from_der(&issuer.certificate.0)?.signing_key();
            if wanted.as_ref() != Some(&key.public_key.0) {
                continue;
            }

            issuer.key_id.clone_from(&key.id);
            if self.default_issuer.is_empty() {
                self.default_issuer.clone_from(&issuer.id);
            }
        }
        Ok(())
    }

    /// Stores a key under a new ID. Changes no issuer and no default.
    pub(super) fn put_key(
        &mut self,
        view: &dyn View,
        id: &str,
        key: &Key,
        name: &str,
    ) -> Result<KeyRecord> {
        self.check_key_name(id, name)?;

        let private_key = String::clone(&*key.to_pem(KeyStructure::Pkcs8)?).into();
        PRIVATE_KEYS.put(view, id, &PrivateKeyRecord { private_key })?;

        let public_key = Base64(key.public_key().to_vec());
        let record = KeyRecord { id: id.to_owned(), name: name.to_owned(), public_key };
        self.keys.push(record.clone());
        Ok(record)
    }

    /// Adds an issuer. Call [`link`](Self::link) afterwards.
    pub(super) fn add_issuer(&mut self, id: &str, certificate: &Certificate) -> &mut IssuerRecord {
        let wanted = certificate.signing_key();
        let key = wanted.and_then(|wanted| self.keys.iter().find(|it| it.public_key.0 == wanted));
        if key.is_some() && self.default_issuer.is_empty() {
            id.clone_into(&mut self.default_issuer);
        }

        self.issuers.push_mut(IssuerRecord {
            id: id.to_owned(),
            key_id: key.map(|it| it.id.clone()).unwrap_or_default(),
            certificate: Base64(certificate.der.clone()),
            usage: Usage::ALL.into_iter().filter(|it| it.suits(certificate)).collect(),
            ..IssuerRecord::default()
        })
    }

    /// Finds the parents and children of the issuers from the position `first_new` on.
    pub(super) async fn link(&mut self, cx: &Context<'_>, first_new: usize) -> Result<()> {
        let all: Vec<Base64> = self.issuers.iter().map(|it| it.certificate.clone()).collect();
        let links = cx.compute((all, first_new), |(all, first_new)| links(all, *first_new)).await?;
        self.add_links(&links);
        Ok(())
    }

    /// Finds the parents and children of the newest issuer, and blocks the thread meanwhile.
    pub(super) fn link_newest(&mut self) -> Result<()> {
        let all: Vec<Base64> = self.issuers.iter().map(|it| it.certificate.clone()).collect();
        self.add_links(&links(&all, all.len().saturating_sub(1))?);
        Ok(())
    }

    fn add_links(&mut self, links: &[Vec<usize>]) {
        let ids: Vec<String> = self.issuers.iter().map(|it| it.id.clone()).collect();
        for (issuer, parents) in self.issuers.iter_mut().zip(links) {
            issuer.signed_by.extend(parents.iter().filter_map(|it| ids.get(*it).cloned()));
        }
    }

    /// Marks an issuer as revoked. It signs no more certificates.
    pub(crate) fn revoke(&mut self, id: &str, now: Timestamp) {
        for issuer in self.issuers.iter_mut().filter(|it| it.id == id) {
            issuer.revocation_time.get_or_insert(now);
            issuer.usage.retain(|it| *it != Usage::IssuingCertificates);
        }
    }

    /// Removes an issuer, but not its key. Reports whether it was the default.
    pub(crate) fn remove_issuer(&mut self, id: &str) -> bool {
        self.issuers.retain(|it| it.id != id);
        for issuer in &mut self.issuers {
            issuer.signed_by.retain(|it| it != id);
            issuer.manual_chain.retain(|it| it != id);
        }

        let was_default = self.default_issuer == id;
        if was_default {
            self.default_issuer.clear();
        }
        was_default
    }
}

/// Returns, for each certificate, the positions of the certificates that have signed it. Links
/// between two certificates before `first_new` are known already, and are left out.
fn links(all: &[Base64], first_new: usize) -> Result<Vec<Vec<usize>>> {
    let all = all.iter().map(|it| Certificate::from_der(&it.0)).collect::<Result<Vec<_>>>()?;

    let mut links = Vec::with_capacity(all.len());
    for (position, child) in all.iter().enumerate() {
        // The links among the old certificates are known.
        let first_unknown = if position < first_new { first_new } else { 0 };
        let candidates = all.iter().enumerate().skip(first_unknown);
        let parents = candidates.filter(|(_, parent)| child.is_signed_by(parent));
        links.push(parents.map(|(at, _)| at).collect());
    }
    Ok(links)
}

/// Finds an item by a reference. `items` has the ID and the name of each.
pub(super) fn resolve<'a, T>(
    mut items: impl Iterator<Item = (T, &'a str, &'a str)>,
    reference: &str,
    default_id: &str,
) -> Option<T> {
    let reference = if reference == DEFAULT { default_id } else { reference };
    // An item without a name has the empty one, which must not match.
    if reference.is_empty() {
        return None;
    }

    items.find(|(_, id, name)| *id == reference || *name == reference).map(|(item, ..)| item)
}

/// Returns Vault's error for a missing issuer or key. Clients match these texts.
pub(super) fn unknown(kind: &str, reference: &str) -> Error {
    let shown: String = reference.escape_debug().take(NAME_BYTES_MAX).collect();
    Error::invalid(match reference {
        DEFAULT => format!("no default {kind} currently configured"),
        _ => format!("unable to find PKI {kind} for reference: {shown}"),
    })
}

/// Checks the name of an issuer or a key, as `kind` says.
fn check_name(kind: &str, name: &str, is_taken: bool) -> Result<()> {
    let problem = match name {
        "" => return Ok(()),
        _ if name.eq_ignore_ascii_case(DEFAULT) => {
            format!("reserved keyword 'default' can not be used as {kind} name")
        }
        _ if name.len() > NAME_BYTES_MAX => {
            format!("{kind}_name has more than {NAME_BYTES_MAX} bytes; shorten it")
        }
        _ if is_taken => format!("{kind} name already in use"),
        _ => return sdk::check_name(&format!("{kind}_name"), name),
    };
    Err(Error::invalid(problem))
}
