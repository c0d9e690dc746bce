//! Builds a minimal certificate, the *carrier*, that hands a peer's key and host names to rustls.
//!
//! rustls checks handshake signatures and host names, but refuses to read certificates of version 1
//! or with critical extensions that it does not know. So it gets the carrier instead of the peer's
//! real certificate. The crate `x509` validates the real one.

use rustls::pki_types::CertificateDer;
use x509::{
    Certificate, Extension, GeneralName,
    der::{BIT_STRING, FIELD_0, INTEGER, SEQUENCE, encode},
    oid,
};

/// The DER fields for X.509 version 3 and the serial number 1.
const VERSION_AND_SERIAL: &[u8] = &[FIELD_0, 3, INTEGER, 1, 2, INTEGER, 1, 1];
const EMPTY: &[u8] = &[SEQUENCE, 0];
/// The tags of a `dNSName` and an `iPAddress` in the extension `subjectAltName`.
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;

/// Returns an unsigned certificate with the key of `peer`, and the hosts among `names`.
pub(crate) fn carrier(peer: &Certificate, names: &[GeneralName]) -> CertificateDer<'static> {
    // The empty fields are the algorithm, the issuer, the validity and the subject.
    let mut fields = [VERSION_AND_SERIAL, EMPTY, EMPTY, EMPTY, EMPTY, &peer.public_key].concat();

    let hosts: Vec<u8> = names.iter().flat_map(encode_host).collect();
    if !hosts.is_empty() {
        let id = oid::SUBJECT_ALT_NAME.as_bytes().to_vec();
        let value = encode(SEQUENCE, &[&hosts]);
        let extension = Extension { id, is_critical: false, value }.encode();
        fields.extend(encode(FIELD_0 + 3, &[&encode(SEQUENCE, &[&extension])]));
    }
    // An empty signature algorithm and an empty signature follow the fields.
    encode(SEQUENCE, &[&encode(SEQUENCE, &[&fields]), EMPTY, &[BIT_STRING, 1, 0]]).into()
}

/// Encodes a host name or an IP address. Returns no bytes for other kinds of names.
fn encode_host(name: &GeneralName) -> Vec<u8> {
    match name {
        GeneralName::Dns(host) => encode(DNS_NAME, &[host.as_bytes()]),
        GeneralName::Ip(address) => encode(IP_ADDRESS, &[address]),
        _ => Vec::new(),
    }
}
