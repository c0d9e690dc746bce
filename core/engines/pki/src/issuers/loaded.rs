//! The issuers of a mount in parsed form, with their chains.

use std::sync::Arc;

use jiff::Timestamp;
use sdk::{Error, Result, View};

use super::{
    records::{IssuerRecord, NotAfterBehavior, RECORDS, Records, Usage, resolve, unknown},
    settings::signature_algorithm,
};
use crate::{
    urls::UrlSettings,
    x509::{Certificate, NameConstraints, Scheme, Serial, format_time},
};

/// All issuers of a mount.
#[derive(Default)]
pub(crate) struct Issuers {
    /// The issuers, oldest first.
    pub(crate) all: Vec<Arc<Issuer>>,
    /// ID of the default issuer, or empty.
    pub(crate) default_id: String,
    /// The URLs of the issuers that have none of their own.
    pub(crate) urls: UrlSettings,
    pub(crate) modified: Option<Timestamp>,
}

/// An issuer, without its private key.
pub(crate) struct Issuer {
    pub(crate) record: IssuerRecord,
    pub(crate) certificate: Certificate,
    /// The certificate as PEM, without a final line end.
    pub(crate) pem: String,
    /// The chain as PEM, beginning with this issuer.
    pub(crate) chain: Vec<String>,
    pub(crate) chain_der: Vec<Vec<u8>>,
    pub(super) key_identifier: Option<Vec<u8>>,
    /// The constraints that hold on every path from this issuer to a root.
    pub(super) name_constraints: Vec<NameConstraints>,
}

/// What happens to a certificate that would outlive its issuer, if `leaf_not_after_behavior` is
/// `err`.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Overrun {
    /// The rule for leaves.
    Reject,
    /// The rule for CAs.
    Truncate,
}

impl Issuers {
    /// Reads the issuers. They are parsed only after a change.
    pub(crate) async fn load(view: &dyn View) -> Result<Arc<Self>> {
        Ok(RECORDS.get_parsed(view).await?.unwrap_or_default())
    }

    /// Returns the issuer with this ID or name. The reference `default` names the default issuer.
    pub(crate) fn find(&self, reference: &str) -> Option<&Arc<Issuer>> {
        let names = self.all.iter().map(|it| (it, &*it.record.id, &*it.record.name));
        resolve(names, reference, &self.default_id)
    }

    /// Returns an issuer like [`find`](Self::find), or an error for the client.
    pub(crate) fn get(&self, reference: &str) -> Result<&Arc<Issuer>> {
        self.find(reference).ok_or_else(|| unknown("issuer", reference))
    }

    pub(crate) fn by_serial(&self, serial: &Serial) -> Option<&Arc<Issuer>> {
        self.all.iter().find(|it| it.certificate.serial == *serial)
    }

    pub(crate) fn by_certificate(&self, certificate: &Certificate) -> Option<&Arc<Issuer>> {
        self.all.iter().find(|it| certificate.is_same(&it.certificate.der))
    }

    /// Returns the roots that this mount has generated. The store of certificates lacks them,
    /// because a handler cannot write both shared and local data.
    pub(crate) fn generated(&self) -> impl Iterator<Item = &Arc<Issuer>> {
        self.all.iter().filter(|it| it.record.is_generated)
    }

    /// Returns the settings that give the certificates of an issuer their URLs.
    pub(crate) fn urls_of<'a>(&'a self, issuer: &'a Issuer) -> &'a UrlSettings {
        if issuer.record.urls.is_empty() { &self.urls } else { &issuer.record.urls }
    }
}

/// A record with its parsed certificate.
#[derive(Clone)]
struct ParsedRecord {
    record: IssuerRecord,
    certificate: Certificate,
}

impl ParsedRecord {
    fn parse(record: IssuerRecord) -> Result<Self> {
        let certificate = Certificate::from_der(&record.certificate.0).map_err(Error::internal)?;
        Ok(Self { record, certificate })
    }
}

impl TryFrom<Records> for Issuers {
    type Error = Error;

