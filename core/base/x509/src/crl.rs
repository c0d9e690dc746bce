//! Certificate revocation lists (RFC 5280, section 5).

use crate::{
    Extension, Name, Signed,
    certificate::SERIAL_BYTES_MAX,
    der::{
        ENUMERATED, GENERALIZED_TIME, INTEGER, SEQUENCE, UTC_TIME, items, optional, tagged, time,
    },
    oid,
};

/// The reason with which a delta CRL ends a temporary revocation.
const REMOVE_FROM_CRL: &[u8] = &[ENUMERATED, 1, 8];

/// A CRL whose signature is not verified.
pub struct Crl<'a> {
    /// Name of the authority that has signed the list.
    pub issuer: Name,
    /// Time at which the list was made.
    pub this_update: i64,
    /// Time at which the issuer has promised the next list.
    pub next_update: Option<i64>,
    /// The revoked serial numbers, as contents of DER integers.
    pub serials: Vec<&'a [u8]>,
    /// Whether the list also revokes certificates of other issuers.
    pub is_indirect: bool,
}

impl<'a> Crl<'a> {
    /// Parses a CRL of version 1 or 2 in DER.
    pub fn parse(der: &'a [u8]) -> Option<Self> {
        let mut fields = items(Signed::parse(der)?.data)?.into_iter().peekable();
        // The fields are: an optional version, the signature algorithm, the issuer, `thisUpdate`,
        // an optional `nextUpdate`, and the optional list of revoked certificates.
        fields.next_if(|version| version.starts_with(&[INTEGER]));
        let issuer = Name::parse(fields.nth(1)?)?;
        let this_update = time(fields.next()?)?;
        let next_update = fields.next_if(|it| matches!(it, [UTC_TIME | GENERALIZED_TIME, ..]));
        let next_update = optional(next_update, time)?;

        let mut serials = Vec::new();
        let mut is_indirect = false;
        let entries = fields.next_if(|field| field.starts_with(&[SEQUENCE]));
        for entry in optional(entries, items)?.unwrap_or_default() {
            // An entry has a serial number, the time of the revocation, and optional extensions.
            let fields = items(entry)?;
            let serial =
                tagged(INTEGER, fields.first()?).filter(|it| it.len() <= SERIAL_BYTES_MAX)?;
            let extensions =
                optional(fields.get(2).copied(), Extension::parse_all)?.unwrap_or_default();

            is_indirect |= extensions.iter().any(|it| it.is(oid::CERTIFICATE_ISSUER));
            if !extensions.iter().any(|it| it.is(oid::CRL_REASON) && it.value == REMOVE_FROM_CRL) {
                serials.push(serial);
            }
        }

        Some(Self { issuer, this_update, next_update, serials, is_indirect })
    }
}
