//! The forms in which this method stores, compares and shows the parts of certificates.

use jiff::Timestamp;
use x509::{Certificate, GeneralName, Name};

/// The alternative names of a certificate that roles can demand.
#[derive(Default)]
pub(crate) struct AltNames {
    pub(crate) dns: Vec<String>,
    pub(crate) emails: Vec<String>,
    pub(crate) uris: Vec<String>,
}

impl AltNames {
    pub(crate) fn of(certificate: &Certificate) -> Self {
        let mut names = Self::default();
        for name in certificate.alt_names() {
            // These types allow only ASCII. Other bytes could give two clients the same alias.
            match name {
                GeneralName::Dns(it) if it.is_ascii() => names.dns.push(it),
                GeneralName::Email(it) if it.is_ascii() => names.emails.push(it),
                GeneralName::Uri(it) if it.is_ascii() => names.uris.push(it),
                _ => {}
            }
        }
        names
    }
}

/// Parses the certificates in PEM. The list is never empty.
pub(crate) fn parse_pem(pem: &str) -> tls::Result<Vec<Certificate>> {
    let all = tls::certificates(pem.as_bytes())?;
    let numbered = all.iter().zip(1..);
    numbered
        .map(|(der, n)| Certificate::parse(der).ok_or(tls::Error::DamagedCertificate(n)))
        .collect()
}

/// Returns a hash by which a name is looked up. Different names can have the same one.
///
/// The hash covers only the common name, if there is one. Some authorities write their name into
/// a CRL with other string types or fewer attributes than into their certificates.
pub(crate) fn lookup_key(name: &Name) -> String {
    key_of(name, str::to_owned)
}

/// Returns the [`lookup_key`] of a name without repeated spaces, which chain validation ignores.
pub(crate) fn plain_lookup_key(name: &Name) -> String {
    key_of(name, |text| text.split_ascii_whitespace().collect::<Vec<_>>().join(" "))
}

/// Hashes the common name in lower case, or else all values of the name. `normalize` converts each
/// value first.
fn key_of(name: &Name, normalize: fn(&str) -> String) -> String {
    let mut values: Vec<_> = match name.common_name() {
        "" => name.texts().into_iter().map(normalize).collect(),
        name => vec![normalize(name)],
    };
    values.sort_unstable();
    hex::encode(crypto::hash::sha256(values.join("\0").to_lowercase().as_bytes()))
}

/// Converts a Unix time. Certificates use the last day of the year 9999 for "never", which becomes
/// `Timestamp::MAX`.
pub(crate) fn timestamp(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX)
}

/// Returns a serial number in decimal digits.
pub(crate) fn decimal(serial: &[u8]) -> String {
    const BASE: u64 = 1_000_000_000;
    // Groups of nine digits, the lowest first.
    let mut groups = vec![0_u64];
    // Each byte multiplies the number by 256, and is then added.
    for byte in serial {
        let mut carry = u64::from(*byte);
        for group in &mut groups {
            carry += *group * 256;
            *group = carry % BASE;
            carry /= BASE;
        }
        if carry > 0 {
            groups.push(carry);
        }
    }

    let highest = groups.pop().unwrap_or_default().to_string();
    groups.iter().rev().fold(highest, |text, group| text + &format!("{group:09}"))
}
