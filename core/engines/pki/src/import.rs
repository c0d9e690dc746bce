//! Stores records from another server for `operator import`. No endpoint can write these records.
//!
//! Each `view` is the view of the mount. The functions write shared and local data, and may block
//! the thread, so no request may call them. Keys come first, then issuers, and then revocations.

use sdk::{Data, Result, View};

pub use crate::{
    acme::moved::{
        AcmeAccount, AcmeBinding, AcmeOrder, add_acme_account, add_acme_key, add_acme_order,
    },
    crl::moved::{Revoker, continue_crl_numbers},
    issuers::moved::{add_issuer, add_key, follow_chain, set_default_issuer},
};
use crate::{
    leaves::CertificateLease,
    store,
    x509::{Certificate, Serial},
};

/// Stores an issued certificate, which is given in DER.
pub fn add_certificate(view: &dyn View, der: &[u8]) -> Result<()> {
    // The ID of the issuer is unknown, so it stays empty.
    store::put(view, &Certificate::from_der(der)?, "")
}

/// Returns the data of a lease whose revocation revokes the certificate with this serial number.
pub fn lease(serial_number: &str) -> Result<Data> {
    sdk::lease_data(&CertificateLease { serial_number: Serial::parse(serial_number)?.to_string() })
}
