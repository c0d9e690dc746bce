//! Causes and remedies of failed TLS handshakes.

use std::{error::Error as StdError, io};

use rustls::{
    AlertDescription, CertificateError, InvalidMessage, PeerIncompatible, pki_types::UnixTime,
};

const OLD_VERSION: &str = "the two sides have no TLS version in common; TLS 1.1 and older are not \
                           secure and not supported, so enable TLS 1.2 or 1.3 on both sides";
const NO_COMMON_ALGORITHM: &str = "the two sides have no cipher suite or algorithm in common; \
                                   enable TLS 1.3, or ECDHE with AES-GCM or ChaCha20";
const NO_CLIENT_CERTIFICATE: &str =
    "the server requires a client certificate; give the client a certificate and its key";

/// Returns the cause and the remedy of a TLS error, or `None` if neither the error nor one of its
/// sources is a TLS error.
pub fn explain(mut error: &(dyn StdError + 'static)) -> Option<String> {
    loop {
        if let Some(error) = error.downcast_ref::<rustls::Error>() {
            return Some(explain_handshake_error(error));
        }
        // The `source` of an I/O error skips the error that it wraps.
        error = match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(inner) => inner,
            None => error.source()?,
        };
    }
}

fn explain_handshake_error(error: &rustls::Error) -> String {
    use PeerIncompatible as Peer;
    use rustls::Error;
    let text = match error {
        Error::InvalidCertificate(error) => return explain_certificate_error(error),
        Error::AlertReceived(description) => return explain_alert(*description),
        Error::NoCertificatesPresented => NO_CLIENT_CERTIFICATE,
        Error::PeerIncompatible(
            Peer::ServerDoesNotSupportTls12Or13
            | Peer::ServerTlsVersionIsDisabledByOurConfig
            | Peer::SupportedVersionsExtensionRequired
            // Clients of TLS 1.1 do not send this extension.
            | Peer::SignatureAlgorithmsExtensionRequired
            | Peer::Tls12NotOffered
            | Peer::Tls12NotOfferedOrEnabled,
        ) => OLD_VERSION,
        Error::PeerIncompatible(_) => NO_COMMON_ALGORITHM,
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => "the other side does not use TLS; check the port, and whether TLS is enabled there",
        Error::NoApplicationProtocol => {
            "the two sides have no application protocol (ALPN) in common; check the port"
        }
        other => return format!("the other side broke the TLS protocol ({other})"),
    };
    text.to_owned()
}

/// Explains an alert with which the other side has ended the handshake.
fn explain_alert(description: AlertDescription) -> String {
    use AlertDescription as Alert;
    let text = match description {
        Alert::ProtocolVersion => OLD_VERSION,
        Alert::CertificateRequired => NO_CLIENT_CERTIFICATE,
        Alert::HandshakeFailure | Alert::InsufficientSecurity => {
            "the other side refused the TLS handshake; check that it offers TLS 1.3, or TLS 1.2 \
             with ECDHE and AES-GCM, and whether it requires a client certificate"
        }
        Alert::UnknownCA => {
            "the other side does not trust the authority of our certificate; add the authority to \
             its CA file"
        }
        Alert::CertificateExpired => {
            "the other side says that our certificate has expired; renew it, or correct the clock"
        }
        Alert::BadCertificate
        | Alert::CertificateUnknown
        | Alert::UnsupportedCertificate
        | Alert::CertificateRevoked
        | Alert::DecryptError
        | Alert::AccessDenied => {
            "the other side refused our certificate, or requires one; check its authority, its \
             names and its extended key usage (clientAuth for a client, serverAuth for a server)"
        }
        Alert::UnrecognisedName => "the server has no certificate for this host name; check it",
        other => {
            let number = u8::from(other);
            return format!(
                "the other side ended the handshake with TLS alert {number}; see its log"
            );
        }
    };
    text.to_owned()
}

fn explain_certificate_error(error: &CertificateError) -> String {
    use CertificateError as Error;
    let text = match error {
        Error::UnknownIssuer => {
            "is signed by an unknown authority; name a CA file with the authority's certificate, \
             and check that the other side sends its intermediate certificates"
        }
        Error::ExpiredContext { not_after, .. } => &format!(
            "or one of its issuers expired at {}; renew it, or correct the clock",
            date(*not_after)
        ),
        Error::NotValidYetContext { not_before, .. } => &format!(
            "or one of its issuers is not valid before {}; check the clocks",
            date(*not_before)
        ),
        Error::Expired | Error::NotValidYet => "is outside its validity period; renew it",
        Error::NotValidForNameContext { expected, presented } => {
            &wrong_name(&expected.to_str(), presented)
        }
        Error::NotValidForName => "is not valid for this host; add the host to its subjectAltName",
        Error::InvalidPurpose | Error::InvalidPurposeContext { .. } => {
            "or one of its issuers has the wrong extended key usage; a server needs serverAuth, \
             and a client clientAuth"
        }
        Error::BadSignature => {
            "has a signature that cannot be verified; check that the CA file has the current \
             authority"
        }
        Error::BadEncoding => "is damaged; issue a new one",
        Error::Other(other) => return other.to_string(),
        _ => UNSUPPORTED,
    };
    format!("the certificate {text}")
}

const UNSUPPORTED: &str = "has an unsupported form or algorithm; issue an X.509 version 3 \
                           certificate with RSA or ECDSA, and SHA-256";

/// Returns the end of a sentence about a certificate that has other names than `expected`.
fn wrong_name(expected: &str, presented: &[String]) -> String {
    // The library writes a name as `DnsName("a.example")` or `IpAddress(192.0.2.1)`.
    let names = presented.iter().filter_map(|name| {
        let name = name.strip_prefix("DnsName(").or_else(|| name.strip_prefix("IpAddress("))?;
        Some(name.trim_matches(['"', ')']).escape_debug().to_string())
    });
    match names.collect::<Vec<_>>().join(", ").as_str() {
        "" => format!(
            "is not valid for {expected}, because it has no host in its subjectAltName; issue \
             it again with this host"
        ),
        names => format!(
            "is not valid for {expected}, but only for {names}; connect with such a name, or add \
             the host to its subjectAltName"
        ),
    }
}

fn date(time: UnixTime) -> String {
    x509::der::format_time(time.as_secs().try_into().unwrap_or(i64::MAX))
}
