//! The OCSP settings of a role.

use jiff::Timestamp;
use sdk::{Error, JsonSchema, Result, Seconds};
use serde::{Deserialize, Serialize};
use x509::{Certificate, ocsp::Answer};

use crate::{certificates::timestamp, constraints::List};

const SERVERS_MAX: usize = 8;
const RETRIES_MAX: u32 = 10;
const URL_BYTES_MAX: usize = 512;

#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct OcspSettings {
    /// Checks the client certificate's revocation status with OCSP.
    pub(crate) ocsp_enabled: bool,
    /// Certificates in PEM format that may sign responses, in addition to the issuer.
    pub(crate) ocsp_ca_certificates: String,
    /// URLs of OCSP servers, instead of those in the client's certificate.
    ocsp_servers_override: List,
    /// Allows login if no OCSP server returns a valid response.
    pub(crate) ocsp_fail_open: bool,
    /// Queries all OCSP servers, and rejects the client if one of them reports a revocation.
    pub(crate) ocsp_query_all_servers: bool,
    /// Maximum age of a response; 0 for no limit.
    ocsp_this_update_max_age: Seconds,
    /// Maximum retries per OCSP server.
    pub(crate) ocsp_max_retries: u32,
}

impl Default for OcspSettings {
    fn default() -> Self {
        Self {
            ocsp_enabled: false,
            ocsp_ca_certificates: String::new(),
            ocsp_servers_override: None,
            ocsp_fail_open: false,
            ocsp_query_all_servers: false,
            ocsp_this_update_max_age: Seconds(0),
            ocsp_max_retries: 4,
        }
    }
}

impl OcspSettings {
    pub(crate) fn validate(&self) -> Result<()> {
        let urls = self.ocsp_servers_override.as_deref().unwrap_or_default();
        sdk::check_size("ocsp_servers_override", urls.len(), SERVERS_MAX, "URLs")?;
        if self.ocsp_max_retries > RETRIES_MAX {
            return Err(Error::invalid(format!("ocsp_max_retries can be at most {RETRIES_MAX}")));
        }
        urls.iter().try_for_each(|url| check_url("ocsp_servers_override", url))
    }

    /// Reports whether OCSP always refuses a client certificate, because no server is known for it.
    pub(crate) fn lacks_server(&self, certificate: &Certificate) -> bool {
        self.ocsp_enabled && !self.ocsp_fail_open && self.servers(certificate).is_empty()
    }

    /// Returns the URLs of the servers to ask about a certificate.
    pub(crate) fn servers(&self, certificate: &Certificate) -> Vec<String> {
        let overrides = self.ocsp_servers_override.clone().filter(|urls| !urls.is_empty());
        overrides.unwrap_or_else(|| certificate.ocsp_urls()).into_iter().take(SERVERS_MAX).collect()
    }

    /// Returns the time at which an OCSP answer expires: its `nextUpdate` or its maximum age,
    /// whichever is earlier. Returns `None` if it has neither limit.
    pub(crate) fn expiry_of(&self, answer: &Answer) -> Option<Timestamp> {
        let age = i64::try_from(self.ocsp_this_update_max_age.0).ok().filter(|age| *age > 0);
        let too_old = age.and_then(|age| answer.this_update.checked_add(age));
        answer.next_update.into_iter().chain(too_old).min().map(timestamp)
    }
}

/// Checks that the value of a field is an HTTP URL.
pub(crate) fn check_url(field: &str, text: &str) -> Result<()> {
    let is_http = url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
    if is_http && text.len() <= URL_BYTES_MAX {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "{field} needs a URL of at most {URL_BYTES_MAX} bytes that starts with http:// or https://"
    )))
}
