//! Takes the certificate of a client from the header of a proxy that terminates TLS.

use config::{CertificateHeader, network};
use http::HeaderMap;
use logical::{Error, Peer};

use crate::tls::bounded_chain;

mod formats;

/// Values that proxies send for a client without a certificate.
const ABSENT: [&str; 3] = ["", "::", "(null)"];

/// Replaces the certificates of a proxy's connection by those of its client, which may have none.
///
/// The header counts only from a trusted proxy that also sends `X-Forwarded-For`. Any other request
/// gets no certificate, unless it comes directly from a client and the listener allows that.
pub(crate) fn apply(
    rules: &CertificateHeader,
    peer: &mut Peer,
    headers: &HeaderMap,
) -> Result<(), Error> {
    let name = rules.name.as_str();
    let is_trusted = network::any_contains(&rules.proxies, peer.address.ip());
    let is_forwarded = headers.contains_key(super::HEADER);
    // A request with proxy headers counts as proxied even from an untrusted address. Otherwise its
    // clients could log in with the certificate of the proxy.
    let is_proxy = is_trusted || is_forwarded || headers.contains_key(name);
    if rules.allows_direct_clients && !is_proxy {
        return Ok(());
    }

    *peer = Peer { address: peer.address, tls: peer.tls.take(), ..Peer::default() };
    if !(is_trusted && is_forwarded) {
        return Ok(());
    }

    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(()) };
    if values.next().is_some() {
        return Err(Error::invalid(
            "the header with the client certificate is repeated; the proxy must replace the header \
             of its client",
        ));
    }

    if ABSENT.iter().all(|it| it.as_bytes() != value.as_bytes()) {
        let chain = formats::chain(&rules.decoders, value.as_bytes()).map_err(|why| {
            Error::invalid(format!("cannot decode the forwarded client certificate; {why}"))
        })?;
        peer.certificates = bounded_chain(&chain);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
