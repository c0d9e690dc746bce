//! Takes the certificate of a client from the header of a proxy that terminates TLS.

use std::sync::Arc;

use bytes::Bytes;
use config::{CertificateDecoder, CertificateHeader, network};
use http::HeaderMap;
use logical::{Error, Peer};
use percent_encoding::percent_decode;

use crate::tls::bounded_chain;

/// Values that proxies send for a client without a certificate.
const ABSENT: [&str; 3] = ["", "::", "(null)"];

/// Replaces the certificates of a proxy's connection by those of its client, which may have none.
pub(crate) fn apply(
    rules: &CertificateHeader,
    peer: &mut Peer,
    headers: &HeaderMap,
) -> Result<(), Error> {
    let name = rules.name.as_str();
    let is_trusted = network::any_contains(&rules.proxies, peer.address.ip());
    let is_forwarded = headers.contains_key(super::HEADER);
    // A proxy that is missing from the list must not lend its certificate to clients either.
    let is_proxy = is_trusted || is_forwarded || headers.contains_key(name);
    if rules.allows_direct_clients && !is_proxy {
        return Ok(());
    }
    *peer = Peer { address: peer.address, tls: peer.tls.take(), ..Peer::default() };
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next().filter(|_| is_trusted && is_forwarded) else { return Ok(()) };
    if values.next().is_some() {
        return Err(Error::invalid(
            "the header with the client certificate is repeated; the proxy must replace the header \
             of its client",
        ));
    }
    if ABSENT.iter().all(|it| it.as_bytes() != value.as_bytes()) {
        peer.certificates = decode(&rules.decoders, value.as_bytes()).ok_or_else(|| {
            Error::invalid(
                "cannot decode the forwarded client certificate; the listener's \
                 x_forwarded_for_client_cert_header_decoders must match the format of the proxy",
            )
        })?;
    }
    Ok(())
}

fn decode(decoders: &[CertificateDecoder], value: &[u8]) -> Option<Arc<[Bytes]>> {
    let mut bytes = value.to_vec();
    for decoder in decoders {
        bytes = match decoder {
            CertificateDecoder::Url => percent_decode(&bytes).collect(),
            CertificateDecoder::Base64 => {
                crypto::base64::decode(str::from_utf8(&bytes).ok()?.trim_matches(':')).ok()?
            }
            // Some proxies encode a space as `+`, and others leave the `+` of Base64 as it is.
            CertificateDecoder::Pem => {
                str::from_utf8(&bytes).ok()?.replace("+CERTIFICATE-", " CERTIFICATE-").into_bytes()
            }
        };
    }
    // This function reads both PEM and DER.
    Some(bounded_chain(&tls::certificates(&bytes).ok()?))
}

#[cfg(test)]
mod tests;
