//! OCSP responses.

use super::CertId;
use crate::{
    Extension, Signed,
    der::{
        ENUMERATED, FIELD_0, OCTET_STRING, OID, PLAIN_0, SEQUENCE, encode, encode_time, identifier,
        items, items_of, optional, tagged, time,
    },
    oid,
};

const SUCCESSFUL: &[u8] = &[ENUMERATED, 1, 0];
/// The tags of the three alternatives of `CertStatus`.
const GOOD: u8 = PLAIN_0;
const REVOKED: u8 = FIELD_0 + 1;
const UNKNOWN: u8 = PLAIN_0 + 2;

/// What a responder says about a certificate.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Status {
    /// The certificate is not revoked.
    Good,
    /// The certificate was revoked at this time.
    Revoked(i64),
    /// The responder does not know the certificate.
    Unknown,
}

/// The status of a certificate, and the period for which it holds.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Answer {
    /// The status.
    pub status: Status,
    /// Time at which the status was correct.
    pub this_update: i64,
    /// Time from which the answer is outdated.
    pub next_update: Option<i64>,
}

/// The reason why a responder gives no answers.
#[derive(Clone, Copy)]
pub enum Failure {
    /// The request cannot be parsed, or exceeds a limit.
    MalformedRequest = 1,
    /// The responder is overloaded.
    TryLater = 3,
    /// The responder cannot answer for this issuer.
    Unauthorized = 6,
}

impl Failure {
    /// Returns the whole response in DER.
    pub fn encode(self) -> Vec<u8> {
        encode(SEQUENCE, &[&[ENUMERATED, 1, self as u8]])
    }
}

/// The part of a response that the responder signs.
pub struct ResponseData {
    /// Name of the signer in DER.
    pub responder: Vec<u8>,
    /// Time of the signature.
    pub produced_at: i64,
    /// One answer for each certificate of the request.
    pub answers: Vec<(CertId, Answer)>,
    /// The nonce of the request.
    pub nonce: Option<Extension>,
}

impl ResponseData {
    /// Returns the bytes to sign.
    pub fn encode(&self) -> Vec<u8> {
        let answers: Vec<u8> = self.answers.iter().flat_map(|(id, it)| it.encode(id)).collect();
        let extensions = self.nonce.as_ref().map(|it| encode(SEQUENCE, &[&it.encode()]));
        let fields = [
            encode(FIELD_0 + 1, &[&self.responder]),
            encode_time(self.produced_at),
            encode(SEQUENCE, &[&answers]),
            extensions.map(|list| encode(FIELD_0 + 1, &[&list])).unwrap_or_default(),
        ];
        encode(SEQUENCE, &[&fields.concat()])
    }
}

impl Answer {
    fn encode(&self, id: &CertId) -> Vec<u8> {
        let status = match self.status {
            Status::Good => encode(GOOD, &[]),
            Status::Revoked(time) => encode(REVOKED, &[&encode_time(time)]),
            Status::Unknown => encode(UNKNOWN, &[]),
        };

        let start = encode_time(self.this_update);
        let end = self.next_update.map(|time| encode(FIELD_0, &[&encode_time(time)]));
        let end = end.unwrap_or_default();
        encode(SEQUENCE, &[&id.der, &status, &start, &end])
    }

    fn parse(der: &[u8]) -> Option<(CertId, Self)> {
        let mut fields = items(der)?.into_iter();
        let id = CertId::parse(fields.next()?)?;
        let status = match fields.next()? {
            [GOOD, ..] => Status::Good,
            // A revocation counts even if its time is damaged.
            info @ [REVOKED, ..] => {
                let since = items_of(REVOKED, info).and_then(|it| time(it.first()?));
                Status::Revoked(since.unwrap_or(0))
            }
            _ => Status::Unknown,
        };
        let this_update = time(fields.next()?)?;
        let next_update = optional(fields.next().and_then(|it| tagged(FIELD_0, it)), time)?;
        Some((id, Self { status, this_update, next_update }))
    }
}

/// Returns the whole response for the sequence of a [`ResponseData`], an algorithm and a signature.
pub fn successful(signed: &[u8]) -> Vec<u8> {
    let kind = encode(OID, &[oid::OCSP_BASIC.as_bytes()]);
    let body = encode(SEQUENCE, &[&kind, &encode(OCTET_STRING, &[signed])]);
    encode(SEQUENCE, &[SUCCESSFUL, &encode(FIELD_0, &[&body])])
}

/// Returns the signed part of a successful response.
pub(super) fn signed(response: &[u8]) -> Option<Signed<'_>> {
    let [status, body] = items(response)?.try_into().ok()?;
    let [kind, bytes] = items(tagged(FIELD_0, body)?)?.try_into().ok()?;
    let is_basic = status == SUCCESSFUL && identifier(kind)? == oid::OCSP_BASIC.as_bytes();
    Signed::parse(tagged(OCTET_STRING, bytes)?).filter(|_| is_basic)
}

/// Returns the answer for a certificate in an encoded [`ResponseData`].
pub(super) fn find(data: &[u8], wanted: &CertId) -> Option<Answer> {
    // The list of answers is the first field that is a plain sequence.
    let list = items(data)?.into_iter().find_map(items)?;
    list.into_iter().filter_map(Answer::parse).find(|(id, _)| id == wanted).map(|(_, it)| it)
}