    fn try_from(records: Records) -> Result<Self> {
        let parsed =
            records.issuers.into_iter().map(ParsedRecord::parse).collect::<Result<Vec<_>>>()?;
        let all = parsed.iter().map(|it| Issuer::new(it, &parsed).map(Arc::new));
        Ok(Self {
            all: all.collect::<Result<_>>()?,
            default_id: records.default_issuer,
            urls: records.urls,
            modified: records.modified,
        })
    }
}

impl Issuer {
    fn new(parsed: &ParsedRecord, all: &[ParsedRecord]) -> Result<Self> {
        let ParsedRecord { record, certificate } = parsed.clone();
        let chain = chain(parsed, all);
        let constraints =
            unambiguous_path(parsed, all).into_iter().map(|it| it.certificate.name_constraints());

        Ok(Self {
            pem: certificate.pem(),
            chain: chain.iter().map(|it| it.certificate.pem()).collect(),
            chain_der: chain.iter().map(|it| it.certificate.der.clone()).collect(),
            key_identifier: certificate.subject_key_id(),
            name_constraints: constraints.filter_map(Result::transpose).collect::<Result<_>>()?,
            record,
            certificate,
        })
    }

    pub(crate) fn allows(&self, usage: Usage) -> bool {
        usage == Usage::ReadOnly || self.record.usage.contains(&usage)
    }

    /// Returns the scheme for the signatures of CRLs and OCSP responses.
    pub(crate) fn revocation_scheme(&self) -> Scheme {
        let found = signature_algorithm(&self.record.revocation_signature_algorithm);
        found.map(|it| it.scheme()).unwrap_or_default()
    }

    /// Reports whether both issuers have the same subject and key. Clients cannot tell them apart.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        self.certificate.subject == other.certificate.subject
            && self.certificate.public_key == other.certificate.public_key
    }

    /// Applies `leaf_not_after_behavior` to the end of a new certificate.
    pub(crate) fn limit_not_after(&self, not_after: i64, overrun: Overrun) -> Result<i64> {
        let end = self.certificate.not_after;
        if not_after <= end {
            return Ok(not_after);
        }

        match self.record.leaf_not_after_behavior {
            NotAfterBehavior::Permit => Ok(not_after),
            NotAfterBehavior::Truncate => Ok(end),
            NotAfterBehavior::Err if overrun == Overrun::Truncate => Ok(end),
            NotAfterBehavior::Err | NotAfterBehavior::AlwaysEnforceErr => {
                Err(Error::invalid(format!(
                    "cannot satisfy request, as TTL would result in notAfter of {} that is beyond \
                     the expiration of the CA certificate at {}",
                    format_time(not_after),
                    format_time(end)
                )))
            }
        }
    }
}

/// Returns the issuers with these IDs, in the order of the IDs.
fn with_ids<'a>(
    ids: &'a [String],
    all: &'a [ParsedRecord],
) -> impl Iterator<Item = &'a ParsedRecord> {
    ids.iter().filter_map(|id| all.iter().find(|it| it.record.id == *id))
}

/// Returns the manual chain, or else the issuer and all its ancestors, the nearest first.
/// Cross-signed issuers form cycles, so each issuer appears once.
fn chain<'a>(start: &'a ParsedRecord, all: &'a [ParsedRecord]) -> Vec<&'a ParsedRecord> {
    if !start.record.manual_chain.is_empty() {
        return with_ids(&start.record.manual_chain, all).collect();
    }

    let mut chain = vec![start];
    let mut next = 0;
    while let Some(child) = chain.get(next).copied() {
        for parent in with_ids(&child.record.signed_by, all) {
            if chain.iter().all(|known| known.record.id != parent.record.id) {
                chain.push(parent);
            }
        }
        next += 1;
    }
    chain
}

/// Returns the issuer and its ancestors, as far as each has exactly one parent. Every chain that
/// the mount knows contains these issuers, so their name constraints apply.
fn unambiguous_path<'a>(start: &'a ParsedRecord, all: &'a [ParsedRecord]) -> Vec<&'a ParsedRecord> {
    let mut path = vec![start];
    let mut last = start;
    while last.record.signed_by.len() == 1
        && let Some(parent) = with_ids(&last.record.signed_by, all).next()
        && path.iter().all(|known| known.record.id != parent.record.id)
    {
        path.push(parent);
        last = parent;
    }
    path
}
