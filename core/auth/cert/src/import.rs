//! Support for `operator import`: writes the records that the endpoints of this method cannot
//! create.

use std::collections::BTreeMap;

use jiff::Timestamp;
use sdk::{Data, Error, Result, View};

use crate::{
    crls::NAME_BYTES_MAX,
    login::Session,
    ocsp_settings::check_url,
    revoked::{Prepared, Serial, Source},
};

/// The place from which a revocation list was downloaded.
pub struct Download {
    /// URL of the list.
    pub url: String,
    /// Time at which the issuer has promised the next list.
    pub next_update: Option<Timestamp>,
}

/// Stores a revocation list of which only the serial numbers are known, in decimal digits. It
/// revokes these numbers for all issuers, until a write or the next download replaces it.
pub async fn crl(
    view: &dyn View,
    name: &str,
    serials: impl Iterator<Item = &str>,
    download: Option<Download>,
) -> Result<()> {
    sdk::check_name("a name", name)?;
    sdk::check_size("a name", name.len(), NAME_BYTES_MAX, "bytes")?;
    let serials = serials.map(serial).collect::<Option<_>>().ok_or_else(|| {
        Error::invalid("it has a serial number that is no positive number; write the CRL anew")
    })?;

    let next_update = download.as_ref().and_then(|it| it.next_update);
    // `due` and the list's `this_update` are in 1970. So a download is due at once, and the
    // downloaded list counts as newer.
    let source = download.map(|it| Source { url: it.url, due: Timestamp::UNIX_EPOCH });
    if let Some(source) = &source {
        check_url("url", &source.url)?;
    }

    let list = Prepared::of_serials(serials, String::new(), Timestamp::UNIX_EPOCH, next_update)?;
    list.store(view, name, source).await
}

/// Parses a serial number in decimal digits. Keeps only the last 20 bytes, as a login does.
fn serial(digits: &str) -> Option<Serial> {
    let mut serial = Serial::default();
    for digit in digits.chars() {
        let mut carry = digit.to_digit(10)?;
        for byte in serial.iter_mut().rev() {
            carry += u32::from(*byte) * 10;
            *byte = u8::try_from(carry % 256).ok()?;
            carry /= 256;
        }
    }
    Some(serial)
}

/// Returns the data with which a token of a role can be renewed. Without the `certificate` of the
/// login in DER, a renewal compares the fields in the token's `metadata`.
pub fn session(
    role: &str,
    certificate: Option<&[u8]>,
    metadata: BTreeMap<String, String>,
) -> Result<Data> {
    let fingerprint = certificate.and_then(x509::Certificate::parse).map(|it| it.fingerprint());
    sdk::session_data(&Session {
        role: role.to_ascii_lowercase(),
        described: if fingerprint.is_none() { Some(metadata) } else { None },
        fingerprint: fingerprint.unwrap_or_default(),
    })
}
