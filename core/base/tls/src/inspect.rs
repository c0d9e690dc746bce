//! Facts about a certificate, and checks of a server's own certificate before a client sees it.

use std::{
    ops::Range,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use rustls::{
    CertificateError,
    pki_types::{ServerName, UnixTime},
};
use x509::{Certificate, Purpose};

use crate::{Identity, Trust, explain};

/// Reason why clients would refuse a server's certificate.
#[derive(Debug)]
pub struct Rejection {
    /// Cause and remedy.
    pub message: String,
    /// Whether the chain leads to no trusted authority.
    pub is_issuer_unknown: bool,
}

/// Returns the validity period of a certificate in DER, or `None` if it cannot be parsed.
pub fn validity(certificate: &[u8]) -> Option<Range<SystemTime>> {
    let (start, end) = Certificate::parse(certificate)?.validity.into_inner();
    let time = |seconds: i64| UNIX_EPOCH.checked_add(Duration::from_secs(seconds.unsigned_abs()));
    Some(time(start)?..time(end)?)
}

/// Returns the serial number of a certificate in the form `1a:2b:…`, or `None` if the certificate
/// cannot be parsed.
pub fn serial_number(certificate: &[u8]) -> Option<String> {
    let serial = Certificate::parse(certificate)?.serial;
    let number = match serial.as_slice() {
        // DER puts a zero byte before a positive number whose highest bit is set.
        [0, digits @ ..] if !digits.is_empty() => digits,
        digits => digits,
    };
    let bytes: Vec<_> = number.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(bytes.join(":"))
}

impl Identity {
    /// Returns the validity period of the first certificate.
    pub fn validity(&self) -> Option<Range<SystemTime>> {
        validity(self.certified_key().cert.first()?)
    }

    /// Verifies the chain as a client does now, and the host name if one is given. Without `trust`,
    /// checks only the first certificate and not its issuers.
    pub fn verify_as_server(
        &self,
        trust: Option<&Trust>,
        host: Option<&str>,
    ) -> Result<(), Rejection> {
        let rejection = |message: String| Rejection { message, is_issuer_unknown: false };
        let name = host.map(ServerName::try_from).transpose().map_err(|_| {
            let host = host.unwrap_or_default();
            rejection(format!("{host:?} is neither a host name nor an IP address; correct it"))
        })?;

        let key = self.certified_key();
        let Some((own, issuers)) = key.cert.split_first() else { return Ok(()) };
        // Without `trust`, the certificate is trusted by itself, which skips the checks of its
        // issuers.
        let itself = Trust::from_pem(own).map_err(|error| rejection(error.to_string()))?;
        let trust = trust.unwrap_or(&itself);

        let now = UnixTime::now();
        trust.verify(own, issuers, Purpose::Server, name.as_ref(), now).map_err(|error| Rejection {
            message: explain(&error).unwrap_or_default(),
            is_issuer_unknown: error == CertificateError::UnknownIssuer.into(),
        })
    }
}
