//! The `x_forwarded_for_client_cert_*` keys of a listener.

use hcl::network::IpNet;

use super::{ForwardedFor, ProxyProtocol, warn};
use crate::{error::Result, section::Section};

const HEADER: &str = "x_forwarded_for_client_cert_header";
const VAULT_DECODERS: &str = "x_forwarded_for_client_cert_header_decoders";
const OPENBAO_DECODERS: &str = "x_forwarded_for_client_cert_decoders";

/// Rules for the header in which a proxy that terminates TLS sends the certificate of its client.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct CertificateHeader {
    /// Name of the header.
    pub name: String,
    /// Steps that turn the value of the header into certificates.
    pub decoders: Vec<CertificateDecoder>,
    /// Networks of the proxies that may set the header.
    pub proxies: Vec<IpNet>,
    /// Whether other addresses may use the certificate of their connection. This needs a reliable
    /// way to tell them from proxies.
    pub allows_direct_clients: bool,
}

/// An encoding of a forwarded certificate.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum CertificateDecoder {
    /// Percent-encoding.
    Url,
    /// Base64, with or without the colons of RFC 9440.
    Base64,
    /// PEM. Vault calls this decoder `DER`, after its result.
    Pem,
}

/// Reads the settings. Returns `None` if the listener names no such header.
pub(super) fn read(
    section: &mut Section<'_>,
    forwarded_for: Option<&ForwardedFor>,
    proxy_protocol: Option<&ProxyProtocol>,
    warnings: &mut Vec<String>,
) -> Result<Option<CertificateHeader>> {
    let decoders =
        choose_decoders(&section.list(VAULT_DECODERS)?, &section.list(OPENBAO_DECODERS)?);
    let Some(name) = section.text(HEADER)? else {
        for key in [VAULT_DECODERS, OPENBAO_DECODERS] {
            warn(section, key, &format!("has no effect without {HEADER}"), warnings);
        }
        return Ok(None);
    };

    let usable = match (decoders, forwarded_for, proxy_protocol) {
        (None, ..) => Err("each decoder must be URL, BASE64, DER, PEM or RFC9440"),
        (_, None, _) => Err("name the proxies in x_forwarded_for_authorized_addrs"),
        (.., Some(ProxyProtocol::UseAlways)) => {
            Err("use_always lets any client claim the address of a proxy; write allow_authorized")
        }
        (Some(decoders), Some(rules), _) => Ok((decoders, rules.authorized.clone())),
    };
    let (decoders, proxies) =
        usable.map_err(|remedy| section.error(HEADER, format!("is unusable: {remedy}")))?;

    // The PROXY protocol hides the address of the proxy that has made the TLS connection.
    let allows_direct_clients = proxy_protocol.is_none();
    if proxies.iter().any(|network| network.prefix_len() == 0) {
        let text = "lets all who reach this listener log in with the certificate of anybody else; \
                    name only the proxies in x_forwarded_for_authorized_addrs";
        warn(section, HEADER, text, warnings);
    }
    Ok(Some(CertificateHeader { name, decoders, proxies, allows_direct_clients }))
}

/// Returns the decoders of Vault's key, or else those of OpenBao's. Returns `None` for an unknown name.
fn choose_decoders(vault: &[String], openbao: &[String]) -> Option<Vec<CertificateDecoder>> {
    let parse = |name: &String| match name.to_ascii_uppercase().as_str() {
        "URL" => Some(CertificateDecoder::Url),
        "BASE64" | "RFC9440" => Some(CertificateDecoder::Base64),
        "DER" | "PEM" => Some(CertificateDecoder::Pem),
        _ => None,
    };
    if !vault.is_empty() {
        return vault.iter().map(parse).collect();
    }
    let mut found = openbao.iter().map(parse).collect::<Option<Vec<_>>>()?;
    // OpenBao expects Base64 unless a decoder names another format.
    if found.iter().all(|it| *it == CertificateDecoder::Url) {
        found.push(CertificateDecoder::Base64);
    }
    Some(found)
}
